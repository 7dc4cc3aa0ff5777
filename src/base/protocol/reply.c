#include "base/protocol/reply.h"

#include "base/assertion.h"
#include "base/headroom.h"
#include "base/memory.h"

#include <stdckdint.h>

#define REPLY_BLOCKS_CAPACITY_MIN 4
#define VERBATIM_EXTENSION_BYTES 3
/* A reply leaves this fraction of the size of its blocks available, up to a maximum. */
#define BLOCKS_MARGIN_PART 8
#define BLOCKS_MARGIN_BYTES_MAX ((size_t)32 * 1024 * 1024)

void reply_init(struct reply *reply, int protocol) {
    ASSERT(protocol == 2 || protocol == 3);
    *reply = (struct reply){.buffer = BUFFER_EMPTY, .protocol = protocol};
}

static void release_blocks_from(struct reply *reply, uint32_t first) {
    for (uint32_t i = first; i < reply->blocks_count; i++) {
        reply->blocks_bytes -= reply->blocks[i].length;
        block_release(reply->blocks[i].block);
    }
    reply->blocks_count = first;
}

void reply_clear(struct reply *reply) {
    release_blocks_from(reply, 0);
    ASSERT(reply->blocks_bytes == 0);
    buffer_clear(&reply->buffer);
    reply->is_cut = false;
    reply->private_bytes = 0;
    reply->checked_bytes = 0;
}

bool reply_has_memory_for(const struct reply *reply, size_t bytes) {
    size_t total;
    return !ckd_add(&total, reply_own_bytes(reply), bytes) &&
           (reply->memory_max == 0 || total <= reply->memory_max) && headroom_fits(total);
}

void reply_refuse(struct reply *reply, struct reply_mark mark) {
    reply_rewind(reply, mark);
    reply_error(reply,
                "OOM The reply is too large for the available memory. Request less data at once");
    reply->checked_bytes += reply->buffer.length - mark.at; /* The error must not cut the reply. */
}

void reply_cut(struct reply *reply) {
    if (!reply->is_cut) {
        reply->is_cut = true;
        reply->cut_bytes = reply_bytes(reply);
    }
}

void reply_resume(struct reply *reply) {
    ASSERT(reply->is_cut);
    reply->is_cut = false;
    reply->has_new_blocks = false;
    reply->checked_bytes = headroom_next_check(reply->buffer.length + reply->private_bytes);
}

/* Whether the reply may go on referring to blocks. A reference is free only while the key keeps the
 * block: the value may have been decompressed or read from disk for this reply, or be overwritten
 * next. Such blocks are resident already and are never copied, so only further growth must fit. */
static bool has_memory_for_blocks(const struct reply *reply) {
    const size_t part = reply->blocks_bytes / BLOCKS_MARGIN_PART;
    return reply->blocks_bytes <= HEADROOM_SMALL_BYTES ||
           reply->checked_bytes >= REPLY_NEVER_CHECKED ||
           headroom_has_pages(HEADROOM_SMALL_BYTES +
                              (part < BLOCKS_MARGIN_BYTES_MAX ? part : BLOCKS_MARGIN_BYTES_MAX));
}

/* Cuts the reply if it exceeds its limit or the available memory. Only a successful check postpones
 * the next one, so a transaction cannot grow its reply unchecked after a refused command. */
bool reply_check_limits(struct reply *reply) {
    if (reply->is_cut) {
        return true;
    }
    const bool is_over = reply->bytes_max != 0 && reply_bytes(reply) >= reply->bytes_max;
    const size_t bytes = reply->buffer.length + reply->private_bytes;
    const bool has_new_text = bytes >= reply->checked_bytes + REPLY_UNCHECKED_BYTES;
    reply->is_cut = is_over || (has_new_text && !reply_has_memory_for(reply, 0)) ||
                    (reply->has_new_blocks && !has_memory_for_blocks(reply));
    reply->cut_bytes = is_over ? reply->bytes_max : reply_bytes(reply);
    if (!reply->is_cut) {
        reply->has_new_blocks = false;
        reply->checked_bytes = has_new_text ? headroom_next_check(bytes) : reply->checked_bytes;
    }
    return reply->is_cut;
}

size_t reply_memory_bytes(const struct reply *reply) {
    size_t bytes = reply->buffer.capacity + reply->blocks_capacity * sizeof(reply->blocks[0]);
    for (uint32_t i = 0; i < reply->blocks_count; i++) {
        bytes += block_share_bytes(reply->blocks[i].block);
    }
    return bytes;
}

void reply_free(struct reply *reply) {
    reply_clear(reply);
    buffer_free(&reply->buffer);
    memory_free(reply->blocks);
    reply->blocks = NULL;
    reply->blocks_capacity = 0;
}

/* Writes a line of text behind a type byte. */
static void reply_line(struct reply *reply, char type, struct span text) {
    buffer_reserve(&reply->buffer, text.length + 3);
    buffer_append_byte(&reply->buffer, type);
    buffer_append_span(&reply->buffer, text);
    buffer_append(&reply->buffer, "\r\n", 2);
}

void reply_status(struct reply *reply, const char *text) {
    reply_line(reply, '+', span_of_string(text));
}

static bool ends_line(char byte) {
    return byte == '\r' || byte == '\n';
}

/* Ends the error whose text was appended from `start` on, behind its "-". */
static void finish_error(struct reply *reply, size_t start) {
    struct buffer *buffer = &reply->buffer;
    char *text = buffer->bytes + start;
    size_t length = buffer->length - start;
    while (length > 0 && ends_line(text[length - 1])) {
        length--;
    }
    size_t skipped = 0;
    while (skipped < length && ends_line(text[skipped])) {
        skipped++;
    }
    length -= skipped;
    memmove(text, text + skipped, length);
    for (size_t i = 0; i < length; i++) {
        if (ends_line(text[i])) {
            text[i] = ' ';
        }
    }
    buffer->length = start + length;
    buffer_append(buffer, "\r\n", 2);
}

void reply_error(struct reply *reply, const char *text) {
    buffer_append_byte(&reply->buffer, '-');
    size_t start = reply->buffer.length;
    buffer_append_string(&reply->buffer, text);
    finish_error(reply, start);
}

void reply_error_format(struct reply *reply, const char *format, ...) {
    buffer_append_byte(&reply->buffer, '-');
    size_t start = reply->buffer.length;
    va_list arguments;
    va_start(arguments, format);
    buffer_format_arguments(&reply->buffer, format, arguments);
    va_end(arguments);
    finish_error(reply, start);
}

char *reply_write_long_header(char *place, char type, int64_t number) {
    *place++ = type;
    place += number_format(place, number);
    memcpy(place, "\r\n", 2);
    return place + 2;
}

void reply_bulk_string(struct reply *reply, const char *string) {
    reply_bulk(reply, span_of_string(string));
}

void reply_bulk_integer(struct reply *reply, int64_t number) {
    char text[NUMBER_TEXT_BYTES_MAX];
    reply_bulk(reply, span_of(text, number_format(text, number)));
}

/* Hangs in the block behind what the buffer holds; takes over a reference. */
static void push_block(struct reply *reply, struct reply_block item) {
    if (reply->blocks_count == reply->blocks_capacity) {
        uint32_t capacity =
            reply->blocks_capacity == 0 ? REPLY_BLOCKS_CAPACITY_MIN : reply->blocks_capacity * 2;
        ASSERT(capacity > reply->blocks_count);
        reply->blocks = memory_realloc(reply->blocks, capacity * sizeof(*reply->blocks));
        reply->blocks_capacity = capacity;
    }
    reply->blocks[reply->blocks_count++] = item;
    const size_t before = reply->blocks_bytes;
    reply->blocks_bytes += item.length;
    reply->has_new_blocks |=
        before / REPLY_UNCHECKED_BLOCK_BYTES != reply->blocks_bytes / REPLY_UNCHECKED_BLOCK_BYTES;
}

void reply_bulk_block(struct reply *reply, struct block *block, size_t offset, size_t length) {
    ASSERT(offset <= block->length);
    ASSERT(length <= block->length - offset);
    reply_header(reply, '$', (int64_t)length);
    if (length != 0) {
        push_block(reply, (struct reply_block){.at = reply->buffer.length,
                                               .block = block_hold(block),
                                               .offset = offset,
                                               .length = length});
    }
    buffer_append(&reply->buffer, "\r\n", 2);
}

/* The last CR LF stays in the buffer, as it does after the block of a bulk string. */
void reply_seal(struct reply *reply, size_t from, size_t bytes_min) {
    struct buffer *text = &reply->buffer;
    if (reply->blocks_count != 0 && reply->blocks[reply->blocks_count - 1].at + 2 > from) {
        from = reply->blocks[reply->blocks_count - 1].at + 2;
    }
    ASSERT(from <= text->length && bytes_min > 2);
    if (text->length - from < bytes_min) {
        return;
    }
    const size_t length = text->length - from - 2;
    struct block *block = headroom_fits(length) ? block_try_new(length) : NULL;
    if (block != NULL) {
        memcpy(block->bytes, text->bytes + from, length);
        block->length = length;
        memmove(text->bytes + from, text->bytes + from + length, 2);
        text->length = from + 2;
        push_block(reply, (struct reply_block){.at = from, .block = block, .length = length});
        reply->private_bytes += length;
    }
}

void reply_double_text(struct reply *reply, struct span text) {
    if (reply->protocol == 3) {
        reply_line(reply, ',', text);
    } else {
        reply_bulk(reply, text);
    }
}

void reply_double(struct reply *reply, double number) {
    char text[NUMBER_DOUBLE_TEXT_BYTES_MAX];
    reply_double_text(reply, span_of(text, number_format_double(text, number)));
}

void reply_boolean(struct reply *reply, bool fact) {
    if (reply->protocol == 3) {
        buffer_append(&reply->buffer, fact ? "#t\r\n" : "#f\r\n", 4);
    } else {
        reply_integer(reply, fact ? 1 : 0);
    }
}

void reply_big_number(struct reply *reply, struct span digits) {
    if (reply->protocol == 3) {
        reply_line(reply, '(', digits);
    } else {
        reply_bulk(reply, digits);
    }
}

void reply_verbatim(struct reply *reply, const char *extension, struct span text) {
    if (reply->protocol != 3) {
        reply_bulk(reply, text);
        return;
    }
    ASSERT(strlen(extension) == VERBATIM_EXTENSION_BYTES);
    reply_header(reply, '=', (int64_t)(VERBATIM_EXTENSION_BYTES + 1 + text.length));
    buffer_append(&reply->buffer, extension, VERBATIM_EXTENSION_BYTES);
    buffer_append_byte(&reply->buffer, ':');
    buffer_append_span(&reply->buffer, text);
    buffer_append(&reply->buffer, "\r\n", 2);
}

void reply_null_array(struct reply *reply) {
    if (reply->protocol == 3) {
        buffer_append(&reply->buffer, "_\r\n", 3);
    } else {
        buffer_append(&reply->buffer, "*-1\r\n", 5);
    }
}

/* What the header of a collection says in either protocol. */
struct header {
    char type;
    size_t count;
};

static struct header map_header(const struct reply *reply, size_t pairs) {
    return reply->protocol == 3 ? (struct header){'%', pairs} : (struct header){'*', pairs * 2};
}

static struct header set_header(const struct reply *reply, size_t count) {
    return (struct header){reply->protocol == 3 ? '~' : '*', count};
}

void reply_map(struct reply *reply, size_t pairs) {
    struct header header = map_header(reply, pairs);
    reply_header(reply, header.type, (int64_t)header.count);
}

void reply_set(struct reply *reply, size_t count) {
    struct header header = set_header(reply, count);
    reply_header(reply, header.type, (int64_t)header.count);
}

void reply_push(struct reply *reply, size_t count) {
    reply_header(reply, reply->protocol == 3 ? '>' : '*', (int64_t)count);
}

void reply_attribute(struct reply *reply, size_t pairs) {
    ASSERT(reply->protocol == 3);
    reply_header(reply, '|', (int64_t)pairs);
}

/* Puts a header at the mark, moving what was written since. */
static void insert_header(struct reply *reply, struct reply_mark mark, struct header header) {
    ASSERT(mark.at <= reply->buffer.length);
    ASSERT(mark.blocks_count <= reply->blocks_count);
    char text[REPLY_HEADER_BYTES_MAX];
    size_t length = (size_t)(reply_write_header(text, header.type, (int64_t)header.count) - text);
    buffer_reserve(&reply->buffer, length);
    char *place = reply->buffer.bytes + mark.at;
    memmove(place + length, place, reply->buffer.length - mark.at);
    memcpy(place, text, length);
    buffer_commit(&reply->buffer, length);
    for (uint32_t i = mark.blocks_count; i < reply->blocks_count; i++) {
        reply->blocks[i].at += length;
    }
}

void reply_array_at(struct reply *reply, struct reply_mark mark, size_t count) {
    insert_header(reply, mark, (struct header){'*', count});
}

void reply_map_at(struct reply *reply, struct reply_mark mark, size_t pairs) {
    insert_header(reply, mark, map_header(reply, pairs));
}

void reply_set_at(struct reply *reply, struct reply_mark mark, size_t count) {
    insert_header(reply, mark, set_header(reply, count));
}

/* Passes the line at *at, and updates the number of values that are still to come. Returns the size
 * of the string that follows the line, with its CR LF, or 0. Sealed text lacks its last CR LF. */
static size_t skip_line(struct span text, size_t *at, int64_t *values) {
    const char *line = text.bytes + *at;
    const char *end = memchr(line, '\r', text.length - *at);
    const size_t length = end == NULL ? text.length - *at : (size_t)(end - line);
    int64_t count = 0;
    *at += length + 2;
    *values -= 1;
    if (strchr("$=*~>%|", line[0]) == NULL ||
        !number_parse(span_of(line + 1, length - 1), &count) || count < 0) {
        return 0;
    }
    if (line[0] == '$' || line[0] == '=') {
        return (size_t)count + 2;
    }
    *values += line[0] == '%' || line[0] == '|' ? 2 * count : count;
    *values += line[0] == '|'; /* Attributes stand before what they belong to. */
    return 0;
}

static bool is_at_block(const struct reply *reply, struct reply_mark mark) {
    return mark.blocks_count < reply->blocks_count &&
           reply->blocks[mark.blocks_count].at == mark.at;
}

struct reply_mark reply_skip(const struct reply *reply, struct reply_mark mark) {
    /* CLIENT REPLY OFF inside EXEC leaves an array that lacks its last values. */
    for (int64_t values = 1; values > 0 && mark.at < reply->buffer.length;) {
        if (UNLIKELY(is_at_block(reply, mark))) {
            const struct span sealed = block_span(reply->blocks[mark.blocks_count].block);
            for (size_t at = 0; at < sealed.length;) {
                const size_t string_bytes = skip_line(sealed, &at, &values);
                at += string_bytes;
            }
        } else {
            const size_t string_bytes = skip_line(buffer_span(&reply->buffer), &mark.at, &values);
            if (string_bytes == 0 || !is_at_block(reply, mark)) {
                mark.at += string_bytes;
                continue;
            }
        }
        mark.at += 2;
        mark.blocks_count++;
    }
    ASSERT(mark.at <= reply->buffer.length);
    return mark;
}

void reply_rewind(struct reply *reply, struct reply_mark mark) {
    ASSERT(mark.at <= reply->buffer.length);
    ASSERT(mark.blocks_count <= reply->blocks_count);
    release_blocks_from(reply, mark.blocks_count);
    const size_t dropped_bytes = reply->buffer.length - mark.at;
    reply->buffer.length = mark.at;
    if (reply->private_bytes > reply->blocks_bytes) {
        reply->private_bytes = reply->blocks_bytes;
    }
    if (UNLIKELY(reply->is_cut) && reply_bytes(reply) < reply->cut_bytes) {
        reply->is_cut = false;
        reply->has_new_blocks = false;
        const size_t bytes = reply->buffer.length + reply->private_bytes;
        reply->checked_bytes = bytes < reply->checked_bytes ? bytes : reply->checked_bytes;
        /* Unused capacity counts toward maxmemory. But shrinking can copy the rest, which must not
         * happen for each refused command of a long transaction. */
        if (dropped_bytes >= mark.at / 2) {
            buffer_shrink(&reply->buffer);
        }
    }
}

void reply_append_part(struct reply *to, const struct reply *from, struct reply_mark begin,
                       struct reply_mark end) {
    ASSERT(to != from);
    ASSERT(begin.at <= end.at && end.at <= from->buffer.length);
    ASSERT(begin.blocks_count <= end.blocks_count && end.blocks_count <= from->blocks_count);
    size_t start = to->buffer.length;
    if (end.at > begin.at) {
        buffer_append(&to->buffer, from->buffer.bytes + begin.at, end.at - begin.at);
    }
    for (uint32_t i = begin.blocks_count; i < end.blocks_count; i++) {
        struct reply_block item = from->blocks[i];
        item.at = item.at - begin.at + start;
        block_hold(item.block);
        push_block(to, item);
    }
    if (UNLIKELY(from->is_cut)) {
        reply_cut(to);
    }
}

void reply_append(struct reply *to, const struct reply *from) {
    reply_append_part(to, from, (struct reply_mark){0}, reply_mark_here(from));
}
