/* SYNC after REPLCONF rdb-only, which is how `redis-cli --rdb` asks for an RDB file. The entry node
 * asks which shards have keys. If at most one has, that shard's file is relayed: rdb_relay.h. */
#include "node/forwarding/fanout_kinds.h"

#include "node/forwarding/rdb_relay.h"
#include "node/worker/connection/connection_control.h"

#define SPANS_SHARDS                                                                               \
    "ERR Cannot create a single RDB file because several shards have keys. Use tarn-cluster "      \
    "backup"

/* Whether a shard's INFO keyspace lists a database. */
static bool has_keys(const struct question *question) {
    const struct span text = question_text(question);
    return memchr(text.bytes, ':', text.length) != NULL;
}

/* Finds the only shard with keys, and hands the client's socket to a relay. Functions alone, or an
 * empty dataset, come from the shard of SLOT_ANCHOR. */
static void step(struct fanout *fanout) {
    struct connection *connection = fanout->connection;
    struct span args[] = {span_of_string("info"), span_of_string("keyspace")};
    const struct queued_command info = {
        .command = command_table_named(connection->home->node->commands, args[0]),
        .args = args,
        .args_count = 2};
    const bool without_keys = connection->replica_words->without_keys;
    if (!without_keys && !fanout_gather_shards(fanout, &info, TUNNEL_TRUSTED)) {
        return;
    }
    uint16_t shard = fanout->map->slots[SLOT_ANCHOR].owner;
    uint32_t holders = 0;
    for (uint32_t i = 0; i < fanout->questions_count; i++) {
        if (has_keys(&fanout->questions[i])) {
            shard = map_find_shard(fanout->map, fanout->questions[i].id);
            holders++;
        }
    }
    struct reply *reply = fanout_reply(fanout);
    if (holders > 1) {
        reply_error(reply, SPANS_SHARDS);
    } else if (shard == MAP_NOBODY) {
        reply_error(reply, "CLUSTERDOWN Hash slot not served");
    } else if (!connection_is_at_last_request(connection)) {
        reply_error(reply, "ERR SYNC and PSYNC are invalid with pending output");
    } else {
        buffer_append_byte(&reply->buffer, '\n'); /* The keepalive that precedes any RDB file. */
        connection_detach(connection, rdb_relay_offer(connection, fanout->map, shard));
    }
    fanout_end(fanout);
}

const struct fanout_kind fanout_rdb = {.step = step};
