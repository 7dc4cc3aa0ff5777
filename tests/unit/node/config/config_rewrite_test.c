/* CONFIG REWRITE as a property: whatever stands in a file and in those that it includes, and
 * whatever was set since, the file that it leaves gives the same configuration to the next start.
 * So does what --print-config writes. */
#include "node/config/config.h"
#include "node/config/config_persistence.h"
#include "node/server/server.h"

#include "tests/simulation/seeds.h"
#include "tests/unit/unit.h"

#include "base/logger.h"
#include "base/random.h"

#include <string.h>
#include <sys/stat.h>

#define SEEDS SEEDS_OF(600)
#define TEXT_BYTES_MAX 65536
#define TRIES_MAX 20

static const struct option_table *const tables[] = {
    &server_option_table,      &worker_option_table,  &store_option_table,
    &replication_option_table, &cluster_option_table, &unused_option_table,
};

/* Options that have their own syntax. */
static const char *const special[][4] = {
    {"save", "900 1 300 10", "60 10000", ""},
    {"client-output-buffer-limit", "normal 1mb 2 3", "pubsub 0 0 0 replica 4 5 6", "slave 0 0 0"},
    {"notify-keyspace-events", "KEA", "Ex", ""},
    {"latency-tracking-info-percentiles", "50 99.9", "1", ""},
    {"user", "default on nopass ~* &* +@all", "ann on >b ~a* (+get ~b)",
     "default on #2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b >b ~* &* +@all"},
    {"replicaof", "127.0.0.1 6379", "no one", "host 1"},
    {"oom-score-adj-values", "0 200 800", "1 2 3", "0 0 0"},
    {"requirepass", "secret", "b", ""},
    {"undo-window", "90s", "2d", "60m"},
};

static const struct option *find_row(const char *name) {
    for (size_t i = 0; i < UNIT_COUNT(tables); i++) {
        for (size_t j = 0; j < tables[i]->count; j++) {
            const struct option *row = &tables[i]->rows[j];
            if (!option_is_title(row) && strcmp(row->name, name) == 0) {
                return row;
            }
        }
    }
    ck_abort_msg("no option is named %s", name);
}

static const struct option *draw_row(struct random *random) {
    if (random_below(random, 3) == 0) {
        return find_row(special[random_below(random, UNIT_COUNT(special))][0]);
    }
    for (;;) {
        const struct option_table *table = tables[random_below(random, UNIT_COUNT(tables))];
        const struct option *row = &table->rows[random_below(random, table->count)];
        /* A folder must be there, and `dir` is the test's. An ACL file excludes lines `user`. */
        if (!option_is_title(row) && (row->flags & (OPTION_UNSUPPORTED | OPTION_PATH)) == 0 &&
            strcmp(row->name, "aclfile") != 0) {
            return row;
        }
    }
}

/* A text that may be a value of the row; often none that it takes. */
static void draw_value(struct random *random, const struct option *row, struct buffer *value) {
    static const char letters[] = "ab1.-/#\"' \\\n\t{}\xc3\xa4";
    static const char *const units[] = {"", "k", "kb", "mb", "gb"};
    for (size_t i = 0; i < UNIT_COUNT(special); i++) {
        if (strcmp(row->name, special[i][0]) == 0) {
            buffer_append_string(value, special[i][1 + random_below(random, 3)]);
            return;
        }
    }
    switch (row->type) {
    case OPTION_BOOL:
        buffer_append_string(value, random_below(random, 2) == 0 ? "yes" : "no");
        break;
    case OPTION_ENUM:
    case OPTION_FLAGS: {
        size_t count = 0;
        while (row->words[count].name != NULL) {
            count++;
        }
        buffer_append_string(value, row->words[random_below(random, count)].name);
        break;
    }
    case OPTION_MEMORY:
    case OPTION_MEMORY_OR_PERCENT:
        buffer_format(value, "%d%s", (int)random_below(random, 5000),
                      units[random_below(random, UNIT_COUNT(units))]);
        break;
    case OPTION_INTEGER:
    case OPTION_OCTAL:
        buffer_format(value, "%d", (int)random_below(random, random_below(random, 2) ? 8 : 7000));
        break;
    default:
        for (uint64_t length = random_below(random, 8); length > 0; length--) {
            buffer_append_byte(value, letters[random_below(random, sizeof(letters) - 1)]);
        }
    }
}

static bool is_taken(struct span line) {
    struct options options;
    struct config *config =
        config_new(&options, server_command_families, server_command_families_count);
    struct buffer ignored = BUFFER_EMPTY;
    bool taken = config_load_text(config, "line", line, &ignored, &ignored);
    buffer_free(&ignored);
    config_free(config);
    return taken;
}

/* A line that loads, of a random option. */
static void draw_line(struct random *random, struct buffer *text) {
    for (int i = 0; i < TRIES_MAX; i++) {
        const struct option *row = draw_row(random);
        struct buffer value = BUFFER_EMPTY;
        struct buffer line = BUFFER_EMPTY;
        draw_value(random, row, &value);
        bool has_alias = row->alias != NULL && random_below(random, 2) == 0;
        buffer_format(&line, "%s ", has_alias ? row->alias : row->name);
        option_quote(buffer_span(&value), &line);
        buffer_append_byte(&line, '\n');
        /* cluster-remote-peers is valid only together with cluster-peers. */
        bool taken = is_taken(buffer_span(&line)) && strcmp(row->name, "cluster-remote-peers") != 0;
        if (taken) {
            buffer_append_span(text, buffer_span(&line));
        }
        buffer_free(&value);
        buffer_free(&line);
        if (taken) {
            return;
        }
    }
}

/* Few options, so that the files speak of the same ones. */
static void draw_text(struct random *random, struct buffer *pool, struct buffer *text) {
    for (uint64_t lines = random_below(random, 7); lines > 0; lines--) {
        size_t start = text->length;
        if (random_below(random, 2) == 0 || pool->length == 0) {
            draw_line(random, text);
            buffer_append(pool, text->bytes + start, text->length - start);
        } else {
            /* Another value of an option that a file has. */
            const char *name = pool->bytes + random_below(random, pool->length);
            while (name > pool->bytes && name[-1] != '\n') {
                name--;
            }
            const char *end = memchr(name, '\n', pool->length - (size_t)(name - pool->bytes));
            buffer_append(text, name, (size_t)(end - name) + 1);
        }
        if (random_below(random, 4) == 0) {
            buffer_format(text, "# note %d\n", (int)random_below(random, 1000));
        }
    }
}

static void file_write(const char *name, const struct buffer *text) {
    FILE *file = fopen(name, "w");
    ck_assert_ptr_nonnull(file);
    if (text->length != 0) {
        ck_assert_uint_eq(fwrite(text->bytes, 1, text->length, file), text->length);
    }
    ck_assert_int_eq(fclose(file), 0);
}

static void file_read(const char *name, struct buffer *text) {
    FILE *file = fopen(name, "r");
    ck_assert_ptr_nonnull(file);
    buffer_clear(text);
    buffer_commit(text, fread(buffer_reserve(text, TEXT_BYTES_MAX), 1, TEXT_BYTES_MAX, file));
    fclose(file);
}

/* All options by their full names, hidden ones too, and who the line `user` lets in. */
static void values_append(void *context, struct span name, struct span value) {
    struct buffer *all = context;
    buffer_append_span(all, name);
    buffer_append_byte(all, '=');
    buffer_append_span(all, value);
    buffer_append_byte(all, '\n');
}

static void values_read(const struct config *config, const struct options *options,
                        struct buffer *all) {
    buffer_clear(all);
    for (size_t i = 0; i < UNIT_COUNT(tables); i++) {
        for (size_t j = 0; j < tables[i]->count; j++) {
            const struct option *row = &tables[i]->rows[j];
            if (!option_is_title(row)) {
                struct span name = span_of_string(row->name);
                config_get(config, &name, 1, values_append, all);
            }
        }
    }
    buffer_append_string(all, options->server.user);
    *buffer_reserve(all, 1) = '\0';
}

static struct config *start(struct options *options) {
    char *argv[] = {(char[]){"tarn-server"}, (char[]){"main.conf"}};
    struct config *config =
        config_new(options, server_command_families, server_command_families_count);
    struct buffer notes = BUFFER_EMPTY;
    struct buffer error = BUFFER_EMPTY;
    enum config_request request = config_load_arguments(config, 2, argv, &notes, &error);
    *buffer_reserve(&error, 1) = '\0';
    ck_assert_msg(request == CONFIG_REQUEST_RUN, "%s", error.bytes);
    buffer_free(&notes);
    buffer_free(&error);
    return config;
}

/* What --print-config writes is the configuration, but for passwords: it is refused until they are
 * there. */
static void print_and_load(const struct config *config, const struct buffer *values) {
    struct buffer text = BUFFER_EMPTY;
    struct buffer notes = BUFFER_EMPTY;
    struct buffer error = BUFFER_EMPTY;
    struct buffer loaded = BUFFER_EMPTY;
    struct options options;
    struct config *next =
        config_new(&options, server_command_families, server_command_families_count);
    config_print_file(config, &text);
    *buffer_reserve(&text, 1) = '\0';
    bool has_secrets = strstr(text.bytes, "set but hidden") != NULL;
    bool loads = config_load_text(next, "printed", buffer_span(&text), &notes, &error);
    ck_assert_int_eq(loads, !has_secrets);
    if (loads) {
        values_read(next, &options, &loaded);
        ck_assert_int_eq(strcmp(values->bytes, loaded.bytes), 0);
    }
    config_free(next);
    buffer_free(&text);
    buffer_free(&notes);
    buffer_free(&error);
    buffer_free(&loaded);
}

/* By CONFIG SET where that may be, else as REPLICAOF sets its option. */
static void draw_changes(struct random *random, struct config *config, struct options *options,
                         struct buffer *pool) {
    for (uint64_t changes = random_below(random, 6); changes > 0; changes--) {
        struct buffer line = BUFFER_EMPTY;
        struct buffer ignored = BUFFER_EMPTY;
        draw_text(random, pool, &line);
        struct span pair[2];
        size_t count = 0;
        struct buffer bytes = BUFFER_EMPTY;
        const char *end = line.length == 0 ? NULL : memchr(line.bytes, '\n', line.length);
        if (end != NULL &&
            option_split_line(span_of(line.bytes, (size_t)(end - line.bytes)), &bytes, pair, 2,
                              &count) &&
            count == 2) {
            if (random_below(random, 3) == 0) {
                pair[1] = span_of(NULL, 0); /* back to nothing, which is many a default */
            }
            config_set(config, pair, 1, true, &ignored);
        }
        if (random_below(random, 4) == 0) {
            const struct option *row = find_row("replicaof");
            const char *value = random_below(random, 2) == 0 ? "no one" : "other 7";
            option_parse_text(row, option_place(row, &options->server), span_of_string(value),
                              &ignored);
        }
        buffer_free(&bytes);
        buffer_free(&line);
        buffer_free(&ignored);
    }
}

/* Comments are there in their order. */
static void notes_stay(const struct buffer *old, const struct buffer *new) {
    const char *place = new->bytes;
    for (const char *note = strstr(old->bytes, "# note"); note != NULL;
         note = strstr(note + 1, "# note")) {
        char text[32];
        snprintf(text, sizeof(text), "%.*s", (int)(strchr(note, '\n') - note) + 1, note);
        place = strstr(place, text);
        ck_assert_ptr_nonnull(place);
        place++;
    }
}

/* Names the first line that differs, and the files before and after the rewrite. */
static void expect_same(uint64_t seed, const struct buffer *before, const struct buffer *after,
                        const struct buffer *old, const struct buffer *written) {
    size_t line = 0;
    size_t place = 0;
    while (before->bytes[place] == after->bytes[place] && before->bytes[place] != '\0') {
        place++;
        line = before->bytes[place - 1] == '\n' ? place : line;
    }
    if (before->bytes[place] != after->bytes[place]) {
        fprintf(stderr, "---- the old file\n%s---- the new one\n%s----\n", old->bytes,
                written->bytes);
        ck_abort_msg("seed %llu: '%.200s' became '%.200s'", (unsigned long long)seed,
                     before->bytes + line, after->bytes + line);
    }
}

/* Writes the main file and those that it may include. TEXT gets the main file. */
static void draw_files(struct random *random, struct buffer *pool, struct buffer *text) {
    static const char *const included[] = {"a.conf", "b.conf", "c.conf"};
    for (size_t i = 0; i < UNIT_COUNT(included); i++) {
        buffer_clear(text);
        draw_text(random, pool, text);
        file_write(included[i], text);
    }
    buffer_clear(text);
    for (uint64_t parts = random_below(random, 4); parts > 0; parts--) {
        draw_text(random, pool, text);
        buffer_format(text, "include %s\n", included[random_below(random, UNIT_COUNT(included))]);
    }
    draw_text(random, pool, text);
    file_write("main.conf", text);
    *buffer_reserve(text, 1) = '\0';
}

static void rewrite_and_start_again(uint64_t seed) {
    struct random random;
    random_seed(&random, seed);
    struct buffer pool = BUFFER_EMPTY;
    struct buffer text = BUFFER_EMPTY;
    draw_files(&random, &pool, &text);

    struct options options;
    struct options next_options;
    struct buffer before = BUFFER_EMPTY;
    struct buffer after = BUFFER_EMPTY;
    struct buffer written = BUFFER_EMPTY;
    struct buffer again = BUFFER_EMPTY;
    struct buffer error = BUFFER_EMPTY;
    struct config *config = start(&options);
    draw_changes(&random, config, &options, &pool);
    values_read(config, &options, &before);
    print_and_load(config, &before);
    ck_assert(config_rewrite(config, &error));
    file_read("main.conf", &written);
    *buffer_reserve(&written, 1) = '\0';
    struct config *next = start(&next_options);
    values_read(next, &next_options, &after);
    expect_same(seed, &before, &after, &text, &written);
    notes_stay(&text, &written);

    ck_assert(config_rewrite(next, &error));
    file_read("main.conf", &again);
    *buffer_reserve(&again, 1) = '\0';
    expect_same(seed, &written, &again, &text, &written);
    config_free(config);
    config_free(next);
    buffer_free(&pool);
    buffer_free(&text);
    buffer_free(&before);
    buffer_free(&after);
    buffer_free(&written);
    buffer_free(&again);
    buffer_free(&error);
}

/* Whether the named option has the same value in both configurations. */
static bool agree(const struct config *config, const struct config *other, const char *option) {
    const struct span name = span_of_string(option);
    struct buffer value = BUFFER_EMPTY;
    struct buffer other_value = BUFFER_EMPTY;
    config_get(config, &name, 1, values_append, &value);
    config_get(other, &name, 1, values_append, &other_value);
    const bool are_equal = span_equal(buffer_span(&value), buffer_span(&other_value));
    buffer_free(&value);
    buffer_free(&other_value);
    return are_equal;
}

/* Replaces all files after some changes at run time. A rewrite must keep every new value. */
static void edit_and_rewrite(uint64_t seed) {
    struct random random;
    random_seed(&random, seed);
    struct buffer pool = BUFFER_EMPTY;
    struct buffer text = BUFFER_EMPTY;
    struct options options[4];
    draw_files(&random, &pool, &text);
    struct config *original = start(&options[0]);
    struct config *running = start(&options[1]);
    draw_changes(&random, running, &options[1], &pool);
    draw_files(&random, &pool, &text);
    struct config *edited = start(&options[2]);
    ck_assert(config_rewrite(running, &text));
    ck_assert(config_rewrite(running, &text));
    struct config *next = start(&options[3]);
    /* An edit that adds save "" does not turn off the WAL of a running server. */
    const bool keeps_wal =
        options[1].server.appendonly && config_persistence_is_implied_off(edited);
    for (size_t i = 0; i < UNIT_COUNT(tables); i++) {
        for (size_t j = 0; j < tables[i]->count; j++) {
            const char *name = tables[i]->rows[j].name;
            if (name != NULL && keeps_wal && strcmp(name, "appendonly") == 0) {
                continue;
            }
            if (name != NULL && !agree(original, edited, name) && !agree(next, edited, name)) {
                ck_abort_msg("seed %llu: the edit of %s is lost", (unsigned long long)seed, name);
            }
        }
    }
    config_free(original);
    config_free(running);
    config_free(edited);
    config_free(next);
    buffer_free(&pool);
    buffer_free(&text);
}

/* Checks a property for the seeds from 1 to COUNT, in a temporary directory. */
static void check_seeds(void (*property)(uint64_t seed), uint64_t count) {
    char folder[UNIT_FOLDER_BYTES];
    unit_folder_make(folder);
    ck_assert_int_eq(chdir(folder), 0);
    for (uint64_t seed = 1; seed <= count; seed++) {
        property(seed);
    }
    static const char *const files[] = {"main.conf", "a.conf", "b.conf", "c.conf"};
    for (size_t i = 0; i < UNIT_COUNT(files); i++) {
        unlink(files[i]);
    }
    ck_assert_int_eq(chdir("/"), 0);
    ck_assert_int_eq(rmdir(folder), 0);
}

START_TEST(a_rewritten_file_gives_the_next_start_the_same_configuration) {
    check_seeds(rewrite_and_start_again, SEEDS);
}
END_TEST

START_TEST(a_rewrite_keeps_every_edit) {
    check_seeds(edit_and_rewrite, SEEDS_OF(150));
}
END_TEST

int main(void) {
    logger_configure(&(struct logger_options){.level = LOG_WARNING, .file = ""});
    const TTest *tests[] = {
        a_rewritten_file_gives_the_next_start_the_same_configuration,
        a_rewrite_keeps_every_edit,
    };
    return unit_run(unit_suite("config_rewrite", tests, UNIT_COUNT(tests)));
}
