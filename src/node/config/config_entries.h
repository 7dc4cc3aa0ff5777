/* What the files config*.c share: the rows with the places of their values. Nobody else includes
 * it. */
#ifndef TARN_CONFIG_CONFIG_ENTRIES_H
#define TARN_CONFIG_CONFIG_ENTRIES_H

#include "node/config/config.h"

#ifdef PACKAGE_VERSION
#define CONFIG_VERSION PACKAGE_VERSION
#else
#define CONFIG_VERSION "0"
#endif

struct config_entry {
    const struct option *row;
    void *place;
    bool owns_place;  /* the row has no field */
    bool seen;        /* in the source that is being loaded: file or command line */
    bool is_argument; /* it was last seen on the command line */
    bool noted;       /* that it has no meaning here */
    /* The value by files and command line, when they were last read: CONFIG SET leaves it alone. */
    struct buffer source_text;
    bool is_set;   /* at run time, when the file was written last: included files do not count */
    bool is_given; /* a file or the command line has set it */
    bool is_overridden; /* by the cluster: config_overrides.h */
    config_change change;
    void *change_context;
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

/* The sentence for the log about an option without meaning; %s is its name. */
#define CONFIG_NO_MEANING_NOTE                                                                     \
    "The option '%s' is accepted for compatibility, but has no effect in Tarn"

/* As config_new(), for sources with relative paths that begin where those of another one do. */
struct config *config_new_as(const struct config *config, struct options *options);
/* Returns a configuration with its own options, which config_load() fills from the sources of
 * CONFIG. Any thread, because it reads only fields that do not change after startup. */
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

/* Appends the lines of a config file that give the option `user` its value. */
void config_write_user_lines(const struct server_options *options, struct buffer *text);

/* The config file was written: config_reload() is to find nothing new in that. */
void config_file_written(struct config *config);

/* Runs the command line that config->arguments holds. */
enum config_request config_load(struct config *config, struct buffer *notes, struct buffer *error);

#endif
