/* Loading the configuration: what its files share. Nobody else includes it.
 *
 *   config_load.c       which sources there are, and what must fit once all are read
 *   config_arguments.c  the command line: groups of words, "--name value ..."
 *   config_text.c       files: lines of words, and the files that they include
 *   config_words.c      what the words of a line or a group set
 *   config_user_lines.c the lines that define users
 *   config_modules.c    the lines about modules
 *
 * A function that answers false has said why: in `reason` if it was given one and it is not empty
 * afterwards, else in the error of the whole run.
 */
#ifndef TARN_CONFIG_CONFIG_LOADING_H
#define TARN_CONFIG_CONFIG_LOADING_H

#include "core/access/users.h"
#include "node/config/config_entries.h"

/* One run through the sources. */
struct loading {
    struct config *config;
    struct buffer *notes;
    struct buffer *error;
    unsigned depth; /* of includes */
    unsigned files;
    bool is_in_arguments; /* the files have been read */
};

/* Obeys the words of a line, but for `include`. */
bool loading_words(struct loading *loading, const struct span *words, size_t count,
                   struct buffer *reason);
/* Obeys `include`: one file, or all that a pattern finds, in the order of their names. */
bool loading_include(struct loading *loading, struct span pattern, struct buffer *reason);
bool loading_text(struct loading *loading, const char *name, struct span text);
bool loading_file(struct loading *loading, const char *path);
/* Whether PATH is a pipe or a device, so that reading it again could block or find nothing. */
bool config_is_pipe(const char *path);

/* Adds the note "BEFORE 'NAME' AFTER", unless this configuration has given it already. */
void loading_note(struct loading *loading, const char *before, struct span name, const char *after);

/* Takes the arguments of a line `loadmodule`. */
bool loading_module(struct loading *loading, const struct span *arguments, size_t count,
                    struct buffer *reason);
/* Whether NAME is an option of a module of the official images. */
bool config_is_module_option(struct span name);
/* Takes the words of a line that sets such an option. */
bool loading_module_option(struct loading *loading, const struct span *words, size_t count,
                           struct buffer *reason);

/* Takes the arguments of a line `user`. */
bool loading_user(struct loading *loading, const struct span *arguments, size_t count,
                  struct buffer *reason);
/* Makes the option `user` of these lines, once all sources are read. */
bool loading_settle_users(struct loading *loading);
/* Whether USER, which may be NULL, has the same definition as OTHER. */
bool config_users_are_equal(const struct user *user, const struct user *other);
/* Sets the option `user` to the description of USERS. It is empty if USERS is NULL, or has only the
 * built-in default user. */
void config_users_set_option(struct server_options *options, const struct users *users);
/* Appends why user_apply() refused RULES, for a file. */
void config_describe_rule_error(const struct rule_error *error, const struct span *rules,
                                struct buffer *text);

/* The groups of the command line from argument `first` on. */
enum config_request loading_request(struct loading *loading, size_t first);
bool loading_arguments(struct loading *loading, size_t first);

/* Records the outcome of a step, and returns whether loading goes on after it. */
bool loading_continues(struct loading *loading, bool has_succeeded);
void loading_report_file(struct loading *loading, const char *name, const char *reason);

/* The path as seen from where the server was started; the caller frees it. */
char *config_start_path(const struct config *config, struct span path);

#endif
