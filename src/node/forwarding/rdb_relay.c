#include "node/forwarding/rdb_relay.h"

#include "base/memory.h"
#include "node/forwarding/destination.h"
#include "node/forwarding/forward_link.h"

enum relay_state {
    RELAY_NEW,
    RELAY_CONNECTING,
    RELAY_GREETING,
    RELAY_WAITING, /* SYNC has been sent, and only keepalives have arrived */
    RELAY_COPYING,
    RELAY_DRAINING, /* the primary's socket is closed */
};

struct rdb_relay {
    struct detachment detachment;
    struct list link; /* in forwarding.rdb_relays */
    struct forwarding *forwarding;
    enum relay_state state;
    unsigned char shard[MAP_ID_BYTES];
    int64_t digest;       /* destination_shard_digest() when the shard had all keys */
    uint64_t map_version; /* of the topology that last matched the digest */
    bool without_keys;
    int64_t active_ms; /* steady_ms of the last progress */
    struct stream client;
    struct stream primary;
    struct node_dial dial;
    struct node_greeting greeting;
    struct replica_identity identity; /* borrowed from the options for each step */
};

/* Starts the relay once the client has received its earlier replies. */
static void take_socket(struct detachment *detachment, struct transport *transport) {
    struct rdb_relay *relay = LIST_ENTRY(detachment, struct rdb_relay, detachment);
    if (transport == NULL) {
        memory_free(relay);
        return;
    }
    struct worker *worker = relay->forwarding->worker;
    stream_begin(&relay->client,
                 &(struct stream_plan){.loop = worker->loop, .transport = transport});
    stream_listen(&relay->client, false);
    node_dial_init(&relay->dial, &(struct node_dial_owner){.loop = worker->loop,
                                                           .tls = &worker->node->tls,
                                                           .identity = &relay->identity,
                                                           .stream = &relay->primary});
    relay->active_ms = worker->steady_ms;
    list_push_back(&relay->forwarding->rdb_relays, &relay->link);
    loop_wake(worker->loop);
}

struct detachment *rdb_relay_offer(const struct connection *connection, const struct map *map,
                                   uint16_t shard) {
    struct rdb_relay *relay = memory_alloc_zeroed(sizeof(*relay));
    relay->detachment.take = take_socket;
    relay->forwarding = connection->home->forwarding;
    memcpy(relay->shard, map->shards[shard].id, MAP_ID_BYTES);
    relay->digest = destination_shard_digest(map, shard);
    relay->without_keys = connection->replica_words->without_keys;
    return &relay->detachment;
}

/* Closes both sockets, and frees the relay. */
static void relay_free(struct rdb_relay *relay) {
    node_greeting_free(&relay->greeting);
    node_dial_hang_up(&relay->dial);
    node_dial_destroy(&relay->dial);
    stream_end(&relay->client);
    list_remove(&relay->link);
    memory_free(relay);
}

/* Closes the primary's socket. The client gets the reason unless the file has begun. */
static void hang_up(struct rdb_relay *relay, struct span reason) {
    if (relay->state < RELAY_COPYING) {
        buffer_format(&relay->client.out,
                      "-ERR Cannot fetch the RDB file from the primary: %.*s. Try again, or use "
                      "tarn-cluster backup\r\n",
                      (int)reason.length, reason.bytes);
    }
    node_dial_hang_up(&relay->dial);
    relay->state = RELAY_DRAINING;
}

/* Begins the greeting if the dial has opened the stream, or reports its failure. */
static void follow_dial(struct rdb_relay *relay, const char *failure) {
    relay->state = RELAY_CONNECTING;
    if (failure != NULL) {
        hang_up(relay, span_of_string(failure));
    } else if (stream_is_open(&relay->primary)) {
        relay->state = RELAY_GREETING;
        char word[FORWARD_LINK_ORIGIN_BYTES];
        const char *origin = forward_link_origin(relay->forwarding->worker->node, word);
        node_greeting_begin(&relay->greeting, &relay->dial,
                            (const char *[]){"REPLCONF", "capa", origin, "rdb-only", "1",
                                             relay->without_keys ? "rdb-filter-only" : NULL,
                                             "functions", NULL});
    }
}

/* Until the file begins: checks the topology, refreshes the identity, and connects. */
static void prepare(struct rdb_relay *relay) {
    const struct node *node = relay->forwarding->worker->node;
    const struct map *map = node->cluster->map;
    const uint16_t shard = map_find_shard(map, relay->shard);
    if (shard == MAP_NOBODY || (relay->map_version != node->cluster->map_version &&
                                destination_shard_digest(map, shard) != relay->digest)) {
        hang_up(relay, span_of_string("a slot migration or failover has changed the shard"));
        return;
    }
    relay->map_version = node->cluster->map_version;
    const struct node_dial_plan plan =
        forward_link_plan(node, &map->nodes[map->shards[shard].primary], &relay->identity);
    if (relay->state == RELAY_NEW) {
        follow_dial(relay, node_dial_begin(&relay->dial, &plan));
    } else if (relay->state == RELAY_CONNECTING) {
        follow_dial(relay, node_dial_poll(&relay->dial));
    }
}

/* Takes bytes of the greeting, and sends SYNC when the greeting is complete. */
static void take_greeting(struct rdb_relay *relay, struct span bytes) {
    const enum node_greeting_status status = node_greeting_take(&relay->greeting, bytes);
    if (status == NODE_GREETING_DONE) {
        node_dial_send(&relay->dial, (const char *[]){"SYNC", NULL});
        relay->state = RELAY_WAITING;
    } else if (status == NODE_GREETING_DENIED || status == NODE_GREETING_REFUSED) {
        hang_up(relay, relay->greeting.text);
    } else if (status != NODE_GREETING_GOES_ON) {
        hang_up(relay, span_of_string("the node failed to authenticate"));
    }
}

/* Reads the primary's socket once. */
static void read_primary(struct rdb_relay *relay) {
    char *input = relay->forwarding->input;
    const struct network_result result =
        stream_read(&relay->primary, input, FORWARD_LINK_READ_BYTES);
    if (result.status == NETWORK_WOULD_BLOCK) {
        return;
    }
    if (result.status != NETWORK_MOVED) {
        hang_up(relay, span_of_string("the connection was closed"));
    } else if (relay->state == RELAY_GREETING) {
        take_greeting(relay, span_of(input, result.bytes));
    } else {
        for (size_t i = 0; relay->state == RELAY_WAITING && i < result.bytes; i++) {
            relay->state = input[i] == '\n' ? RELAY_WAITING : RELAY_COPYING;
        }
        buffer_append(&relay->client.out, input, result.bytes);
    }
}

/* Moves the bytes that both sockets allow. Returns false when the relay is finished. */
static bool relay_step(struct rdb_relay *relay) {
    const struct worker *worker = relay->forwarding->worker;
    struct stream *primary = &relay->primary;
    struct stream *client = &relay->client;
    if (relay->state < RELAY_COPYING) {
        prepare(relay);
    }
    if (stream_is_open(primary) && primary->is_readable && stream_waiting_bytes(client) == 0) {
        read_primary(relay);
    }
    if (stream_is_open(primary) && (primary->has_failed || !stream_flush(primary))) {
        hang_up(relay, span_of_string("the connection failed"));
    }
    const uint64_t sent_before = client->sent_bytes;
    if (client->has_failed || !stream_flush(client)) {
        return false;
    }
    relay->active_ms = client->sent_bytes != sent_before ? worker->steady_ms : relay->active_ms;
    const bool is_drained = stream_waiting_bytes(client) == 0;
    if (stream_is_open(primary)) {
        stream_listen(primary, is_drained);
    }
    if (is_drained ? stream_is_open(primary) && primary->is_readable : !client->is_full) {
        loop_wake(worker->loop);
    }
    return !(is_drained && relay->state == RELAY_DRAINING) &&
           worker->steady_ms - relay->active_ms < RDB_RELAY_IDLE_MS;
}

void rdb_relays_step(struct forwarding *forwarding) {
    for (struct list *at = forwarding->rdb_relays.next; at != &forwarding->rdb_relays;) {
        struct rdb_relay *relay = LIST_ENTRY(at, struct rdb_relay, link);
        at = at->next;
        if (!relay_step(relay)) {
            relay_free(relay);
        }
    }
}

void rdb_relays_free(struct forwarding *forwarding) {
    while (!list_is_empty(&forwarding->rdb_relays)) {
        relay_free(LIST_ENTRY(forwarding->rdb_relays.next, struct rdb_relay, link));
    }
}
