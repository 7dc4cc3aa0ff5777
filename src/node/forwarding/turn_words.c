#include "node/forwarding/turn_words.h"

#include "base/compare.h"
#include "core/cluster/map/search_layout.h"
#include "node/worker/admission/turn_keeper.h"
#include "node/worker/running/dispatch.h"
#include "node/worker/state/cluster.h"

static const struct cluster *cluster_of(const struct connection *connection) {
    return connection->home->node->cluster;
}

static struct turn_keeper *keeper_of(const struct connection *connection) {
    return cluster_of(connection)->turn_keeper;
}

/* Replies to a word with 1 or 0. */
static void answer(const struct word *word, bool is_true) {
    const struct reply_mark mark = reply_mark_here(&word->connection->reply);
    reply_integer(&word->connection->reply, is_true);
    dispatch_end_reply(word->worker, word->connection, mark);
}

/* ---- validation ---- */

bool turn_words_take_layout(const struct word *word) {
    struct outlet *outlet = word->connection->outlet;
    turn_keeper_watch(keeper_of(word->connection), &outlet->claim);
    outlet->layout_version = 0;
    return number_parse(word->args[0], &outlet->expected_digest);
}

bool turn_words_allow(const struct connection *connection) {
    const struct cluster *cluster = cluster_of(connection);
    struct outlet *outlet = connection->outlet;
    const struct map *map = cluster->map;
    /* The digest visits every slot, and each step of a search asks. */
    if (outlet->layout_version != cluster->map_version &&
        outlet->expected_digest != search_layout_digest(map, map->nodes[cluster->myself].shard)) {
        return false;
    }
    outlet->layout_version = cluster->map_version;
    return turn_keeper_is_valid(cluster->turn_keeper, &outlet->claim);
}

bool turn_words_take_validate(const struct word *word) {
    const struct search_claim *claim = &word->connection->outlet->claim;
    answer(word, claim->is_surveyed && turn_keeper_is_valid(keeper_of(word->connection), claim));
    return true;
}

/* ---- claims ---- */

bool turn_words_take_may_claim(const struct word *word) {
    int64_t waited_ms = 0;
    if (!number_parse(word->args[0], &waited_ms) || waited_ms < 0) {
        return false;
    }
    answer(word, turn_keeper_may_claim(keeper_of(word->connection), waited_ms));
    return true;
}

bool turn_words_take_claim(const struct word *word) {
    const int64_t half_ms = word->worker->node->options->cluster_forward_timeout / 2;
    turn_keeper_claim(keeper_of(word->connection), &word->connection->outlet->claim,
                      SMALLER(half_ms, CLAIM_MS_MAX));
    return true;
}

void turn_words_release(struct connection *connection) {
    struct search_claim *claim = &connection->outlet->claim;
    /* At shutdown, the cluster can be closed before the tunnels. */
    if (claim->is_held && cluster_of(connection) != nullptr) {
        turn_keeper_release(keeper_of(connection), claim);
    }
    remote_set_copies(connection, nullptr);
}

bool turn_words_take_release(const struct word *word) {
    turn_words_release(word->connection);
    return true;
}

/* ---- keys that may be on two shards ---- */

struct listing {
    struct buffer digests;
    int64_t now_ms;
};

/* An expired key is not listed, because clients get the importer's copy of it. */
static void list_key(void *element, void *context) {
    struct listing *listing = context;
    const int64_t expiry_ms = entry_expiry(element);
    if (expiry_ms == ENTRY_NO_EXPIRY || expiry_ms >= listing->now_ms) {
        key_digests_append(&listing->digests, entry_key(element));
    }
}

/* Lists the database's keys in the shard's slots that have an importer. Returns false if there are
 * too many. */
static bool list_exported_keys(const struct node *node, uint32_t database,
                               struct listing *listing) {
    const struct map *map = node->cluster->map;
    const uint16_t shard = map->nodes[node->cluster->myself].shard;
    size_t count = 0;
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        const struct table *table =
            map->slots[slot].owner == shard && map->slots[slot].importer != MAP_NOBODY
                ? store_table(keyspace_store(node->keyspace, slot), database, slot)
                : nullptr;
        if (table == nullptr || table->element_count == 0) {
            continue;
        }
        count += table->element_count;
        if (count > SURVEY_KEYS_MAX) {
            return false;
        }
        uint64_t position = 0;
        do {
            position = table_scan(table, position, list_key, listing);
        } while (position != 0);
    }
    return true;
}

void turn_words_survey(struct session *session) {
    struct connection *connection = session->connection;
    if (!turn_keeper_survey(keeper_of(connection), &connection->outlet->claim)) {
        reply_integer(session->reply, 0);
        return;
    }
    struct listing listing = {.digests = BUFFER_EMPTY, .now_ms = session->worker->now_ms};
    if (list_exported_keys(session_node(session), connection->database, &listing)) {
        reply_bulk(session->reply, buffer_span(&listing.digests));
    } else {
        reply_error_format(session->reply,
                           "TRYAGAIN Searches are unavailable while over %zu keys of one shard "
                           "await a key-by-key migration. Migrate large slots atomically",
                           SURVEY_KEYS_MAX);
    }
    buffer_free(&listing.digests);
}

bool turn_words_take_omit(const struct word *word) {
    remote_set_copies(word->connection, key_digests_new(word->args[0]));
    return word->connection->remote.copies != nullptr;
}
