#include "node/transactions/open_transactions.h"

#include "base/bytes.h"
#include "base/io/clock.h"
#include "core/transactions/promise.h"
#include "node/worker/request/session.h"
#include "node/worker/state/cluster.h"

/* A prepared part, or a decision. */
struct open_transaction {
    struct promise_id id;
    bool is_decided;
    int64_t age_ms;
    struct span slots;  /* that the part pins */
    struct span shards; /* whose parts the decision waits for */
};

/* Calls `visit` with each part and each decision of the node. */
static void each_open(const struct node *node,
                      void (*visit)(void *context, const struct open_transaction *open),
                      void *context) {
    const int64_t now_ms = clock_wall_ms();
    for (uint32_t i = 0; i < node->worker_count; i++) {
        LIST_FOR_EACH(link, records_all(node->keyspace->stores[i])) {
            const struct record *record = LIST_ENTRY(link, const struct record, link);
            struct open_transaction open = {.is_decided = false};
            struct promise_part part = {.time_ms = 0};
            struct promise_decision decision = {.time_ms = 0};
            enum record_kind kind;
            if (!promise_name_read(record->name, &kind, &open.id) ||
                !((kind == RECORD_PART && promise_part_read(record->value, &part)) ||
                  (kind == RECORD_DECISION && promise_decision_read(record->value, &decision)))) {
                continue;
            }
            open.is_decided = kind == RECORD_DECISION;
            const int64_t since_ms = open.is_decided ? decision.time_ms : part.time_ms;
            open.age_ms = since_ms >= 0 && since_ms < now_ms ? now_ms - since_ms : 0;
            open.slots = part.slots;
            open.shards = decision.shards;
            visit(context, &open);
        }
    }
}

struct measure {
    uint32_t count;
    int64_t age_ms;
};

static void measure_part(void *context, const struct open_transaction *open) {
    struct measure *measure = context;
    if (!open->is_decided) {
        measure->count++;
        measure->age_ms = open->age_ms > measure->age_ms ? open->age_ms : measure->age_ms;
    }
}

void open_transactions_measure(const struct node *node) {
    struct measure measure = {.count = 0};
    each_open(node, measure_part, &measure);
    atomic_store(&node->cluster->pin_waits.prepared_count, measure.count);
    atomic_store(&node->cluster->pin_waits.prepared_age_ms, measure.age_ms);
}

struct listing {
    struct reply *reply;
    size_t count;
};

/* Appends the id of a shard, as CLUSTER MYSHARDID writes it. */
static void reply_shard(struct reply *reply, const void *id) {
    char text[MAP_ID_TEXT_BYTES];
    reply_bulk_string(reply, map_id_format(text, id));
}

/* Appends one element of the reply to CLUSTER TRANSACTIONS. */
static void reply_open(void *context, const struct open_transaction *open) {
    struct listing *listing = context;
    struct reply *reply = listing->reply;
    struct buffer id = BUFFER_EMPTY;
    promise_id_format(&open->id, &id);
    reply_map(reply, 5);
    reply_bulk_string(reply, "id");
    reply_bulk(reply, buffer_span(&id));
    reply_bulk_string(reply, "state");
    reply_bulk_string(reply, open->is_decided ? "committed" : "prepared");
    reply_bulk_string(reply, "age-ms");
    reply_integer(reply, open->age_ms);
    reply_bulk_string(reply, "waits-for");
    reply_array(reply, open->is_decided ? open->shards.length / PROMISE_SHARD_BYTES : 1);
    for (size_t at = 0; at < open->shards.length; at += PROMISE_SHARD_BYTES) {
        reply_shard(reply, open->shards.bytes + at);
    }
    if (!open->is_decided) {
        reply_shard(reply, open->id.shard);
    }
    reply_bulk_string(reply, "slots");
    reply_array(reply, open->slots.length / sizeof(uint16_t));
    for (size_t at = 0; at < open->slots.length; at += sizeof(uint16_t)) {
        reply_integer(reply, bytes_load_u16(open->slots.bytes + at));
    }
    buffer_free(&id);
    listing->count++;
}

void open_transactions_command(struct session *session) {
    struct listing listing = {.reply = session->reply};
    const struct reply_mark mark = reply_mark_here(session->reply);
    each_open(session_node(session), reply_open, &listing);
    reply_array_at(session->reply, mark, listing.count);
}
