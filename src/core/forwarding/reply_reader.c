#include "core/forwarding/reply_reader.h"

#include "base/memory.h"
#include "base/numbers.h"

#define LINE_END_BYTES 2
#define SIMPLE_DIGITS_MAX 4
#define SEALED_BYTES_MIN ((size_t)48 * 1024)

void reply_reader_trim(struct reply_reader *reader) {
    if (UNLIKELY(reader->collected != NULL) && reader->values_left == 0) {
        reply_free(reader->collected);
        memory_free(reader->collected);
        reader->collected = NULL;
        reader->may_seal = false;
    }
}

void reply_reader_free(struct reply_reader *reader) {
    reader->values_left = 0;
    reply_reader_trim(reader);
    block_release(reader->large);
    *reader = (struct reply_reader){.collected = NULL};
}

size_t reply_reader_bytes(const struct reply_reader *reader) {
    return (reader->collected == NULL ? 0 : reply_bytes(reader->collected)) +
           (reader->large == NULL ? 0 : reader->large->capacity);
}

/* Whether a line of this type has a length or a count. */
static bool has_number(char type) {
    return type == '$' || type == '*' || type == '%' || type == '~' || type == '>' || type == '=' ||
           type == '|' || type == '!';
}

/* The line has ended. Notes what follows from its type and number. */
static void end_line(struct reply_reader *reader) {
    const char type = reader->type;
    const int64_t number = reader->number;
    reader->type = 0;
    if (!has_number(type) || reader->is_negative) {
        reader->values_left--;
    } else if (type == '$' || type == '=' || type == '!') {
        reader->bytes_left = (size_t)number + LINE_END_BYTES;
    } else if (type == '|') {
        reader->values_left += 2 * number; /* Attributes stand before their value. */
    } else {
        reader->values_left += (type == '%' ? 2 * number : number) - 1;
    }
}

/* Reads on in a line. Returns where the reading has stopped, or NULL if the line is broken. */
static const char *read_line(struct reply_reader *reader, const char *at, const char *end) {
    if (reader->type == 0) {
        reader->type = *at++;
        reader->number = 0;
        reader->line_length = 1;
        reader->is_negative = false;
    }
    if (!has_number(reader->type)) {
        const char *last = reader->type == 0 ? NULL : memchr(at, '\n', (size_t)(end - at));
        if (last == NULL) {
            return reader->type == 0 ? NULL : end;
        }
        end_line(reader);
        return last + 1;
    }
    while (at < end) {
        const char byte = *at++;
        reader->line_length++;
        if (byte >= '0' && byte <= '9') {
            reader->number = reader->number * 10 + (byte - '0');
        } else if (byte == '\n') {
            end_line(reader);
            break;
        } else if (byte == '-') {
            reader->is_negative = true;
        } else if (byte != '\r') {
            return NULL;
        }
        if (reader->number > REPLY_READER_COUNT_MAX ||
            reader->line_length > REPLY_HEADER_BYTES_MAX) {
            return NULL;
        }
    }
    return reader->values_left > REPLY_READER_COUNT_MAX ? NULL : at;
}

/* Appends bytes of the unfinished reply to the collected ones. */
static void collect(struct reply_reader *reader, const char *begin, const char *end) {
    if (reader->collected == NULL) {
        reader->collected = memory_alloc(sizeof(*reader->collected));
        reply_init(reader->collected, 2);
    }
    buffer_append(&reader->collected->buffer, begin, (size_t)(end - begin));
}

/* Seals the elements that have been collected, unless they belong to a push. */
static void seal(struct reply *collected) {
    const struct buffer *text = &collected->buffer;
    const char *header_end = memchr(text->bytes, '\n', text->length);
    if (text->bytes[0] != '>' && header_end != NULL) {
        reply_seal(collected, (size_t)(header_end - text->bytes) + 1, SEALED_BYTES_MIN);
    }
}

/* Passes `length` bytes of the current string. Those of a large string go into its block. */
static void read_string(struct reply_reader *reader, const char *at, size_t length) {
    struct block *large = reader->large;
    if (large != NULL) {
        const size_t lacking = (size_t)reader->number - large->length;
        const size_t taken = length < lacking ? length : lacking;
        memcpy(large->bytes + large->length, at, taken);
        large->length += taken;
    }
    reader->bytes_left -= length;
    if (reader->bytes_left > 0) {
        return;
    }
    reader->values_left--;
    if (large != NULL) {
        reply_bulk_block(reader->collected, large, 0, large->length);
        block_release(large);
        reader->large = NULL;
    }
}

/* Returns the length of the complete status, integer or short bulk string at the start of `bytes`,
 * which is not empty. Returns 0 for anything else. */
static size_t simple_reply_length(struct span bytes) {
    const char *text = bytes.bytes;
    if (text[0] == '+' || text[0] == ':') {
        const char *last = memchr(text, '\n', bytes.length);
        return last == NULL ? 0 : (size_t)(last - text) + 1;
    }
    size_t at = 1;
    size_t number = 0;
    while (at < bytes.length && at <= SIMPLE_DIGITS_MAX && text[at] >= '0' && text[at] <= '9') {
        number = number * 10 + (size_t)(text[at++] - '0');
    }
    const size_t length = at + LINE_END_BYTES + number + LINE_END_BYTES;
    return text[0] == '$' && length <= bytes.length && text[at] == '\r' && text[at + 1] == '\n'
               ? length
               : 0;
}

enum reply_reader_status reply_reader_take(struct reply_reader *reader, struct span *bytes,
                                           struct reply *whole) {
    const char *begin = bytes->bytes; /* of what is neither collected nor in a block */
    const char *at = begin;
    const char *end = begin + bytes->length;
    if (bytes->length == 0) {
        return REPLY_READER_INCOMPLETE;
    }
    if (reader->values_left == 0) {
        reply_reader_trim(reader);
        const size_t length = simple_reply_length(*bytes);
        at += length;
        reader->values_left = length == 0;
    }
    while (reader->values_left > 0 && at < end) {
        const size_t there = (size_t)(end - at);
        if (reader->bytes_left > 0) {
            const size_t length = reader->bytes_left < there ? reader->bytes_left : there;
            begin = reader->large == NULL ? begin : at + length;
            read_string(reader, at, length);
            at += length;
            continue;
        }
        if (UNLIKELY(reader->may_seal) && reader->type == 0) {
            collect(reader, begin, at);
            begin = at;
            seal(reader->collected);
            reader->may_seal = false;
        }
        const bool is_bulk = (reader->type == 0 ? *at : reader->type) == '$';
        if ((at = read_line(reader, at, end)) == NULL) {
            return REPLY_READER_BROKEN;
        }
        if (UNLIKELY(reader->bytes_left >= BLOCK_BYTES_MIN) && is_bulk &&
            reader->bytes_left > (size_t)(end - at)) {
            if ((reader->large = block_try_new((size_t)reader->number)) == NULL) {
                return REPLY_READER_BROKEN;
            }
            /* reply_bulk_block() writes the line again. */
            collect(reader, begin, at);
            reader->collected->buffer.length -= reader->line_length;
            begin = at;
        }
    }
    *bytes = span_of(at, (size_t)(end - at));
    if (LIKELY(reader->values_left == 0 && reader->collected == NULL)) {
        const size_t length = (size_t)(at - begin);
        *whole = (struct reply){.buffer = {.bytes = (char *)(uintptr_t)begin, .length = length}};
        return REPLY_READER_WHOLE;
    }
    collect(reader, begin, at);
    *whole = *reader->collected;
    return reader->values_left == 0 ? REPLY_READER_WHOLE : REPLY_READER_INCOMPLETE;
}

int64_t reply_take_number(const struct reply *reply, struct reply_mark *at) {
    const struct buffer *text = &reply->buffer;
    const char *end =
        at->at >= text->length ? NULL : memchr(text->bytes + at->at, '\n', text->length - at->at);
    if (end == NULL) {
        return 0;
    }
    const char *line = text->bytes + at->at;
    const size_t length = (size_t)(end - line) + 1;
    int64_t number = 0;
    at->at += length;
    return length > 3 && number_parse(span_of(line + 1, length - 3), &number) ? number : 0;
}

struct span reply_take_string(const struct reply *reply, struct reply_mark *at) {
    struct reply_mark content = *at;
    const bool is_string = at->at < reply->buffer.length && (reply->buffer.bytes[at->at] == '$' ||
                                                             reply->buffer.bytes[at->at] == '=');
    const int64_t length = reply_take_number(reply, &content);
    *at = reply_skip(reply, *at);
    if (!is_string || length <= 0) {
        return span_of("", 0);
    }
    if (at->blocks_count > content.blocks_count) {
        const struct reply_block *large = &reply->blocks[content.blocks_count];
        return span_of(large->block->bytes + large->offset, large->length);
    }
    return span_of(reply->buffer.bytes + content.at, (size_t)length);
}
