#include "core/moves/move_message.h"

#include "base/hash/hash.h"
#include "core/cluster/raft/fields.h"

static uint64_t checksum(const char *header, uint64_t seed) {
    return XXH3_64bits_withSeed(header + MOVE_HEADER_BYTES, bytes_load_u32(header),
                                seed ^ bytes_load_u64(header));
}

static void write_body(struct buffer *out, const struct move_message *message) {
    switch (message->kind) {
    case MOVE_HELLO:
        buffer_append(out, message->id, MAP_ID_BYTES);
        fields_put_u64(out, message->fence.attempt);
        fields_put_u64(out, message->fence.source_epoch);
        fields_put_u64(out, message->fence.target_epoch);
        break;
    case MOVE_BATCH:
    case MOVE_PART:
    case MOVE_PAYLOAD:
        buffer_append_span(out, message->bytes);
        break;
    case MOVE_ACK:
        fields_put_u64(out, message->applied_bytes);
        fields_put_u64(out, message->number);
        break;
    case MOVE_MARK:
    case MOVE_END:
    case MOVE_DIGEST:
    case MOVE_READY:
        fields_put_u64(out, message->number);
        break;
    case MOVE_REFUSAL:
        fields_put_u8(out, message->is_final);
        fields_put_text(out, message->error);
        break;
    case MOVE_FREE:
        if (message->number != 0) {
            fields_put_u64(out, message->number);
        }
        break;
    case MOVE_RESUME:
    case MOVE_BEAT:
        break;
    }
}

void move_message_write(struct buffer *out, uint64_t seed, const struct move_message *message) {
    size_t start = out->length;
    buffer_reserve(out, MOVE_HEADER_BYTES);
    buffer_commit(out, MOVE_HEADER_BYTES);
    write_body(out, message);
    size_t length = out->length - start - MOVE_HEADER_BYTES;
    ASSERT(length <= MOVE_PART_BYTES_MAX);
    char *header = out->bytes + start;
    bytes_store_u32(header, (uint32_t)length);
    bytes_store_u32(header + 4, (uint32_t)message->kind);
    bytes_store_u64(header + 8, checksum(header, seed));
}

/* Returns false if the body is not one of the message's kind. */
static bool read_body(struct span body, struct move_message *message) {
    struct fields fields = {.rest = body};
    switch (message->kind) {
    case MOVE_HELLO: {
        struct raft_id id = fields_take_id(&fields);
        memcpy(message->id, id.bytes, MAP_ID_BYTES);
        message->fence.attempt = fields_take_u64(&fields);
        message->fence.source_epoch = fields_take_u64(&fields);
        message->fence.target_epoch = fields_take_u64(&fields);
        break;
    }
    case MOVE_BATCH:
    case MOVE_PART:
    case MOVE_PAYLOAD:
        message->bytes = body;
        return message->kind != MOVE_BATCH || body.length == SLOT_SET_BYTES;
    case MOVE_ACK:
        message->applied_bytes = fields_take_u64(&fields);
        message->number = fields_take_u64(&fields);
        break;
    case MOVE_MARK:
    case MOVE_END:
    case MOVE_DIGEST:
    case MOVE_READY:
        message->number = fields_take_u64(&fields);
        break;
    case MOVE_REFUSAL: {
        unsigned flag = fields_take_u8(&fields);
        message->is_final = flag == 1;
        fields.is_bad |= flag > 1;
        fields_take_text(&fields, message->error, sizeof(message->error));
        break;
    }
    case MOVE_FREE:
        if (body.length > 0) {
            message->number = fields_take_u64(&fields);
            fields.is_bad |= message->number == 0;
        }
        break;
    case MOVE_RESUME:
    case MOVE_BEAT:
        break;
    }
    return fields_end(&fields);
}

enum move_message_status move_message_read(struct span *bytes, uint64_t seed,
                                           struct move_message *message) {
    if (bytes->length < MOVE_HEADER_BYTES) {
        return MOVE_MESSAGE_PARTIAL;
    }
    const char *header = bytes->bytes;
    size_t length = bytes_load_u32(header);
    uint32_t kind = bytes_load_u32(header + 4);
    if (length > MOVE_PART_BYTES_MAX || kind < MOVE_HELLO || kind > MOVE_BEAT) {
        return MOVE_MESSAGE_DAMAGED;
    }
    size_t whole = MOVE_HEADER_BYTES + length;
    if (bytes->length < whole) {
        return MOVE_MESSAGE_PARTIAL;
    }
    *message = (struct move_message){.kind = (enum move_message_kind)kind};
    if (bytes_load_u64(header + 8) != checksum(header, seed) ||
        !read_body(span_of(header + MOVE_HEADER_BYTES, length), message)) {
        return MOVE_MESSAGE_DAMAGED;
    }
    *bytes = span_of(header + whole, bytes->length - whole);
    return MOVE_MESSAGE_DONE;
}
