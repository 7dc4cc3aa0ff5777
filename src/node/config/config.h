/* The configuration: the rows of all layers put together, and where their values come from.
 *
 *   defaults -> config file (with its includes) -> command line -> CONFIG SET -> CONFIG REWRITE
 *
 * Lifecycle: config_new(), then config_load_arguments() once, then config_get(), config_set() and
 * config_rewrite() as long as the server runs, then config_free(). The struct options that it was
 * given belongs to the caller; config_free() clears it.
 * Thread: one at a time. config_set() and config_reload() write the options, so the caller stops
 * the workers around them.
 * Limits: CONFIG_* below; beyond them a file is refused.
 *
 * Errors of loading are appended to a buffer as several lines, in the shape that redis-server gives
 * them behind its "FATAL CONFIG FILE ERROR": that is for who ends because of them. Errors of
 * CONFIG SET and CONFIG REWRITE are reply texts without the leading "-": "ERR ...".
 */
#ifndef TARN_CONFIG_CONFIG_H
#define TARN_CONFIG_CONFIG_H

#include "node/config/options.h"

#define CONFIG_FILE_BYTES_MAX ((size_t)16 * 1024 * 1024)
#define CONFIG_LINE_WORDS_MAX 256
#define CONFIG_INCLUDE_DEPTH_MAX 16
#define CONFIG_INCLUDE_FILES_MAX 1024
/* The seconds of the built-in save rule of a server with a WAL: see config_persistence.h. */
#define CONFIG_SAVE_SECONDS_ADVISED 3600

struct config;
struct command;
struct command_table;

/* Sets all defaults. families: the commands that rename-command may name, as for
 * command_table_new(). */
struct config *config_new(struct options *options, const struct command *const *families,
                          size_t families_count);
void config_free(struct config *config);

/* The start of a note about a probable mistake. */
#define CONFIG_WARNING "WARNING: "
/* Appends the lines of the notes that start with CONFIG_WARNING. */
void config_print_warnings(const struct buffer *notes, struct buffer *text);

/* What the command line asks for. */
enum config_request {
    CONFIG_REQUEST_RUN,
    CONFIG_REQUEST_HELP,             /* --help, -h */
    CONFIG_REQUEST_VERSION,          /* --version, -v */
    CONFIG_REQUEST_CHECK,            /* --check-config, with the rest as for a run */
    CONFIG_REQUEST_PRINT_CONFIG,     /* --print-config, likewise */
    CONFIG_REQUEST_PRINT_NEW_CONFIG, /* --print-new-config, likewise */
    CONFIG_REQUEST_PRINT_MAN,        /* --print-man: the option section of the manual page */
    CONFIG_REQUEST_PRINT_OPTIONS,    /* --print-options: the option reference */
    CONFIG_REQUEST_PRINT_METRICS,    /* --print-metrics: their list for the manual */
    CONFIG_REQUEST_PRINT_ALERTS,     /* --print-alerts: rules for Prometheus */
    CONFIG_REQUEST_PRINT_DASHBOARD,  /* --print-dashboard: for Grafana */
    CONFIG_REQUEST_SWITCH_TO_REDIS,  /* --switch-to-redis, with the rest as for a run */
    CONFIG_REQUEST_SWITCH_TO_VALKEY, /* --switch-to-valkey, likewise */
    CONFIG_REQUEST_FAIL,             /* `error` says why: exit with EX_CONFIG */
};

/* Reads the command line: [file | -] [--name value ...]..., and the file it names; "-" is standard
 * input. argv[0] is skipped. For every option that has no meaning here, `notes` gets one line ended
 * by a newline, to be logged once the logger is configured. */
enum config_request config_load_arguments(struct config *config, int argc, char *const *argv,
                                          struct buffer *notes, struct buffer *error);

/* Reads the text of a config file; `name` stands for it in errors. False: `error` says why. */
bool config_load_text(struct config *config, const char *name, struct span text,
                      struct buffer *notes, struct buffer *error);

/* Absolute path of the config file, or "" when there is none. */
const char *config_file(const struct config *config);

/* All commands, by the names that rename-command lines leave them. The configuration's own. */
const struct command_table *config_command_table(const struct config *config);

/* Calls `found` for every option that matches one of the patterns, once, in the order of the table.
 * A pattern without glob characters finds hidden options too. */
typedef void (*config_found)(void *context, struct span name, struct span value);
void config_get(const struct config *config, const struct span *patterns, size_t count,
                config_found found, void *context);

/* Puts a change of an option into effect. Called by config_set() after all fields have their new
 * values, and again after a rollback. False: `error` says why, and the whole CONFIG SET is undone.
 * A (function, context) that is registered for several options is called once for a CONFIG SET. */
typedef bool (*config_change)(void *context, struct buffer *error);
void config_on_change(struct config *config, const char *name, config_change function,
                      void *context);
/* Registers a check that runs before any change of the option takes effect. The function sees all
 * new values in the options, and changes nothing. */
void config_before_change(struct config *config, const char *name, config_change function,
                          void *context);
/* Registers a check for values that outlast the process: those of a reload, CONFIG REWRITE and
 * CONFIG OVERRIDE SET. A reload also checks the options with which a restart would begin. */
typedef bool (*config_store_check)(const struct options *options, struct buffer *error);
void config_on_store(struct config *config, const char *name, config_store_check function);

/* A change of an option at run time. Both values are empty if the option is sensitive. */
struct option_report {
    const char *name;
    struct span before;
    struct span after;
};

/* Sets the function that is called for each changed option, after the change has succeeded. */
typedef void (*config_observer)(void *context, const struct option_report *option);
void config_observe(struct config *config, config_observer observer, void *context);

/* Sets all or nothing. `pairs` holds 2 * count spans: name, value, name, value ... `local`: the
 * client is on this machine, which enable-protected-configs may ask for. False: `error` has the
 * reply. */
bool config_set(struct config *config, const struct span *pairs, size_t count, bool local,
                struct buffer *error);

struct config_trial {
    bool is_local;       /* as `local` above */
    bool is_stored;      /* the checks of config_on_store() apply too */
    config_change check; /* sees the new values in the options, and puts nothing into effect */
    void *context;
};
/* Validates the arguments of config_set(), and leaves the options unchanged. Under a stop. */
bool config_try(struct config *config, const struct span *pairs, size_t count,
                const struct config_trial *trial, struct buffer *error);

/* Whether the option, which must exist, has its default value. */
bool config_is_default(const struct config *config, const char *name);
/* Whether a configuration file or the command line has set the option, which must exist. */
bool config_is_given(const struct config *config, const char *name);

/* True when the option's value must not be logged (CONFIG SET requirepass in SLOWLOG, MONITOR). */
bool config_is_sensitive(const struct config *config, struct span name);

/* Writes the values back into the config file: lines, order and comments stay, and options that the
 * next start would give another value get lines at its end. The file changes in one step or not at
 * all. */
bool config_rewrite(struct config *config, struct buffer *error);

/* Reads the config file and the command line again (SIGHUP), and sets what they say anew since they
 * were last read, where that may be set at run time: what CONFIG SET has changed stays, unless its
 * line has changed too. `notes` names each, and what needs a restart, once. False: `error` says
 * why, nothing changed. */
bool config_reload(struct config *config, struct buffer *notes, struct buffer *error);

/* Texts made from the rows. */
void config_print_help(const char *program, struct buffer *text);
void config_print_version(const char *program, struct buffer *text);
/* A config file that says what the configuration is, with explanations. A password is left out: its
 * line is refused until it has one. */
void config_print_file(const struct config *config, struct buffer *text);
/* A config file for a new installation. It sets the options that were loaded. All other options are
 * comments, so they follow the defaults of later versions. Passwords are left out as above. */
void config_print_new_file(const struct config *config, struct buffer *text);
void config_print_man(struct buffer *text); /* roff, with the man macros */
/* Appends the option reference in Markdown (docs/options.md), including hidden options. */
void config_print_reference(struct buffer *text);

#endif
