#include "core/store/json/json_parser.h"

#include "core/store/json/json_names.h"
#include "core/store/json/json_number.h"
#include "core/store/json/json_printer.h"
#include "core/store/json/json_string.h"

/* A name and a value together never grow by more than this in a pack. */
#define SLACK_BYTES ((size_t)64)
#define EACH_BYTE(byte) (UINT64_C(0x0101010101010101) * (byte))
#define END_OF_TEXT (-1)

struct open_container {
    size_t start; /* in the pack */
    uint32_t count;
    enum json_kind kind;
};

struct parser {
    const char *at;
    const char *end;
    struct buffer pack;
    const char *error;
    size_t depth;
    size_t deepest;
    bool is_rounded;
    struct open_container *open;
};

static bool fail(struct parser *parser, const char *error) {
    parser->error = error;
    return false;
}

static struct span rest_of(const struct parser *parser) {
    return span_of(parser->at, (size_t)(parser->end - parser->at));
}

/* Skips white space, and returns the next byte without taking it. */
static inline int peek(struct parser *parser) {
    for (; parser->at < parser->end; parser->at++) {
        const int byte = (unsigned char)*parser->at;
        if (LIKELY(byte > ' ') || (byte != ' ' && byte != '\n' && byte != '\r' && byte != '\t')) {
            return byte;
        }
    }
    return END_OF_TEXT;
}

/* ---- scalars ---- */

/* Copies ASCII characters that need no escape, eight at a time. Returns their number. */
static inline size_t copy_plain(struct span text, char *out) {
    size_t length = 0;
    for (; length + sizeof(uint64_t) <= text.length; length += sizeof(uint64_t)) {
        const uint64_t word = bytes_load_u64(text.bytes + length);
        bytes_store_u64(out + length, word);
        const uint64_t special =
            (word | (word - EACH_BYTE(' ')) | ((word ^ EACH_BYTE('"')) - EACH_BYTE(1)) |
             ((word ^ EACH_BYTE('\\')) - EACH_BYTE(1))) &
            EACH_BYTE(0x80);
        if (special != 0) {
            return length + (size_t)__builtin_ctzll(special) / 8;
        }
    }
    return length;
}

/* Parses the rest of a string that is long or has special characters. The first `length` bytes are
 * in the pack already, behind room for a header of one byte. */
static bool finish_string(struct parser *parser, size_t length) {
    char *header = parser->pack.bytes + parser->pack.length;
    char *out = header + 1 + length;
    while (parser->at < parser->end && *parser->at != '"') {
        struct span rest = rest_of(parser);
        const char *error = json_character_take(&rest, &out);
        parser->at = rest.bytes;
        if (error != NULL) {
            return fail(parser, error);
        }
        const size_t plain = copy_plain(rest, out);
        parser->at += plain;
        out += plain;
    }
    if (parser->at == parser->end) {
        return fail(parser, "EOF while parsing a string");
    }
    parser->at++;
    length = (size_t)(out - header) - 1;
    memmove(header + json_header_bytes(JSON_STRING, length), header + 1, length);
    buffer_commit(&parser->pack,
                  (size_t)(json_header_write(header, JSON_STRING, length) - header) + length);
    return true;
}

static inline bool parse_string(struct parser *parser) {
    char *header = parser->pack.bytes + parser->pack.length;
    const struct span text = span_of(parser->at + 1, rest_of(parser).length - 1);
    const size_t length = copy_plain(text, header + 1);
    if (UNLIKELY(length == text.length || text.bytes[length] != '"' || length >= JSON_TAG_NUMBER)) {
        parser->at = text.bytes + length;
        return finish_string(parser, length);
    }
    *header = (char)length;
    parser->at = text.bytes + length + 1;
    buffer_commit(&parser->pack, 1 + length);
    return true;
}

/* Appends the next number to the pack in its stored form. */
static bool parse_number(struct parser *parser) {
    char *header = parser->pack.bytes + parser->pack.length;
    char *out = header + 1;
    struct span rest = rest_of(parser);
    parser->error = json_number_take(&rest, &out, &parser->is_rounded);
    parser->at = rest.bytes;
    *header = (char)(JSON_TAG_NUMBER + (out - header - 1));
    buffer_commit(&parser->pack, (size_t)(out - header));
    return parser->error == NULL;
}

static bool parse_word(struct parser *parser, enum json_kind kind) {
    for (const char *letter = json_word(kind).bytes; *letter != '\0'; letter++, parser->at++) {
        if (parser->at == parser->end) {
            return fail(parser, "EOF while parsing a value");
        }
        if (*parser->at != *letter) {
            return fail(parser, "expected ident");
        }
    }
    buffer_append_byte(&parser->pack, (char)(JSON_TAG_WORD + kind));
    return true;
}

/* ---- arrays and objects ---- */

static bool open_container(struct parser *parser, enum json_kind kind) {
    if (parser->depth == JSON_DEPTH_MAX) {
        return fail(parser, "recursion limit exceeded");
    }
    parser->at++;
    parser->open[parser->depth++] =
        (struct open_container){.start = json_pack_open(&parser->pack), .kind = kind};
    parser->deepest = parser->depth > parser->deepest ? parser->depth : parser->deepest;
    return true;
}

static void close_container(struct parser *parser) {
    const struct open_container *open = &parser->open[--parser->depth];
    parser->at++;
    if (open->kind == JSON_OBJECT && open->count > 1) {
        json_names_make_unique(&parser->pack, open->start + JSON_HEADER_BYTES_MAX, open->count);
    }
    json_pack_close(&parser->pack, open->start, open->kind);
}

/* Parses a scalar, or the bracket that opens a container. */
static bool begin_value(struct parser *parser) {
    const int byte = peek(parser);
    if (byte == '"') {
        return parse_string(parser);
    }
    if (byte == '-' || (byte >= '0' && byte <= '9')) {
        return parse_number(parser);
    }
    if (byte == '{' || byte == '[') {
        return open_container(parser, byte == '{' ? JSON_OBJECT : JSON_ARRAY);
    }
    if (byte == 't' || byte == 'f' || byte == 'n') {
        return parse_word(parser, byte == 't' ? JSON_TRUE : byte == 'f' ? JSON_FALSE : JSON_NULL);
    }
    return fail(parser, byte == END_OF_TEXT ? "EOF while parsing a value" : "expected value");
}

/* Fails with `error`, unless the cause is that the text ends inside the container. */
static bool fail_inside(struct parser *parser, enum json_kind kind, const char *error) {
    if (parser->at == parser->end) {
        error = kind == JSON_ARRAY ? "EOF while parsing a list" : "EOF while parsing an object";
    }
    return fail(parser, error);
}

static bool parse_name(struct parser *parser) {
    if (peek(parser) != '"') {
        return fail_inside(parser, JSON_OBJECT, "key must be a string");
    }
    if (!parse_string(parser)) {
        return false;
    }
    if (peek(parser) != ':') {
        return fail_inside(parser, JSON_OBJECT, "expected `:`");
    }
    parser->at++;
    return true;
}

static bool parse_comma(struct parser *parser, enum json_kind kind) {
    if (peek(parser) != ',') {
        return fail_inside(parser, kind,
                           kind == JSON_ARRAY ? "expected `,` or `]`" : "expected `,` or `}`");
    }
    parser->at++;
    return peek(parser) != json_closer(kind) || fail(parser, "trailing comma");
}

/* Parses the closing brackets, the comma and the name before the next value. Returns false behind
 * the outermost value, and after an error. */
static bool reach_value(struct parser *parser) {
    while (parser->depth > 0) {
        struct open_container *open = &parser->open[parser->depth - 1];
        if (peek(parser) != json_closer(open->kind)) {
            buffer_reserve(&parser->pack, rest_of(parser).length + SLACK_BYTES);
            return (open->count++ == 0 || parse_comma(parser, open->kind)) &&
                   (open->kind == JSON_ARRAY || parse_name(parser));
        }
        close_container(parser);
    }
    return false;
}

/* Numbers can be longer in stored form, so a text below the limit can still exceed the limit. */
static bool is_too_large(struct span pack) {
    const struct json_value value = json_pack_value(pack);
    return pack.length > JSON_TEXT_BYTES_MAX / JSON_TEXT_PER_BYTE_MAX &&
           json_text_bytes(&value) > JSON_TEXT_BYTES_MAX;
}

struct json_parsed json_parse(struct span text, struct buffer *pack) {
    static const struct span byte_order_mark = SPAN_LITERAL("\xef\xbb\xbf");
    if (text.length > JSON_TEXT_BYTES_MAX) {
        return (struct json_parsed){.error = JSON_ERROR_TOO_LARGE};
    }
    const size_t start = pack->length;
    struct open_container open[JSON_DEPTH_MAX];
    buffer_reserve(pack, text.length + 2 * SLACK_BYTES);
    struct parser parser = {
        .at = text.bytes, .end = text.bytes + text.length, .pack = *pack, .open = open};
    parser.at += span_starts_with(text, byte_order_mark) ? byte_order_mark.length : 0;
    while (begin_value(&parser) && reach_value(&parser)) {
    }
    *pack = parser.pack;
    if (parser.error == NULL && peek(&parser) != END_OF_TEXT) {
        parser.error = "trailing characters";
    }
    if (parser.error == NULL && is_too_large(span_of(pack->bytes + start, pack->length - start))) {
        parser.error = JSON_ERROR_TOO_LARGE;
    }
    if (parser.error != NULL) {
        pack->length = start;
    }
    return (struct json_parsed){.error = parser.error,
                                .offset = (size_t)(parser.at - text.bytes),
                                .depth = parser.deepest,
                                .is_rounded = parser.is_rounded};
}

void json_parse_explain(struct span text, const struct json_parsed *parsed,
                        struct buffer *message) {
    struct span before = span_of(text.bytes, parsed->offset);
    struct span passed;
    size_t line = 1;
    while (span_take_until(&before, '\n', &passed)) {
        line++;
    }
    buffer_format(message, "%s at line %zu column %zu", parsed->error, line,
                  before.length + (parsed->offset < text.length));
}

/* ---- foreign packs ---- */

/* Reads an item if its tag exists and the item ends before `end`. */
static bool read_checked(const char *at, const char *end, struct json_value *value) {
    const unsigned tag = (unsigned char)*at;
    const unsigned kind = tag & JSON_TAG_KIND_MASK;
    if (tag > JSON_TAG_WORD + JSON_TRUE &&
        (tag < JSON_TAG_NARROW || tag > JSON_TAG_WIDE + JSON_OBJECT || kind < JSON_STRING ||
         kind > JSON_OBJECT || end - at < (tag < JSON_TAG_WIDE ? 2 : JSON_HEADER_BYTES_MAX))) {
        return false;
    }
    json_pack_read(at, value);
    return value->content.length <= (size_t)(end - value->content.bytes) &&
           json_pack_of(value).bytes == at;
}

/* Whether the bytes are one item, and each inner item lies within its container. */
static bool is_nested_well(struct span bytes, size_t depth_max) {
    const char *ends[JSON_DEPTH_MAX + 1];
    const char *at = bytes.bytes;
    size_t depth = 0;
    ends[0] = at + bytes.length;
    do {
        struct json_value value;
        if (!read_checked(at, ends[depth], &value) ||
            (json_is_container(value.kind) && depth == depth_max)) {
            return false;
        }
        at = value.content.bytes + value.content.length;
        if (json_is_container(value.kind)) {
            ends[++depth] = at;
            at = value.content.bytes;
        }
        while (depth > 0 && at == ends[depth]) {
            depth--;
        }
    } while (depth > 0);
    return at == ends[0];
}

/* A value has one pack. So a round trip through text checks names, strings and numbers at once. */
bool json_pack_is_valid(struct span bytes, size_t depth_max) {
    ASSERT(depth_max <= JSON_DEPTH_MAX);
    if (bytes.length == 0 || !is_nested_well(bytes, depth_max)) {
        return false;
    }
    const struct json_value value = json_pack_value(bytes);
    struct buffer text = BUFFER_EMPTY;
    struct buffer again = BUFFER_EMPTY;
    json_print(&value, &text);
    const bool is_valid = json_parse(buffer_span(&text), &again).error == NULL &&
                          span_equal(bytes, buffer_span(&again));
    buffer_free(&text);
    buffer_free(&again);
    return is_valid;
}
