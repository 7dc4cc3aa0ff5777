#include "core/replication/redis_padding.h"

#include "base/protocol/resp_command.h"
#include "core/commands/note.h"
#include "core/replication/redis_stream.h"

#include <string.h>

/* Most bytes that the commands for one effect have beside key, field and value: names, numbers,
 * lengths, MULTI, EXEC and SELECT. */
#define COMMAND_OVERHEAD_BYTES_MAX 512
/* A PING with a text has so many bytes beside the text and the digits of the text's length. */
#define PING_OVERHEAD_BYTES 19
#define PING_TEXT_BYTES ((size_t)16 * 1024)

/* ---- the log ---- */

/* Returns an upper bound for the size of the batch's commands. The bound is exact for a batch
 * without blocks. A block is not copied: its effect is estimated from the bytes before it, which
 * hold the key and the field. Commands name these twice at most. */
static uint64_t commands_bytes_max(const struct oplog_batch *batch) {
    struct buffer commands = BUFFER_EMPTY;
    struct buffer report = BUFFER_EMPTY;
    uint64_t bytes = batch->blocks_bytes;
    size_t begin = 0;
    for (uint32_t i = 0; i <= batch->blocks_count; i++) {
        const bool ends_in_block = i < batch->blocks_count;
        const size_t end = ends_in_block ? batch->blocks[i].at : batch->bytes.length;
        buffer_clear(&commands);
        buffer_clear(&report);
        redis_stream_commands(span_of(batch->bytes.bytes + begin, end - begin), &commands, &report);
        bytes += commands.length;
        if (ends_in_block) {
            bytes += 2 * (end - begin) + COMMAND_OVERHEAD_BYTES_MAX;
        }
        begin = end;
    }
    buffer_free(&commands);
    buffer_free(&report);
    return bytes;
}

void redis_padding_add_note(struct oplog_batch *batch, uint64_t owed_bytes) {
    const uint64_t wanted = commands_bytes_max(batch) + owed_bytes;
    if (wanted > oplog_batch_bytes(batch)) {
        note_write_padding(&batch->bytes, (size_t)(wanted - oplog_batch_bytes(batch)));
    }
}

/* ---- the stream ---- */

/* Finds the length of the text with which a PING has exactly this size. False: no length fits. */
static bool find_text_length(uint64_t ping_bytes, size_t *length) {
    uint64_t lowest = 0;
    uint64_t limit = 10;
    for (uint64_t digits = 1; ping_bytes >= PING_OVERHEAD_BYTES + digits + lowest; digits++) {
        *length = (size_t)(ping_bytes - PING_OVERHEAD_BYTES - digits);
        if (*length < limit) {
            return true;
        }
        lowest = limit;
        limit *= 10;
    }
    return false;
}

void redis_padding_add_pings(struct buffer *out, uint64_t bytes) {
    const uint64_t end = out->length + bytes;
    while (end - out->length >= REDIS_PADDING_PING_BYTES) {
        const uint64_t left = end - out->length;
        size_t length = PING_TEXT_BYTES;
        const bool has_text = left >= 2 * PING_TEXT_BYTES || find_text_length(left, &length);
        resp_command_begin(out, has_text ? 2 : 1);
        resp_command_argument(out, span_of_string("PING"));
        if (has_text) {
            resp_command_argument_head(out, length);
            memset(buffer_reserve(out, length + 1), '.', length);
            buffer_commit(out, length);
            buffer_append_string(out, "\r\n");
        }
    }
}
