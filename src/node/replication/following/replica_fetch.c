#include "node/replication/following/replica_fetch.h"

#include "base/memory.h"
#include "core/store/cold/cold.h"
#include "core/store/image/digest_keys.h"
#include "core/store/payload/value_codec.h"
#include "core/store/place.h"
#include "node/replication/feeding/value_step.h"
#include "node/replication/following/primary_link.h"
#include "node/worker/slots/applying.h"
#include "node/worker/state/stop.h"

void replica_fetch_begin(struct replica_fetch *fetch, const struct message_fetch *asked) {
    fetch->is_on = true;
    fetch->number = asked->number;
    fetch->mark = applying_mark(node_state(&fetch->replicator->server->node)->applying);
    buffer_clear(&fetch->rows);
    buffer_append_span(&fetch->rows, asked->rows);
}

/* What was read of a key; its payload is in the bytes of all. */
struct read_value {
    size_t begin;
    size_t end;
    int64_t expiry_ms;
    bool is_absent;
};

struct reading {
    const struct node *node;
    struct span rows;
    struct buffer payloads;
    struct read_value *values;
    uint32_t count;
    bool is_too_large;
};

/* Appends the payload of one key. A cold value stays cold. */
static void read_value(struct reading *reading, const struct digest_key *key) {
    struct place place = {
        .key = key->key,
        .database = key->database,
        .slot = slot_of_key(key->key),
    };
    place.store = keyspace_store(reading->node->keyspace, place.slot);
    place.hash = store_hash(place.store, place.key);
    struct read_value value = {
        .begin = reading->payloads.length,
        .expiry_ms = ENTRY_NO_EXPIRY,
        .is_absent = true,
    };
    if (key->database < place.store->database_count) {
        place_find(&place);
        value.is_absent = place.cell == NULL;
    }
    if (!value.is_absent) {
        const struct entry *entry = table_cell_element(*place.cell);
        value.expiry_ms = entry_expiry(entry);
        const struct entry *warm = cold_borrow(place.store, entry);
        value_encode(warm, false, &reading->payloads);
        cold_give_back(place.store, entry, warm);
    }
    value.end = reading->payloads.length;
    reading->values =
        memory_realloc(reading->values, (reading->count + 1) * sizeof(reading->values[0]));
    reading->values[reading->count++] = value;
}

/* Under a stop. */
static void read_all(void *context) {
    struct reading *reading = context;
    struct digest_key key;
    struct span rest = reading->rows;
    while (!reading->is_too_large && digest_keys_read(&rest, &key)) {
        read_value(reading, &key);
        reading->is_too_large = reading->payloads.length > VALUE_BYTES_MAX;
    }
}

static void send_value(struct replica_fetch *fetch, const struct reading *reading, uint32_t i) {
    const struct read_value *value = &reading->values[i];
    size_t at = value->begin;
    bool is_last;
    do {
        size_t rest = value->end - at;
        size_t length = rest < MESSAGE_PART_BYTES ? rest : MESSAGE_PART_BYTES;
        is_last = length == rest;
        unsigned flags =
            (is_last ? MESSAGE_VALUE_LAST : 0U) | (value->is_absent ? MESSAGE_VALUE_ABSENT : 0U);
        struct message_value message = {
            .number = fetch->number,
            .place = i,
            .flags = (unsigned char)flags,
            .expiry_ms = value->expiry_ms,
            .part = span_of(reading->payloads.bytes + at, length),
        };
        primary_link_value(fetch->replicator->primary_link, &message);
        at += length;
    } while (!is_last);
}

static void answer(struct replica_fetch *fetch) {
    struct node *node = &fetch->replicator->server->node;
    struct reading reading = {.node = node, .rows = buffer_span(&fetch->rows)};
    stop_visit(node, read_all, &reading);
    if (reading.is_too_large) {
        primary_link_value(
            fetch->replicator->primary_link,
            &(struct message_value){.number = fetch->number, .flags = MESSAGE_VALUE_TOO_LARGE});
    }
    for (uint32_t i = 0; i < reading.count && !reading.is_too_large; i++) {
        send_value(fetch, &reading, i);
    }
    buffer_free(&reading.payloads);
    memory_free(reading.values);
}

void replica_fetch_step(struct replica_fetch *fetch) {
    const struct node *node = &fetch->replicator->server->node;
    if (fetch->is_on && node_state(node)->is_replica &&
        applying_has_passed(node_state(node)->applying, fetch->mark)) {
        fetch->is_on = false;
        answer(fetch);
        buffer_free(&fetch->rows);
    }
}
