#include "node/cluster/cluster_publications.h"

#include "base/bytes.h"
#include "base/headroom.h"
#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "base/logger.h"
#include "base/memory.h"
#include "base/random.h"
#include "core/cluster/member/bus/bus_order.h"
#include "core/cluster/member/bus/bus_publication.h"
#include "node/cluster/cluster.h"
#include "node/config/parts.h"
#include "node/worker/connection/transit.h"
#include "node/worker/state/worker.h"

#define TELL_MS 1000
/* An empty queue keeps at most this capacity, which counts toward maxmemory. */
#define QUEUE_KEPT_BYTES ((size_t)128 * 1024)
/* A direct link that carries messages repeats their number at this interval. */
#define NUMBER_PERIOD_MS 1000

/* In a buffer: this, then the whole of which frames have pieces. */
struct message_header {
    bool is_sharded;
    size_t length;
};

/* Messages on their way to a worker. */
struct delivery {
    struct post post;
    struct cluster_publications *publications;
    struct buffer bytes;
};

struct cluster_publications {
    struct node *node;
    struct delivery *deliveries[KEYSPACE_STORES_MAX];
    atomic_size_t arriving_bytes[KEYSPACE_STORES_MAX]; /* to that worker, and not delivered yet */
    struct bus_parts *parts;
    struct bus_parts *relayed_parts;
    uint64_t number;                      /* of the last message that was sent */
    int64_t number_due_ms[MAP_NODES_MAX]; /* by node: when its link needs the next number */
    struct bus_order order;
    uint64_t overtaken; /* messages that were dropped for their order, and not logged yet */
    struct buffer sending;
    struct buffer frame;
    struct buffer batch;
    int64_t told_ms;
    atomic_uint_least64_t lost; /* not told yet */

    struct mutex mutex; /* of what follows */
    struct buffer waiting;
    bool is_woken; /* the cluster thread has been woken for these messages */
};

struct cluster_publications *cluster_publications_new(struct node *node) {
    struct cluster_publications *publications = memory_alloc_zeroed(sizeof(*publications));
    publications->node = node;
    publications->parts = bus_parts_new();
    publications->relayed_parts = bus_parts_new();
    publications->number = random_seed_draw();
    mutex_init(&publications->mutex, MUTEX_PUBLICATIONS);
    return publications;
}

static void delivery_free(struct delivery *delivery) {
    if (delivery != NULL) {
        buffer_free(&delivery->bytes);
        memory_free(delivery);
    }
}

void cluster_publications_free(struct cluster_publications *publications) {
    for (uint32_t i = 0; i < KEYSPACE_STORES_MAX; i++) {
        delivery_free(publications->deliveries[i]);
    }
    bus_parts_free(publications->parts);
    bus_parts_free(publications->relayed_parts);
    bus_order_free(&publications->order);
    buffer_free(&publications->sending);
    buffer_free(&publications->frame);
    buffer_free(&publications->batch);
    buffer_free(&publications->waiting);
    mutex_destroy(&publications->mutex);
    memory_free(publications);
}

/* Adds to tarn_pubsub_dropped_messages. Any thread. */
static void count_dropped(const struct cluster_publications *publications, uint64_t count) {
    atomic_fetch_add(&publications->node->counters.dropped_messages, count);
}

/* ---- to other nodes ---- */

/* Queues a message for the cluster thread, or returns false if it does not fit. A worker allocates
 * the queue, so it would count toward maxmemory unless it were declared. With the mutex. */
static bool message_put(struct cluster_publications *publications, bool is_sharded,
                        struct span channel, struct span text) {
    struct buffer *out = &publications->waiting;
    struct message_header header = {.is_sharded = is_sharded,
                                    .length = bus_publication_bytes(channel, text)};
    if (header.length > BUS_PUBLICATION_BYTES_MAX ||
        out->length + sizeof(header) + header.length > PUBLICATIONS_BYTES_MAX ||
        !headroom_fits_append(out, sizeof(header) + header.length)) {
        return false;
    }
    transit_add(publications->node, sizeof(header) + header.length);
    buffer_append(out, &header, sizeof(header));
    bus_publication_write(out, channel, text);
    return true;
}

/* The next message of the bytes, which are not empty. */
static struct span message_take(struct span *bytes, bool *is_sharded) {
    struct message_header header;
    memcpy(&header, bytes->bytes, sizeof(header));
    const char *start = bytes->bytes + sizeof(header);
    *bytes = span_of(start + header.length, bytes->length - sizeof(header) - header.length);
    *is_sharded = header.is_sharded;
    return span_of(start, header.length);
}

/* Whether the running request is followed by another one of the same stretch of PUBLISH. */
static bool publishes_more(const struct worker *worker) {
    const struct request_list *list = worker->running == NULL ? NULL : worker->running->requests;
    return list != NULL && list->next + 1 < list->count && list->items[list->next + 1].is_counted;
}

/* A stretch wakes the cluster thread once per batch, because each wake-up writes to all nodes. If a
 * stretch is cut short, the thread's timer sends the rest. */
bool cluster_publish_message(struct worker *worker, bool is_sharded, struct span channel,
                             struct span text) {
    struct cluster_seat *seat = worker->node->server->seat;
    struct cluster_publications *publications = seat->publications;
    if (seat->face.map->nodes_count == 1) {
        return true;
    }
    mutex_lock(&publications->mutex);
    bool is_put = message_put(publications, is_sharded, channel, text);
    bool wakes = !publications->is_woken &&
                 (publications->waiting.length >= BUS_BATCH_BYTES_MAX || !publishes_more(worker));
    publications->is_woken |= wakes;
    mutex_unlock(&publications->mutex);
    if (!is_put) {
        atomic_fetch_add(&publications->lost, 1);
        count_dropped(publications, 1);
    }
    if (wakes) {
        loop_wake(seat->loop);
    }
    return is_put;
}

struct receivers {
    struct cluster_links *links;
    struct member *member;
    const struct map *map;
    uint16_t myself;
    int64_t now_ms;
};

/* How messages reach one node. */
struct receiver {
    uint16_t node;
    struct raft_id id;
    bool is_relayed;
};

/* Sends the batch, unless it is empty. */
static void batch_send(struct cluster_publications *publications, const struct receivers *receivers,
                       const struct raft_id *target) {
    if (publications->batch.length != 0) {
        cluster_links_send(receivers->links, target, BUS_PUBLICATIONS,
                           buffer_span(&publications->batch));
        buffer_clear(&publications->batch);
    }
}

/* Adds a message to a node's batch, or sends its pieces over the node's link or through relays. */
static void message_send(struct cluster_publications *publications,
                         const struct receivers *receivers, const struct receiver *receiver,
                         struct bus_relayed message) {
    struct buffer *frame = &publications->frame;
    const struct raft_id *target = &receiver->id;
    const uint16_t node = receiver->node;
    if (receiver->is_relayed) {
        publications->number_due_ms[node] = 0;
        while (bus_publication_next_relayed(&message, frame)) {
            member_relay(receivers->member, target, BUS_PUBLICATION, buffer_span(frame));
        }
        return;
    }
    if (receivers->now_ms >= publications->number_due_ms[node]) {
        char number[sizeof(message.number)];
        bytes_store_u64(number, message.number);
        cluster_links_send(receivers->links, target, BUS_PUBLICATION_NUMBER,
                           span_of(number, sizeof(number)));
        publications->number_due_ms[node] = receivers->now_ms + NUMBER_PERIOD_MS;
    }
    if (bus_batch_add(&publications->batch, message.whole, message.is_sharded)) {
        return;
    }
    batch_send(publications, receivers, target);
    while (bus_publication_next(&message.whole, message.is_sharded, frame)) {
        cluster_links_send(receivers->links, target, BUS_PUBLICATION, buffer_span(frame));
    }
}

/* Returns the shard that owns the slot of a message's channel, or MAP_NOBODY. */
static uint16_t owner_of(const struct map *map, struct span whole) {
    struct bus_publication publication;
    const bool is_read = bus_publication_read(whole, &publication);
    ASSERT(is_read);
    return map->slots[slot_of_key(publication.channel)].owner;
}

/* Sends messages to one node, and returns the number of the last one. A message of a shard channel
 * goes only to this shard, to the channel's, and to nodes with a standalone port. */
static uint64_t messages_send(struct cluster_publications *publications,
                              const struct receivers *receivers, uint16_t index, struct span rest) {
    const struct map *map = receivers->map;
    const struct map_node *node = &map->nodes[index];
    const bool takes_all =
        map_ports_have_standalone(&node->ports) ||
        (receivers->myself != MAP_NOBODY && node->shard == map->nodes[receivers->myself].shard);
    struct receiver receiver = {.node = index};
    memcpy(receiver.id.bytes, node->id, MAP_ID_BYTES);
    receiver.is_relayed = member_is_relayed(receivers->member, &receiver.id);
    struct bus_relayed message = {.number = publications->number};
    while (rest.length > 0) {
        message.number++;
        message.whole = message_take(&rest, &message.is_sharded);
        if (!message.is_sharded || takes_all || node->shard == owner_of(map, message.whole)) {
            message_send(publications, receivers, &receiver, message);
        }
    }
    batch_send(publications, receivers, &receiver.id);
    return message.number;
}

/* Logs the messages that were dropped, at most once per TELL_MS. */
static void tell_lost(struct cluster_publications *publications, int64_t now_ms) {
    if (publications->overtaken != 0 && now_ms - publications->told_ms >= TELL_MS) {
        publications->told_ms = now_ms;
        log_warning("Cluster bus: dropped %llu Pub/Sub messages that arrived out of order after a "
                    "route change. Check the network between the nodes.",
                    (unsigned long long)publications->overtaken);
        publications->overtaken = 0;
    }
    if (atomic_load(&publications->lost) != 0 && now_ms - publications->told_ms >= TELL_MS) {
        publications->told_ms = now_ms;
        log_warning("Cluster bus: %llu messages of PUBLISH were too large or too frequent to "
                    "forward, so some subscribers missed them. Publish smaller or fewer messages.",
                    (unsigned long long)atomic_exchange(&publications->lost, 0));
    }
}

void cluster_publications_send(struct cluster_publications *publications,
                               struct cluster_links *links, struct member *member,
                               const struct raft_id *self) {
    struct receivers receivers = {
        .links = links, .member = member, .map = member_map(member), .now_ms = clock_boot_ms()};
    receivers.myself = map_find(receivers.map, self->bytes);
    tell_lost(publications, receivers.now_ms);
    mutex_lock(&publications->mutex);
    struct buffer taken = publications->waiting;
    publications->waiting = publications->sending;
    publications->is_woken = false;
    mutex_unlock(&publications->mutex);
    uint64_t number = publications->number;
    for (uint16_t i = 0; taken.length != 0 && i < receivers.map->nodes_count; i++) {
        if (i != receivers.myself) {
            number = messages_send(publications, &receivers, i, buffer_span(&taken));
        }
    }
    publications->number = number;
    const uint64_t dropped = cluster_links_take_dropped(links);
    if (dropped != 0) {
        count_dropped(publications, dropped);
    }
    const size_t taken_bytes = taken.length;
    buffer_clear(&taken);
    if (taken.capacity > QUEUE_KEPT_BYTES) {
        buffer_free(&taken);
        buffer_free(&publications->frame);
    }
    transit_remove(publications->node, taken_bytes);
    publications->sending = taken;
}

void cluster_publications_link_up(struct cluster_publications *publications) {
    memset(publications->number_due_ms, 0, sizeof(publications->number_due_ms));
}

/* ---- from other nodes ---- */

void cluster_publications_forget(struct cluster_publications *publications,
                                 const struct raft_id *source, bool is_relayed) {
    bus_order_end_link(&publications->order, source);
    bus_parts_forget(publications->parts, source);
    if (!is_relayed) {
        bus_parts_forget(publications->relayed_parts, source);
    }
}

/* Runs on the worker. */
static void delivery_arrived(struct worker *worker, struct post *post) {
    struct delivery *delivery = (struct delivery *)post;
    struct span rest = buffer_span(&delivery->bytes);
    while (rest.length > 0) {
        struct bus_publication publication;
        bool is_sharded;
        bool is_read = bus_publication_read(message_take(&rest, &is_sharded), &publication);
        ASSERT(is_read);
        pubsub_deliver(worker, is_sharded ? PUBSUB_SHARD_CHANNEL : PUBSUB_CHANNEL,
                       publication.channel, publication.text);
    }
    atomic_fetch_sub(&delivery->publications->arriving_bytes[worker->index],
                     delivery->bytes.length);
    delivery_free(delivery);
}

static void deliver_to(struct cluster_publications *publications, uint32_t worker, bool is_sharded,
                       struct span whole) {
    struct message_header header = {.is_sharded = is_sharded, .length = whole.length};
    size_t bytes = sizeof(header) + whole.length;
    if (atomic_fetch_add(&publications->arriving_bytes[worker], bytes) + bytes >
        PUBLICATIONS_BYTES_MAX) {
        atomic_fetch_sub(&publications->arriving_bytes[worker], bytes);
        atomic_fetch_add(&publications->lost, 1);
        count_dropped(publications, 1);
        return;
    }
    struct delivery *delivery = publications->deliveries[worker];
    if (delivery == NULL) {
        delivery = memory_alloc_zeroed(sizeof(*delivery));
        delivery->post.run = delivery_arrived;
        delivery->publications = publications;
        publications->deliveries[worker] = delivery;
    }
    buffer_append(&delivery->bytes, &header, sizeof(header));
    buffer_append_span(&delivery->bytes, whole);
}

/* Queues a whole message for the workers that have subscribers. */
static void deliver(struct cluster_publications *publications,
                    const struct bus_publication *publication) {
    const struct node *node = publications->node;
    for (uint32_t i = pubsub_next_worker(node, 0); i < node->worker_count;
         i = pubsub_next_worker(node, i + 1)) {
        deliver_to(publications, i, publication->is_sharded, publication->whole);
    }
}

void cluster_publications_receive_number(struct cluster_publications *publications,
                                         const struct raft_id *source, struct span body) {
    bus_order_take_number(&publications->order, source, body);
}

void cluster_publications_receive_relayed(struct cluster_publications *publications,
                                          const struct raft_id *source, struct span body) {
    struct bus_publication publication;
    if (bus_parts_receive_relayed(publications->relayed_parts, source, body, &publication) !=
        BUS_ARRIVED) {
        return;
    }
    if (bus_order_take_relayed(&publications->order, source, body)) {
        deliver(publications, &publication);
    } else {
        publications->overtaken++;
        count_dropped(publications, 1);
    }
}

bool cluster_publications_receive(struct cluster_publications *publications,
                                  const struct raft_id *source, struct span body) {
    struct bus_publication publication;
    enum bus_arrival arrival = bus_parts_receive(publications->parts, source, body, &publication);
    if (arrival != BUS_ARRIVED) {
        return arrival == BUS_AWAITED;
    }
    if (bus_order_link_is_overtaken(&publications->order, source)) {
        publications->overtaken++;
        count_dropped(publications, 1);
    } else {
        deliver(publications, &publication);
    }
    return true;
}

bool cluster_publications_receive_batch(struct cluster_publications *publications,
                                        const struct raft_id *source, struct span batch) {
    if (pubsub_next_worker(publications->node, 0) == publications->node->worker_count) {
        return true;
    }
    for (struct span body; bus_batch_take(&batch, &body);) {
        if (!cluster_publications_receive(publications, source, body)) {
            return false;
        }
    }
    return batch.length == 0;
}

void cluster_publications_deliver(struct cluster_publications *publications) {
    for (uint32_t i = 0; i < publications->node->worker_count; i++) {
        struct delivery *delivery = publications->deliveries[i];
        if (delivery != NULL) {
            publications->deliveries[i] = NULL;
            worker_post(publications->node->workers[i], &delivery->post);
        }
    }
}
