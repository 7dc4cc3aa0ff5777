#include "node/config/config_entries.h"

#include "base/glob.h"
#include "base/logger.h"
#include "base/memory.h"
#include "node/config/config_losses.h"
#include "node/config/config_overrides.h"
#include "node/config/config_persistence.h"
#include "node/config/config_reader.h"
#include "node/config/parts.h"

#include <stdlib.h>
#include <unistd.h>

const struct option_table *const config_tables[CONFIG_TABLE_COUNT] = {
    &server_option_table,  &worker_option_table, &store_option_table,  &replication_option_table,
    &cluster_option_table, &tls_option_table,    &unused_option_table, &later_option_table,
};

/* Returns the bit that stands for the length of a name in a set of lengths. */
static uint64_t length_bit(size_t length) {
    return UINT64_C(1) << length % 64;
}

/* Adds an entry for each option of the table, with its default value. */
static void entries_add(struct config *config, const struct option_table *table, void *options) {
    for (size_t i = 0; i < table->count; i++) {
        const struct option *row = &table->rows[i];
        if (option_is_title(row)) {
            continue;
        }
        struct config_entry *entry = &config->entries[config->count];
        config->count++;
        *entry = (struct config_entry){.row = row, .source_text = BUFFER_EMPTY};
        entry->name_lengths = length_bit(strlen(row->name)) |
                              (row->alias == NULL ? 0 : length_bit(strlen(row->alias)));
        entry->owns_place = row->offset == OPTION_NO_FIELD;
        entry->place = entry->owns_place ? memory_alloc_zeroed(option_place_bytes(row))
                                         : option_place(row, options);
        memset(entry->place, 0, option_place_bytes(row));
        option_init(row, entry->place);
    }
}

struct config *config_new(struct options *options, const struct command *const *families,
                          size_t families_count) {
    struct config *config = memory_alloc(sizeof(*config));
    size_t rows = 0;
    for (size_t i = 0; i < CONFIG_TABLE_COUNT; i++) {
        rows += config_tables[i]->count;
    }
    *config = (struct config){
        .options = options,
        .commands = command_table_new(families, families_count),
        .families = families,
        .families_count = families_count,
        .entries = memory_alloc(rows * sizeof(struct config_entry)),
        .file = memory_copy_string(""),
        .standard_input = BUFFER_EMPTY,
    };
    char *start_dir = getcwd(NULL, 0);
    config->start_dir = memory_copy_string(start_dir == NULL ? "." : start_dir);
    free(start_dir);
    entries_add(config, &server_option_table, &options->server);
    entries_add(config, &worker_option_table, &options->worker);
    entries_add(config, &store_option_table, &options->store);
    entries_add(config, &replication_option_table, &options->server);
    entries_add(config, &cluster_option_table, &options->cluster);
    entries_add(config, &tls_option_table, &options->tls);
    entries_add(config, &unused_option_table, NULL);
    entries_add(config, &later_option_table, NULL);
    return config;
}

struct config *config_new_as(const struct config *config, struct options *options) {
    struct config *fresh = config_new(options, config->families, config->families_count);
    memory_free(fresh->start_dir);
    fresh->start_dir = memory_copy_string(config->start_dir);
    return fresh;
}

void config_free(struct config *config) {
    config_reader_free(config->reader);
    for (size_t i = 0; i < config->count; i++) {
        option_clear(config->entries[i].row, config->entries[i].place);
        buffer_free(&config->entries[i].source_text);
        if (config->entries[i].owns_place) {
            memory_free(config->entries[i].place);
        }
    }
    for (size_t i = 0; i < config->argument_count; i++) {
        memory_free(config->arguments[i]);
    }
    memory_free(config->arguments);
    memory_free(config->entries);
    command_table_free(config->commands);
    memory_free(config->start_dir);
    memory_free(config->file);
    buffer_free(&config->renames);
    buffer_free(&config->user_lines);
    buffer_free(&config->noted_lines);
    buffer_free(&config->standard_input);
    file_stamps_free(&config->stamps);
    user_edits_free(&config->edits.users);
    buffer_free(&config->edits.requirepass);
    memory_free(config);
}

const struct command_table *config_command_table(const struct config *config) {
    return config->commands;
}

/* Compares only the options that have a name of the same length. */
struct config_entry *config_find(const struct config *config, struct span name) {
    const uint64_t length = length_bit(name.length);
    for (size_t i = 0; i < config->count; i++) {
        if ((config->entries[i].name_lengths & length) != 0 &&
            option_is_named(config->entries[i].row, name)) {
            return &config->entries[i];
        }
    }
    return NULL;
}

void config_imply_defaults(struct config *config) {
    struct cluster_options *cluster = &config->options->cluster;
    if (!config_is_given(config, "cluster-shared-config")) {
        cluster->shared_config = cluster->peers.count > 0;
    }
    if (!config_is_given(config, "cluster-bootstrap")) {
        cluster->bootstrap = cluster->remote_peers.count == 0;
    }
    config_persistence_imply(config);
}

bool config_entry_is(const struct config_entry *entry, struct span text) {
    struct buffer now = BUFFER_EMPTY;
    option_format(entry->row, entry->place, &now);
    bool answer = span_equal(buffer_span(&now), text);
    buffer_free(&now);
    return answer;
}

const char *config_file(const struct config *config) {
    return config->file;
}

bool config_is_default(const struct config *config, const char *name) {
    const struct config_entry *entry = config_find(config, span_of_string(name));
    ASSERT(entry != NULL);
    return option_is_default(entry->row, entry->place);
}

bool config_is_given(const struct config *config, const char *name) {
    const struct config_entry *entry = config_find(config, span_of_string(name));
    ASSERT(entry != NULL);
    return entry->is_given;
}

bool config_is_sensitive(const struct config *config, struct span name) {
    const struct config_entry *entry = config_find(config, name);
    return entry != NULL && (entry->row->flags & OPTION_SENSITIVE) != 0;
}

void config_on_change(struct config *config, const char *name, config_change function,
                      void *context) {
    struct config_entry *entry = config_find(config, span_of_string(name));
    ASSERT(entry != NULL);
    ASSERT(entry->change == NULL);
    entry->change = function;
    entry->change_context = context;
}

void config_before_change(struct config *config, const char *name, config_change function,
                          void *context) {
    struct config_entry *entry = config_find(config, span_of_string(name));
    ASSERT(entry != nullptr);
    entry->change_check = function;
    entry->change_check_context = context;
}

void config_on_store(struct config *config, const char *name, config_store_check function) {
    struct config_entry *entry = config_find(config, span_of_string(name));
    ASSERT(entry != nullptr);
    entry->store_check = function;
}

bool config_entry_may_be_stored(const struct config_entry *entry, const struct options *options,
                                struct buffer *error) {
    return entry->store_check == nullptr || entry->store_check(options, error);
}

void config_observe(struct config *config, config_observer observer, void *context) {
    for (size_t i = 0; i < config->count; i++) {
        config->entries[i].observer = observer;
        config->entries[i].observer_context = context;
    }
}

/* CONFIG GET */

/* Returns whether the pattern has no wildcard. */
static bool is_plain(struct span pattern) {
    for (size_t i = 0; i < pattern.length; i++) {
        if (pattern.bytes[i] == '*' || pattern.bytes[i] == '?' || pattern.bytes[i] == '[') {
            return false;
        }
    }
    return true;
}

/* A name that was asked for in full is answered as it was written, the others as the row has it. */
static void get_name(const struct config_entry *entry, const char *name,
                     const struct span *patterns, size_t count, config_found found, void *context) {
    bool hidden = (entry->row->flags & OPTION_HIDDEN) != 0;
    count = (entry->row->flags & OPTION_FILE_ONLY) != 0 ? 0 : count;
    for (size_t i = 0; i < count; i++) {
        bool plain = is_plain(patterns[i]);
        bool matches = plain ? span_is(patterns[i], name)
                             : !hidden && glob_match_nocase(patterns[i], span_of_string(name));
        if (matches) {
            struct buffer value = BUFFER_EMPTY;
            option_format(entry->row, entry->place, &value);
            found(context, plain ? patterns[i] : span_of_string(name), buffer_span(&value));
            buffer_free(&value);
            return;
        }
    }
}

/* Tools for Redis read maxmemory as a number, so CONFIG GET shows a percentage as its bytes. */
static struct config_entry entry_as_shown(const struct config *config, struct config_entry entry) {
    struct store_options *store = &config->options->store;
    if (entry.place == &store->maxmemory_setting && store->maxmemory_setting < 0) {
        entry.place = &store->maxmemory;
    }
    return entry;
}

/* A pattern without wildcards matches only names of its own length, so most options are skipped. */
void config_get(const struct config *config, const struct span *patterns, size_t count,
                config_found found, void *context) {
    uint64_t lengths = 0;
    for (size_t i = 0; i < count; i++) {
        lengths |= is_plain(patterns[i]) ? length_bit(patterns[i].length) : UINT64_MAX;
    }
    for (size_t i = 0; i < config->count; i++) {
        if ((config->entries[i].name_lengths & lengths) == 0) {
            continue;
        }
        const struct config_entry entry = entry_as_shown(config, config->entries[i]);
        get_name(&entry, entry.row->name, patterns, count, found, context);
        if (entry.row->alias != NULL) {
            get_name(&entry, entry.row->alias, patterns, count, found, context);
        }
    }
}

/* CONFIG SET: every new value is read into a place of its own first, then those that differ are
 * exchanged with the old ones, then the changes are put into effect. Undoing is exchanging back. */

struct assignment {
    struct config_entry *entry;
    struct span name; /* as the client wrote it */
    struct span text;
    void *other;     /* the new value, and once exchanged, the old one */
    bool lacks_unit; /* as the user typed it: option_lacks_unit() */
    bool changes;
    const struct options *stored; /* for the checks of config_on_store(), or nullptr to skip them */
};

/* Whether the new value differs from the old one. The text of a custom value may hide a part of it:
 * notify-keyspace-events shows "An" as "A". */
static bool assignment_differs(const struct assignment *assignment) {
    const struct option *row = assignment->entry->row;
    if (memcmp(assignment->entry->place, assignment->other, option_place_bytes(row)) == 0) {
        return false;
    }
    if (row->type == OPTION_CUSTOM) {
        return true;
    }
    struct buffer texts = BUFFER_EMPTY;
    option_format(row, assignment->entry->place, &texts);
    size_t length = texts.length;
    option_format(row, assignment->other, &texts);
    bool differs = !span_equal(span_of(texts.bytes, length),
                               span_of(texts.bytes + length, texts.length - length));
    buffer_free(&texts);
    return differs;
}

static void assignment_exchange(struct assignment *assignment) {
    char *place = assignment->entry->place;
    char *other = assignment->other;
    for (size_t i = 0; i < option_place_bytes(assignment->entry->row); i++) {
        char byte = place[i];
        place[i] = other[i];
        other[i] = byte;
    }
}

static bool assignment_read(struct assignment *assignment, struct buffer *reason) {
    const struct option *row = assignment->entry->row;
    assignment->other = memory_alloc_zeroed(option_place_bytes(row));
    if (row->type == OPTION_CUSTOM) {
        /* What the text does not name stays as it is. */
        memcpy(assignment->other, assignment->entry->place, option_place_bytes(row));
    }
    if (!option_parse_text(row, assignment->other, assignment->text, reason)) {
        return false;
    }
    if ((row->flags & OPTION_UNSUPPORTED) != 0 && !option_is_default(row, assignment->other)) {
        buffer_append_string(reason, "Tarn supports only the default value of this option");
        return false;
    }
    if (assignment->lacks_unit &&
        *(const int64_t *)assignment->other < *(const int64_t *)assignment->entry->place) {
        const long long number = *(const int64_t *)assignment->other;
        buffer_format(reason,
                      "a shorter period deletes history, so it needs a unit. Write %llds for "
                      "seconds, %lldm for minutes, %lldh for hours or %lldd for days",
                      number, number, number, number);
        return false;
    }
    return true;
}

/* Puts the new values into their fields. An equal value stays where it is, and counts as no change,
 * unless it names a file that is to be read again. */
static void assignments_exchange(struct assignment *assignments, size_t count) {
    for (size_t i = 0; i < count; i++) {
        assignments[i].changes = assignment_differs(&assignments[i]) ||
                                 (assignments[i].entry->row->flags & OPTION_NAMES_FILE) != 0;
        if (assignments[i].changes) {
            assignment_exchange(&assignments[i]);
        }
    }
}

static void assignments_exchange_back(struct assignment *assignments, size_t count) {
    for (size_t i = count; i-- > 0;) {
        if (assignments[i].changes) {
            assignment_exchange(&assignments[i]);
        }
    }
}

/* True when an earlier assignment has already called the same function. */
static bool is_called(const struct assignment *assignments, size_t i) {
    const struct config_entry *entry = assignments[i].entry;
    for (size_t j = 0; j < i; j++) {
        if (assignments[j].changes && assignments[j].entry->change == entry->change &&
            assignments[j].entry->change_context == entry->change_context) {
            return true;
        }
    }
    return false;
}

/* Puts the first `count` into effect; answers how many it did, count unless one failed. */
static size_t assignments_apply(const struct assignment *assignments, size_t count,
                                struct buffer *reason) {
    for (size_t i = 0; i < count; i++) {
        const struct config_entry *entry = assignments[i].entry;
        bool due = assignments[i].changes && entry->change != NULL && !is_called(assignments, i);
        if (due && !entry->change(entry->change_context, reason)) {
            return i;
        }
    }
    return count;
}

/* Reports a completed assignment to the observer, if the value has changed. */
static void assignment_report(const struct assignment *assignment) {
    const struct config_entry *entry = assignment->entry;
    if (entry->observer == NULL || !assignment->changes || !assignment_differs(assignment)) {
        return;
    }
    struct buffer before = BUFFER_EMPTY;
    struct buffer after = BUFFER_EMPTY;
    if ((entry->row->flags & OPTION_SENSITIVE) == 0) {
        option_format(entry->row, assignment->other, &before);
        option_format(entry->row, entry->place, &after);
    }
    entry->observer(entry->observer_context, &(struct option_report){.name = entry->row->name,
                                                                     .before = buffer_span(&before),
                                                                     .after = buffer_span(&after)});
    buffer_free(&before);
    buffer_free(&after);
}

/* Parses the new values, and puts them into their fields. Returns count, or the index of an invalid
 * value. The fields are unchanged in that case. */
static size_t assignments_begin(struct assignment *assignments, size_t count,
                                struct buffer *reason) {
    for (size_t i = 0; i < count; i++) {
        if (!assignment_read(&assignments[i], reason)) {
            return i;
        }
    }
    assignments_exchange(assignments, count);
    for (size_t i = 0; i < count; i++) {
        const struct config_entry *entry = assignments[i].entry;
        const struct options *stored = assignments[i].stored;
        if ((stored != nullptr && !config_entry_may_be_stored(entry, stored, reason)) ||
            (assignments[i].changes && entry->change_check != nullptr &&
             !entry->change_check(entry->change_check_context, reason))) {
            assignments_exchange_back(assignments, count);
            return i;
        }
    }
    return count;
}

/* Answers count, or the index of the assignment that failed: then nothing has changed. */
static size_t assignments_run(struct assignment *assignments, size_t count, struct buffer *reason) {
    const size_t begun = assignments_begin(assignments, count, reason);
    if (begun != count) {
        return begun;
    }
    size_t applied = assignments_apply(assignments, count, reason);
    if (applied == count) {
        for (size_t i = 0; i < count; i++) {
            assignment_report(&assignments[i]);
        }
        return count;
    }
    assignments_exchange_back(assignments, count);
    /* What worked before should work again; if it does not, there is nothing better to do. */
    struct buffer ignored = BUFFER_EMPTY;
    for (size_t i = 0; i <= applied; i++) {
        const struct config_entry *entry = assignments[i].entry;
        if (assignments[i].changes && entry->change != NULL && !is_called(assignments, i)) {
            entry->change(entry->change_context, &ignored);
        }
    }
    buffer_free(&ignored);
    return applied;
}

static void assignments_free(struct assignment *assignments, size_t count) {
    for (size_t i = 0; i < count; i++) {
        if (assignments[i].other != NULL) {
            option_clear(assignments[i].entry->row, assignments[i].other);
            memory_free(assignments[i].other);
        }
    }
    memory_free(assignments);
}

static bool is_allowed(enum access_scope scope, bool local) {
    return scope == ACCESS_ANYBODY || (scope == ACCESS_LOCAL && local);
}

/* Why this option may not be set, or NULL. */
static const char *set_refusal(const struct config *config, const struct assignment *assignments,
                               size_t i, bool local) {
    const struct config_entry *entry = assignments[i].entry;
    if ((entry->row->flags & OPTION_IMMUTABLE) != 0) {
        return "can't set immutable config";
    }
    if ((entry->row->flags & OPTION_PROTECTED) != 0 &&
        !is_allowed(config->options->server.enable_protected_configs, local)) {
        return "can't set protected config";
    }
    for (size_t j = 0; j < i; j++) {
        /* By either name once is no duplicate for Redis: the last one counts. */
        bool by_alias = entry->row->alias != NULL &&
                        !span_equal_nocase(assignments[j].name, assignments[i].name);
        if (assignments[j].entry == entry && !by_alias) {
            return "duplicate parameter";
        }
    }
    return NULL;
}

/* A reply is one line. */
static void error_append(struct buffer *error, struct span text) {
    for (size_t i = 0; i < text.length; i++) {
        char byte = text.bytes[i];
        buffer_append_byte(error, byte == '\r' || byte == '\n' ? ' ' : byte);
    }
}

static void set_failed(struct span name, struct span reason, struct buffer *error) {
    buffer_append_string(error, "ERR CONFIG SET failed (possibly related to argument '");
    error_append(error, name);
    buffer_append_string(error, reason.length == 0 ? "')" : "') - ");
    error_append(error, reason);
}

/* Logs each option without meaning, the first time that anybody sets it. */
static void log_meaningless(const struct assignment *assignments, size_t count) {
    for (size_t i = 0; i < count; i++) {
        struct config_entry *entry = assignments[i].entry;
        if ((entry->row->flags & OPTION_NO_MEANING) != 0 && !entry->noted) {
            entry->noted = true;
            log_notice(CONFIG_NO_MEANING_NOTE, entry->row->name);
        }
    }
}

/* Like assignments_run(), but calls only the trial's check, and then restores the old values. */
static size_t assignments_try(struct assignment *assignments, size_t count,
                              const struct config_trial *trial, struct buffer *reason) {
    const size_t begun = assignments_begin(assignments, count, reason);
    if (begun != count) {
        return begun;
    }
    const bool is_valid = trial->check(trial->context, reason);
    assignments_exchange_back(assignments, count);
    return is_valid ? count : 0;
}

/* Lets completed assignments supersede the edits that the files have by now. */
static void supersede_edits(struct config *config, const struct assignment *assignments,
                            size_t count) {
    config_edits_look(config);
    for (size_t i = 0; i < count; i++) {
        const struct assignment *assignment = &assignments[i];
        config_edits_note_set(assignment->entry, assignment->changes ? assignment->other : NULL);
    }
}

/* Updates the built-in save rules after completed assignments. They apply again once the cluster
 * has reset its override of `save`. */
static void follow_save(struct config *config, const struct assignment *assignments, size_t count,
                        bool is_by_override) {
    for (size_t i = 0; i < count; i++) {
        const struct config_entry *entry = assignments[i].entry;
        if (entry->place == &config->options->server.save) {
            config->has_built_in_save = is_by_override && !entry->is_overridden && !entry->is_given;
        }
    }
    config_persistence_follow(config);
}

/* Implements config_try(), or config_set() if the trial has no check. An override of the cluster
 * does not supersede pending edits. */
static bool set_or_try(struct config *config, const struct span *pairs, size_t count,
                       const struct config_trial *trial, bool supersedes_edits,
                       struct buffer *error) {
    ASSERT(count != 0);
    struct assignment *assignments = memory_alloc_zeroed(count * sizeof(*assignments));
    struct buffer reason = BUFFER_EMPTY;
    bool done = false;
    for (size_t i = 0; i < count; i++) {
        assignments[i].name = pairs[2 * i];
        assignments[i].text = pairs[2 * i + 1];
        assignments[i].stored = trial->is_stored ? config->options : nullptr;
        assignments[i].entry = config_find(config, pairs[2 * i]);
        if (assignments[i].entry == NULL ||
            (assignments[i].entry->row->flags & OPTION_FILE_ONLY) != 0) {
            buffer_append_string(error,
                                 "ERR Unknown option or number of arguments for CONFIG SET - '");
            error_append(error, pairs[2 * i]);
            buffer_append_byte(error, '\'');
            goto out;
        }
        /* The cluster stores an override in seconds, after config_try() has seen its unit. */
        assignments[i].lacks_unit = (supersedes_edits || trial->check != NULL) &&
                                    option_lacks_unit(assignments[i].entry->row, pairs[2 * i + 1]);
        const char *refusal = set_refusal(config, assignments, i, trial->is_local);
        if (refusal != NULL) {
            set_failed(pairs[2 * i], span_of_string(refusal), error);
            goto out;
        }
    }
    size_t failed = trial->check == NULL ? assignments_run(assignments, count, &reason)
                                         : assignments_try(assignments, count, trial, &reason);
    done = failed == count;
    if (done) {
        log_meaningless(assignments, count);
    } else {
        set_failed(assignments[failed].name, buffer_span(&reason), error);
    }
    if (done && trial->check == nullptr) {
        follow_save(config, assignments, count, !supersedes_edits);
    }
    if (done && supersedes_edits) {
        supersede_edits(config, assignments, count);
    }
out:
    buffer_free(&reason);
    assignments_free(assignments, count);
    return done;
}

bool config_set(struct config *config, const struct span *pairs, size_t count, bool local,
                struct buffer *error) {
    return set_or_try(config, pairs, count, &(struct config_trial){.is_local = local}, true, error);
}

bool config_set_by_override(struct config *config, const struct span *pairs, size_t count,
                            struct buffer *error) {
    return set_or_try(config, pairs, count, &(struct config_trial){.is_local = true}, false, error);
}

bool config_try(struct config *config, const struct span *pairs, size_t count,
                const struct config_trial *trial, struct buffer *error) {
    ASSERT(trial->check != NULL);
    return set_or_try(config, pairs, count, trial, false, error);
}

/* Reloading: a second configuration is loaded from the same sources, and what they say anew is set.
 * What they said before stays as CONFIG SET has left it. */

struct config *config_sources_new(const struct config *config) {
    struct config *fresh = config_new_as(config, memory_alloc_zeroed(sizeof(struct options)));
    buffer_append_span(&fresh->standard_input, buffer_span(&config->standard_input));
    atomic_store(&fresh->has_wal, atomic_load(&config->has_wal));
    fresh->arguments = memory_alloc_zeroed((config->argument_count + 1) * sizeof(char *));
    fresh->argument_count = config->argument_count;
    for (size_t i = 0; i < config->argument_count; i++) {
        fresh->arguments[i] = memory_copy_string(config->arguments[i]);
    }
    return fresh;
}

void config_sources_free(struct config *fresh) {
    struct options *options = fresh->options;
    config_free(fresh);
    memory_free(options);
}

/* Whether a restart would accept the options of FRESH. A reload does not apply those that have an
 * override or need a restart, so the checks of its assignments do not see them. */
static bool sources_check(const struct config *config, const struct config *fresh,
                          struct buffer *error) {
    struct buffer reason = BUFFER_EMPTY;
    bool is_valid = true;
    for (size_t i = 0; is_valid && i < config->count; i++) {
        is_valid = config_entry_may_be_stored(&config->entries[i], fresh->options, &reason);
    }
    if (!is_valid) {
        buffer_format(error, "The server could not start with this configuration: %.*s\n",
                      (int)reason.length, reason.bytes);
    }
    buffer_free(&reason);
    return is_valid;
}

/* Loads a second configuration from the same sources, without repeating earlier notes. Returns NULL
 * if that fails, if the sources look truncated, or if a restart would refuse them. */
static struct config *sources_load(const struct config *config, struct buffer *notes,
                                   struct buffer *error) {
    struct config *fresh = config_sources_new(config);
    buffer_append_span(&fresh->noted_lines, buffer_span(&config->noted_lines));
    ASSERT(fresh->count == config->count);
    for (size_t i = 0; i < config->count; i++) {
        fresh->entries[i].noted = config->entries[i].noted;
    }
    if (config_load(fresh, notes, error) == CONFIG_REQUEST_FAIL ||
        !config_losses_check(config, fresh, error) || !sources_check(config, fresh, error)) {
        config_sources_free(fresh);
        return NULL;
    }
    return fresh;
}

static void source_take(struct config_entry *entry, const struct config_entry *fresh) {
    buffer_clear(&entry->source_text);
    buffer_append_span(&entry->source_text, buffer_span(&fresh->source_text));
    entry->noted = fresh->noted;
    entry->is_given = fresh->is_given;
}

/* Updates the built-in save rules after a reload. Call it before source_take(). */
static void reload_save(struct config *config, const struct config *fresh) {
    const struct config_entry *save = config_find(config, span_of_string("save"));
    const struct config_entry *loaded = &fresh->entries[save - config->entries];
    const bool is_new =
        save->is_given != loaded->is_given ||
        !span_equal(buffer_span(&save->source_text), buffer_span(&loaded->source_text));
    if (is_new && !save->is_overridden) {
        config->has_built_in_save = fresh->has_built_in_save;
    }
    config_persistence_follow(config);
}

/* What the sources say anew, and is not so already. */
static size_t news_find(const struct config *config, const struct config *fresh,
                        struct assignment *news) {
    size_t count = 0;
    for (size_t i = 0; i < config->count; i++) {
        struct config_entry *entry = &config->entries[i];
        struct span text = buffer_span(&fresh->entries[i].source_text);
        if (!span_equal(text, buffer_span(&entry->source_text)) && !config_entry_is(entry, text)) {
            news[count].entry = entry;
            news[count].name = span_of_string(entry->row->name);
            news[count].text = text;
            news[count].stored = config->options;
            news[count].lacks_unit = fresh->entries[i].lacks_unit;
            count++;
        }
    }
    return count;
}

/* Reports each changed option, and drops those that need a restart or have an override. */
static size_t news_settle(struct assignment *news, size_t count, struct buffer *notes) {
    size_t left = 0;
    for (size_t i = 0; i < count; i++) {
        const struct option *row = news[i].entry->row;
        if (news[i].entry->is_overridden) {
            buffer_format(notes,
                          "The option '%s' has a new value, which the cluster's override hides\n",
                          row->name);
            continue;
        }
        bool has_meaning = (row->flags & OPTION_NO_MEANING) == 0;
        bool needs_restart = has_meaning && (row->flags & OPTION_IMMUTABLE) != 0;
        if (has_meaning) {
            buffer_format(notes, "The option '%s' has a new value%s\n", row->name,
                          needs_restart ? ", which needs a restart" : "");
        }
        if (!needs_restart) {
            news[left] = news[i];
            left++;
        }
    }
    return left;
}

bool config_reload(struct config *config, struct buffer *notes, struct buffer *error) {
    struct buffer news_notes = BUFFER_EMPTY;
    struct config *fresh = sources_load(config, &news_notes, error);
    if (fresh == NULL) {
        buffer_free(&news_notes);
        return false;
    }
    struct assignment *news = memory_alloc_zeroed(config->count * sizeof(*news));
    size_t count = news_settle(news, news_find(config, fresh, news), &news_notes);
    struct buffer reason = BUFFER_EMPTY;
    size_t failed = assignments_run(news, count, &reason);
    if (failed == count) {
        buffer_append_span(notes, buffer_span(&news_notes));
        buffer_clear(&config->noted_lines);
        buffer_append_span(&config->noted_lines, buffer_span(&fresh->noted_lines));
        if (!span_equal(buffer_span(&config->renames), buffer_span(&fresh->renames))) {
            buffer_clear(&config->renames);
            buffer_append_span(&config->renames, buffer_span(&fresh->renames));
            buffer_append_string(notes, "Changes to rename-command need a restart\n");
        }
        reload_save(config, fresh);
        for (size_t i = 0; i < config->count; i++) {
            struct config_entry *entry = &config->entries[i];
            const struct buffer *said = &fresh->entries[i].source_text;
            entry->is_set &= span_equal(buffer_span(&entry->source_text), buffer_span(said));
            source_take(entry, &fresh->entries[i]);
        }
        config_edits_loaded(config, fresh);
    } else {
        buffer_format(error, "The option '%s' could not be set: ", news[failed].entry->row->name);
        buffer_append_span(error, buffer_span(&reason));
        buffer_append_byte(error, '\n');
    }
    buffer_free(&reason);
    buffer_free(&news_notes);
    assignments_free(news, count);
    config_sources_free(fresh);
    return failed == count;
}
