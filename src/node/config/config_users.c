#include "node/config/config_users.h"

#include "base/io/files.h"
#include "base/logger.h"
#include "base/memory.h"
#include "core/access/absent_names.h"
#include "node/config/config_loading.h"
#include "node/config/config_losses.h"
#include "node/config/secret_mode.h"

#include <sys/stat.h>

#define NEW_FILE_MODE 0600
#define SHOWN_BYTES_MAX 128

struct rule_setting config_rule_setting(const struct config *config) {
    return (struct rule_setting){
        .commands = config->commands,
        .has_all_channels = config->options->server.acl_pubsub_default != 0,
    };
}

/* ---- errors ---- */

/* Appends the beginning of a word in quotes. Control characters must not reach the log. */
static void append_shown(struct buffer *text, struct span word) {
    buffer_append_byte(text, '\'');
    for (size_t i = 0; i < word.length && i < SHOWN_BYTES_MAX; i++) {
        unsigned char byte = (unsigned char)word.bytes[i];
        buffer_append_byte(text, byte < ' ' || byte == '\x7f' ? '?' : word.bytes[i]);
    }
    buffer_append_byte(text, '\'');
}

/* Only rules about commands are shown: any other might be a password. */
void config_describe_rule_error(const struct rule_error *error, const struct span *rules,
                                struct buffer *text) {
    struct span rule = rules[error->first];
    if (error->reason == NULL) {
        buffer_append_string(text, "Unmatched parenthesis in selector definition");
    } else if (rule_begins_with(rule, '+') || rule_begins_with(rule, '-')) {
        buffer_append_string(text, "Error in applying operation ");
        append_shown(text, rule);
        buffer_format(text, ": %s", error->reason);
    } else {
        buffer_format(text, "%s (rule %zu)", error->reason, error->first + 1);
    }
}

/* ---- reading ---- */

struct users_file {
    struct users *users;
    const struct rule_setting *setting;
    bool has_default; /* a line has named the default user */
};

struct user *config_users_read(const struct rule_setting *setting, struct span name,
                               struct span text, struct buffer *reason) {
    struct span *rules = memory_alloc((text.length / 2 + 1) * sizeof(*rules));
    size_t count = 0;
    while (text.length != 0) {
        rules[count] = rule_take_word(&text);
        count += rules[count].length != 0;
    }
    struct user *user = user_new(name, setting->has_all_channels);
    struct rule_error error;
    if (!user_apply(user, setting, rules, count, &error)) {
        config_describe_rule_error(&error, rules, reason);
        user_free(user);
        user = NULL;
    }
    memory_free(rules);
    return user;
}

/* LINE is neither empty nor a comment. If it is faulty, REASON says why. */
static void read_line(struct users_file *file, struct span line, struct buffer *reason) {
    if (!span_is(rule_take_word(&line), "user") || line.length == 0) {
        buffer_append_string(reason, "The line should start with user keyword followed by the "
                                     "username");
        return;
    }
    line = config_line_trimmed(line);
    struct span name = rule_take_word(&line);
    if (!rule_is_word(name)) {
        buffer_append_string(reason, USER_NAME_ERROR);
        return;
    }
    const struct user *old = users_find(file->users, name);
    if (old != NULL && (old != file->users->default_user || file->has_default)) {
        buffer_append_string(reason, "Duplicate user ");
        append_shown(reason, name);
        buffer_append_string(reason, " found");
        return;
    }
    file->has_default |= old != NULL;
    struct user *user = config_users_read(file->setting, name, line, reason);
    if (user != NULL) {
        users_put(file->users, user);
    }
}

bool config_users_parse(struct users *users, const struct rule_setting *setting, const char *name,
                        struct span text, struct buffer *error) {
    struct users_file file = {.users = users, .setting = setting};
    struct config_lines lines = config_lines_of(text);
    struct span line;
    size_t errors = 0;
    for (size_t number = 1; errors < USERS_FILE_ERRORS_MAX && config_lines_next(&lines, &line);
         number++) {
        line = config_line_trimmed(line);
        struct buffer reason = BUFFER_EMPTY;
        if (line.length != 0 && !rule_begins_with(line, '#')) {
            read_line(&file, line, &reason);
        }
        if (reason.length != 0) {
            buffer_format(error, "%s:%zu: %.*s. ", name, number, (int)reason.length, reason.bytes);
            errors++;
        }
        buffer_free(&reason);
    }
    if (errors != 0) {
        buffer_append_string(error, "WARNING: ACL errors detected, no change to the previously "
                                    "active ACL rules was performed");
    }
    return errors == 0;
}

/* Logs one line if rules of USERS name commands or categories that this server lacks. */
static void log_absent_names(const struct users *users, const struct command_table *commands) {
    struct buffer text = BUFFER_EMPTY;
    struct buffer first = BUFFER_EMPTY;
    size_t count = 0;
    users_describe(users, &text);
    struct config_lines lines = config_lines_of(buffer_span(&text));
    for (struct span line; config_lines_next(&lines, &line);) {
        while (line.length != 0) {
            struct span rule = rule_take_word(&line);
            rule.length -= rule_ends_with(rule, ')');
            if (absent_names_have_rule(rule) &&
                command_table_named(commands, rule_behind(rule, 1)) == NULL && count++ == 0) {
                append_shown(&first, rule);
            }
        }
    }
    if (count != 0) {
        log_notice("ACL rules for commands or categories that Tarn does not have are kept but "
                   "ignored. Found %zu, such as %.*s",
                   count, (int)first.length, first.bytes);
    }
    buffer_free(&first);
    buffer_free(&text);
}

/* Implements config_users_load(), and leaves the users' definitions in TEXT. */
static bool load(const struct config *config, struct users *users, struct buffer *text,
                 struct buffer *error) {
    const struct server_options *options = &config->options->server;
    enum file_status status = FILE_DONE;
    if (options->aclfile[0] == '\0') {
        buffer_append_string(text, options->user);
    } else {
        status = file_read_whole(options->aclfile, USERS_FILE_BYTES_MAX, text);
    }
    if (status != FILE_DONE) {
        buffer_format(error, "Error loading ACLs, opening file '%s': %s", options->aclfile,
                      strerror(status == FILE_TOO_LARGE ? EFBIG : errno));
    }
    struct rule_setting setting = config_rule_setting(config);
    bool is_done = status == FILE_DONE &&
                   config_users_parse(users, &setting, options->aclfile, buffer_span(text), error);
    if (is_done) {
        log_absent_names(users, config->commands);
    }
    if (users->default_user->has_no_password) {
        user_set_password(users->default_user, span_of_string(options->requirepass));
    } else if (is_done && options->aclfile[0] != '\0' && options->requirepass[0] != '\0' &&
               !user_password_fits(users->default_user, span_of_string(options->requirepass))) {
        log_warning("The ACL file and requirepass set different passwords for the default user. "
                    "The ACL file takes precedence, as in Redis.");
    }
    return is_done;
}

bool config_users_load(const struct config *config, struct users *users, struct buffer *error) {
    struct buffer text = BUFFER_EMPTY;
    const bool is_done = load(config, users, &text, error);
    buffer_free(&text);
    return is_done;
}

bool config_users_activate(struct config *config, struct users *users, bool needs_login,
                           struct buffer *error) {
    struct buffer text = BUFFER_EMPTY;
    bool is_done = load(config, users, &text, error);
    const bool has_file = config->options->server.aclfile[0] != '\0';
    const bool has_default = has_file && config_losses_has_acl_default(buffer_span(&text));
    if (is_done && has_file && !has_default && needs_login && !users_need_login(users)) {
        buffer_append_string(error, CONFIG_LOSSES_ACL_ERROR);
        is_done = false;
    }
    if (is_done) {
        config->has_acl_default = has_default;
        user_edits_reset(&config->edits.users, buffer_span(&text));
    }
    buffer_free(&text);
    return is_done;
}

/* Adds the users in TEXT, which has the form of an ACL file, to USERS, which may have them. */
static bool scan_text(const struct config *fresh, struct span text, struct users *users) {
    const struct rule_setting setting = config_rule_setting(fresh);
    struct buffer ignored = BUFFER_EMPTY;
    struct users found;
    users_init(&found);
    const bool is_valid = config_users_parse(&found, &setting, "", text, &ignored);
    for (size_t i = 0; i < found.count; i++) {
        users_put(users, user_copy(found.items[i]));
    }
    users_free(&found);
    buffer_free(&ignored);
    return is_valid;
}

/* Adds the users of the ACL file NAME, unless NAME is empty. A relative name starts at
 * DIRECTORY. */
static bool scan_file(const struct config *fresh, const char *directory, const char *name,
                      struct users *users) {
    if (name[0] == '\0') {
        return true;
    }
    struct buffer path = BUFFER_EMPTY;
    struct buffer text = BUFFER_EMPTY;
    if (name[0] != '/') {
        buffer_format(&path, "%s/", directory);
    }
    buffer_append(&path, name, strlen(name) + 1);
    const bool is_done = !config_is_pipe(path.bytes) &&
                         file_read_whole(path.bytes, USERS_FILE_BYTES_MAX, &text) == FILE_DONE &&
                         scan_text(fresh, buffer_span(&text), users);
    buffer_free(&text);
    buffer_free(&path);
    return is_done;
}

/* ACL LOAD reads the ACL file of the running server, and a restart may read another one. */
bool config_users_scan(const struct config *config, struct users *users) {
    struct config *fresh = config_sources_new(config);
    const struct server_options *next = &fresh->options->server;
    struct buffer ignored = BUFFER_EMPTY;
    fresh->rejects_pipes = true;
    const bool is_done = config_load(fresh, &ignored, &ignored) == CONFIG_REQUEST_RUN &&
                         scan_text(fresh, span_of_string(next->user), users) &&
                         scan_file(fresh, next->dir, next->aclfile, users) &&
                         scan_file(fresh, ".", config->options->server.aclfile, users);
    buffer_free(&ignored);
    config_sources_free(fresh);
    return is_done;
}

/* ---- writing ---- */

bool config_users_are_equal(const struct user *user, const struct user *other) {
    if (user == NULL) {
        return false;
    }
    struct buffer text = BUFFER_EMPTY;
    struct buffer other_text = BUFFER_EMPTY;
    user_describe(user, &text);
    user_describe(other, &other_text);
    const bool are_equal = span_equal(buffer_span(&text), buffer_span(&other_text));
    buffer_free(&text);
    buffer_free(&other_text);
    return are_equal;
}

/* Whether USER is what loading makes of the DEFINITION of the default user and PASSWORD. */
static bool is_implied(const struct user *user, const struct user *definition,
                       struct span password) {
    struct user *implied = user_copy(definition);
    user_set_password(implied, password);
    const bool is_equal = definition->has_no_password && config_users_are_equal(user, implied);
    user_free(implied);
    return is_equal;
}

/* Whether USER is the built-in default user with PASSWORD, which may be empty. */
static bool is_built_in(const struct user *user, struct span password) {
    struct users built_in;
    users_init(&built_in);
    const bool is_equal = is_implied(user, built_in.default_user, password);
    users_free(&built_in);
    return is_equal;
}

void config_users_set_option(struct server_options *options, const struct users *users) {
    struct buffer text = BUFFER_EMPTY;
    if (users != NULL &&
        (users->count > 1 || !is_built_in(users->default_user, span_of_string("")))) {
        users_describe(users, &text);
    }
    buffer_append_byte(&text, '\0');
    memory_free(options->user);
    options->user = text.bytes;
}

/* Returns the pending edit of requirepass, or else its running value. An edit does not count if the
 * command line or standard input overrides it. */
static struct span next_requirepass(const struct config *config) {
    return config_entry_is_edited(config_find(config, span_of_string("requirepass"))) &&
                   !config->has_fixed_password
               ? buffer_span(&config->edits.requirepass)
               : span_of_string(config->options->server.requirepass);
}

/* Gives the default user USER a pending requirepass if its only password is the running one, since
 * the saved hash would otherwise hide the edit. SAVED is its definition in the files. Returns
 * whether USER has changed. */
static bool follow_requirepass(const struct config *config, struct user *user,
                               const struct user *saved) {
    const struct span running = span_of_string(config->options->server.requirepass);
    const struct span next = next_requirepass(config);
    const bool follows = !span_equal(running, next) && user_passwords_count(user) == 1 &&
                         user_password_fits(user, running) &&
                         (next.length != 0 || saved->has_no_password);
    if (follows) {
        user_set_password(user, next);
    }
    return follows;
}

bool config_users_save(struct config *config, struct users *users, struct buffer *error) {
    struct user_edits *edits = &config->edits.users;
    const char *path = config->options->server.aclfile;
    file_stamps_free(&edits->stamps);
    config_edits_await(config);
    if (edits->error.length != 0 && !edits->is_missing) {
        buffer_append_string(error,
                             "the file has become invalid or unreadable. Fix or delete it. ");
        buffer_append_span(error, buffer_span(&edits->error));
        return false;
    }
    struct users saved;
    user_edits_read_latest(config, &saved);
    follow_requirepass(config, users->default_user, saved.default_user);
    users_free(&saved);
    user_edits_apply(config, users);
    struct buffer text = BUFFER_EMPTY;
    users_describe(users, &text);
    struct stat status;
    mode_t mode = stat(path, &status) == 0 ? status.st_mode & ~(mode_t)S_IFMT : NEW_FILE_MODE;
    const int reason = text.length > USERS_FILE_BYTES_MAX
                           ? EFBIG
                           : file_replace(path, buffer_span(&text), secret_mode(mode));
    if (reason == 0) {
        config->has_acl_default = true;
        user_edits_written(edits, buffer_span(&text));
    } else {
        buffer_append_string(error, strerror(reason));
    }
    buffer_free(&text);
    return reason == 0;
}

/* Takes the password off the default user USER where requirepass can supply it, because a hash in
 * the file would hide later edits of requirepass. SAVED is its definition in the files.
 *
 * Redis lets everybody in if a line says nopass, whatever requirepass is. So a user with rules of
 * its own loses its password only if the operator has written it that way. */
static void leave_password_to_requirepass(const struct config *config, struct user *user,
                                          const struct user *saved) {
    const struct config_entry *entry = config_find(config, span_of_string("requirepass"));
    const struct span password = next_requirepass(config);
    const bool is_set = entry->is_set || !config_entry_is(entry, buffer_span(&entry->source_text));
    const bool is_in_include = !saved->has_no_password && !config->edits.has_default_line;
    if ((is_built_in(user, password) && !is_in_include) ||
        (is_implied(user, saved, password) && !is_set)) {
        user_set_password(user, span_of_string(""));
    }
}

/* Whether a restart would bring back a requirepass that CONFIG SET has replaced, because the file
 * cannot override the command line or standard input. Only a `user default` line prevents that. */
static bool has_replaced_fixed_password(const struct config *config) {
    return config->has_fixed_password &&
           !span_equal(buffer_span(&config->edits.requirepass),
                       span_of_string(config->options->server.requirepass));
}

bool config_users_adopt(struct config *config, struct users *users) {
    struct server_options *options = &config->options->server;
    file_stamps_free(&config->stamps); /* Coarse or cached timestamps must not hide an edit now. */
    if (options->aclfile[0] != '\0') {
        return false;
    }
    if (users->default_user->has_no_password) {
        options->requirepass[0] = '\0';
    }
    config_edits_prepare_rewrite(config);
    struct users saved;
    user_edits_read_latest(config, &saved);
    bool has_edits = follow_requirepass(config, users->default_user, saved.default_user);
    /* A server without ACL users gets no new `user` line, so its command line stays in control. */
    if ((users->count == 1 && !config->edits.has_default_line) ||
        !has_replaced_fixed_password(config)) {
        leave_password_to_requirepass(config, users->default_user, saved.default_user);
    }
    users_free(&saved);
    has_edits |= user_edits_apply(config, users);
    config_users_set_option(options, users);
    if (has_edits) {
        /* No file gives this value, so a reload reads the users even after a failed rewrite. */
        struct config_entry *entry = config_find(config, span_of_string("user"));
        buffer_append_byte(&entry->source_text, '#');
    }
    return has_edits;
}
