#include "core/commands/keyspace/keyspace_commands.h"

#include "base/block.h"
#include "base/glob.h"
#include "base/memory.h"
#include "core/commands/catalog_changes.h"
#include "core/commands/keyspace/keys.h"
#include "core/commands/long_read/reads.h"
#include "core/store/hidden_slots.h"

/* On a replica, whose expired keys stay, RANDOMKEY gives up after so many of them: as in Redis. */
#define RANDOM_TRIES_MAX 100

/* ---- KEYS ---- */

struct listing {
    struct call *call;
    struct span pattern;
    bool takes_any;
    int64_t work;      /* that matching may still do */
    bool is_undecided; /* the work did not suffice for a key */
    uint64_t count;
};

/* Adds the key of an entry to the reply if it matches. */
static void list_key(void *element, void *context) {
    struct listing *listing = context;
    struct call *call = listing->call;
    const struct span key = entry_key(element);
    const enum glob_result result =
        listing->takes_any
            ? GLOB_MATCH
            : glob_match_step(listing->pattern, key, &(struct glob_progress){0}, &listing->work);
    listing->is_undecided |= result == GLOB_UNDECIDED;
    if (result == GLOB_MATCH && !keys_is_expired(call, element) && !reply_is_full(call->reply)) {
        reply_bulk(call->reply, key);
        listing->count++;
    }
}

/* Lists the matching keys in the visible slots of one store. */
static void list_store(struct listing *listing, const struct store *store) {
    const struct call *call = listing->call;
    const struct database *database = store->databases[call->database];
    struct database_walk walk = {0};
    const struct table *table;
    while (database != NULL && !listing->is_undecided && !call->reply->is_cut &&
           (table = database_walk_next(database, &walk)) != NULL) {
        if (!store_hides(store, call->database, store->slot_first + walk.index)) {
            for (uint32_t i = 0; i < table->bucket_count; i++) {
                table_visit_bucket(table, i, list_key, listing);
            }
        }
    }
}

/* Replies with the matching keys of all stores. Returns false, and leaves no reply, if matching
 * needs more than this work. */
static bool list_keys(struct call *call, int64_t work) {
    const struct keyspace *keyspace = call->environment->keyspace;
    const struct reply_mark mark = reply_mark_here(call->reply);
    struct listing listing = {.call = call,
                              .pattern = call->args[1],
                              .takes_any = glob_is_any(call->args[1]),
                              .work = work};
    struct block *shortened = glob_shorten_if_long(&listing.pattern);
    for (uint32_t i = 0; i < keyspace->store_count; i++) {
        list_store(&listing, keyspace->stores[i]);
    }
    block_release(shortened);
    if (listing.is_undecided) {
        reply_rewind(call->reply, mark);
        return false;
    }
    reply_array_at(call->reply, mark, listing.count);
    return true;
}

/* KEYS. A large database or a costly pattern is left to a long read. All stores are locked, so the
 * gather's first run does the whole work. */
static void keys(struct call *call) {
    const struct read_limits *limits = call->environment->read_limits;
    if (!gather_is_first(call->gather)) {
        return;
    }
    if (limits == NULL) {
        list_keys(call, INT64_MAX);
    } else if (keyspace_keys(call->environment->keyspace, call->database) >
                   limits->at_once.elements ||
               !list_keys(call, (int64_t)limits->at_once.elements * KEYS_WORK_PER_ELEMENT)) {
        keys_reply_later(call);
    }
}

/* ---- RANDOMKEY ---- */

/* Any entry of the database in all stores with equal chance, or NULL. */
static struct entry *random_entry(const struct call *call) {
    const struct keyspace *keyspace = call->environment->keyspace;
    struct random *random = call->environment->random;
    uint64_t count = keyspace_visible_keys(keyspace, call->database);
    if (count == 0) {
        return NULL;
    }
    uint64_t place = random_below(random, count);
    uint32_t i = 0;
    while (place >= store_visible_keys(keyspace->stores[i], call->database)) {
        place -= store_visible_keys(keyspace->stores[i], call->database);
        i++;
    }
    return store_random_visible(keyspace->stores[i], call->database, random);
}

static void randomkey(struct call *call) {
    for (int tries = 1;; tries++) {
        const struct entry *entry = random_entry(call);
        if (entry == NULL) {
            reply_null(call->reply);
            return;
        }
        bool is_last = tries >= RANDOM_TRIES_MAX &&
                       (call->keeps_expired || keys_is_pinned(call, entry_key(entry)));
        if (is_last || !keys_is_expired(call, entry)) {
            reply_bulk(call->reply, entry_key(entry));
            return;
        }
        keys_let_go(call, entry);
    }
}

/* ---- databases ---- */

static void dbsize(struct call *call) {
    struct gather *gather = call->gather;
    const struct store *store = call->environment->keyspace->stores[gather->store_index];
    gather->count += store_visible_keys(store, call->database);
    if (gather_is_last(gather)) {
        reply_integer(call->reply, (int64_t)gather->count);
    }
}

/* ASYNC and SYNC mean the same here: a flush takes the tables away at once, and what they held is
 * freed by and by without holding up anyone. False: the reply is a syntax error. */
static bool parse_flush_options(struct call *call) {
    if (call->args_count == 1 || (call->args_count == 2 && (span_is(call->args[1], "async") ||
                                                            span_is(call->args[1], "sync")))) {
        return true;
    }
    call_reply_syntax_error(call);
    return false;
}

/* Whether the database may have had keys since it was last flushed. */
static bool is_used(const struct keyspace *keyspace, uint32_t database) {
    for (uint32_t i = 0; i < keyspace->store_count; i++) {
        const struct store *store = keyspace->stores[i];
        if (store->databases[database] != NULL || store->is_dropped[database]) {
            return true;
        }
    }
    return false;
}

/* Counts the keys that clients can see. During and shortly after a slot migration, two shards
 * store the same keys. */
static uint64_t visible_keys(const struct keyspace *keyspace, uint32_t database) {
    uint64_t keys = 0;
    for (uint32_t i = 0; i < keyspace->store_count; i++) {
        keys += store_visible_keys(keyspace->stores[i], database);
    }
    return keys;
}

/* Empties a database, and drops its search indexes. As in Redis, clients drop their caches even if
 * it was empty. Returns the number of visible keys removed. */
static uint64_t flush(struct call *call, uint32_t database) {
    call_invalidate_all(call);
    catalog_emit_flush(call, database);
    const struct effect effect = {.kind = EFFECT_DATABASE_FLUSH, .number = database};
    if (!is_used(call->environment->keyspace, database)) {
        return 0;
    }
    const uint64_t keys = visible_keys(call->environment->keyspace, database);
    call_emit_to_database(call, &effect);
    return keys;
}

/* Tells the observer of a command on whole databases, which held so many keys. */
static void tell_change(const struct call *call, enum databases_change change, uint64_t keys) {
    const struct call_observer *observer = &call->environment->observer;
    if (observer->databases != NULL) {
        observer->databases(observer->context, call, change, keys);
    }
}

static void flushdb(struct call *call) {
    if (parse_flush_options(call)) {
        tell_change(call, DATABASES_FLUSHED, flush(call, call->database));
        reply_ok(call->reply);
    }
}

static void flushall(struct call *call) {
    if (parse_flush_options(call)) {
        uint64_t keys = 0;
        for (uint32_t i = 0; i < call->environment->keyspace->database_count; i++) {
            keys += flush(call, i);
        }
        tell_change(call, DATABASES_ALL_FLUSHED, keys);
        reply_ok(call->reply);
    }
}

/* Both numbers are read before either is looked at: Redis' order of errors. */
static void swapdb(struct call *call) {
    if (call->environment->keyspace->is_in_cluster && !call->sees_all_databases) {
        reply_error(call->reply, "ERR SWAPDB is not allowed in cluster mode");
        return;
    }
    static const char *const errors[2] = {"ERR invalid first DB index",
                                          "ERR invalid second DB index"};
    int64_t numbers[2];
    for (uint32_t i = 0; i < 2; i++) {
        if (!call_integer(call, i + 1, &numbers[i], errors[i])) {
            return;
        }
        if (numbers[i] < INT32_MIN || numbers[i] > INT32_MAX) {
            reply_error(call->reply, errors[i]);
            return;
        }
    }
    for (uint32_t i = 0; i < 2; i++) {
        if (numbers[i] < 0 || numbers[i] >= call->environment->keyspace->database_count) {
            reply_error(call->reply, "ERR DB index is out of range");
            return;
        }
    }
    uint64_t keys = 0;
    if (numbers[0] != numbers[1]) {
        keys = visible_keys(call->environment->keyspace, (uint32_t)numbers[0]) +
               visible_keys(call->environment->keyspace, (uint32_t)numbers[1]);
        catalog_emit_swap(call, &(struct effect){.kind = EFFECT_DATABASE_SWAP,
                                                 .number = numbers[0] << 32 | numbers[1]});
    }
    tell_change(call, DATABASES_SWAPPED, keys);
    reply_ok(call->reply);
}

/* ---- rows ---- */

static const char *const tips_of_flush[] = {"request_policy:all_shards",
                                            "response_policy:all_succeeded", NULL};

const struct command keyspace_commands[] = {
    {
        .name = "dbsize",
        .arity = 1,
        .flags = COMMAND_READONLY | COMMAND_FAST | COMMAND_GATHERS,
        .categories = CATEGORY_KEYSPACE,
        .run = dbsize,
        .cross_shard = CROSS_SHARD_ALL_SUM,
        .is_for_inspection = true,
        .group = "server",
        .since = "1.0.0",
        .complexity = "O(1)",
        .summary = "Returns the number of keys in the database.",
        .syntax = "",
        .tips = COMMAND_TIPS("request_policy:all_shards", "response_policy:agg_sum"),
    },
    {
        .name = "flushall",
        .arity = -1,
        .flags = COMMAND_WRITE | COMMAND_ALL_WORKERS | COMMAND_WAITS,
        .rules = RULE_FLUSHES_ALL | RULE_DELETES,
        .categories = CATEGORY_KEYSPACE | CATEGORY_DANGEROUS,
        .run = flushall,
        .cross_shard = CROSS_SHARD_ALL_FIRST,
        .group = "server",
        .since = "1.0.0",
        .complexity = "O(1); memory is freed incrementally",
        .summary = "Removes all keys of all databases.",
        .syntax = "[flush-type=ASYNC@4.0.0|SYNC@6.2.0]",
        .tips = tips_of_flush,
    },
    {
        .name = "flushdb",
        .arity = -1,
        .flags = COMMAND_WRITE | COMMAND_ALL_WORKERS,
        .rules = RULE_DELETES,
        .categories = CATEGORY_KEYSPACE | CATEGORY_DANGEROUS,
        .run = flushdb,
        .cross_shard = CROSS_SHARD_ALL_FIRST,
        .group = "server",
        .since = "1.0.0",
        .complexity = "O(1); memory is freed incrementally",
        .summary = "Removes all keys of the database.",
        .syntax = "[flush-type=ASYNC@4.0.0|SYNC@6.2.0]",
        .tips = tips_of_flush,
    },
    {
        .name = "keys",
        .arity = 2,
        .flags = COMMAND_READONLY | COMMAND_GATHERS,
        .rules = RULE_READS_LONG,
        .categories = CATEGORY_KEYSPACE | CATEGORY_DANGEROUS,
        .run = keys,
        .cross_shard = CROSS_SHARD_ALL_NAMES,
        .group = "generic",
        .since = "1.0.0",
        .complexity = "O(N) where N is the number of keys in the database",
        .summary = "Returns all keys that match a pattern.",
        .syntax = "pattern",
        .tips = COMMAND_TIPS("request_policy:all_shards", "nondeterministic_output_order"),
    },
    {
        .name = "randomkey",
        .arity = 1,
        .flags = COMMAND_READONLY | COMMAND_ALL_WORKERS,
        .categories = CATEGORY_KEYSPACE,
        .run = randomkey,
        .cross_shard = CROSS_SHARD_ALL_ANY,
        .group = "generic",
        .since = "1.0.0",
        .complexity = "O(1)",
        .summary = "Returns a randomly chosen key.",
        .syntax = "",
        .tips = COMMAND_TIPS("request_policy:all_shards", "response_policy:special",
                             "nondeterministic_output"),
    },
    {
        .name = "swapdb",
        .arity = 3,
        .flags = COMMAND_WRITE | COMMAND_FAST | COMMAND_ALL_WORKERS,
        .categories = CATEGORY_KEYSPACE | CATEGORY_DANGEROUS,
        .databases = {.first = 1},
        .run = swapdb,
        .group = "server",
        .since = "4.0.0",
        .complexity = "O(N) where N is the number of watched keys in both databases",
        .summary = "Exchanges the contents of two databases.",
        .syntax = "index1 index2",
    },
    {.name = NULL},
};
