#include "core/cluster/member/formats/unsafe_scripts.h"

#include "base/assertion.h"
#include "core/cluster/map/map_databases.h"
#include "core/cluster/raft/fields.h"

#define NAME_CHARACTERS "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_.-?"

/* ---- entries ---- */

void unsafe_access_add_key(struct unsafe_access *access, struct span key) {
    ASSERT(access->key_count < UNSAFE_KEYS_MAX);
    struct unsafe_key *sample = &access->keys[access->key_count++];
    sample->is_truncated = key.length > UNSAFE_KEY_BYTES_MAX;
    sample->length = (uint8_t)(sample->is_truncated ? UNSAFE_KEY_BYTES_MAX : key.length);
    if (key.length > 0) {
        memcpy(sample->bytes, key.bytes, sample->length);
    }
}

void unsafe_script_set_name(struct unsafe_script *script, struct span name) {
    memset(script->name, 0, sizeof(script->name));
    for (size_t i = 0; i < name.length && i < UNSAFE_NAME_BYTES - 1; i++) {
        const bool is_valid =
            name.bytes[i] != '\0' && strchr(NAME_CHARACTERS, name.bytes[i]) != NULL;
        script->name[i] = (char)(is_valid ? name.bytes[i] : '?');
    }
}

const char *unsafe_reason_name(enum unsafe_reason reason) {
    static const char *const names[UNSAFE_REASONS] = {
        [UNSAFE_DECLARED_KEYS] = "declared-keys", [UNSAFE_UNDECLARED_KEY] = "undeclared-key",
        [UNSAFE_DATABASES] = "databases",         [UNSAFE_KEYSPACE] = "keyspace",
        [UNSAFE_FLUSHES_ALL] = "flushall",
    };
    return names[reason];
}

bool unsafe_script_is_at_risk(const struct unsafe_script *script, const struct map *map) {
    return unsafe_script_is_active(script) &&
           (script->access.reason == UNSAFE_FLUSHES_ALL ||
            database_set_has(&map->sharded, script->access.database));
}

bool unsafe_script_is_failing(const struct unsafe_script *script, const struct map *map,
                              uint64_t now_ms) {
    const uint64_t failed_ms = unsafe_script_failed_ms(script);
    const uint16_t shard = map->slots[SLOT_ANCHOR].owner;
    return failed_ms != 0 && now_ms < failed_ms + UNSAFE_FAILING_MS &&
           unsafe_script_is_at_risk(script, map) &&
           (shard == MAP_NOBODY || map->shards[shard].slots != map->slots_owned);
}

/* Returns 0 for an entry that was reset, 2 for a script that has failed, and otherwise 1. */
static int severity_of(const struct unsafe_script *script) {
    return unsafe_script_is_active(script) + (unsafe_script_failed_ms(script) != 0);
}

/* Returns the later of two times. */
static uint64_t later(uint64_t one_ms, uint64_t other_ms) {
    return one_ms > other_ms ? one_ms : other_ms;
}

/* The window also extends into the future, so that an entry from a wrong clock cannot stay. */
static bool is_within(const struct unsafe_script *script, struct unsafe_window window) {
    return (script->seen_ms > window.now_ms ? script->seen_ms - window.now_ms
                                            : window.now_ms - script->seen_ms) < window.length_ms;
}

/* ---- the table ---- */

/* Returns the entry for the same script and database, or NULL. */
static struct unsafe_script *find(struct unsafe_scripts *table,
                                  const struct unsafe_script *script) {
    for (size_t i = 0; i < table->count; i++) {
        struct unsafe_script *entry = &table->items[i];
        if (entry->access.database == script->access.database &&
            entry->is_function == script->is_function && strcmp(entry->name, script->name) == 0) {
            return entry;
        }
    }
    return NULL;
}

/* Counts the active entries of a database. */
static size_t count_in(const struct unsafe_scripts *table, uint32_t database) {
    size_t count = 0;
    for (size_t i = 0; i < table->count; i++) {
        count += table->items[i].access.database == database &&
                 unsafe_script_is_active(&table->items[i]);
    }
    return count;
}

/* Whether `one` is evicted before `other`, if their databases have equally many entries. */
static bool is_evicted_before(const struct unsafe_script *one, const struct unsafe_script *other) {
    if (one->access.database != other->access.database) {
        return one->access.database > other->access.database;
    }
    if (severity_of(one) != severity_of(other)) {
        return severity_of(one) < severity_of(other);
    }
    return one->seen_ms != other->seen_ms ? one->seen_ms < other->seen_ms
                                          : strcmp(one->name, other->name) < 0;
}

/* Returns the index of the entry to evict. Inactive entries go first. */
static size_t choose_victim(const struct unsafe_scripts *table) {
    size_t victim = 0;
    size_t largest = 0;
    for (size_t i = 0; i < table->count; i++) {
        const struct unsafe_script *entry = &table->items[i];
        const size_t count =
            unsafe_script_is_active(entry) ? count_in(table, entry->access.database) : SIZE_MAX;
        if (count > largest ||
            (count == largest && is_evicted_before(entry, &table->items[victim]))) {
            victim = i;
            largest = count;
        }
    }
    return victim;
}

/* Adds an entry. Replacing a similar one keeps the version, because generated scripts would
 * otherwise cause constant messages and disk writes. */
static void insert(struct unsafe_scripts *table, const struct unsafe_script *script) {
    table->items[table->count++] = *script;
    if (table->count <= UNSAFE_SCRIPTS_MAX) {
        table->version++;
        return;
    }
    struct unsafe_script *victim = &table->items[choose_victim(table)];
    table->version += victim->access.database != script->access.database ||
                      severity_of(victim) != severity_of(script);
    *victim = *script;
    table->count--;
}

/* Whether the script calls FLUSHALL, and has run after this time. */
static bool flushes_after(const struct unsafe_script *script, uint64_t time_ms) {
    return script->access.reason == UNSAFE_FLUSHES_ALL && script->seen_ms > time_ms;
}

/* Merges one entry into the table. */
static void merge_entry(struct unsafe_scripts *table, const struct unsafe_script *script) {
    struct unsafe_script *entry = find(table, script);
    if (entry == NULL) {
        insert(table, script);
        return;
    }
    const int severity = severity_of(entry);
    entry->reset_ms = later(entry->reset_ms, script->reset_ms);
    /* FLUSHALL outranks later accesses, because only it is a risk in an unsharded database. */
    const bool had_flush = flushes_after(entry, entry->reset_ms);
    const bool has_flush = flushes_after(script, entry->reset_ms);
    if (had_flush == has_flush ? script->seen_ms > entry->seen_ms : has_flush) {
        entry->access = script->access;
    }
    entry->seen_ms = later(entry->seen_ms, script->seen_ms);
    entry->failed_ms = later(entry->failed_ms, script->failed_ms);
    if (!unsafe_script_is_active(entry)) {
        entry->access.key_count = 0;
    }
    table->version += severity != severity_of(entry) || (has_flush && !had_flush);
}

void unsafe_scripts_record(struct unsafe_scripts *table, const struct unsafe_script *run) {
    const struct unsafe_script *entry = find(table, run);
    struct unsafe_script script = *run;
    script.seen_ms = later(run->seen_ms, entry == NULL ? 0 : entry->reset_ms + 1);
    script.failed_ms = run->failed_ms == 0 ? 0 : script.seen_ms;
    merge_entry(table, &script);
}

void unsafe_scripts_merge(struct unsafe_scripts *table, const struct unsafe_scripts *source,
                          struct unsafe_window window) {
    for (size_t i = 0; i < source->count; i++) {
        if (is_within(&source->items[i], window)) {
            merge_entry(table, &source->items[i]);
        }
    }
}

void unsafe_scripts_expire(struct unsafe_scripts *table, struct unsafe_window window) {
    for (size_t i = table->count; i > 0; i--) {
        if (!is_within(&table->items[i - 1], window)) {
            table->count--;
            memmove(&table->items[i - 1], &table->items[table->count], sizeof(table->items[0]));
            table->version++;
        }
    }
}

void unsafe_scripts_reset(struct unsafe_scripts *table, uint64_t now_ms) {
    for (size_t i = 0; i < table->count; i++) {
        struct unsafe_script script = table->items[i];
        script.reset_ms = later(now_ms, script.seen_ms);
        merge_entry(table, &script);
    }
}

const struct unsafe_script *unsafe_scripts_find_risk(const struct unsafe_scripts *table,
                                                     const struct map *map) {
    for (size_t i = 0; i < table->count; i++) {
        if (unsafe_script_is_at_risk(&table->items[i], map)) {
            return &table->items[i];
        }
    }
    return NULL;
}

/* ---- encoding ---- */

void unsafe_scripts_write(const struct unsafe_scripts *table, struct buffer *out) {
    for (size_t i = 0; i < table->count; i++) {
        const struct unsafe_script *script = &table->items[i];
        const struct unsafe_access *access = &script->access;
        fields_put_u32(out, access->database);
        fields_put_u64(out, script->seen_ms);
        fields_put_u64(out, script->failed_ms);
        fields_put_u64(out, script->reset_ms);
        fields_put_u8(out, access->reason);
        fields_put_u8(out, script->is_function);
        fields_put_text(out, script->name);
        fields_put_text(out, access->command);
        fields_put_u8(out, access->key_count);
        for (size_t k = 0; k < access->key_count; k++) {
            fields_put_u8(out, access->keys[k].is_truncated);
            fields_put_u8(out, access->keys[k].length);
            buffer_append(out, access->keys[k].bytes, access->keys[k].length);
        }
    }
}

/* Reads a name, and rejects one that is not safe to print. */
static void take_name(struct fields *fields, char *name, size_t capacity) {
    fields_take_text(fields, name, capacity);
    fields->is_bad |= name[strspn(name, NAME_CHARACTERS)] != '\0';
}

/* Reads the sample keys of an entry. */
static void take_keys(struct fields *fields, struct unsafe_access *access) {
    const unsigned count = fields_take_u8(fields);
    fields->is_bad |= count > UNSAFE_KEYS_MAX;
    for (unsigned i = 0; i < count; i++) {
        const bool is_truncated = fields_take_u8(fields) != 0;
        const size_t length = fields_take_u8(fields);
        const char *bytes = fields_take(fields, length);
        if (bytes == NULL) {
            return;
        }
        unsafe_access_add_key(access, span_of(bytes, length));
        access->keys[i].is_truncated |= is_truncated;
    }
}

/* Reads one entry. A reason from a later version counts as an undeclared key. */
static void take_script(struct fields *fields, struct unsafe_script *script) {
    *script = (struct unsafe_script){.access.database = fields_take_u32(fields)};
    script->seen_ms = fields_take_u64(fields);
    script->failed_ms = fields_take_u64(fields);
    script->reset_ms = fields_take_u64(fields);
    const unsigned reason = fields_take_u8(fields);
    script->access.reason =
        reason < UNSAFE_REASONS ? (enum unsafe_reason)reason : UNSAFE_UNDECLARED_KEY;
    script->is_function = fields_take_u8(fields) != 0;
    take_name(fields, script->name, sizeof(script->name));
    take_name(fields, script->access.command, sizeof(script->access.command));
    take_keys(fields, &script->access);
    fields->is_bad |= script->failed_ms > script->seen_ms;
}

bool unsafe_scripts_read(struct unsafe_scripts *table, struct span bytes) {
    struct fields fields = {.rest = bytes};
    size_t count = 0;
    while (fields.rest.length > 0 && !fields.is_bad && count < UNSAFE_SCRIPTS_MAX) {
        take_script(&fields, &table->items[count++]);
    }
    table->version = 0;
    table->count = fields_end(&fields) ? count : 0;
    return fields_end(&fields);
}
