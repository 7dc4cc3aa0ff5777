/* The lines `user` of config files and of the command line.
 *
 * Each line is checked when it is read, and then put aside, because acl-pubsub-default may come
 * later. When all is read, the lines become the option `user`, in the form of an ACL file. A later
 * line about the same user replaces an earlier one, and `user ""` drops all earlier lines.
 */
#include "base/memory.h"
#include "node/config/config_loading.h"
#include "node/config/config_users.h"

/* Splits TEXT into words that point into BYTES. The caller frees them. NULL: a quote is open. */
static struct span *split_words(struct span text, struct buffer *bytes, size_t *count) {
    size_t max = text.length / 2 + 1;
    struct span *words = memory_alloc(max * sizeof(*words));
    if (!option_split_line(text, bytes, words, max, count)) {
        memory_free(words);
        return NULL;
    }
    return words;
}

/* Appends a word as a config file needs it. */
static void append_word(struct buffer *line, struct span word) {
    bool is_plain = word.length != 0 && rule_is_word(word) &&
                    memchr(word.bytes, '"', word.length) == NULL &&
                    memchr(word.bytes, '\'', word.length) == NULL;
    if (is_plain) {
        buffer_append_span(line, word);
    } else {
        option_quote(word, line);
    }
}

/* Whether WORDS give the default user all keys and commands, and set no limit for channels. Files
 * of Redis 6.0 have such a line, and earlier versions of Tarn allowed all channels with it. */
static bool is_open_default(const struct span *words, size_t count) {
    bool has_keys = false;
    bool has_commands = false;
    bool has_limits = false;
    for (size_t i = 1; i < count; i++) {
        has_keys |= span_is(words[i], "~*") || span_is(words[i], "allkeys");
        has_commands |= span_is(words[i], "+@all") || span_is(words[i], "allcommands");
        has_limits |= rule_begins_with(words[i], '&') || rule_begins_with(words[i], '-') ||
                      span_is(words[i], "resetchannels");
    }
    return span_is(words[0], USER_DEFAULT_NAME) && has_keys && has_commands && !has_limits;
}

/* WORDS are a name and its rules. NULL: REASON says why they make no user. */
static struct user *declare_user(const struct rule_setting *setting, const struct span *words,
                                 size_t count, struct buffer *reason) {
    if (count == 0 || !rule_is_word(words[0])) {
        buffer_append_string(reason, count == 0 ? "wrong number of arguments" : USER_NAME_ERROR);
        return NULL;
    }
    struct user *user =
        user_new(words[0], setting->has_all_channels || is_open_default(words, count));
    struct rule_error error;
    if (!user_apply(user, setting, words + 1, count - 1, &error)) {
        buffer_append_string(reason, "Error in user declaration: ");
        config_describe_rule_error(&error, words + 1, reason);
        user_free(user);
        return NULL;
    }
    return user;
}

static bool add_line(struct config *config, const struct span *words, size_t count,
                     struct buffer *reason) {
    struct user *user =
        declare_user(&(struct rule_setting){.commands = config->commands}, words, count, reason);
    if (user == NULL) {
        return false;
    }
    user_free(user);
    for (size_t i = 0; i < count; i++) {
        append_word(&config->user_lines, words[i]);
        buffer_append_byte(&config->user_lines, i + 1 < count ? ' ' : '\n');
    }
    return true;
}

bool loading_user(struct loading *loading, const struct span *arguments, size_t count,
                  struct buffer *reason) {
    if (count != 1) {
        return add_line(loading->config, arguments, count, reason);
    }
    if (arguments[0].length == 0) {
        buffer_clear(&loading->config->user_lines);
        return true;
    }
    /* A single argument may be the whole line: --user "ann on nopass". */
    struct buffer bytes = BUFFER_EMPTY;
    struct span *words = split_words(arguments[0], &bytes, &count);
    bool is_done = add_line(loading->config, words, words == NULL ? 0 : count, reason);
    memory_free(words);
    buffer_free(&bytes);
    return is_done;
}

static bool declare_all(const struct config *config, struct users *users, struct buffer *reason) {
    struct rule_setting setting = config_rule_setting(config);
    struct config_lines lines = config_lines_of(buffer_span(&config->user_lines));
    struct span line;
    while (reason->length == 0 && config_lines_next(&lines, &line)) {
        struct buffer bytes = BUFFER_EMPTY;
        size_t count = 0;
        struct span *words = split_words(line, &bytes, &count);
        ASSERT(words != NULL);
        struct user *user = declare_user(&setting, words, count, reason);
        if (user != NULL) {
            users_put(users, user);
        }
        memory_free(words);
        buffer_free(&bytes);
    }
    return reason->length == 0;
}

bool loading_settle_users(struct loading *loading) {
    struct server_options *options = &loading->config->options->server;
    if (loading->config->user_lines.length == 0) {
        config_users_set_option(options, NULL);
        return true;
    }
    if (options->aclfile[0] != '\0') {
        buffer_append_string(
            loading->error,
            "Users are defined both by aclfile and by 'user' lines. Use only one of the two\n");
        return false;
    }
    struct users users;
    users_init(&users);
    struct buffer reason = BUFFER_EMPTY;
    bool is_done = declare_all(loading->config, &users, &reason);
    if (!is_done) {
        buffer_format(loading->error, "With acl-pubsub-default allchannels: %.*s\n",
                      (int)reason.length, reason.bytes);
    } else if (options->requirepass[0] != '\0' &&
               !user_password_fits(users.default_user, span_of_string(options->requirepass))) {
        buffer_append_string(loading->notes,
                             "The 'user default' line and requirepass set different passwords. The "
                             "'user default' line takes precedence, as in Redis\n");
    }
    config_users_set_option(options, &users);
    users_free(&users);
    buffer_free(&reason);
    return is_done;
}

void config_write_user_lines(const struct server_options *options, const struct users *skipped,
                             struct buffer *text) {
    struct users built_in;
    struct buffer built_in_line = BUFFER_EMPTY;
    users_init(&built_in);
    user_describe(built_in.default_user, &built_in_line);
    struct config_lines lines = config_lines_of(span_of_string(options->user));
    struct span line;
    while (config_lines_next(&lines, &line)) {
        struct span rules = rule_behind(line, strlen("user "));
        if (span_equal(line, buffer_span(&built_in_line)) ||
            users_find(skipped, rule_take_word(&rules)) != NULL) {
            continue;
        }
        while (line.length != 0) {
            append_word(text, rule_take_word(&line));
            buffer_append_byte(text, line.length != 0 ? ' ' : '\n');
        }
    }
    buffer_free(&built_in_line);
    users_free(&built_in);
}
