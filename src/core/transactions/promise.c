#include "core/transactions/promise.h"

#include "base/bytes.h"
#include "core/store/slot.h"

#include <inttypes.h>

#define EPOCH_AT PROMISE_SHARD_BYTES
#define HOLDER_AT (EPOCH_AT + sizeof(uint64_t))
#define SLOT_AT (HOLDER_AT + sizeof(uint64_t))
#define SHOWN_SHARD_BYTES 4

#define DATABASE_AT sizeof(uint64_t)
#define COUNT_AT (DATABASE_AT + sizeof(uint32_t))
#define SLOTS_AT (COUNT_AT + sizeof(uint16_t))

static_assert(SLOT_AT + sizeof(uint16_t) == PROMISE_ID_BYTES, "the fields fill an id");
static_assert(PROMISE_NAME_BYTES <= RECORD_NAME_BYTES_MAX, "a record can have the name");

void promise_id_write(const struct promise_id *id, char bytes[PROMISE_ID_BYTES]) {
    memcpy(bytes, id->shard, PROMISE_SHARD_BYTES);
    bytes_store_u64(bytes + EPOCH_AT, id->epoch);
    bytes_store_u64(bytes + HOLDER_AT, id->holder);
    bytes_store_u16(bytes + SLOT_AT, id->slot);
}

bool promise_id_read(struct span bytes, struct promise_id *id) {
    if (bytes.length != PROMISE_ID_BYTES) {
        return false;
    }
    memcpy(id->shard, bytes.bytes, PROMISE_SHARD_BYTES);
    id->epoch = bytes_load_u64(bytes.bytes + EPOCH_AT);
    id->holder = bytes_load_u64(bytes.bytes + HOLDER_AT);
    id->slot = bytes_load_u16(bytes.bytes + SLOT_AT);
    return id->slot < SLOTS;
}

void promise_id_format(const struct promise_id *id, struct buffer *text) {
    for (size_t i = 0; i < SHOWN_SHARD_BYTES; i++) {
        buffer_format(text, "%02x", id->shard[i]);
    }
    buffer_format(text, "-%" PRIu64 "-%" PRIu64, id->epoch, id->holder);
}

struct span promise_name(enum record_kind kind, const struct promise_id *id,
                         char name[PROMISE_NAME_BYTES]) {
    name[0] = (char)kind;
    promise_id_write(id, name + 1);
    return span_of(name, PROMISE_NAME_BYTES);
}

bool promise_name_read(struct span name, enum record_kind *kind, struct promise_id *id) {
    if (name.length != PROMISE_NAME_BYTES) {
        return false;
    }
    *kind = (enum record_kind)name.bytes[0];
    return (*kind == RECORD_PART || *kind == RECORD_PIN || *kind == RECORD_DECISION) &&
           promise_id_read(span_of(name.bytes + 1, PROMISE_ID_BYTES), id);
}

bool promise_slots_are_valid(struct span slots) {
    uint32_t least = 0;
    for (size_t at = 0; at + 1 < slots.length; at += sizeof(uint16_t)) {
        const uint16_t slot = bytes_load_u16(slots.bytes + at);
        if (slot < least || slot >= SLOTS) {
            return false;
        }
        least = slot + 1U;
    }
    return slots.length > 0 && slots.length % sizeof(uint16_t) == 0;
}

void promise_part_write(const struct promise_part *part, struct buffer *out) {
    char head[SLOTS_AT];
    bytes_store_u64(head, (uint64_t)part->time_ms);
    bytes_store_u32(head + DATABASE_AT, part->database);
    bytes_store_u16(head + COUNT_AT, (uint16_t)(part->slots.length / sizeof(uint16_t)));
    buffer_append(out, head, sizeof(head));
    buffer_append_span(out, part->slots);
}

bool promise_part_read(struct span value, struct promise_part *part) {
    if (value.length < SLOTS_AT) {
        return false;
    }
    const size_t slots_bytes = bytes_load_u16(value.bytes + COUNT_AT) * sizeof(uint16_t);
    if (value.length - SLOTS_AT < slots_bytes) {
        return false;
    }
    part->time_ms = (int64_t)bytes_load_u64(value.bytes);
    part->database = bytes_load_u32(value.bytes + DATABASE_AT);
    part->slots = span_of(value.bytes + SLOTS_AT, slots_bytes);
    part->commands =
        span_of(value.bytes + SLOTS_AT + slots_bytes, value.length - SLOTS_AT - slots_bytes);
    return promise_slots_are_valid(part->slots);
}

void promise_decision_write(const struct promise_decision *decision, struct buffer *out) {
    bytes_store_u64(buffer_reserve(out, sizeof(uint64_t)), (uint64_t)decision->time_ms);
    buffer_commit(out, sizeof(uint64_t));
    buffer_append_span(out, decision->shards);
}

bool promise_decision_read(struct span value, struct promise_decision *decision) {
    if (value.length < sizeof(uint64_t)) {
        return false;
    }
    decision->time_ms = (int64_t)bytes_load_u64(value.bytes);
    decision->shards = span_of(value.bytes + sizeof(uint64_t), value.length - sizeof(uint64_t));
    return decision->shards.length % PROMISE_SHARD_BYTES == 0;
}
