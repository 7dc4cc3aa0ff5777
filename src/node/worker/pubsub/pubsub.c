#include "node/worker/pubsub/pubsub.h"

#include "base/glob.h"
#include "base/hash/hash.h"
#include "base/memory.h"
#include "base/relocation.h"
#include "base/structures/table.h"
#include "core/commands/effect_codec.h"
#include "core/commands/note.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/gate.h"
#include "node/worker/connection/shared_pushes.h"
#include "node/worker/pubsub/field_events.h"
#include "node/worker/pubsub/notices.h"

#include <string.h>

/* The heap is compacted while it could free this many bytes, plus this share of its used bytes. */
#define WASTE_BYTES_MIN ((size_t)512 * 1024)
#define WASTE_SHARE 8
/* A step of compaction follows once subscriptions of this total size have ended. */
#define STEP_FREED_BYTES ((size_t)4096)
/* A step does one unit of work (base/relocation.h) for this many freed bytes. */
#define FREED_BYTES_PER_WORK 2

/* Something that somebody listens to. */
struct topic {
    struct list link;          /* among those of its kind, in the order of their beginning */
    struct list subscriptions; /* by topic_link */
    uint64_t hash;
    uint32_t subscriptions_count;
    uint32_t clients_count; /* subscriptions that are not of tunnels */
    enum pubsub_kind kind;
    size_t length;
    char name[];
};

struct subscription {
    struct list topic_link;
    struct list connection_link;
    struct topic *topic;
    struct connection *connection;
};

struct pubsub {
    struct worker *worker;
    struct heap heap;
    struct relocation relocation; /* the current pass of compaction */
    size_t freed_bytes;           /* of the subscriptions that ended since its last step */
    uint64_t secret;
    struct table topics[PUBSUB_KINDS]; /* by name */
    struct list lists[PUBSUB_KINDS];   /* the same, by link */
    size_t topics_count;
    size_t client_topics[PUBSUB_KINDS]; /* topics with a clients_count */
    struct table subscriptions;         /* by topic and connection */
    struct reply forms[2];              /* scratch: a message in RESP2 and RESP3 */
    struct buffer channel;              /* scratch: the channel of a keyspace event */
    struct field_events fields;
    /* The topics of the Sentinel port and of the Sentinel TLS port; NULL before their first
     * subscriber. These two have no further ones. */
    struct pubsub *sentinels[2];
};

/* ---- tables ---- */

static uint64_t hash_of_topic(const void *element, const void *context) {
    (void)context;
    return ((const struct topic *)element)->hash;
}

static bool topic_is(const void *element, const void *sought) {
    const struct topic *topic = element;
    return span_equal(span_of(topic->name, topic->length), *(const struct span *)sought);
}

/* One hash for all of a topic's or a connection's subscriptions would pile them up in one
 * bucket. The topic's address is not hashed, because compaction changes it. */
static uint64_t hash_pair(const struct topic *topic, const struct connection *connection) {
    struct {
        uint64_t kind;
        uint64_t connection;
    } pair = {.kind = topic->kind, .connection = connection->id};
    return hash_bytes(span_of(&pair, sizeof(pair)), topic->hash);
}

static uint64_t hash_of_subscription(const void *element, const void *context) {
    (void)context;
    const struct subscription *subscription = element;
    return hash_pair(subscription->topic, subscription->connection);
}

static bool subscription_is(const void *element, const void *sought) {
    const struct subscription *a = element;
    const struct subscription *b = sought;
    return a->topic == b->topic && a->connection == b->connection;
}

static const struct table_elements topic_elements = {.hash = hash_of_topic};
static const struct table_elements subscription_elements = {.hash = hash_of_subscription};

static void add(struct pubsub *pubsub, struct table *table, const struct table_elements *elements,
                void *element) {
    table_insert(table, &pubsub->heap, elements->hash(element, NULL), element);
    for (int i = 0; i < TABLE_STEPS_MAX && table_wants_step(table); i++) {
        table_step(table, &pubsub->heap, elements);
    }
}

static void take_out(struct pubsub *pubsub, struct table *table,
                     const struct table_elements *elements, struct table_cell *cell) {
    uint64_t hash = elements->hash(table_cell_element(*cell), NULL);
    table_remove(table, &pubsub->heap, hash, cell);
    for (int i = 0; i < TABLE_STEPS_MAX && table_wants_step(table); i++) {
        table_step(table, &pubsub->heap, elements);
    }
}

/* ---- topics ---- */

static struct table_cell *topic_cell(const struct pubsub *pubsub, enum pubsub_kind kind,
                                     struct span name) {
    return table_find(&pubsub->topics[kind], hash_bytes(name, pubsub->secret), topic_is, &name);
}

static struct topic *topic_find(const struct pubsub *pubsub, enum pubsub_kind kind,
                                struct span name) {
    const struct table_cell *cell = topic_cell(pubsub, kind, name);
    return cell == NULL ? NULL : table_cell_element(*cell);
}

static atomic_uint_least64_t *subscriber_workers(struct pubsub *pubsub) {
    return &pubsub->worker->node->counters.subscriber_workers;
}

/* NULL: there is no memory for a name of this length. */
static struct topic *topic_new(struct pubsub *pubsub, enum pubsub_kind kind, struct span name) {
    struct topic *topic = heap_try_alloc(&pubsub->heap, sizeof(*topic) + name.length);
    if (topic == NULL) {
        return NULL;
    }
    topic->hash = hash_bytes(name, pubsub->secret);
    topic->subscriptions_count = 0;
    topic->clients_count = 0;
    topic->kind = kind;
    topic->length = name.length;
    if (name.length != 0) {
        memcpy(topic->name, name.bytes, name.length);
    }
    list_init(&topic->link);
    list_init(&topic->subscriptions);
    list_push_back(&pubsub->lists[kind], &topic->link);
    add(pubsub, &pubsub->topics[kind], &topic_elements, topic);
    if (pubsub->topics_count++ == 0 && pubsub == pubsub->worker->pubsub) {
        atomic_fetch_or(subscriber_workers(pubsub), UINT64_C(1) << pubsub->worker->index);
    }
    return topic;
}

static void topic_free(struct pubsub *pubsub, struct topic *topic) {
    struct table_cell *cell = topic_cell(pubsub, topic->kind, span_of(topic->name, topic->length));
    ASSERT(cell != NULL && table_cell_element(*cell) == topic);
    take_out(pubsub, &pubsub->topics[topic->kind], &topic_elements, cell);
    list_remove(&topic->link);
    heap_free(&pubsub->heap, topic, sizeof(*topic) + topic->length);
    if (--pubsub->topics_count == 0 && pubsub == pubsub->worker->pubsub) {
        atomic_fetch_and(subscriber_workers(pubsub), ~(UINT64_C(1) << pubsub->worker->index));
    }
}

/* ---- compaction ---- */

/* Points the neighbours of a moved link at its new address. The list has another link. */
static void relink(struct list *link) {
    link->previous->next = link;
    link->next->previous = link;
}

/* Relocates a topic, and updates its subscriptions, of which it has at least one. */
static bool topic_relocate(struct table_cell *cell, struct relocation *relocation, void *context) {
    (void)context;
    struct topic *topic = table_cell_element(*cell);
    if (relocation_visit(relocation, topic, sizeof(*topic) + topic->length)) {
        topic = relocation_move(relocation, topic, sizeof(*topic) + topic->length);
        table_cell_move(cell, topic);
        relink(&topic->link);
        relink(&topic->subscriptions);
        LIST_FOR_EACH(link, &topic->subscriptions) {
            LIST_ENTRY(link, struct subscription, topic_link)->topic = topic;
        }
        relocation_spend(relocation, topic->subscriptions_count);
    }
    return true;
}

/* Relocates a subscription. It keeps its place in both of its lists. */
static bool subscription_relocate(struct table_cell *cell, struct relocation *relocation,
                                  void *context) {
    (void)context;
    struct subscription *subscription = table_cell_element(*cell);
    if (relocation_visit(relocation, subscription, sizeof(*subscription))) {
        subscription = relocation_move(relocation, subscription, sizeof(*subscription));
        table_cell_move(cell, subscription);
        relink(&subscription->topic_link);
        relink(&subscription->connection_link);
    }
    return true;
}

/* Continues the pass over the topics of each kind, and then the subscriptions. Returns false if it
 * was suspended. */
static bool tables_relocate(struct pubsub *pubsub) {
    struct relocation *relocation = &pubsub->relocation;
    for (uint64_t i = relocation_resume(relocation); i <= PUBSUB_KINDS; i++) {
        const bool has_topics = i < PUBSUB_KINDS;
        if (!table_relocate(has_topics ? &pubsub->topics[i] : &pubsub->subscriptions, relocation,
                            has_topics ? topic_relocate : subscription_relocate, NULL)) {
            return relocation_suspend(relocation, i);
        }
    }
    return true;
}

/* Compacts the heap, in which one remaining subscription would otherwise keep a whole slab. Only
 * ended subscriptions cause waste, so the work is proportional to their size, and needs no timer.
 * The caller must not hold the address of any topic or subscription. */
static void compact(struct pubsub *pubsub) {
    struct heap *heap = &pubsub->heap;
    if (pubsub->freed_bytes < STEP_FREED_BYTES) {
        return;
    }
    const size_t work = pubsub->freed_bytes / FREED_BYTES_PER_WORK;
    pubsub->freed_bytes = 0;
    if (!pubsub->worker->node->store_options->activedefrag ||
        heap_reclaimable_bytes(heap) < WASTE_BYTES_MIN + heap->used_bytes / WASTE_SHARE) {
        return;
    }
    heap_drain_slabs(heap, work / HEAP_DRAIN_SAMPLES);
    pubsub->relocation.work_left = (int64_t)work;
    /* A resumed pass has skipped some objects of the new draining slabs, so another one follows. */
    const bool is_resumed = pubsub->relocation.path.length != 0;
    if (tables_relocate(pubsub) && is_resumed) {
        tables_relocate(pubsub);
    }
}

/* ---- subscriptions ---- */

/* With the cells of its table and of the topic's. */
static size_t subscription_bytes(const struct topic *topic) {
    return sizeof(struct subscription) + sizeof(*topic) + topic->length + 2 * sizeof(uint64_t);
}

static struct table_cell *subscription_cell(const struct pubsub *pubsub, struct topic *topic,
                                            struct connection *connection) {
    const struct subscription sought = {.topic = topic, .connection = connection};
    return table_find(&pubsub->subscriptions, hash_pair(topic, connection), subscription_is,
                      &sought);
}

static struct subscriptions *subscriptions_of(struct connection *connection) {
    if (connection->subscriptions == NULL) {
        struct subscriptions *subscriptions = memory_alloc_zeroed(sizeof(*subscriptions));
        for (int kind = 0; kind < PUBSUB_KINDS; kind++) {
            list_init(&subscriptions->lists[kind]);
        }
        subscriptions->is_tls = transport_is_tls(&connection->transport);
        connection->subscriptions = subscriptions;
    }
    return connection->subscriptions;
}

/* Returns the topics that the connection subscribes to: the application's, or a Sentinel port's. */
static struct pubsub *pubsub_of(const struct connection *connection) {
    struct pubsub *pubsub = connection->home->pubsub;
    if (connection->face != FACE_SENTINEL) {
        return pubsub;
    }
    const struct subscriptions *subscriptions = connection->subscriptions;
    const bool is_tls =
        subscriptions != NULL ? subscriptions->is_tls : transport_is_tls(&connection->transport);
    struct pubsub **own = &pubsub->sentinels[is_tls];
    if (*own == NULL) {
        *own = pubsub_new(connection->home);
    }
    return *own;
}

/* Counts a topic's first client. Wakes the workers if they have promises of vacancy to revoke. */
static void add_client_topic(struct pubsub *pubsub, enum pubsub_kind kind) {
    struct node *node = pubsub->worker->node;
    pubsub->client_topics[kind]++;
    if (pubsub == pubsub->worker->pubsub &&
        atomic_fetch_add(&node->counters.client_topics, 1) == 0 &&
        atomic_load(&node->counters.vacancy_promises) != 0) {
        for (uint32_t i = 0; i < node->worker_count; i++) {
            loop_wake(node->workers[i]->loop);
        }
    }
}

/* Notes that a topic's last client has left. */
static void remove_client_topic(struct pubsub *pubsub, enum pubsub_kind kind) {
    struct node_counters *counters = &pubsub->worker->node->counters;
    pubsub->client_topics[kind]--;
    if (pubsub == pubsub->worker->pubsub && atomic_fetch_sub(&counters->client_topics, 1) == 1) {
        atomic_store(&counters->unsubscribed_ms, pubsub->worker->steady_ms);
    }
}

enum pubsub_outcome pubsub_subscribe(struct connection *connection, enum pubsub_kind kind,
                                     struct span name) {
    struct pubsub *pubsub = pubsub_of(connection);
    struct topic *topic = topic_find(pubsub, kind, name);
    if (topic == NULL) {
        topic = topic_new(pubsub, kind, name);
        if (topic == NULL) {
            return PUBSUB_NO_MEMORY;
        }
    } else if (subscription_cell(pubsub, topic, connection) != NULL) {
        return PUBSUB_UNCHANGED;
    }
    struct subscriptions *subscriptions = subscriptions_of(connection);
    struct subscription *subscription = heap_alloc(&pubsub->heap, sizeof(*subscription));
    subscription->topic = topic;
    subscription->connection = connection;
    list_init(&subscription->topic_link);
    list_init(&subscription->connection_link);
    list_push_back(&topic->subscriptions, &subscription->topic_link);
    list_push_back(&subscriptions->lists[kind], &subscription->connection_link);
    topic->subscriptions_count++;
    subscriptions->counts[kind]++;
    subscriptions->bytes += subscription_bytes(topic);
    connection_limit_reply(connection);
    add(pubsub, &pubsub->subscriptions, &subscription_elements, subscription);
    if (connection->face != FACE_TUNNEL && topic->clients_count++ == 0) {
        add_client_topic(pubsub, kind);
    }
    const struct remote_event event = {.kind = REMOTE_TOPIC_CHANGED,
                                       .topic = {.name = name, .kind = kind, .is_added = true}};
    remote_notify(connection, &event);
    return PUBSUB_CHANGED;
}

/* Removes the connection's subscription to the topic, which is in `cell`. The caller calls
 * compact() after its last removal. */
static void leave(struct pubsub *pubsub, struct topic *topic, struct connection *connection,
                  struct table_cell *cell) {
    struct subscription *subscription = table_cell_element(*cell);
    take_out(pubsub, &pubsub->subscriptions, &subscription_elements, cell);
    list_remove(&subscription->topic_link);
    list_remove(&subscription->connection_link);
    heap_free(&pubsub->heap, subscription, sizeof(*subscription));
    connection->subscriptions->counts[topic->kind]--;
    connection->subscriptions->bytes -= subscription_bytes(topic);
    pubsub->freed_bytes += subscription_bytes(topic);
    connection_limit_reply(connection);
    if (connection->face != FACE_TUNNEL && --topic->clients_count == 0) {
        remove_client_topic(pubsub, topic->kind);
    }
    const struct remote_event event = {.kind = REMOTE_TOPIC_CHANGED,
                                       .topic = {.name = span_of(topic->name, topic->length),
                                                 .kind = topic->kind,
                                                 .is_added = false}};
    remote_notify(connection, &event);
    if (--topic->subscriptions_count == 0) {
        topic_free(pubsub, topic);
    }
}

/* Ends one subscription. Other topics may move. */
bool pubsub_unsubscribe(struct connection *connection, enum pubsub_kind kind, struct span name) {
    struct pubsub *pubsub = pubsub_of(connection);
    struct topic *topic = topic_find(pubsub, kind, name);
    struct table_cell *cell = topic == NULL ? NULL : subscription_cell(pubsub, topic, connection);
    if (cell == NULL) {
        return false;
    }
    leave(pubsub, topic, connection, cell);
    compact(pubsub);
    return true;
}

bool pubsub_is_subscribed(struct connection *connection, enum pubsub_kind kind, struct span name) {
    const struct pubsub *pubsub = connection->home->pubsub;
    struct topic *topic = topic_find(pubsub, kind, name);
    return topic != NULL && subscription_cell(pubsub, topic, connection) != NULL;
}

/* Ends all subscriptions of the connection, and then compacts the remaining ones. */
void pubsub_forget(struct connection *connection) {
    if (connection->subscriptions == NULL) {
        return;
    }
    struct pubsub *pubsub = pubsub_of(connection);
    for (int kind = 0; kind < PUBSUB_KINDS; kind++) {
        struct list *list = &connection->subscriptions->lists[kind];
        while (!list_is_empty(list)) {
            struct topic *topic =
                LIST_ENTRY(list->next, struct subscription, connection_link)->topic;
            leave(pubsub, topic, connection, subscription_cell(pubsub, topic, connection));
        }
    }
    memory_free(connection->subscriptions);
    connection->subscriptions = NULL;
    compact(pubsub);
}

bool pubsub_first(const struct connection *connection, enum pubsub_kind kind, struct span *name) {
    if (pubsub_count(connection, kind) == 0) {
        return false;
    }
    const struct topic *topic = LIST_ENTRY(connection->subscriptions->lists[kind].next,
                                           struct subscription, connection_link)
                                    ->topic;
    *name = span_of(topic->name, topic->length);
    return true;
}

bool pubsub_any(const struct connection *connection,
                bool (*fits)(const void *context, enum pubsub_kind kind, struct span name),
                const void *context) {
    for (int kind = 0; connection->subscriptions != NULL && kind < PUBSUB_KINDS; kind++) {
        LIST_FOR_EACH(link, &connection->subscriptions->lists[kind]) {
            const struct topic *topic =
                LIST_ENTRY(link, struct subscription, connection_link)->topic;
            if (fits(context, (enum pubsub_kind)kind, span_of(topic->name, topic->length))) {
                return true;
            }
        }
    }
    return false;
}

/* ---- messages ---- */

struct message {
    struct span channel;
    struct span text;
    struct block *block; /* of the text, when it is to be shared and somebody gets it */
    unsigned deaf_faces; /* bits of enum client_face: such connections do not get it */
    bool has_forms;      /* it has been written into pubsub.forms */
};

/* Appends the message's text, by reference if it is large. */
static void write_text(struct worker *worker, struct reply *form, struct message *message) {
    if (message->block == NULL && message->text.length >= PUBSUB_SHARED_BYTES_MIN) {
        message->block = shared_pushes_block(worker, message->text);
    }
    if (message->block != NULL) {
        reply_bulk_block(form, message->block, 0, message->text.length);
    } else {
        reply_bulk(form, message->text);
    }
}

/* Writes the message as the subscribers of the topic get it. */
static void write_form(struct worker *worker, struct reply *form, const struct topic *topic,
                       struct message *message) {
    static const char *const words[PUBSUB_KINDS] = {"message", "pmessage", "smessage"};
    reply_clear(form);
    reply_push(form, topic->kind == PUBSUB_PATTERN ? 4 : 3);
    reply_bulk_string(form, words[topic->kind]);
    if (topic->kind == PUBSUB_PATTERN) {
        reply_bulk(form, span_of(topic->name, topic->length));
    }
    reply_bulk(form, message->channel);
    write_text(worker, form, message);
}

/* Pushes the message to the topic's subscribers. Returns how many of them are clients. */
static size_t push_to_topic(struct pubsub *pubsub, const struct topic *topic,
                            struct message *message) {
    bool is_written[2] = {false, false};
    LIST_FOR_EACH(link, &topic->subscriptions) {
        struct connection *connection =
            LIST_ENTRY(link, struct subscription, topic_link)->connection;
        if (!connection_takes_pushes(connection) ||
            (message->deaf_faces >> connection->face & 1) != 0) {
            continue;
        }
        struct reply *reply = shared_pushes_begin(connection);
        int i = connection->face == FACE_TUNNEL ? 1 : reply->protocol - 2;
        if (!is_written[i]) {
            is_written[i] = true;
            message->has_forms = true;
            write_form(pubsub->worker, &pubsub->forms[i], topic, message);
        }
        reply_append(reply, &pubsub->forms[i]);
        shared_pushes_end(connection);
    }
    return topic->clients_count;
}

/* Scratch that one large message made large is not kept. */
static void release_forms(struct pubsub *pubsub) {
    for (int i = 0; i < 2; i++) {
        reply_clear(&pubsub->forms[i]);
        if (pubsub->forms[i].buffer.capacity > REPLY_KEPT_BYTES) {
            reply_free(&pubsub->forms[i]);
        }
    }
}

/* Pushes a message to the subscribers of these topics. Returns how many got it. */
static size_t deliver(struct pubsub *pubsub, enum pubsub_kind kind, struct message message) {
    const struct span channel = message.channel;
    size_t receivers = 0;
    const struct topic *topic = topic_find(pubsub, kind, channel);
    if (topic != NULL) {
        receivers += push_to_topic(pubsub, topic, &message);
    }
    if (kind == PUBSUB_CHANNEL) {
        LIST_FOR_EACH(link, &pubsub->lists[PUBSUB_PATTERN]) {
            const struct topic *pattern = LIST_ENTRY(link, struct topic, link);
            if (glob_match(span_of(pattern->name, pattern->length), channel)) {
                receivers += push_to_topic(pubsub, pattern, &message);
            }
        }
    }
    if (message.has_forms) {
        release_forms(pubsub);
        block_release(message.block);
    }
    return receivers;
}

void pubsub_deliver_sentinel(struct worker *worker, bool is_tls, struct span channel,
                             struct span text) {
    struct pubsub *pubsub = worker->pubsub->sentinels[is_tls];
    if (pubsub != NULL) {
        deliver(pubsub, PUBSUB_CHANNEL, (struct message){.channel = channel, .text = text});
    }
}

size_t pubsub_deliver(struct worker *worker, enum pubsub_kind kind, struct span channel,
                      struct span text) {
    return deliver(
        worker->pubsub, kind,
        (struct message){.channel = channel, .text = text, .deaf_faces = 1U << FACE_TUNNEL});
}

void pubsub_deliver_event(struct worker *worker, struct span channel, struct span text,
                          bool is_logged) {
    const unsigned deaf_faces = is_logged ? 1U << FACE_TUNNEL | 1U << FACE_STANDALONE : 0;
    deliver(worker->pubsub, PUBSUB_CHANNEL,
            (struct message){.channel = channel, .text = text, .deaf_faces = deaf_faces});
}

size_t pubsub_receivers(const struct worker *worker, enum pubsub_kind kind, struct span channel) {
    const struct pubsub *pubsub = worker->pubsub;
    const struct topic *topic = topic_find(pubsub, kind, channel);
    size_t receivers = topic == NULL ? 0 : topic->clients_count;
    if (kind == PUBSUB_CHANNEL) {
        LIST_FOR_EACH(link, &pubsub->lists[PUBSUB_PATTERN]) {
            const struct topic *pattern = LIST_ENTRY(link, struct topic, link);
            if (glob_match(span_of(pattern->name, pattern->length), channel)) {
                receivers += pattern->clients_count;
            }
        }
    }
    return receivers;
}

/* A message is worth no room that writes are refused for. */
static bool log_has_room(const struct node *node) {
    return !node_log_is_at_max(node) && oplog_error(node_state(node)->log) == 0;
}

void pubsub_tell_replicas(struct worker *worker, enum pubsub_kind kind, struct span channel,
                          struct span text) {
    const struct node *node = worker->node;
    bool has_replicas = atomic_load(&node->counters.streaming_replicas) != 0;
    if (node_state(node)->log == NULL || !has_replicas || !log_has_room(node)) {
        return;
    }
    ASSERT(!node_state(node)->is_replica);
    struct effect_record record = {
        .effect = {.kind = EFFECT_MESSAGE,
                   .field = channel,
                   .value = text,
                   .number = kind == PUBSUB_SHARD_CHANNEL},
        .slot = EFFECT_NODE_SLOT,
    };
    if (note_is(&record.effect)) {
        return; /* A client must not forge a note. */
    }
    gate_record(worker, &record);
}

void pubsub_publish(struct worker *worker, struct span channel, struct span text) {
    uint64_t bits = atomic_load(&worker->node->counters.subscriber_workers);
    const bool is_logged = node_state(worker->node)->is_replica;
    if ((bits >> worker->index & 1) != 0) {
        pubsub_deliver_event(worker, channel, text, is_logged);
    }
    notices_add(worker, bits, is_logged ? NOTICE_LOGGED_EVENT : NOTICE_MESSAGE, channel, text);
}

uint32_t pubsub_next_worker(const struct node *node, uint32_t from) {
    uint64_t bits =
        from < KEYSPACE_STORES_MAX ? atomic_load(&node->counters.subscriber_workers) >> from : 0;
    return bits == 0 ? node->worker_count : from + (uint32_t)__builtin_ctzll(bits);
}

/* ---- over all workers ---- */

size_t pubsub_topic_subscribers(const struct node *node, enum pubsub_kind kind, struct span name) {
    size_t count = 0;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        const struct topic *topic = topic_find(node->workers[i]->pubsub, kind, name);
        count += topic == NULL ? 0 : topic->clients_count;
    }
    return count;
}

void pubsub_each_topic(const struct node *node, enum pubsub_kind kind,
                       void (*found)(void *context, struct span name), void *context) {
    for (uint32_t i = 0; i < node->worker_count; i++) {
        LIST_FOR_EACH(link, &node->workers[i]->pubsub->lists[kind]) {
            const struct topic *topic = LIST_ENTRY(link, struct topic, link);
            struct span name = span_of(topic->name, topic->length);
            bool is_left_out = topic->clients_count == 0;
            for (uint32_t before = 0; before < i && !is_left_out; before++) {
                const struct topic *told = topic_find(node->workers[before]->pubsub, kind, name);
                is_left_out = told != NULL && told->clients_count > 0;
            }
            if (!is_left_out) {
                found(context, name);
            }
        }
    }
}

size_t pubsub_own_topics(const struct worker *worker, enum pubsub_kind kind) {
    return worker->pubsub->client_topics[kind];
}

/* ---- slots that have gone ---- */

static void push_left(struct connection *connection, const struct topic *topic) {
    if (!connection_takes_pushes(connection)) {
        return;
    }
    struct reply *reply = connection_push_reply(connection);
    reply_push(reply, 3);
    reply_bulk_string(reply, "sunsubscribe");
    reply_bulk(reply, span_of(topic->name, topic->length));
    reply_integer(reply, (int64_t)pubsub_count(connection, PUBSUB_SHARD_CHANNEL) - 1);
    connection_pushed(connection);
}

/* Ends the topic's subscriptions, but for those of clients that see one server. The last one to
 * leave frees the topic. */
static void leave_all(struct pubsub *pubsub, struct topic *topic) {
    struct list *link = topic->subscriptions.next;
    for (uint32_t left = topic->subscriptions_count; left > 0; left--) {
        struct connection *connection =
            LIST_ENTRY(link, struct subscription, topic_link)->connection;
        link = link->next;
        if (!connection_sees_one_server(connection)) {
            push_left(connection, topic);
            leave(pubsub, topic, connection, subscription_cell(pubsub, topic, connection));
        }
    }
}

/* Compacts only after the walk, which holds the address of the next topic. */
void pubsub_leave_slots(struct worker *worker, bool (*is_ours)(const void *context, uint16_t slot),
                        const void *context) {
    struct list *topics = &worker->pubsub->lists[PUBSUB_SHARD_CHANNEL];
    for (struct list *link = topics->next; link != topics;) {
        struct topic *topic = LIST_ENTRY(link, struct topic, link);
        link = link->next;
        if (!is_ours(context, slot_of_key(span_of(topic->name, topic->length)))) {
            leave_all(worker->pubsub, topic);
        }
    }
    compact(worker->pubsub);
}

static void count_one(void *context, struct span name) {
    (void)name;
    ++*(size_t *)context;
}

size_t pubsub_topics(const struct node *node, enum pubsub_kind kind) {
    size_t count = 0;
    pubsub_each_topic(node, kind, count_one, &count);
    return count;
}

/* ---- keyspace events ---- */

static void event_happened(void *context, const struct call *call, enum event event,
                           struct span key) {
    struct worker *worker = context;
    if (atomic_load_explicit(&worker->node->counters.subscriber_workers, memory_order_relaxed) ==
        0) {
        return;
    }
    unsigned classes = worker->executor.environment.observer.event_classes;
    struct span name = span_of_string(event_name(event));
    struct buffer *channel = &worker->pubsub->channel;
    if ((classes & EVENT_KEYSPACE) != 0) {
        buffer_clear(channel);
        buffer_format(channel, "__keyspace@%u__:", call->database);
        buffer_append_span(channel, key);
        pubsub_publish(worker, buffer_span(channel), name);
    }
    if ((classes & EVENT_KEYEVENT) != 0) {
        buffer_clear(channel);
        buffer_format(channel, "__keyevent@%u__:", call->database);
        buffer_append_span(channel, name);
        pubsub_publish(worker, buffer_span(channel), key);
    }
    if (call_tells_fields(call) && event_class_of(event) == EVENT_HASH) {
        field_events_publish(&worker->pubsub->fields, worker, call, event, key);
    }
}

static void field_changed(void *context, const struct effect *effect, struct span key) {
    struct worker *worker = context;
    field_events_note(&worker->pubsub->fields, effect, key);
}

void pubsub_notify_configure(struct worker *worker) {
    ASSERT(node_is_stopped(worker->node));
    unsigned classes = (unsigned)worker->node->options->notify_keyspace_events;
    struct call_observer *observer = &worker->executor.environment.observer;
    observer->context = worker;
    observer->event = event_happened;
    observer->field = field_changed;
    /* Without one of these there is no channel to tell. */
    observer->event_classes =
        (classes & (EVENT_KEYSPACE | EVENT_KEYEVENT | EVENT_SUBKEYS)) != 0 ? classes : 0;
}

/* A channel that begins so, or a pattern that does not begin otherwise. */
static bool may_begin_with(enum pubsub_kind kind, struct span name, const char *prefix) {
    bool is_pattern = kind == PUBSUB_PATTERN;
    for (size_t i = 0; prefix[i] != '\0'; i++) {
        char c = i < name.length ? name.bytes[i] : '\0';
        if (is_pattern && (c == '*' || c == '?' || c == '[' || c == '\\')) {
            return true;
        }
        if (c != prefix[i]) {
            return false;
        }
    }
    return true;
}

bool pubsub_may_match_events(enum pubsub_kind kind, struct span name) {
    return kind != PUBSUB_SHARD_CHANNEL &&
           (may_begin_with(kind, name, "__key") || may_begin_with(kind, name, "__subkey"));
}

void pubsub_close_event_listeners(struct worker *worker) {
    static const enum pubsub_kind kinds[] = {PUBSUB_CHANNEL, PUBSUB_PATTERN};
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        LIST_FOR_EACH(link, &worker->pubsub->lists[kinds[i]]) {
            struct topic *topic = LIST_ENTRY(link, struct topic, link);
            if (!pubsub_may_match_events(topic->kind, span_of(topic->name, topic->length))) {
                continue;
            }
            LIST_FOR_EACH(place, &topic->subscriptions) {
                connection_close_over_output(
                    LIST_ENTRY(place, struct subscription, topic_link)->connection);
            }
        }
    }
}

/* ---- lifecycle ---- */

/* Creates empty tables, with a heap of their own. */
struct pubsub *pubsub_new(struct worker *worker) {
    struct pubsub *pubsub = memory_alloc_zeroed(sizeof(*pubsub));
    pubsub->worker = worker;
    pubsub->secret = random_seed_draw();
    heap_init(&pubsub->heap);
    relocation_init(&pubsub->relocation, &pubsub->heap);
    for (int kind = 0; kind < PUBSUB_KINDS; kind++) {
        pubsub->topics[kind] = TABLE_EMPTY;
        list_init(&pubsub->lists[kind]);
    }
    pubsub->subscriptions = TABLE_EMPTY;
    reply_init(&pubsub->forms[0], 2);
    reply_init(&pubsub->forms[1], 3);
    return pubsub;
}

/* Frees the tables and their heap. All subscriptions must have ended. */
void pubsub_free(struct pubsub *pubsub) {
    ASSERT(pubsub->topics_count == 0);
    for (size_t i = 0; i < 2; i++) {
        if (pubsub->sentinels[i] != NULL) {
            pubsub_free(pubsub->sentinels[i]);
        }
    }
    for (int kind = 0; kind < PUBSUB_KINDS; kind++) {
        table_free(&pubsub->topics[kind], &pubsub->heap);
    }
    table_free(&pubsub->subscriptions, &pubsub->heap);
    relocation_free(&pubsub->relocation);
    heap_free_all(&pubsub->heap);
    reply_free(&pubsub->forms[0]);
    reply_free(&pubsub->forms[1]);
    buffer_free(&pubsub->channel);
    field_events_free(&pubsub->fields);
    memory_free(pubsub);
}
