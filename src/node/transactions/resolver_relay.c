#include "node/transactions/resolver_relay.h"

#include "base/memory.h"
#include "core/cluster/member/member.h"
#include "node/forwarding/connectivity.h"
#include "node/forwarding/forwarder.h"
#include "node/transactions/resolver.h"
#include "node/transactions/step_sending.h"
#include "node/worker/connection/connection_control.h"

#define NUMBER_AT 1
#define SHARD_AT (NUMBER_AT + sizeof(uint64_t))
#define HEADER_BYTES (SHARD_AT + MAP_ID_BYTES)

/* Exists while this node answers a question. */
struct resolver_relay {
    struct connection *connection;
    struct raft_id asker;
    struct buffer answer; /* the message, which has only its header at first */
    bool has_reply;
};

/* Sends a message if it fits into a relayed frame, as one about a part in every slot does. */
static void send_message(const struct worker *worker, const struct raft_id *target,
                         const struct buffer *body) {
    if (body->length <= MEMBER_RELAYED_BYTES_MAX) {
        connectivity_send(worker->node->cluster->connectivity, target, buffer_span(body));
    }
}

/* Returns the next message of this kind that has a complete header, or NULL. */
static struct peer_message *take_message(const struct worker *worker,
                                         enum reachability_message kind) {
    for (;;) {
        struct peer_message *message =
            connectivity_take_incoming(worker->node->cluster->connectivity, kind);
        if (message == NULL || message->length >= HEADER_BYTES) {
            return message;
        }
        memory_free(message);
    }
}

/* Returns the bytes after the header. */
static struct span payload_of(const struct peer_message *message) {
    return span_of(message->body + HEADER_BYTES, message->length - HEADER_BYTES);
}

/* ---- asking ---- */

void resolver_relay_ask(const struct worker *worker, uint64_t number,
                        const struct resolution_question *question) {
    const struct map *map = worker->node->cluster->map;
    const uint16_t shard = map_find_shard(map, (const void *)question->shard);
    if (shard == MAP_NOBODY) {
        return;
    }
    struct raft_id primary;
    memcpy(primary.bytes, map->nodes[map->shards[shard].primary].id, MAP_ID_BYTES);
    struct buffer body = BUFFER_EMPTY;
    fields_put_u8(&body, REACHABILITY_RESOLVER_QUESTION);
    fields_put_u64(&body, number);
    buffer_append(&body, question->shard, MAP_ID_BYTES);
    buffer_append_span(&body, buffer_span(&question->request));
    send_message(worker, &primary, &body);
    buffer_free(&body);
}

void resolver_relay_collect(const struct worker *worker, uint64_t number,
                            struct resolution *round) {
    for (struct peer_message *message;
         (message = take_message(worker, REACHABILITY_RESOLVER_ANSWER)) != NULL;) {
        const bool is_current = bytes_load_u64(message->body + NUMBER_AT) == number;
        for (size_t i = 0; is_current && i < round->questions_count; i++) {
            /* This message does not prove that an answer from the tunnel is durable. */
            if (round->questions[i].progress == RESOLUTION_ASKED &&
                memcmp(round->questions[i].shard, message->body + SHARD_AT, MAP_ID_BYTES) == 0) {
                resolution_take_answer(round, i, payload_of(message));
                resolution_take_kept(round, i);
            }
        }
        memory_free(message);
    }
}

/* ---- answering ---- */

/* Keeps the reply to `ask`, and sends it when `keep` has succeeded. */
static void take_reply(struct inlet *inlet, const struct reply *reply, bool is_prelude) {
    const struct worker *worker = inlet->connection->home;
    struct resolver_relay *relay = worker->forwarding->resolver_relay;
    ASSERT(!is_prelude);
    if (reply->buffer.bytes[0] == '$') {
        buffer_append_span(&relay->answer, step_bytes_of(reply));
        relay->has_reply = true;
    } else if (reply->buffer.bytes[0] == '+' && relay->has_reply) {
        send_message(worker, &relay->asker, &relay->answer);
    }
}

/* Ends the relay after its steps. The asker repeats a question that was refused. */
static void landed(struct inlet *inlet, enum flight_refusal refusal) {
    (void)refusal;
    connection_close(inlet->connection);
}

/* Ends the relay without an answer. */
static void lost(struct inlet *inlet, enum inlet_loss loss) {
    (void)loss;
    connection_close(inlet->connection);
}

static const struct inlet_listener listener = {.reply = take_reply, .landed = landed, .lost = lost};

/* Runs the question's steps through a tunnel to this node. */
static void begin_answer(struct forwarding *forwarding, const struct peer_message *question) {
    struct worker *worker = forwarding->worker;
    struct resolver_relay *relay = memory_alloc_zeroed(sizeof(*relay));
    forwarding->resolver_relay = relay;
    relay->connection = resolver_connection_new(worker);
    relay->asker = question->peer;
    buffer_append(&relay->answer, question->body, HEADER_BYTES);
    relay->answer.bytes[0] = REACHABILITY_RESOLVER_ANSWER;
    forwarder_make(relay->connection);
    forward_links_follow_map(forwarding);
    struct inlet *inlet =
        inlet_to(relay->connection, forward_link_to(forwarding, worker->node->cluster->myself));
    if (inlet == NULL) {
        connection_close(relay->connection);
        return;
    }
    inlet_begin(inlet, &listener, 0);
    step_begin_part(inlet, false);
    step_add(inlet, STEP_ASK, payload_of(question),
             span_of(question->body + SHARD_AT, MAP_ID_BYTES));
    step_add_keep(inlet);
    inlet_send(inlet);
    loop_wake(worker->loop);
}

void resolver_relay_serve(struct worker *worker) {
    if (worker->forwarding != NULL && worker->forwarding->resolver_relay != NULL) {
        return;
    }
    struct peer_message *question = take_message(worker, REACHABILITY_RESOLVER_QUESTION);
    if (question != NULL) {
        begin_answer(forwarding_of(worker), question);
        memory_free(question);
    }
}

void resolver_relay_forget(struct connection *connection) {
    struct forwarding *forwarding = connection->home->forwarding;
    struct resolver_relay *relay = forwarding == NULL ? NULL : forwarding->resolver_relay;
    if (relay != NULL && relay->connection == connection) {
        buffer_free(&relay->answer);
        memory_free(relay);
        forwarding->resolver_relay = NULL;
    }
}
