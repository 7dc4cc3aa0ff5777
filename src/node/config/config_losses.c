#include "node/config/config_losses.h"

#include "base/io/files.h"
#include "node/config/config_entries.h"
#include "node/config/config_users.h"

/* Whether the sources give an option a value in CONFIG, and no longer in FRESH. */
static bool has_lost_setting(const struct config *config, const struct config *fresh) {
    for (size_t i = 0; i < config->count; i++) {
        if (config->entries[i].is_given && !fresh->entries[i].is_given) {
            return true;
        }
    }
    return config->options->server.user[0] != '\0' && fresh->user_lines.length == 0;
}

/* Whether FRESH has a `user default` line, in any of its sources. */
static bool defines_default(const struct config *fresh) {
    struct config_lines lines = config_lines_of(buffer_span(&fresh->user_lines));
    for (struct span line; config_lines_next(&lines, &line);) {
        if (span_equal(rule_take_word(&line), span_of_string(USER_DEFAULT_NAME))) {
            return true;
        }
    }
    return false;
}

bool config_losses_has_acl_default(struct span text) {
    struct config_lines lines = config_lines_of(text);
    for (struct span line; config_lines_next(&lines, &line);) {
        line = config_line_trimmed(line);
        if (span_is(rule_take_word(&line), "user")) {
            line = config_line_trimmed(line);
            if (span_equal(rule_take_word(&line), span_of_string(USER_DEFAULT_NAME))) {
                return true;
            }
        }
    }
    return false;
}

/* Whether the users in TEXT, which has the form of an ACL file, need a login without
 * requirepass. */
static bool needs_login(const struct config *config, struct span text) {
    const struct rule_setting setting = config_rule_setting(config);
    struct buffer ignored = BUFFER_EMPTY;
    struct users users;
    users_init(&users);
    const bool is_needed =
        config_users_parse(&users, &setting, "", text, &ignored) && users_need_login(&users);
    users_free(&users);
    buffer_free(&ignored);
    return is_needed;
}

/* Whether the running server has an ACL file that protects the default user. */
static bool acl_file_needs_login(const struct config *config) {
    const char *name = config->options->server.aclfile;
    struct buffer text = BUFFER_EMPTY;
    const bool is_needed = name[0] != '\0' &&
                           file_read_whole(name, USERS_FILE_BYTES_MAX, &text) == FILE_DONE &&
                           needs_login(config, buffer_span(&text));
    buffer_free(&text);
    return is_needed;
}

/* Whether the reload removes requirepass, and so takes the default user's passwords from an ACL
 * file that has lost that user. */
static bool loses_acl_default(const struct config *config, const struct config *fresh) {
    const struct config_entry *known = config_find(config, span_of_string("requirepass"));
    const struct server_options *running = &config->options->server;
    struct buffer text = BUFFER_EMPTY;
    const bool is_lost =
        config->has_acl_default && running->requirepass[0] != '\0' &&
        known->source_text.length != 0 && fresh->options->server.requirepass[0] == '\0' &&
        (file_read_whole(running->aclfile, USERS_FILE_BYTES_MAX, &text) != FILE_DONE ||
         !config_losses_has_acl_default(buffer_span(&text)));
    buffer_free(&text);
    return is_lost;
}

/* Whether the reload would open the default user, although no new line asks for that. */
static bool loses_password(const struct config *config, const struct config *fresh) {
    const struct config_entry *known = config_find(config, span_of_string("requirepass"));
    const struct config_entry *loaded = &fresh->entries[known - config->entries];
    const bool is_edited =
        !span_equal(buffer_span(&known->source_text), buffer_span(&loaded->source_text));
    const struct server_options *running = &config->options->server;
    const struct server_options *next = &fresh->options->server;
    /* A value from CONFIG SET stays, unless the option's line has changed. */
    if ((is_edited ? next : running)->requirepass[0] != '\0') {
        return false;
    }
    const bool had_user_rule = needs_login(config, span_of_string(running->user));
    const bool was_protected = running->requirepass[0] != '\0' || had_user_rule;
    const bool is_intended = (loaded->is_given && (is_edited || !known->is_given)) ||
                             (had_user_rule && defines_default(fresh));
    return was_protected && !is_intended && !needs_login(fresh, span_of_string(next->user)) &&
           !acl_file_needs_login(config);
}

bool config_losses_check(const struct config *config, const struct config *fresh,
                         struct buffer *error) {
    if (!fresh->has_file_settings && has_lost_setting(config, fresh)) {
        buffer_append_string(
            error,
            "The configuration file has lost all of its settings, so it may be truncated. Restore "
            "it. To return to the defaults, keep at least one setting, or restart.\n");
        return false;
    }
    if (loses_acl_default(config, fresh)) {
        buffer_append_string(error, CONFIG_LOSSES_ACL_ERROR "\n");
        return false;
    }
    if (loses_password(config, fresh)) {
        buffer_append_string(
            error,
            "The configuration file has lost the password of the default user, so clients would "
            "need no login. Restore the line. To remove the password, write requirepass \"\", or "
            "change the password in the 'user default' line to nopass.\n");
        return false;
    }
    return true;
}
