#include "node/worker/slots/slot_notices.h"

#include "base/io/clock.h"
#include "core/cluster/map/map_moves.h"
#include "core/store/slot_text.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/maintenance.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/subscriptions.h"

/* ---- the pushes ---- */

/* Cluster clients drop a SMIGRATED whose number they have seen from any node. A node sends at most
 * one for each map. */
static int64_t number_of(const struct cluster *cluster) {
    return (int64_t)(cluster->map->index * MAP_NODES_MAX + cluster->myself);
}

/* Writes the node's address as CLUSTER SLOTS has it. False: clients cannot read that address. */
static bool reply_endpoint(struct reply *reply, const struct map_view *view, uint16_t node) {
    struct buffer text = BUFFER_EMPTY;
    map_view_endpoint(view, node, &text);
    reply_bulk(reply, buffer_span(&text));
    size_t host_length = text.length - 1;
    while (text.bytes[host_length] != ':') {
        host_length--;
    }
    bool is_readable = maintenance_can_name(span_of(text.bytes, host_length));
    buffer_free(&text);
    return is_readable;
}

/* Moves the slots of the first slot's owner from `slots` to `taken`. Returns that owner. */
static uint16_t take_first_owner(const struct map *map, struct slot_set *slots,
                                 struct slot_set *taken) {
    uint32_t first = slot_set_next(slots, 0);
    uint16_t owner = map_slot_owner(map, (uint16_t)first);
    slot_set_clear(taken);
    for (uint32_t i = first; i < SLOTS; i = slot_set_next(slots, i + 1)) {
        if (map_slot_owner(map, (uint16_t)i) == owner) {
            slot_set_add(taken, (uint16_t)i);
        }
    }
    slot_set_remove_all(slots, taken);
    return owner;
}

/* Writes SMIGRATED with a triplet of source, target and slots for each new owner. Writes nothing if
 * clients can read no triplet: go-redis takes an empty list for an error. */
static void reply_migrated(struct reply *reply, const struct cluster *cluster,
                           const struct slot_set *gone, bool is_tls) {
    const struct map_view view = cluster_view(cluster, NULL, is_tls);
    struct reply triplets;
    reply_init(&triplets, 3);
    size_t count = 0;
    for (struct slot_set rest = *gone; !slot_set_is_empty(&rest);) {
        struct slot_set slots;
        uint16_t owner = take_first_owner(cluster->map, &rest, &slots);
        struct reply_mark mark = reply_mark_here(&triplets);
        reply_array(&triplets, 3);
        if (reply_endpoint(&triplets, &view, cluster->myself) &&
            reply_endpoint(&triplets, &view, owner)) {
            slot_text_reply(&triplets, &slots);
            count++;
        } else {
            reply_rewind(&triplets, mark);
        }
    }
    if (count > 0) {
        reply_push(reply, 3);
        reply_bulk_string(reply, "SMIGRATED");
        reply_integer(reply, number_of(cluster));
        reply_array(reply, count);
        reply_append(reply, &triplets);
    }
    reply_free(&triplets);
}

void slot_notices_greet(const struct cluster *cluster, struct connection *connection) {
    if (connection->maintenance.has_begun || slot_set_is_empty(&cluster->notices.leaving) ||
        !maintenance_has_room(connection)) {
        return;
    }
    maintenance_note_push(connection, true);
    struct reply *reply = connection_push_reply(connection);
    reply_push(reply, 3);
    reply_bulk_string(reply, "SMIGRATING");
    reply_integer(reply, number_of(cluster));
    slot_text_reply(reply, &cluster->notices.leaving);
    connection_pushed(connection);
}

/* ---- who is told ---- */

/* SMIGRATED for plain and for TLS connections. Each is made when the first client needs it. */
struct news {
    const struct slot_set *gone;
    struct reply pushes[2];
    bool is_made[2];
};

/* After SMIGRATED, node-redis sends nothing to this node until all of its requests here are
 * answered, and fails them after five seconds. So a client that may be waiting is not told. */
static bool may_be_waiting(const struct connection *connection) {
    return connection->blocked != NULL || pubsub_subscriptions(connection) > 0;
}

static void push_migrated(struct cluster *cluster, struct connection *connection,
                          struct news *news) {
    bool is_tls = transport_is_tls(&connection->transport);
    struct reply *push = &news->pushes[is_tls];
    if (!news->is_made[is_tls]) {
        news->is_made[is_tls] = true;
        reply_migrated(push, cluster, news->gone, is_tls);
    }
    if (reply_bytes(push) > 0 && maintenance_has_room(connection) && !may_be_waiting(connection)) {
        maintenance_note_push(connection, false);
        atomic_store(&cluster->notices.told_ms, clock_monotonic_us() / 1000);
        reply_append(connection_push_reply(connection), push);
        connection_pushed(connection);
    }
}

/* Tells every client that listens of the slots that have gone, and of whether others are
 * leaving. */
static void tell_all(struct cluster *cluster, const struct node *node,
                     const struct slot_set *gone) {
    const struct slot_notices *notices = &cluster->notices;
    bool is_over = !notices->is_postponed && slot_set_is_empty(&notices->leaving);
    struct news news = {.gone = gone};
    reply_init(&news.pushes[0], 3);
    reply_init(&news.pushes[1], 3);
    for (uint32_t i = 0; i < node->worker_count; i++) {
        LIST_FOR_EACH(link, &node->workers[i]->connections) {
            struct connection *connection = LIST_ENTRY(link, struct connection, link);
            if (!maintenance_is_wanted(connection)) {
                continue;
            }
            push_migrated(cluster, connection, &news);
            if (is_over) {
                maintenance_end(connection, "MIGRATED", number_of(cluster));
            } else {
                slot_notices_greet(cluster, connection);
            }
        }
    }
    reply_free(&news.pushes[0]);
    reply_free(&news.pushes[1]);
}

/* ---- what the map says ---- */

/* Reads the slots that this node has as a primary, and notes which of them are leaving. */
static void read_owned(struct cluster *cluster, struct slot_set *owned) {
    struct slot_notices *notices = &cluster->notices;
    slot_set_clear(owned);
    slot_set_clear(&notices->leaving);
    if (!cluster->is_primary) {
        return;
    }
    uint16_t shard = cluster->map->nodes[cluster->myself].shard;
    map_add_slots(cluster->map, shard, owned);
    notices->leaving = *owned;
    if (!notices->is_handing_over) {
        slot_set_remove_all(&notices->leaving, &cluster->whole);
        map_add_leaving_slots(cluster->map, shard, &notices->leaving);
    }
}

/* Reads the slots that were served here, and have another owner now. A slot that nobody owns is
 * told once somebody does. */
static void read_gone(const struct cluster *cluster, const struct slot_set *owned,
                      struct slot_set *gone) {
    *gone = cluster->notices.served;
    slot_set_remove_all(gone, owned);
    for (uint32_t i = slot_set_next(gone, 0); i < SLOTS; i = slot_set_next(gone, i + 1)) {
        if (cluster->map->slots[i].owner == MAP_NOBODY) {
            slot_set_remove(gone, (uint16_t)i);
        }
    }
}

/* The last slots are told at once: the process may be about to end. */
void slot_notices_follow(struct cluster *cluster, const struct node *node) {
    ASSERT(node_is_stopped(node));
    struct slot_notices *notices = &cluster->notices;
    struct slot_set owned;
    struct slot_set gone;
    read_owned(cluster, &owned);
    read_gone(cluster, &owned, &gone);
    int64_t now_ms = clock_monotonic_us() / 1000;
    notices->is_postponed =
        !slot_set_is_empty(&gone) && !slot_set_is_empty(&owned) && now_ms < notices->next_ms;
    if (notices->is_postponed) {
        slot_set_clear(&gone);
    } else if (!slot_set_is_empty(&gone)) {
        notices->next_ms = now_ms + SLOT_NOTICES_GAP_MS;
    }
    slot_set_remove_all(&notices->served, &gone);
    slot_set_add_all(&notices->served, &owned);
    tell_all(cluster, node, &gone);
}

/* A hand-over ends a moment before the workers see the map with its outcome. So its end is told
 * with the next map, or after the gap if it was called off. */
void slot_notices_hand_over(struct cluster *cluster, const struct node *node,
                            bool is_handing_over) {
    ASSERT(node_is_stopped(node));
    struct slot_notices *notices = &cluster->notices;
    notices->is_handing_over = is_handing_over;
    if (is_handing_over) {
        slot_notices_follow(cluster, node);
    } else {
        notices->is_postponed = true;
        notices->next_ms = clock_monotonic_us() / 1000 + SLOT_NOTICES_GAP_MS;
    }
}

bool slot_notices_are_recent(const struct cluster *cluster) {
    int64_t told_ms = atomic_load(&cluster->notices.told_ms);
    return told_ms != 0 && clock_monotonic_us() / 1000 < told_ms + SLOT_NOTICES_GRACE_MS;
}

static void postponed_run(void *context) {
    const struct node *node = context;
    node->cluster->notices.visit.context = NULL;
    slot_notices_follow(node->cluster, node);
}

/* The visit has a context while it is posted. */
void slot_notices_look(struct node *node) {
    struct slot_notices *notices = &node->cluster->notices;
    if (notices->is_postponed && notices->visit.context == NULL &&
        clock_monotonic_us() / 1000 >= notices->next_ms) {
        notices->visit = (struct visit){.run = postponed_run, .context = node};
        stop_post(node, &notices->visit);
    }
}
