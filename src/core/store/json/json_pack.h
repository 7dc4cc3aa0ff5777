/* JSON pack: one JSON value as bytes that are the same in any process. Entries, images and the log
 * hold packs, so the form is permanent.
 *
 *   FIRST BYTE   VALUE                  THEN
 *   0x00 + n     string, n < 128        n bytes
 *   0x80 + n     number, n < 32         n bytes
 *   0xa0 - 0xa2  null, false, true      nothing
 *   0xb4 - 0xb6  string, array, object  a length of 1 byte, and the content
 *   0xc4 - 0xc6  the same               a length of 4 bytes (little endian), and the content
 *   0xff         a tree (json_tree.h)   its address. Only the leaves of trees have this item
 *
 * An array's content is its elements. An object's content is a string and a value for each member.
 * Strings and numbers are stored as JSON.GET prints them (json_string.h, json_number.h).
 *
 * Invariants
 *  1. Each header is the shortest one that fits, so a value has exactly one pack.
 *  2. No object has a name twice, and at most JSON_DEPTH_MAX arrays and objects are nested.
 *
 * These functions trust their input. json_pack_is_valid() (json_parser.h) checks foreign bytes.
 */
#ifndef TARN_STORE_JSON_PACK_H
#define TARN_STORE_JSON_PACK_H

#include "base/buffer.h"
#include "base/bytes.h"

#define JSON_DEPTH_MAX 128
/* The limit of a document, as text without white space. */
#define JSON_TEXT_BYTES_MAX ((size_t)512 * 1024 * 1024)
/* A store keeps a value with more content as a tree. */
#define JSON_PACK_BYTES_MAX ((size_t)4096)
/* One byte of a pack becomes at most so many bytes of text: "false,". */
#define JSON_TEXT_PER_BYTE_MAX 6
#define JSON_HEADER_BYTES_MAX 5

enum json_kind {
    JSON_NULL,
    JSON_FALSE,
    JSON_TRUE,
    JSON_NUMBER,
    JSON_STRING,
    JSON_ARRAY,
    JSON_OBJECT
};

enum {
    JSON_TAG_NUMBER = 0x80,
    JSON_TAG_WORD = 0xa0,
    JSON_TAG_NARROW = 0xb0,
    JSON_TAG_WIDE = 0xc0,
    JSON_TAG_TREE = 0xff,
    JSON_TAG_KIND_MASK = 0x0f,
};

struct json_tree;

/* A borrowed value, valid until its document changes. */
struct json_value {
    enum json_kind kind;
    struct span content;    /* the bytes behind the header; empty for a tree */
    struct json_tree *tree; /* or NULL */
};

static inline bool json_is_container(enum json_kind kind) {
    return kind >= JSON_ARRAY;
}

/* The characters around the text of a string, an array or an object. */
static inline char json_opener(enum json_kind kind) {
    return "\"[{"[kind - JSON_STRING];
}

static inline char json_closer(enum json_kind kind) {
    return "\"]}"[kind - JSON_STRING];
}

/* Reads the item at `at`, and returns the item's end. */
static inline const char *json_pack_read(const char *at, struct json_value *value) {
    const unsigned tag = (unsigned char)*at++;
    size_t length = 0;
    value->tree = NULL;
    value->kind = (enum json_kind)(tag & JSON_TAG_KIND_MASK);
    if (LIKELY(tag < JSON_TAG_WORD)) {
        value->kind = tag < JSON_TAG_NUMBER ? JSON_STRING : JSON_NUMBER;
        length = tag % JSON_TAG_NUMBER;
    } else if (UNLIKELY(tag == JSON_TAG_TREE)) {
        void *tree;
        memcpy(&tree, at, sizeof(tree));
        at += sizeof(tree);
        value->tree = tree;
        value->kind = *(const enum json_kind *)tree; /* A tree begins with its kind. */
    } else if (tag >= JSON_TAG_WIDE) {
        length = bytes_load_u32(at);
        at += sizeof(uint32_t);
    } else if (tag >= JSON_TAG_NARROW) {
        length = (unsigned char)*at++;
    }
    value->content = span_of(at, length);
    return at + length;
}

static inline struct json_value json_pack_value(struct span pack) {
    struct json_value value;
    json_pack_read(pack.bytes, &value);
    return value;
}

/* Removes the first item from `items`, and returns the item. */
static inline struct json_value json_pack_take(struct span *items) {
    struct json_value value;
    const char *end = json_pack_read(items->bytes, &value);
    *items = span_of(end, items->length - (size_t)(end - items->bytes));
    return value;
}

static inline size_t json_header_bytes(enum json_kind kind, size_t length) {
    if (kind < JSON_STRING || (kind == JSON_STRING && length < JSON_TAG_NUMBER)) {
        return 1;
    }
    return length <= UINT8_MAX ? 2 : JSON_HEADER_BYTES_MAX;
}

/* The header and content of a value that was read from a pack. */
static inline struct span json_pack_of(const struct json_value *value) {
    ASSERT(value->tree == NULL);
    const size_t header = json_header_bytes(value->kind, value->content.length);
    return span_of(value->content.bytes - header, header + value->content.length);
}

/* Removes up to `count` items from `items`, and returns their bytes. */
struct span json_pack_skip(struct span *items, size_t count);
/* Returns `members` from the member with this name on, or an empty span. Adds the number of members
 * before that member to *index. */
struct span json_pack_find(struct span members, struct span name, size_t *index);

/* Writes a header, and returns its end. */
char *json_header_write(char *place, enum json_kind kind, size_t length);
void json_pack_append(struct buffer *pack, enum json_kind kind, struct span content);
/* For content whose length is not known yet: open, append the content, close. `start` is the result
 * of json_pack_open(). */
size_t json_pack_open(struct buffer *pack);
void json_pack_close(struct buffer *pack, size_t start, enum json_kind kind);

#endif
