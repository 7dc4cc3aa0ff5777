#include "node/cluster/cluster_answers.h"

#include "base/memory.h"
#include "core/cluster/map/map_moves.h"
#include "core/cluster/map/map_peers.h"
#include "node/config/parts.h"
#include "node/worker/admission/admission.h"
#include "node/worker/admission/node_refusals.h"

/* RESP2 and RESP3 for plain clients, then the same for those with TLS, which get other ports. */
#define FORMS 4

struct cluster_answers {
    struct {
        uint64_t version; /* of what it shows; 0: it is empty */
        struct reply reply;
    } kept[CLUSTER_ANSWER_KINDS][FORMS];
};

static struct cluster_answers *answers_of(struct cluster_seat *seat, uint32_t worker) {
    if (seat->answers[worker] == NULL) {
        struct cluster_answers *answers = memory_alloc_zeroed(sizeof(*answers));
        for (int kind = 0; kind < CLUSTER_ANSWER_KINDS; kind++) {
            for (int i = 0; i < FORMS; i++) {
                reply_init(&answers->kept[kind][i].reply, 2 + i % 2);
            }
        }
        seat->answers[worker] = answers;
    }
    return seat->answers[worker];
}

void cluster_answers_free(struct cluster_seat *seat) {
    for (uint32_t worker = 0; worker < KEYSPACE_STORES_MAX; worker++) {
        struct cluster_answers *answers = seat->answers[worker];
        if (answers == NULL) {
            continue;
        }
        for (int kind = 0; kind < CLUSTER_ANSWER_KINDS; kind++) {
            for (int i = 0; i < FORMS; i++) {
                reply_free(&answers->kept[kind][i].reply);
            }
        }
        memory_free(answers);
        seat->answers[worker] = NULL;
    }
}

void cluster_answers_look(const struct session *session, cluster_look look, void *context) {
    struct cluster_seat *seat = session_server(session)->seat;
    mutex_lock(&seat->mutex);
    struct map_view view =
        cluster_view(&seat->face, seat->peers, transport_is_tls(&session->connection->transport));
    look(&view, context);
    mutex_unlock(&seat->mutex);
}

/* Requests are refused by the lease even where the map is whole. A standby node that serves reads
 * counts as working, because some client libraries do not start otherwise. */
static bool is_served(const struct cluster *face) {
    bool has_lease = !face->is_primary ||
                     (uint64_t)machine_clock_ms(&face->clock) < atomic_load(&face->lease_until_ms);
    return (cluster_is_ok(face) && has_lease) || face->state.has_site_copy;
}

/* Returns the number of running moves that bring slots to this node's shard or take slots from
 * it. */
static unsigned count_own_moves(const struct map_view *view) {
    const struct map *map = view->map;
    const uint16_t shard = map->nodes[view->myself].shard;
    unsigned count = 0;
    for (uint16_t i = 0; i < map->moves_count; i++) {
        const struct map_move *move = &map->moves[i];
        count += move->state == MAP_MOVE_RUNNING &&
                 (map_move_source(map, move) == shard || map_move_target(map, move) == shard);
    }
    return count;
}

/* Appends a value of CLUSTER INFO. Clients split its lines at every colon, so it must have none. */
static void append_without_colons(struct buffer *text, const char *value) {
    for (; *value != '\0'; value++) {
        if (*value != ':') {
            buffer_append_byte(text, *value);
        } else {
            buffer_append_string(text, value[1] == ' ' ? " -" : "%3A");
        }
    }
}

/* Appends the fields of cluster-peers. The caller holds the seat's mutex. */
static void append_peers(const struct cluster_seat *seat, struct buffer *text) {
    const struct map *map = seat->face.map;
    if (map_marks_removal(map)) {
        buffer_append_string(text, "cluster_peers_state:removed\r\n");
    } else if (seat->face.awaits_peers) {
        const char *reason = seat->figures.waiting_for;
        buffer_append_string(text, "cluster_peers_state:waiting\r\ncluster_peers_waiting_for:");
        append_without_colons(text, reason[0] == '\0' ? "startup to finish" : reason);
        buffer_append_string(text, "\r\n");
    } else {
        buffer_format(text, "cluster_peers_state:member\r\ncluster_peers_spare:%d\r\n",
                      map->nodes[seat->face.myself].listing.is_spare);
        buffer_format(text, "cluster_peers_swap:%d\r\n", seat->figures.awaits_swap);
    }
}

void cluster_answers_append_info(struct cluster_seat *seat, struct buffer *text) {
    mutex_lock(&seat->mutex);
    const struct map_view view = cluster_view(&seat->face, seat->peers, false);
    map_view_info(&view, is_served(&seat->face), text);
    const unsigned moves = count_own_moves(&view);
    if (seat->server->options->cluster.peers.count > 0) {
        append_peers(seat, text);
    }
    mutex_unlock(&seat->mutex);
    cluster_overrides_append_info(seat, text);
    cluster_traffic_append(&seat->traffic, text);
    buffer_format(text, "cluster_slot_migration_active_tasks:%u\r\n", moves);
}

struct writing {
    enum cluster_answer_kind kind;
    struct reply *reply;
};

static void write_answer(const struct map_view *view, void *context) {
    const struct writing *writing = context;
    struct buffer text = BUFFER_EMPTY;
    switch (writing->kind) {
    case CLUSTER_ANSWER_NODES:
        map_view_nodes(view, &text);
        reply_verbatim(writing->reply, "txt", buffer_span(&text));
        buffer_free(&text);
        return;
    case CLUSTER_ANSWER_SLOTS:
        map_view_slots(view, writing->reply);
        return;
    default:
        map_view_shards(view, writing->reply);
        return;
    }
}

void cluster_answers_reply(struct session *session, enum cluster_answer_kind kind) {
    struct cluster_seat *seat = session_node(session)->server->seat;
    /* Clients must get their topology from another node. Tools cannot take an error from SHARDS. */
    if (seat->face.state.is_fenced && kind != CLUSTER_ANSWER_NODES) {
        if (kind == CLUSTER_ANSWER_SLOTS) {
            reply_error(session->reply, ADMISSION_DOWN);
        } else {
            reply_array(session->reply, 0);
        }
        return;
    }
    struct cluster_answers *answers = answers_of(seat, session->worker->index);
    int form = (session->reply->protocol == 3 ? 1 : 0) +
               (transport_is_tls(&session->connection->transport) ? 2 : 0);
    struct reply *kept = &answers->kept[kind][form].reply;
    /* The version is read first: what changes meanwhile makes the answer old at once. */
    uint64_t version = atomic_load(&seat->shown_version);
    if (answers->kept[kind][form].version != version) {
        reply_clear(kept);
        struct writing writing = {.kind = kind, .reply = kept};
        cluster_answers_look(session, write_answer, &writing);
        answers->kept[kind][form].version = version;
    }
    reply_append(session->reply, kept);
}
