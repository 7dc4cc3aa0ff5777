/* Message batch: Pub/Sub messages that forwarded requests have published, on their way back to the
 * client's entry node. Each message has this form, with little-endian numbers:
 *
 *   OFFSET  SIZE  MEANING
 *   0       4     index of the publishing command in its transaction
 *   4       4     length of the channel
 *   8       4     length of the text
 *   12      1     1: SPUBLISH, 0: PUBLISH
 *   13      ...   channel, then text
 */
#ifndef TARN_FORWARDING_MESSAGE_BATCH_H
#define TARN_FORWARDING_MESSAGE_BATCH_H

#include "base/buffer.h"

#define MESSAGE_BATCH_HEADER_BYTES 13
/* For message_batch_take(): accepts the message of any command. */
#define MESSAGE_BATCH_ALL SIZE_MAX

struct batched_message {
    uint32_t command;
    bool is_sharded;
    struct span channel;
    struct span text;
};

/* Appends a message to the batch. */
void message_batch_add(struct buffer *batch, const struct batched_message *message);
/* Removes the first message if it belongs to one of the first `commands_count` commands. Returns
 * false otherwise, and if no complete message is left. The message points into the batch. */
bool message_batch_take(struct span *batch, size_t commands_count, struct batched_message *message);

#endif
