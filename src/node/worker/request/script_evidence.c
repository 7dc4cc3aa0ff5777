#include "node/worker/request/script_evidence.h"

#include "base/hash/hash.h"
#include "base/hash/sha1.h"
#include "base/hex.h"
#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "base/logger.h"
#include "base/memory.h"
#include "core/access/permit.h"
#include "node/worker/request/script_footprint.h"
#include "node/worker/state/cluster.h"

#include <ctype.h>

#define LOG_PERIOD_US INT64_C(60000000)

struct script_evidence *script_evidence_new(void) {
    struct script_evidence *evidence = memory_alloc_zeroed(sizeof(*evidence));
    mutex_init(&evidence->mutex, MUTEX_SCRIPT_EVIDENCE);
    return evidence;
}

void script_evidence_free(struct script_evidence *evidence) {
    for (size_t i = 0; i < KEYSPACE_STORES_MAX; i++) {
        memory_free(evidence->recent[i]);
    }
    mutex_destroy(&evidence->mutex);
    memory_free(evidence);
}

/* ---- recording ---- */

/* Returns the worker's recent scripts. They are forgotten each second, and after a reset. */
static struct recent_scripts *recent_of(struct script_evidence *evidence,
                                        const struct worker *worker) {
    struct recent_scripts **recent = &evidence->recent[worker->index];
    if (UNLIKELY(*recent == NULL)) {
        *recent = memory_alloc_zeroed(sizeof(**recent));
    }
    const uint64_t second = (uint64_t)worker->now_ms / 1000;
    const unsigned resets = atomic_load(&evidence->resets);
    if (UNLIKELY((*recent)->second != second || (*recent)->resets != resets)) {
        **recent = (struct recent_scripts){.second = second, .resets = resets};
    }
    return *recent;
}

/* Adds a hash. Returns false if it is present, or if the set already has `count_max` members. */
static bool recent_add(struct recent_scripts *recent, uint64_t hash, uint32_t count_max) {
    const size_t places = sizeof(recent->hashes) / sizeof(recent->hashes[0]);
    const uint32_t mark = (uint32_t)(hash >> 32) | 1;
    size_t i = hash % places;
    while (recent->hashes[i] != 0 && recent->hashes[i] != mark) {
        i = (i + 1) % places;
    }
    if (LIKELY(recent->hashes[i] == mark || recent->count >= count_max)) {
        return false;
    }
    recent->hashes[i] = mark;
    recent->count++;
    return true;
}

/* Counts a failure, and logs it unless another one was logged recently. */
static void report_failure(struct script_evidence *evidence, uint32_t database, struct span name,
                           bool is_function) {
    const uint64_t failures = atomic_fetch_add(&evidence->failures, 1) + 1;
    const int64_t now_us = clock_monotonic_us();
    int_least64_t due_us = atomic_load(&evidence->log_due_us);
    if (now_us < due_us ||
        !atomic_compare_exchange_strong(&evidence->log_due_us, &due_us, now_us + LOG_PERIOD_US)) {
        return;
    }
    struct unsafe_script script;
    unsafe_script_set_name(&script, name);
    log_warning("%s %s failed in database %u because it may need several shards. Run "
                "tarn-cluster scripts for sample keys and the remedy. Failures since startup: %llu "
                "(logged at most once a minute).",
                is_function ? "Function" : "Script", script.name, database,
                (unsigned long long)failures);
}

void script_evidence_record(const struct worker *worker, const struct script_footprint *footprint,
                            struct span name, bool is_function) {
    struct script_evidence *evidence = footprint->cluster->evidence;
    if (UNLIKELY(footprint->has_failed)) {
        report_failure(evidence, footprint->database, name, is_function);
    }
    if (atomic_load(&evidence->window_ms) == 0) {
        return;
    }
    struct recent_scripts *recent = recent_of(evidence, worker);
    for (uint32_t i = 0; i < footprint->count; i++) {
        const struct unsafe_access *access = &footprint->accesses[i];
        const uint64_t seed =
            ((uint64_t)access->database << 8 | access->reason) << 1 | footprint->has_failed;
        /* Unsharded databases must leave part of the budget to the scripts that are at risk. */
        const uint32_t count_max = cluster_keeps_whole(footprint->cluster, access->database)
                                       ? EVIDENCE_RECENT_MAX / 2
                                       : EVIDENCE_RECENT_MAX;
        if (LIKELY(!recent_add(recent, hash_bytes(name, seed), count_max))) {
            continue;
        }
        struct unsafe_script run = {
            .is_function = is_function,
            .access = *access,
            .seen_ms = (uint64_t)worker->now_ms,
            .failed_ms = footprint->has_failed ? (uint64_t)worker->now_ms : 0,
        };
        unsafe_script_set_name(&run, name);
        mutex_lock(&evidence->mutex);
        unsafe_scripts_record(&evidence->table, &run);
        mutex_unlock(&evidence->mutex);
    }
}

/* Returns the lowercase SHA-1 of the script of EVAL or EVALSHA, written to `text`. */
static struct span sha_of(const struct queued_command *command, char text[2 * SHA1_BYTES]) {
    const struct span argument = command->args[1];
    size_t length = (size_t)2 * SHA1_BYTES;
    if (strstr(command->command->full_name, "sha") == NULL) {
        unsigned char sha[SHA1_BYTES];
        sha1_bytes(argument, sha);
        hex_write(text, sha, SHA1_BYTES);
        return span_of(text, length);
    }
    length = argument.length < length ? argument.length : length;
    for (size_t i = 0; i < length; i++) {
        text[i] = (char)tolower((unsigned char)argument.bytes[i]);
    }
    return span_of(text, length);
}

void script_evidence_record_refusal(const struct worker *worker,
                                    const struct connection *connection, uint32_t database,
                                    const struct queued_command *command) {
    uint32_t first = 0;
    const int count =
        command_keys(command->command->command, command->args, command->args_count, &first, 1);
    struct script_footprint footprint;
    script_footprint_begin(&footprint, connection, database, command->args + first,
                           count < 0 ? 0 : (uint32_t)count);
    script_footprint_note_refusal(&footprint);
    const bool is_function = strstr(command->command->full_name, "fcall") != NULL;
    char text[2 * SHA1_BYTES];
    script_evidence_record(worker, &footprint,
                           is_function ? command->args[1] : sha_of(command, text), is_function);
}

/* ---- reading ---- */

/* Removes the sample keys that the user may not read. */
static void hide_keys(struct unsafe_access *access, const struct user *user) {
    const size_t count = access->key_count;
    access->key_count = 0;
    for (size_t i = 0; i < count; i++) {
        const struct unsafe_key key = access->keys[i];
        if (permit_key_name(user, access->database, span_of(key.bytes, key.length),
                            key.is_truncated)) {
            access->keys[access->key_count++] = key;
        }
    }
}

struct unsafe_scripts *script_evidence_read(struct script_evidence *evidence,
                                            const struct user *user) {
    struct unsafe_scripts *copy = memory_alloc_zeroed(sizeof(*copy));
    mutex_lock(&evidence->mutex);
    for (size_t i = 0; i < evidence->table.count; i++) {
        if (unsafe_script_is_active(&evidence->table.items[i])) {
            copy->items[copy->count++] = evidence->table.items[i];
        }
    }
    mutex_unlock(&evidence->mutex);
    for (size_t i = 0; i < copy->count; i++) {
        hide_keys(&copy->items[i].access, user);
    }
    return copy;
}

void script_evidence_reset(struct script_evidence *evidence) {
    mutex_lock(&evidence->mutex);
    unsafe_scripts_reset(&evidence->table, (uint64_t)clock_wall_ms());
    mutex_unlock(&evidence->mutex);
    atomic_fetch_add(&evidence->resets, 1);
}
