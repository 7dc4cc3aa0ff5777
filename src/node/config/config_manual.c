/* Generates the output of --help, --version, --print-config, --print-new-config, --print-man and
 * --print-options from the option tables. */
#include "node/config/config_entries.h"

#include "base/build_commit.h"
#include "base/memory.h"
#include "core/commands/redis_version.h"
#include "node/worker/state/node.h"

#define TEXT_COLUMNS 78
#define HELP_NAME_COLUMNS 36

#define NOT_IN_MANUAL (OPTION_HIDDEN | OPTION_UNSUPPORTED)
#define WITHOUT_MEANING (NOT_IN_MANUAL | OPTION_NO_MEANING)

struct walk {
    struct buffer *text;
    const struct config *config; /* whose values are shown, or NULL: the defaults */
    unsigned without;            /* leaves rows with one of these flags out, if they say nothing */
    void (*title)(struct buffer *text, const char *title);
    void (*row)(const struct walk *walk, const struct option *row);
};

/* A default path depends on where the server is started, so what counts is whether one is given. */
static bool is_default(const struct config *config, const struct option *row) {
    const struct config_entry *entry = config_find(config, span_of_string(row->name));
    return (row->flags & OPTION_PATH) != 0 ? !entry->seen : option_is_default(row, entry->place);
}

/* Visits the wanted rows in the order of the manual, and the titles that have some. */
static void walk_rows(const struct walk *walk) {
    for (size_t i = 0; i < CONFIG_TABLE_COUNT; i++) {
        const char *title = NULL;
        for (size_t j = 0; j < config_tables[i]->count; j++) {
            const struct option *row = &config_tables[i]->rows[j];
            if (option_is_title(row)) {
                title = row->help;
            } else if ((row->flags & walk->without) == 0 ||
                       (walk->config != NULL && !is_default(walk->config, row))) {
                if (title != NULL) {
                    walk->title(walk->text, title);
                    title = NULL;
                }
                walk->row(walk, row);
            }
        }
    }
}

/* Appends text in lines of TEXT_COLUMNS, each begun by `margin`. */
static void append_wrapped(struct buffer *text, const char *margin, struct span words) {
    size_t column = 0;
    while (words.length != 0) {
        const char *space = memchr(words.bytes, ' ', words.length);
        size_t length = space == NULL ? words.length : (size_t)(space - words.bytes);
        if (column != 0 && column + 1 + length > TEXT_COLUMNS) {
            buffer_append_byte(text, '\n');
            column = 0;
        }
        buffer_append_string(text, column == 0 ? margin : " ");
        column += column == 0 ? strlen(margin) : 1;
        buffer_append(text, words.bytes, length);
        column += length;
        size_t used = space == NULL ? length : length + 1;
        words = span_of(words.bytes + used, words.length - used);
    }
    buffer_append_byte(text, '\n');
}

/* One line, which begins as redis-server's does: scripts take the version of Redis from its third
 * word, from "v=" or from the first number. Tarn's own is at the end, and "sha=" is its commit. */
void config_print_version(const char *program, struct buffer *text) {
    const char *allocator = memory_allocator_name();
    size_t bits = sizeof(void *) * 8;
    buffer_format(text,
                  "Redis server v=" REDIS_VERSION
                  " sha=%s:%d malloc=%s bits=%zu build=0 by %s " CONFIG_VERSION " (%s, %zu bits)\n",
                  build_commit.sha, build_commit.is_dirty, allocator, bits, program, allocator,
                  bits);
}

/* A path is shown as it is written, not as it is from here. */
static void default_append(const struct option *row, struct buffer *text) {
    if ((row->flags & OPTION_PATH) != 0) {
        buffer_append_string(text, row->default_text);
        return;
    }
    void *place = memory_alloc_zeroed(option_place_bytes(row));
    option_init(row, place);
    option_format_quoted(row, place, text);
    option_clear(row, place);
    memory_free(place);
}

static void help_title(struct buffer *text, const char *title) {
    buffer_format(text, "\n%s\n", title);
}

static void help_row(const struct walk *walk, const struct option *row) {
    struct buffer *text = walk->text;
    struct buffer value = BUFFER_EMPTY;
    default_append(row, &value);
    buffer_format(text, "  --%-*s ", HELP_NAME_COLUMNS, row->name);
    option_describe_type(row, text);
    buffer_append_string(text, " [");
    buffer_append_span(text, buffer_span(&value));
    buffer_append_string(text, "]\n");
    buffer_free(&value);
}

/* Appends the output of --help: the common options and the actions with their meanings, and then
 * the type and default of every option. */
void config_print_help(const char *program, struct buffer *text) {
    buffer_format(text, "Usage: %s [CONFIG-FILE] [-] [--OPTION VALUE...]...\n", program);
    buffer_append_string(
        text, "\n"
              "A Redis-compatible cache and data store. The config file uses redis.conf\n"
              "syntax, and every option can also be an argument. With -, more options are\n"
              "read from standard input. Options on the command line override both.\n"
              "\n"
              "Common options\n"
              "  --port PORT              listen on this TCP port\n"
              "  --bind ADDRESS...        listen only on these addresses\n"
              "  --requirepass PASSWORD   require this password from clients\n"
              "  --dir DIRECTORY          store the data in this directory\n"
              "  --appendonly no          write no append-only log, so that a crash loses\n"
              "                           the writes since the last snapshot\n"
              "  --save \"\"                store nothing, unless the append-only log is\n"
              "                           enabled with --appendonly yes or already exists\n"
              "  --maxmemory SIZE         limit the data to a size such as 1gb or 75%\n"
              "  --maxmemory-policy NAME  at that limit, reject writes (noeviction), or\n"
              "                           evict keys (for example, allkeys-adaptive)\n"
              "  --daemonize yes          run in the background\n"
              "  --logfile FILE           write the server log to this file\n"
              "  --metrics-port PORT      serve the web UI, metrics and health checks\n"
              "  --cluster-peers HOST:PORT...\n"
              "                           form a cluster with these nodes\n"
              "\n"
              "Instead of starting the server\n"
              "  -h, --help               print this help\n"
              "  -v, --version            print the compatible Redis version and Tarn's own\n"
              "  --check-config           check the configuration\n"
              "  --print-config           print the configuration, with every option explained\n"
              "  --print-new-config       print a file for a new installation, which sets\n"
              "                           only the given options\n"
              "  --switch-to-redis, --switch-to-valkey\n"
              "                           convert the data of a stopped server to the files\n"
              "                           that Redis or Valkey loads with the same options\n"
              "  --print-alerts           print alert rules for Prometheus\n"
              "  --print-dashboard        print a dashboard for Grafana\n"
              "  --print-options          print the option reference, in Markdown\n"
              "  --print-metrics          print the metric reference, in Markdown\n"
              "  --print-man              print the options section of the man page\n");
    buffer_format(text,
                  "\n"
                  "Examples\n"
                  "  %s --port 7777 --maxmemory 1gb\n"
                  "  %s /etc/tarn/tarn.conf --loglevel verbose\n"
                  "\n"
                  "All options follow, with their defaults in brackets.\n",
                  program, program);
    walk_rows(&(struct walk){
        .text = text, .without = WITHOUT_MEANING, .title = help_title, .row = help_row});
}

/* ---- the config file ---- */

static void file_title(struct buffer *text, const char *title) {
    buffer_format(text, "\n################ %s\n", title);
}

/* Appends the comment that explains an option. */
static void file_help(const struct option *row, struct buffer *text) {
    buffer_append_byte(text, '\n');
    append_wrapped(text, "# ", span_of_string(row->help));
    struct buffer line = BUFFER_EMPTY;
    buffer_append_string(&line, "Value: ");
    option_describe_type(row, &line);
    buffer_append_byte(&line, '.');
    if (row->alias != NULL) {
        buffer_format(&line, " Also called %s.", row->alias);
    }
    append_wrapped(text, "# ", buffer_span(&line));
    buffer_free(&line);
}

/* Appends an option's explanation, and the line that sets its value. */
static void file_row(const struct walk *walk, const struct option *row) {
    struct buffer *text = walk->text;
    const struct config_entry *entry = config_find(walk->config, span_of_string(row->name));
    file_help(row, text);
    struct buffer line = BUFFER_EMPTY;
    default_append(row, &line);
    if (is_default(walk->config, row)) {
        buffer_format(text, "%s ", row->name);
        buffer_append_span(text, buffer_span(&line));
    } else {
        buffer_append_string(text, "# Default: ");
        buffer_append_span(text, buffer_span(&line));
        bool is_secret = (row->flags & OPTION_SENSITIVE) != 0;
        buffer_format(text, "\n%s%s",
                      is_secret ? "# The value is set but hidden. Add it after the option name.\n"
                                : "",
                      row->name);
        if (!is_secret) {
            buffer_append_byte(text, ' ');
            option_format_quoted(row, entry->place, text);
        }
    }
    buffer_append_byte(text, '\n');
    buffer_free(&line);
}

/* As file_row(), but an option that nobody gave is a comment. No space follows its #, so that
 * people and scripts can tell it from an explanation. */
static void new_file_row(const struct walk *walk, const struct option *row) {
    struct buffer *text = walk->text;
    if (config_find(walk->config, span_of_string(row->name))->seen) {
        file_row(walk, row);
        return;
    }
    file_help(row, text);
    buffer_format(text, "#%s ", row->name);
    default_append(row, text);
    buffer_append_byte(text, '\n');
}

/* Appends the comment at the top of a config file. */
static void file_head(struct buffer *text) {
    buffer_append_string(
        text, "# Configuration of tarn-server.\n"
              "#\n"
              "# Each line has an option name and a value. Put values with spaces in \"quotes\".\n"
              "# Sizes accept units (1k is 1000, 1kb is 1024, and likewise m, mb, g and gb).\n"
              "# `include path` reads another file, or all files matching path/*.conf.\n");
}

/* Appends all options, each by `row`, and the lines of rename-command. */
static void file_body(const struct config *config,
                      void (*row)(const struct walk *walk, const struct option *row),
                      struct buffer *text) {
    walk_rows(&(struct walk){.text = text,
                             .config = config,
                             .without = WITHOUT_MEANING,
                             .title = file_title,
                             .row = row});
    if (config->renames.length != 0) {
        file_title(text, "Renamed commands");
        buffer_append_byte(text, '\n');
        buffer_append_span(text, buffer_span(&config->renames));
    }
}

void config_print_file(const struct config *config, struct buffer *text) {
    file_head(text);
    file_body(config, file_row, text);
}

void config_print_new_file(const struct config *config, struct buffer *text) {
    file_head(text);
    buffer_append_string(
        text, "#\n"
              "# A line like #name value shows a default, which a later version may improve.\n"
              "# To set the option, remove the # and change the value. CONFIG REWRITE adds\n"
              "# its lines at the end of the file, where they override earlier lines.\n");
    file_body(config, new_file_row, text);
}

/* ---- the manual ---- */

/* Text that roff must not take for its own. */
static void man_append(struct buffer *text, struct span words) {
    if (words.length != 0 && (words.bytes[0] == '.' || words.bytes[0] == '\'')) {
        buffer_append_string(text, "\\&");
    }
    for (size_t i = 0; i < words.length; i++) {
        char byte = words.bytes[i];
        if (byte == '\\') {
            buffer_append_string(text, "\\e");
        } else if (byte == '-') {
            buffer_append_string(text, "\\-");
        } else {
            buffer_append_byte(text, byte);
        }
    }
}

static void man_title(struct buffer *text, const char *title) {
    buffer_append_string(text, ".SS ");
    man_append(text, span_of_string(title));
    buffer_append_byte(text, '\n');
}

static void man_row(const struct walk *walk, const struct option *row) {
    struct buffer *text = walk->text;
    struct buffer part = BUFFER_EMPTY;
    default_append(row, &part);
    buffer_append_string(text, ".TP\n.B ");
    man_append(text, span_of_string(row->name));
    buffer_append_byte(text, ' ');
    man_append(text, buffer_span(&part));
    buffer_append_byte(text, '\n');
    buffer_clear(&part);
    option_describe_type(row, &part);
    man_append(text, span_of_string(row->help));
    buffer_append_string(text, "\nValue: ");
    man_append(text, buffer_span(&part));
    buffer_append_string(text, ".\n");
    if (row->alias != NULL) {
        buffer_append_string(text, "Also called ");
        man_append(text, span_of_string(row->alias));
        buffer_append_string(text, ".\n");
    }
    if ((row->flags & OPTION_IMMUTABLE) != 0) {
        buffer_append_string(text, "Cannot be changed with CONFIG SET.\n");
    }
    buffer_free(&part);
}

void config_print_man(struct buffer *text) {
    buffer_append_string(
        text, ".SH OPTIONS\n"
              "Each option is shown with its default. Write it as a line in the config file,\n"
              "or as \\-\\-name value on the command line.\n");
    walk_rows(
        &(struct walk){.text = text, .without = NOT_IN_MANUAL, .title = man_title, .row = man_row});
}

/* ---- the option reference ---- */

/* Appends plain text, escaping the characters that Markdown would interpret. */
static void markdown_append(struct buffer *text, struct span words) {
    for (size_t i = 0; i < words.length; i++) {
        const char byte = words.bytes[i];
        if (byte == '<') {
            buffer_append_string(text, "&lt;");
        } else {
            buffer_format(text, "%s%c", strchr("\\*_[", byte) != NULL ? "\\" : "", byte);
        }
    }
}

/* Appends the heading of a group of options. The prefix keeps its anchor distinct from the anchor
 * of an option with the same name. */
static void reference_title(struct buffer *text, const char *title) {
    buffer_format(text, "\n## %s%s\n", strstr(title, "options") == NULL ? "Options: " : "", title);
}

/* Describes whether CONFIG SET can change the option. */
static const char *reference_mutability(const struct option *row) {
    if ((row->flags & (OPTION_IMMUTABLE | OPTION_FILE_ONLY | OPTION_UNSUPPORTED)) != 0) {
        return "no";
    }
    return (row->flags & OPTION_PROTECTED) != 0
               ? "only with [`enable-protected-configs`](#enable-protected-configs)"
               : "yes";
}

/* Appends the section of one option: its heading, description and properties. */
static void reference_row(const struct walk *walk, const struct option *row) {
    struct buffer *text = walk->text;
    buffer_format(text, "\n### %s\n\n", row->name);
    if ((row->flags & OPTION_NO_MEANING) != 0) {
        buffer_append_string(text, "**Accepted but ignored.** ");
    } else if ((row->flags & OPTION_UNSUPPORTED) != 0) {
        buffer_append_string(text, "**Only the default is supported.** ");
    }
    markdown_append(text, span_of_string(row->help));

    struct buffer type = BUFFER_EMPTY;
    option_describe_type(row, &type);
    buffer_append_string(text, "\n\n- Type: ");
    markdown_append(text, buffer_span(&type));
    buffer_free(&type);
    buffer_append_string(text, "\n- Default: `");
    default_append(row, text);
    buffer_format(text, "`\n- Changeable with CONFIG SET: %s\n", reference_mutability(row));
    if (row->alias != NULL) {
        buffer_format(text, "- Alias: `%s`\n", row->alias);
    }
    if ((row->flags & (OPTION_HIDDEN | OPTION_FILE_ONLY)) == OPTION_HIDDEN) {
        buffer_append_string(text, "- Hidden: CONFIG GET returns it only for its exact name\n");
    }
}

void config_print_reference(struct buffer *text) {
    buffer_append_string(
        text,
        "<!-- Generated from the server's option tables by utils/generate-reference. -->\n"
        "# Option reference\n\n"
        "This page lists every server option, including the Redis and Valkey options that Tarn\n"
        "accepts but ignores. Set an option in the config file (`maxmemory 1gb`), on the command\n"
        "line (`--maxmemory 1gb`), or at run time (`CONFIG SET maxmemory 1gb`).\n"
        "[Configuration](configuration.md) describes the config file and its other directives.\n\n"
        "Sizes are in bytes unless they have a unit: `k`, `m` and `g` are powers of 1000, and\n"
        "`kb`, `mb` and `gb` are powers of 1024. `\"\"` is the empty value.\n");
    walk_rows(&(struct walk){.text = text, .title = reference_title, .row = reference_row});
}
