/* What the files config*.c share: the rows with the places of their values. Nobody else includes
 * it. */
#ifndef TARN_CONFIG_CONFIG_ENTRIES_H
#define TARN_CONFIG_CONFIG_ENTRIES_H

#include "node/config/config.h"
#include "node/config/config_user_edits.h"

#include <stdatomic.h>

#ifdef PACKAGE_VERSION
#define CONFIG_VERSION PACKAGE_VERSION
#else
#define CONFIG_VERSION "0"
#endif

/* The state that detects edits of one option (config_edits.h). The numbers are digests. */
struct option_edit {
    uint64_t known;            /* of its lines, when it was last loaded, set or written */
    uint64_t latest;           /* of its lines, when the files were last seen */
    uint64_t latest_value;     /* of the value that a restart would have given it then */
    bool is_latest_given;      /* a file or the command line gave that value */
    bool is_latest_tiny;       /* config_entry_is_tiny() was true of that value */
    bool is_superseded;        /* CONFIG SET has superseded an edit, and can still be undone */
    uint64_t superseded_known; /* `known` before that CONFIG SET */
    uint64_t superseded_value; /* of the value before that CONFIG SET */
};

/* The rest of that state: the users, the password and the errors that the files last had. */
struct config_edits {
    struct user_edits users;
    struct buffer requirepass;
    uint64_t known_renames; /* digests of the rename-command lines, at startup and now */
    uint64_t latest_renames;
    bool has_aclfile;
    bool has_default_line;
    bool is_invalid;
};

struct config_entry {
    const struct option *row;
    uint64_t name_lengths; /* a bit for the length of its name and of its alias, for searches */
    void *place;
    bool owns_place;  /* the row has no field */
    bool seen;        /* in the source that is being loaded: file or command line */
    bool is_argument; /* it was last seen on the command line */
    bool noted;       /* that it has no meaning here */
    /* The value by files and command line, when they were last read: CONFIG SET leaves it alone. */
    struct buffer source_text;
    bool is_set;     /* at run time, when the file was written last: included files do not count */
    bool lacks_unit; /* there: option_lacks_unit() */
    bool is_given;   /* a file or the command line has set it */
    bool is_overridden;    /* by the cluster: config_overrides.h */
    uint64_t lines_digest; /* of the lines that were loaded for it, without the command line */
    struct option_edit edit;
    config_change change;
    void *change_context;
    config_change change_check;
    void *change_check_context;
    config_store_check store_check;
    config_observer observer;
    void *observer_context;
};

struct config {
    struct options *options;
    struct command_table *commands;
    const struct command *const *families;
    size_t families_count;
    struct config_entry *entries; /* in the order of the tables, without titles */
    size_t count;
    char *start_dir;  /* where relative paths of file and command line begin */
    char *file;       /* absolute, or "" */
    char **arguments; /* of the command line, without the program's name */
    size_t argument_count;
    struct buffer renames;        /* the lines of rename-command */
    struct buffer user_lines;     /* the lines `user`: config_user_lines.c */
    struct buffer noted_lines;    /* what loading_note() has said: the log gets each line once */
    struct buffer standard_input; /* what "-" has read, kept for config_reload() */
    bool rejects_pipes;           /* loading fails at a file that cannot be read twice */
    bool has_read_pipe;           /* one of the files was such a file */
    bool skips_errors;            /* loading continues after an error, and sets has_errors */
    bool has_errors;
    bool has_default_line;     /* the main file, not an included one, has a `user default` line */
    bool has_acl_default;      /* the ACL file had such a line when it was last loaded or saved */
    bool has_fixed_password;   /* the command line or standard input sets requirepass */
    bool has_file_settings;    /* a loaded file has a line other than a comment or `include` */
    bool has_built_in_save;    /* nobody has set `save`: config_persistence.h */
    atomic_bool has_wal;       /* the sources turned the WAL on when they were last applied */
    struct file_stamps stamps; /* of the config file and its includes */
    struct config_edits edits;
    struct config_reader *reader; /* NULL until the first look for edits */
};

#define CONFIG_TABLE_COUNT 8
/* The tables of all layers, in the order of the manual; the unused rows last. */
extern const struct option_table *const config_tables[CONFIG_TABLE_COUNT];

/* NULL: no option has this name. */
struct config_entry *config_find(const struct config *config, struct span name);

/* Sets the defaults that depend on other options. Call it after all sources are loaded. */
void config_imply_defaults(struct config *config);

/* The option has this value, as CONFIG GET shows it. */
bool config_entry_is(const struct config_entry *entry, struct span text);

/* Whether OPTIONS pass the entry's check of config_on_store(). If not, `error` says why. */
[[nodiscard]] bool config_entry_may_be_stored(const struct config_entry *entry,
                                              const struct options *options, struct buffer *error);

/* Whether the option is a limit so small that it probably lacks a percent sign or a unit. */
bool config_entry_is_tiny(const struct config_entry *entry);

/* The sentence for the log about an option without meaning; %s is its name. */
#define CONFIG_NO_MEANING_NOTE                                                                     \
    "The option '%s' is accepted for compatibility, but has no effect in Tarn"

/* As config_new(), for sources with relative paths that begin where those of another one do. */
struct config *config_new_as(const struct config *config, struct options *options);
/* Returns a configuration with its own options, which config_load() fills from the sources of
 * CONFIG. Any thread, because it reads only fields that are atomic or constant after startup. */
struct config *config_sources_new(const struct config *config);
/* Frees such a configuration and its options. */
void config_sources_free(struct config *fresh);

/* The lines of a file: they end with LF or CR LF, in a file without LF with CR. */
struct config_lines {
    struct span rest;
    char end;
};
struct config_lines config_lines_of(struct span text);
/* The next line, without its LF or a byte-order mark in front. False: there is none. */
bool config_lines_next(struct config_lines *lines, struct span *line);
/* LINE without the white space around it. */
struct span config_line_trimmed(struct span line);
/* Whether LINE, which is trimmed, defines a user. Such a line may have any number of words. */
bool config_line_is_user(struct span line);

/* Appends the lines of a config file that give the option `user` its value, except those of the
 * users in SKIPPED. The default user gets no line if it has the built-in definition. */
void config_write_user_lines(const struct server_options *options, const struct users *skipped,
                             struct buffer *text);

/* Whether the option's lines had a pending edit at the last config_edits_look(). */
static inline bool config_entry_is_edited(const struct config_entry *entry) {
    return entry->edit.latest != entry->edit.known;
}
/* Records that the server has applied the sources as FRESH has loaded them. At startup, FRESH is
 * CONFIG. Edits that need a restart stay pending. */
void config_edits_loaded(struct config *config, const struct config *fresh);
/* Looks for new edits in the config file, its includes and the ACL file. Returns false if the disk
 * does not respond soon. */
bool config_edits_look(struct config *config);
/* The same without a time limit, for a command that is about to write a file. */
void config_edits_await(struct config *config);
/* As config_edits_await(), but also forgets the lines of a config file that no longer exists. */
void config_edits_prepare_rewrite(struct config *config);
/* Records that the option was set at run time, after config_edits_look(). BEFORE is the place of
 * its previous value, or NULL if the change cannot be undone or has changed nothing. */
void config_edits_note_set(struct config_entry *entry, const void *before);
/* Records that the server has written the config file, so that its own changes are no edits. */
void config_edits_written(struct config *config);

/* Runs the command line that config->arguments holds. */
enum config_request config_load(struct config *config, struct buffer *notes, struct buffer *error);

#endif
