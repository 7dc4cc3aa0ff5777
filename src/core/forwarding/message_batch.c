#include "core/forwarding/message_batch.h"

#include "base/bytes.h"

enum { CHANNEL_LENGTH_AT = 4, TEXT_LENGTH_AT = 8, KIND_AT = 12 };

void message_batch_add(struct buffer *batch, const struct batched_message *message) {
    char header[MESSAGE_BATCH_HEADER_BYTES];
    bytes_store_u32(header, message->command);
    bytes_store_u32(header + CHANNEL_LENGTH_AT, (uint32_t)message->channel.length);
    bytes_store_u32(header + TEXT_LENGTH_AT, (uint32_t)message->text.length);
    header[KIND_AT] = (char)message->is_sharded;
    buffer_append(batch, header, sizeof(header));
    buffer_append_span(batch, message->channel);
    buffer_append_span(batch, message->text);
}

bool message_batch_take(struct span *batch, size_t commands_count,
                        struct batched_message *message) {
    const char *header = batch->bytes;
    if (batch->length < MESSAGE_BATCH_HEADER_BYTES || bytes_load_u32(header) >= commands_count) {
        return false;
    }
    const char *channel = header + MESSAGE_BATCH_HEADER_BYTES;
    const size_t left = batch->length - MESSAGE_BATCH_HEADER_BYTES;
    const size_t channel_length = bytes_load_u32(header + CHANNEL_LENGTH_AT);
    const size_t text_length = bytes_load_u32(header + TEXT_LENGTH_AT);
    if (channel_length > left || text_length > left - channel_length) {
        return false;
    }
    *message = (struct batched_message){.command = bytes_load_u32(header),
                                        .is_sharded = header[KIND_AT] != 0,
                                        .channel = span_of(channel, channel_length),
                                        .text = span_of(channel + channel_length, text_length)};
    *batch = span_of(message->text.bytes + text_length, left - channel_length - text_length);
    return true;
}
