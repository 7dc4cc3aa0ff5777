#include "base/protocol/resp_command.h"

#include "base/protocol/reply.h"

static void append_head(struct buffer *buffer, char type, size_t number) {
    char *place = buffer_reserve(buffer, REPLY_HEADER_BYTES_MAX);
    buffer_commit(buffer, (size_t)(reply_write_header(place, type, (int64_t)number) - place));
}

void resp_command_begin(struct buffer *buffer, size_t args_count) {
    append_head(buffer, '*', args_count);
}

void resp_command_argument_head(struct buffer *buffer, size_t length) {
    append_head(buffer, '$', length);
}

void resp_command_argument(struct buffer *buffer, struct span argument) {
    resp_command_argument_head(buffer, argument.length);
    buffer_append_span(buffer, argument);
    buffer_append(buffer, "\r\n", 2);
}

void resp_command_append(struct buffer *buffer, const struct span *args, size_t args_count) {
    resp_command_begin(buffer, args_count);
    for (size_t i = 0; i < args_count; i++) {
        resp_command_argument(buffer, args[i]);
    }
}
