#include "node/replication/replication_info.h"

#include "base/hex.h"
#include "base/io/clock.h"
#include "base/logger_style.h"
#include "base/memory.h"
#include "base/protocol/info_fields.h"
#include "node/replication/failover.h"
#include "node/replication/following/replica.h"
#include "node/snapshot/replication.h"
#include "node/worker/admission/admission.h"
#include "node/worker/admission/node_refusals.h"
#include "node/worker/slots/applying.h"

#define ID_TEXT_BYTES (2 * HISTORY_ID_BYTES + 1)

static int64_t now_ms(void) {
    return clock_monotonic_us() / 1000;
}

/* ---- as a replica ---- */

/* Tells how far the full sync is: by bytes of a redis-server's RDB file, or by slots of a Tarn
 * primary. It is 0 if a redis-server has not announced the size of its file. */
static double sync_percent(const struct replica *replica, uint32_t slots_missing) {
    const struct follower_figures *link = &replica->figures;
    if (link->image_bytes_total > 0) {
        return 100.0 * (double)link->image_bytes / (double)link->image_bytes_total;
    }
    return node_state(&replica->server->node)->follows_redis
               ? 0
               : 100.0 * (double)(SLOTS - slots_missing) / SLOTS;
}

static void append_sync(struct buffer *info, const struct replica *replica, int64_t heard_ms) {
    const struct follower_figures *link = &replica->figures;
    const uint32_t slots_missing = slot_set_count(&replica->slots->missing);
    const uint64_t total = link->image_bytes_total;
    info_unsigned(info, "master_sync_total_bytes", total);
    info_unsigned(info, "master_sync_read_bytes", link->image_bytes);
    info_unsigned(info, "master_sync_left_bytes",
                  total > link->image_bytes ? total - link->image_bytes : 0);
    info_ratio(info, "master_sync_perc", sync_percent(replica, slots_missing));
    info_signed(info, "master_sync_last_io_seconds_ago", heard_ms < 0 ? -1 : heard_ms / 1000);
    info_unsigned(info, "master_sync_slots_left", slots_missing);
}

/* How often the replica has tried to reach its primary, and how long its links were up and down. */
static void append_attempts(struct buffer *info, const struct replica *replica) {
    const struct replica_attempts *attempts = &replica->attempts;
    int64_t down_ms = attempts->down_ms;
    info_unsigned(info, "master_current_sync_attempts", attempts->current);
    info_unsigned(info, "master_total_sync_attempts", attempts->total);
    if (replica->state == REPLICA_CONNECTED) {
        info_signed(info, "master_link_up_since_seconds",
                    (now_ms() - attempts->up_since_ms) / 1000);
    } else if (attempts->up_since_ms != 0) {
        down_ms += now_ms() - replica->down_since_ms;
    }
    info_signed(info, "total_disconnect_time_sec", down_ms / 1000);
}

/* Appends a field with the reason why a link has failed. A refused import quotes a key, in the form
 * 'key "NAME" in database 0', and a protocol error ends with the bytes that were received. */
static void append_error(struct buffer *info, const char *field, bool shows_keys,
                         const char *reason) {
    const char *key = strstr(reason, "key \"");
    const char *quoted = key != nullptr ? key : strstr(reason, "found \"");
    if (shows_keys || quoted == nullptr) {
        info_text(info, field, reason);
        return;
    }
    const char *rest = ""; /* A name can contain the closing words, so the last ones count. */
    for (const char *at = key; at != nullptr && (at = strstr(at, "\" in database ")) != nullptr;) {
        rest = ++at;
    }
    buffer_format(info, "%s:%.*s" LOG_REDACTED "%s\r\n", field, (int)(strchr(quoted, '"') - reason),
                  reason, rest);
}

/* The link to the primary. With the replica's mutex. `offset` is replica_offset(). */
static void append_link(struct buffer *info, const struct replica *replica, int64_t offset,
                        bool shows_keys) {
    const struct options *options = replica->server->options;
    const struct follower_figures *link = &replica->figures;
    const bool is_up = replica->state == REPLICA_CONNECTED;
    const bool is_syncing = replica->state == REPLICA_SYNCING;
    const int64_t heard_ms = is_up || is_syncing ? now_ms() - link->heard_ms : -1;
    info_text(info, "master_host", replica->host);
    info_unsigned(info, "master_port", replica->port);
    info_text(info, "master_link_status", is_up ? "up" : "down");
    info_signed(info, "master_last_io_seconds_ago", heard_ms < 0 ? -1 : heard_ms / 1000);
    info_bool(info, "master_sync_in_progress", is_syncing);
    info_signed(info, "slave_read_repl_offset", offset);
    info_signed(info, "slave_repl_offset", replica_visible_offset(replica, offset));
    info_text(info, "replica_full_sync_buffer_size", "0");
    info_text(info, "replica_full_sync_buffer_peak", "0");
    append_attempts(info, replica);
    if (is_syncing) {
        append_sync(info, replica, heard_ms);
    }
    if (!is_up) {
        info_signed(info, "master_link_down_since_seconds",
                    (now_ms() - replica->down_since_ms) / 1000);
        append_error(info, "master_link_error", shows_keys, replica->reason);
    }
    /* Sentinel never promotes a replica with priority 0. */
    const bool is_incomplete = node_has_flag(&replica->server->node, NODE_IS_INCOMPLETE);
    info_signed(info, "slave_priority", is_incomplete ? 0 : options->server.replica_priority);
    info_bool(info, "slave_read_only", options->worker.replica_read_only);
    info_bool(info, "replica_announced", options->server.replica_announced);
    info_signed(info, "master_last_io_ms_ago", heard_ms);
    info_unsigned(info, "master_lag_bytes",
                  link->primary_end > link->applied ? link->primary_end - link->applied : 0);
    info_signed(info, "master_lag_ms", link->behind_ms == 0 ? 0 : now_ms() - link->behind_ms);
}

/* How often this node, as a replica, has copied data from a primary since its start, and what
 * the node has kept in divergence/. */
static void append_copies(struct buffer *info, const struct replica *replica) {
    const struct replica_divergence *divergence = &replica->divergence;
    const struct node_counters *counters = &replica->server->node.counters;
    info_unsigned(info, "tarn_syncs_of_all_slots", replica->full_syncs);
    info_unsigned(info, "tarn_syncs_by_log", replica->partial_syncs);
    info_unsigned(info, "tarn_divergences",
                  divergence->count + atomic_load(&counters->leftover_files));
    info_unsigned(info, "tarn_divergence_effects", divergence->effects);
    info_unsigned(info, "tarn_divergence_keys",
                  divergence->keys + atomic_load(&counters->leftover_keys));
    info_unsigned(info, "tarn_divergence_bytes", divergence->bytes);
    info_unsigned(info, "tarn_divergence_slots", divergence->slots);
    info_unsigned(info, "tarn_divergences_unlisted", divergence->unlisted);
}

/* ---- as a primary ---- */

/* The link of CLUSTER FOLLOW, if there is one. With the replica's mutex. */
static void append_import(struct buffer *info, const struct replica *replica, bool shows_keys) {
    if (!replica->is_import) {
        return;
    }
    const bool is_up = replica->state == REPLICA_CONNECTED;
    const char *otherwise = replica->state == REPLICA_SYNCING ? "sync" : "down";
    info_text(info, "tarn_follow_host", replica->host);
    info_unsigned(info, "tarn_follow_port", replica->port);
    info_text(info, "tarn_follow_status", is_up ? "up" : otherwise);
    info_unsigned(info, "tarn_follow_offset", is_up ? replica->redis_stand.offset : 0);
    append_error(info, "tarn_follow_error", shows_keys, is_up ? "" : replica->reason);
}

static const char *state_of(const struct replication_link *link) {
    if (link->figures.follows) {
        return "online";
    }
    return link->waits || link->stage <= FEED_WANT ? "wait_bgsave" : "send_bulk";
}

/* Appends the line of INFO about one replica: "slave0:ip=...". */
static void append_replica(struct buffer *info, uint32_t number,
                           const struct replication_link *link, uint64_t end) {
    const struct feed_figures *feed = &link->figures;
    int64_t heard_ms = now_ms() - feed->heard_ms;
    int64_t lag_ms = feed_lag_ms(feed, now_ms());
    buffer_format(info,
                  "slave%u:ip=%s,port=%u,state=%s,offset=%llu,lag=%lld,lag_bytes=%llu,"
                  "lag_ms=%lld,round_trip_ms=%lld,written=%llu,synced=%llu\r\n",
                  number, link->address, link->port, state_of(link),
                  (unsigned long long)feed->applied, (long long)heard_ms / 1000,
                  (unsigned long long)(end > feed->applied ? end - feed->applied : 0),
                  (long long)lag_ms, (long long)feed->round_trip_ms,
                  (unsigned long long)feed->written, (unsigned long long)feed->synced);
}

static void append_replicas(struct buffer *info, const struct server *server) {
    const struct node *node = &server->node;
    const uint64_t end =
        node_state(node)->log == NULL ? 0 : oplog_end_position(node_state(node)->log);
    struct replication_link *links = memory_alloc(REPLICATION_LINKS_MAX * sizeof(*links));
    uint32_t count = replication_links_read(server->replication, links);
    info_unsigned(info, "connected_slaves", count);
    if (node->options->min_replicas_to_write != 0 && node->options->min_replicas_max_lag != 0) {
        info_unsigned(info, "min_slaves_good_slaves",
                      quorum_heard_since(&node->quorum, admission_heard_from_ms(node)));
    }
    int64_t lag_ms_max = 0;
    for (uint32_t i = 0; i < count; i++) {
        append_replica(info, i, &links[i], end);
        const int64_t lag_ms = feed_lag_ms(&links[i].figures, now_ms());
        if (links[i].figures.follows && !links[i].is_remote_copy && lag_ms > lag_ms_max) {
            lag_ms_max = lag_ms;
        }
    }
    if (count > 0) {
        info_signed(info, "tarn_replica_lag_max_ms", lag_ms_max);
    }
    memory_free(links);
}

/* ---- the log ---- */

static void append_id(struct buffer *info, const char *name,
                      const unsigned char id[HISTORY_ID_BYTES]) {
    char text[ID_TEXT_BYTES];
    hex_write(text, id, HISTORY_ID_BYTES);
    text[ID_TEXT_BYTES - 1] = '\0';
    info_text(info, name, text);
}

/* Appends the current history as Redis' replication ID, and the previous one as its second ID. The
 * lineage is large, so only these two parts are copied. */
static void append_ids(struct buffer *info, struct server *server, int64_t offset) {
    const struct lineage *lineage = &server->replication->lineage;
    const struct lineage_part none = {.position = 0};
    mutex_lock(&server->replication->mutex);
    const size_t count = lineage->count;
    const struct lineage_part current = count > 0 ? lineage->parts[count - 1] : none;
    const struct lineage_part previous = count > 1 ? lineage->parts[count - 2] : none;
    mutex_unlock(&server->replication->mutex);
    if (count == 0) {
        info_text(info, "master_replid", server->replication_id);
    } else {
        append_id(info, "master_replid", current.history.id);
    }
    append_id(info, "master_replid2", previous.history.id);
    info_signed(info, "master_repl_offset", offset);
    info_signed(info, "second_repl_offset", count > 1 ? (int64_t)current.position + 1 : -1);
}

/* The log in the terms of Redis: ids, offset and backlog. */
static void append_log(struct buffer *info, struct server *server) {
    const struct node_state *state = node_state(&server->node);
    const struct oplog *log = state->log;
    struct oplog_figures figures = {0};
    uint64_t start = 0;
    if (log != NULL) {
        start = replication_backlog_start(server->replication, state->log);
        oplog_figures_read(state->log, &figures);
    }
    int64_t offset = (int64_t)figures.end;
    if (replica_is_on(server->replica)) {
        /* A replica of a redis-server reports its offset in that server's replication stream. */
        mutex_lock(&server->replica->mutex);
        offset = state->follows_redis ? (int64_t)server->replica->redis_stand.offset
                                      : replica_visible_offset(server->replica, offset);
        mutex_unlock(&server->replica->mutex);
    }
    append_ids(info, server, offset);
    info_bool(info, "repl_backlog_active", log != NULL);
    info_unsigned(info, "repl_backlog_size", (uint64_t)server->options->server.repl_backlog_size);
    info_unsigned(info, "repl_backlog_first_byte_offset", log == NULL ? 0 : start + 1);
    info_unsigned(info, "repl_backlog_histlen", figures.end - start);
}

/* ---- the section ---- */

static void append_digests(struct buffer *info, struct replication *replication, uint64_t healed) {
    const struct digest_figures digests = replication_digests(replication);
    info_unsigned(info, "tarn_digest_rounds", digests.rounds);
    info_unsigned(info, "tarn_digests_compared", digests.compared);
    info_unsigned(info, "tarn_digests_skipped", digests.skipped);
    info_unsigned(info, "tarn_digest_differences", digests.differences);
    info_unsigned(info, "tarn_digest_keys", digests.keys);
    info_unsigned(info, "tarn_digest_slots_healed", healed);
    info_unsigned(info, "tarn_digest_own_slots_healed", digests.own_healed);
}

static void append_section(struct buffer *info, struct server *server, bool shows_keys) {
    struct replica *replica = server->replica;
    const bool is_replica = node_is_led(&server->node) && replica_is_on(replica);
    info_text(info, "role", is_replica ? "slave" : "master");
    if (is_replica) {
        int64_t offset = replica_offset(replica);
        mutex_lock(&replica->mutex);
        append_link(info, replica, offset < 0 ? 0 : offset, shows_keys);
        mutex_unlock(&replica->mutex);
    }
    append_replicas(info, server);
    info_text(info, "master_failover_state", failover_state_name(failover_state(server->failover)));
    append_log(info, server);
    mutex_lock(&server->replication->mutex); /* The id changes while the node loads. */
    append_id(info, "tarn_node_id", server->replication->node_id);
    mutex_unlock(&server->replication->mutex);
    mutex_lock(&replica->mutex);
    append_import(info, replica, shows_keys);
    append_copies(info, replica);
    uint64_t own_healed = replica->heal.count;
    mutex_unlock(&replica->mutex);
    append_digests(info, server->replication, replication_syncs(server->replication).healed);
    if (is_replica) {
        info_unsigned(info, "tarn_slots_healed", own_healed);
    }
}

void info_replication(struct buffer *info, struct server *server) {
    append_section(info, server, false);
}

void info_replication_with_keys(struct buffer *info, struct server *server) {
    append_section(info, server, true);
}
