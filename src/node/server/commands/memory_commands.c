/* MEMORY: what memory is used for. */
#include "base/memory.h"
#include "node/server/info/info.h"
#include "node/server/info/memory_figures.h"
#include "node/server/info/memory_reports.h"
#include "node/worker/cold/cold_status.h"
#include "node/worker/request/blocked.h"
#include "node/worker/running/blocking.h"
#include "node/worker/slots/compacting.h"
#include "node/worker/slots/measuring.h"

#include <math.h>
#include <stdio.h>

#define SAMPLES_DEFAULT 5
#define MIB ((uint64_t)1024 * 1024)

/* ---- USAGE ---- */

static void usage_command(struct call *call) {
    int64_t samples = SAMPLES_DEFAULT;
    for (uint32_t i = 3; i < call->args_count; i += 2) {
        if (!span_is(call->args[i], "samples") || i + 1 == call->args_count) {
            call_reply_syntax_error(call);
            return;
        }
        if (!call_integer(call, i + 1, &samples, NULL)) {
            return;
        }
        if (samples < 0) {
            call_reply_syntax_error(call);
            return;
        }
    }
    struct place place;
    call_place(call, call->args[2], &place);
    struct entry *entry = place_entry(&place);
    if (entry == NULL) {
        reply_null(call->reply);
        return;
    }
    reply_integer(call->reply, (int64_t)value_memory_bytes(place.store, entry, (size_t)samples));
}

/* ---- STATS ---- */

static void reply_number(struct reply *reply, const char *name, uint64_t number) {
    reply_bulk_string(reply, name);
    reply_integer(reply, (int64_t)number);
}

static void reply_ratio(struct reply *reply, const char *name, double ratio) {
    reply_bulk_string(reply, name);
    reply_double(reply, ratio);
}

static void reply_difference(struct reply *reply, const char *name, uint64_t a, uint64_t b) {
    reply_bulk_string(reply, name);
    reply_integer(reply, (int64_t)a - (int64_t)b);
}

/* One pair for each database that holds keys; answers how many. */
static size_t reply_databases(struct reply *reply, const struct keyspace *keyspace) {
    size_t count = 0;
    for (uint32_t database = 0; database < keyspace->database_count; database++) {
        if (keyspace_keys(keyspace, database) == 0) {
            continue;
        }
        uint64_t tables = 0;
        for (uint32_t i = 0; i < keyspace->store_count; i++) {
            tables += memory_figures_tables(keyspace->stores[i], database);
        }
        char name[32];
        snprintf(name, sizeof(name), "db.%u", database);
        reply_bulk_string(reply, name);
        reply_map(reply, 3);
        reply_number(reply, "overhead.hashtable.main", tables);
        reply_number(reply, "overhead.hashtable.expires", 0);
        reply_number(reply, "overhead.hashtable.slot-to-keys", 0);
        count++;
    }
    return count;
}

/* MEMORY STATS. Tables grow a bucket at a time, so no table is ever being rehashed. */
static void stats_command(struct session *session) {
    struct memory_figures figures;
    memory_figures_read(session_server(session), &figures);
    const struct memory_totals *allocator = &figures.allocator;
    struct reply *reply = session->reply;
    struct reply_mark mark = reply_mark_here(reply);
    reply_number(reply, "peak.allocated", figures.peak);
    reply_number(reply, "total.allocated", figures.used);
    reply_number(reply, "startup.allocated", figures.startup);
    reply_number(reply, "replication.backlog", figures.backlog);
    reply_number(reply, "replica.fullsync.buffer", 0);
    reply_number(reply, "clients.slaves", figures.links);
    reply_number(reply, "clients.normal", figures.clients);
    reply_number(reply, "cluster.links", 0);
    reply_number(reply, "aof.buffer", 0);
    reply_number(reply, "lua.caches", figures.scripts.script_bytes);
    reply_number(reply, "functions.caches", figures.scripts.library_bytes);
    reply_number(reply, "script.VMs", figures.scripts.machine_bytes);
    size_t databases = reply_databases(reply, session_node(session)->keyspace);
    uint64_t beyond_startup = figures.used > figures.startup ? figures.used - figures.startup : 0;
    reply_number(reply, "overhead.db.hashtable.lut", figures.tables);
    reply_number(reply, "overhead.db.hashtable.rehashing", 0);
    reply_number(reply, "overhead.total", figures.overhead);
    reply_number(reply, "db.dict.rehashing.count", 0);
    reply_number(reply, "keys.count", figures.keys);
    reply_number(reply, "keys.bytes-per-key",
                 figures.keys == 0 ? 0 : beyond_startup / figures.keys);
    reply_number(reply, "dataset.bytes", figures.dataset);
    reply_ratio(reply, "dataset.percentage", figures.dataset_share);
    reply_ratio(reply, "peak.percentage", 100 * memory_figures_ratio(figures.used, figures.peak));
    reply_number(reply, "allocator.allocated", allocator->allocated);
    reply_number(reply, "allocator.active", allocator->active);
    reply_number(reply, "allocator.resident", allocator->resident);
    reply_number(reply, "allocator.muzzy", allocator->muzzy);
    reply_ratio(reply, "allocator-fragmentation.ratio",
                memory_figures_ratio(allocator->active, allocator->allocated));
    reply_difference(reply, "allocator-fragmentation.bytes", allocator->active,
                     allocator->allocated);
    reply_ratio(reply, "allocator-rss.ratio",
                memory_figures_ratio(allocator->resident, allocator->active));
    reply_difference(reply, "allocator-rss.bytes", allocator->resident, allocator->active);
    reply_ratio(reply, "rss-overhead.ratio",
                memory_figures_ratio(figures.resident, allocator->resident));
    reply_difference(reply, "rss-overhead.bytes", figures.resident, allocator->resident);
    reply_ratio(reply, "fragmentation", memory_figures_ratio(figures.resident, figures.used));
    reply_difference(reply, "fragmentation.bytes", figures.resident, figures.used);
    if (figures.indexes != 0) {
        reply_number(reply, "search.indexes", figures.indexes);
    }
    reply_map_at(reply, mark, 33 + databases + (figures.indexes != 0));
}

/* ---- DOCTOR ---- */

/* Below this, shares say nothing. */
#define DOCTOR_BYTES_MIN (5 * MIB)
#define DOCTOR_PEAK_RATIO 1.5
#define DOCTOR_RATIO 1.4
#define DOCTOR_FREE_PART 10
#define DOCTOR_WASTE_BYTES_MIN (10 * MIB)
#define DOCTOR_CLIENT_BYTES ((uint64_t)200 * 1024)

static bool is_waste(uint64_t more, uint64_t less) {
    return more > less + DOCTOR_WASTE_BYTES_MIN && memory_figures_ratio(more, less) > DOCTOR_RATIO;
}

/* Appends advice if value-compression could help, or has no effect. */
static void advise_compression(const struct node *node, struct buffer *text) {
    const struct store_options *options = node->store_options;
    if (options->value_compression && options->maxmemory == 0) {
        buffer_append_string(
            text, " * Compression: value-compression has no effect without maxmemory.\n");
    } else if (!options->value_compression && options->cold_size_max == 0 &&
               node_is_over_memory_by(node, -options->maxmemory / DOCTOR_FREE_PART)) {
        buffer_append_string(text,
                             " * Compression: memory is nearly full, and value-compression is off. "
                             "Run tarn-cluster memory to estimate what it would save.\n");
    }
}

/* MEMORY DOCTOR. */
static void doctor_command(struct session *session) {
    struct memory_figures figures;
    memory_figures_read(session_server(session), &figures);
    const struct memory_totals *allocator = &figures.allocator;
    uint64_t clients = atomic_load(&session_node(session)->counters.clients);
    struct buffer text = BUFFER_EMPTY;
    if (memory_figures_ratio(figures.peak, figures.used) > DOCTOR_PEAK_RATIO) {
        buffer_append_string(
            &text, " * Peak: peak memory usage was much higher than current usage. The allocator "
                   "may still hold some of that memory. MEMORY PURGE releases it.\n");
    }
    if (is_waste(allocator->active, allocator->allocated)) {
        buffer_format(&text, " * Fragmentation: the allocator's pages are only partly used. %s\n",
                      session_node(session)->store_options->activedefrag
                          ? "They are compacted in the background, or at once by MEMORY PURGE."
                          : "Set activedefrag to yes, or run MEMORY PURGE.");
    }
    if (is_waste(allocator->resident, allocator->active)) {
        buffer_append_string(
            &text,
            " * Free pages: the allocator holds unused pages. MEMORY PURGE releases them.\n");
    }
    if (is_waste(figures.resident, allocator->resident)) {
        buffer_append_string(
            &text,
            " * Other memory: much of the resident memory was allocated outside the allocator.\n");
    }
    if (clients > 0 && figures.clients / clients > DOCTOR_CLIENT_BYTES) {
        buffer_append_string(
            &text, " * Clients: client buffers are large. Some clients read replies too slowly or "
                   "request very large replies. Use CLIENT LIST to find them.\n");
    }
    advise_compression(session_node(session), &text);
    const char *cold_advice = cold_status_advice(cold_status_of(session_node(session)));
    if (cold_advice != NULL) {
        buffer_format(&text, " * Tiered storage: %s\n", cold_advice);
    }
    struct buffer report = BUFFER_EMPTY;
    if (figures.used < DOCTOR_BYTES_MIN && cold_advice == NULL) {
        buffer_append_string(&report, "There is too little data to analyze memory usage.\n");
    } else if (text.length == 0) {
        buffer_append_string(&report, "No memory problems were found.\n");
    } else {
        buffer_append_string(&report, "Possible memory problems:\n\n");
        buffer_append_span(&report, buffer_span(&text));
    }
    reply_verbatim(session->reply, "txt", buffer_span(&report));
    buffer_free(&text);
    buffer_free(&report);
}

static void malloc_stats_command(struct session *session) {
    char *report = memory_report();
    reply_verbatim(session->reply, "txt", span_of_string(report));
    memory_free(report);
}

/* ---- PURGE ---- */

static bool purge_is_there(const struct connection *connection, const struct blocked *blocked) {
    return compacting_has_completed(connection->home->node, blocked->number);
}

/* Releases the allocator's free pages, so that the next INFO shows the result, and replies. */
static void purge(struct node *node, struct reply *reply) {
    memory_purge();
    node_measure_memory(node);
    reply_ok(reply);
}

static void purge_answer(struct connection *connection, const struct blocked *blocked) {
    (void)blocked;
    purge(connection->home->node, &connection->reply);
}

static const struct blocking_kind purge_kind = {
    .is_there = purge_is_there, .answer = purge_answer, .release = blocking_free};

/* MEMORY PURGE waits for a compaction, during which other clients are served. A transaction or a
 * script cannot wait, so there the command only starts the compaction. */
static void purge_command(struct session *session) {
    const uint64_t request = compacting_request(session_node(session));
    if (blocking_is_possible(session)) {
        session->blocked = blocking_new(&purge_kind, request);
    } else {
        purge(session_node(session), session->reply);
    }
}

/* ---- PATTERNS ---- */

static void reply_amount(struct reply *reply, const char *name, double amount) {
    reply_number(reply, name, (uint64_t)llround(amount));
}

static void reply_group(struct reply *reply, const struct key_group *group, bool has_name) {
    reply_map(reply, has_name ? 12 : 10);
    if (has_name) {
        reply_number(reply, "db", group->database);
        reply_bulk_string(reply, "pattern");
        reply_bulk(reply, key_pattern_text(&group->pattern));
    }
    reply_bulk_string(reply, "types");
    reply_array(reply, (size_t)__builtin_popcount(group->types));
    for (uint32_t left = group->types; left != 0; left &= left - 1) {
        reply_bulk_string(reply, value_type_name((enum value_type)__builtin_ctz(left)));
    }
    reply_amount(reply, "keys", group->keys);
    reply_amount(reply, "bytes", group->bytes);
    reply_amount(reply, "disk-bytes", group->disk_bytes);
    reply_amount(reply, "keys-without-ttl", group->keys_without_ttl);
    reply_amount(reply, "requests", group->requests);
    reply_amount(reply, "hits", group->hits);
    reply_amount(reply, "misses", group->misses);
    reply_amount(reply, "saved-bytes", group->saved_bytes);
    reply_amount(reply, "savable-bytes", group->savable_bytes);
}

static void reply_largest(struct reply *reply, const struct largest_key *key, bool has_name) {
    reply_map(reply, 7);
    reply_number(reply, "db", key->database);
    reply_bulk_string(reply, "key");
    if (has_name) {
        reply_bulk(reply, span_of(key->name, key->length));
    } else {
        reply_null(reply);
    }
    reply_number(reply, "truncated", key->is_cut);
    reply_bulk_string(reply, "type");
    reply_bulk_string(reply, value_type_name(key->type));
    reply_number(reply, "bytes", key->bytes);
    reply_number(reply, "disk-bytes", key->disk_bytes);
    reply_number(reply, "has-ttl", key->has_ttl);
}

static bool patterns_is_there(const struct connection *connection, const struct blocked *blocked) {
    return memory_reports_has_finished(connection->home->node->server->memory_reports,
                                       blocked->number);
}

static void patterns_answer(struct connection *connection, const struct blocked *blocked) {
    (void)blocked;
    struct memory_report *report =
        memory_reports_copy(connection->home->node->server->memory_reports, connection->user);
    ASSERT(report != NULL);
    const struct census_result *census = &report->census;
    struct reply *reply = &connection->reply;
    reply_map(reply, 5);
    reply_number(reply, "exact", census->is_exact);
    reply_amount(reply, "seconds", census->seconds);
    reply_bulk_string(reply, "patterns");
    reply_array(reply, census->groups_count);
    for (size_t i = 0; i < census->groups_count; i++) {
        reply_group(reply, &census->groups[i], true);
    }
    reply_bulk_string(reply, "other");
    reply_group(reply, &census->other, false);
    reply_bulk_string(reply, "largest");
    reply_array(reply, census->largest_count);
    for (size_t i = 0; i < census->largest_count; i++) {
        reply_largest(reply, &census->largest[i], report->shows_name[i]);
    }
    memory_report_free(report);
}

static const struct blocking_kind patterns_kind = {
    .is_there = patterns_is_there, .answer = patterns_answer, .release = blocking_free};

/* MEMORY PATTERNS waits for a new report, during which other clients are served. */
static void patterns_command(struct session *session) {
    if (blocking_is_possible(session)) {
        session->blocked = blocking_new(
            &patterns_kind, memory_reports_request(session_server(session)->memory_reports));
    } else {
        reply_error(session->reply, "ERR MEMORY PATTERNS cannot run in a transaction or script");
    }
}

static const char *const figure_tips[] = {
    "nondeterministic_output",
    "request_policy:all_shards",
    "response_policy:special",
    NULL,
};

static const struct command memory_subcommands[] = {
    {
        .name = "doctor",
        .arity = 2,
        .flags = COMMAND_ALL_WORKERS,
        .session = doctor_command,
        .group = "server",
        .since = "4.0.0",
        .complexity = "O(1)",
        .summary = "Analyzes memory usage and reports problems.",
        .syntax = "",
        .tips = figure_tips,
    },
    {
        COMMAND_HELP,
        .session = session_help,
        .group = "server",
        .since = "4.0.0",
    },
    {
        .name = "malloc-stats",
        .arity = 2,
        .session = malloc_stats_command,
        .group = "server",
        .since = "4.0.0",
        .complexity = "Depends on how much memory is in use; may be slow.",
        .summary = "Returns the memory allocator's internal statistics.",
        .syntax = "",
        .tips = figure_tips,
    },
    {
        .name = "patterns",
        .arity = 2,
        .flags = COMMAND_WAITS | COMMAND_NO_SCRIPT | COMMAND_STALE,
        .session = patterns_command,
        .group = "server",
        .since = "7.2.4",
        .complexity = "O(N) where N is the number of keys, up to about a million",
        .summary = "Estimates the memory, hits and misses of each key pattern, and lists the "
                   "largest keys.",
        .syntax = "",
        .tips = figure_tips,
    },
    {
        .name = "purge",
        .arity = 2,
        .flags = COMMAND_WAITS,
        .session = purge_command,
        .group = "server",
        .since = "4.0.0",
        .complexity = "Depends on how much memory is in use; may be slow.",
        .summary = "Compacts memory, and releases unused memory to the operating system.",
        .syntax = "",
        .tips = COMMAND_TIPS("request_policy:all_shards", "response_policy:all_succeeded"),
    },
    {
        .name = "stats",
        .arity = 2,
        .flags = COMMAND_ALL_WORKERS,
        .session = stats_command,
        .group = "server",
        .since = "4.0.0",
        .complexity = "O(1)",
        .summary = "Returns a breakdown of memory usage.",
        .syntax = "",
        .tips = figure_tips,
    },
    {
        .name = "usage",
        .arity = -3,
        .flags = COMMAND_READONLY,
        .keys = {{.flags = KEY_RO, .begin = 2, .step = 1}},
        .run = usage_command,
        .group = "server",
        .since = "4.0.0",
        .complexity = "O(N) where N is the number of elements sampled",
        .summary = "Estimates the memory used by a key and its value, in bytes.",
        .syntax = "key [SAMPLES count]",
    },
    {0},
};

const struct command memory_commands[] = {
    {
        .name = "memory",
        .arity = -2,
        .subcommands = memory_subcommands,
        .group = "server",
        .since = "4.0.0",
        .complexity = "Depends on subcommand.",
        .summary = "Inspects memory usage.",
        .syntax = "",
    },
    {0},
};
