#include "core/store/payload/json_translation.h"

#include "core/store/payload/json_cbor.h"
#include "core/store/payload/module_form.h"

enum version { VERSION_TREE = 0, VERSION_INDEXED = 2, VERSION_TEXT = 3, VERSION_CBOR = 4 };

/* The tags of version 0, and what follows each. */
enum tree_tag {
    TREE_NULL = 0x01,
    TREE_STRING = 0x02,  /* a string */
    TREE_REAL = 0x04,    /* a double */
    TREE_INTEGER = 0x08, /* an unsigned, in two's complement */
    TREE_BOOLEAN = 0x10, /* a string: "1" is true */
    TREE_OBJECT = 0x20,  /* a count, and so many members */
    TREE_ARRAY = 0x40,   /* a count, and so many nodes */
    TREE_MEMBER = 0x80,  /* the name as a string, and a node */
};

struct items {
    struct module_reader reader;
    struct rdb_scratch scratch;
};

static struct span read_string(struct items *items) {
    return module_read_string(&items->reader, &items->scratch);
}

/* Writes a scalar, a name, or the start of an array or object. Returns false for a wrong tag. */
static bool translate_node(struct items *items, struct json_text *text) {
    const uint64_t tag = module_read_unsigned(&items->reader);
    if (json_text_wants_name(text) != (tag == TREE_MEMBER)) {
        return false;
    }
    switch (tag) {
    case TREE_NULL:
        return json_text_word(text, "null");
    case TREE_STRING:
    case TREE_MEMBER:
        return json_text_string(text, read_string(items));
    case TREE_REAL:
        return json_text_real(text, module_read_double(&items->reader));
    case TREE_INTEGER:
        return json_text_integer(text, (int64_t)module_read_unsigned(&items->reader));
    case TREE_BOOLEAN:
        return json_text_word(text, span_is(read_string(items), "1") ? "true" : "false");
    case TREE_OBJECT:
    case TREE_ARRAY:
        return json_text_open(text, tag == TREE_OBJECT, module_read_unsigned(&items->reader));
    default:
        return false;
    }
}

static bool translate_tree(struct items *items, struct json_text *text) {
    while (translate_node(items, text)) {
        if (json_text_is_whole(text)) {
            return true;
        }
    }
    return false;
}

static bool translate_indexed(struct items *items, struct json_text *text) {
    buffer_append_span(&text->bytes, read_string(items));
    if (module_read_unsigned(&items->reader) != 0) {
        read_string(items);
        read_string(items);
    }
    return true;
}

static bool translate_items(struct items *items, struct json_text *text) {
    switch (module_read_version(&items->reader)) {
    case VERSION_TREE:
        return translate_tree(items, text);
    case VERSION_INDEXED:
        return translate_indexed(items, text);
    case VERSION_CBOR:
        return json_cbor_translate(read_string(items), text);
    default:
        return false;
    }
}

enum rdb_status translate_json(struct span body, struct buffer *payload) {
    struct items items = {.reader = {.left = body}, .scratch = RDB_SCRATCH_EMPTY};
    struct json_text text = {.bytes = BUFFER_EMPTY};
    bool is_valid = translate_items(&items, &text);
    rdb_scratch_free(&items.scratch);
    module_read_end(&items.reader);
    is_valid = is_valid && items.reader.status == RDB_DONE && items.reader.left.length == 0;
    if (is_valid) {
        module_append_id(payload, JSON_ID_OF_VERSION(VERSION_TEXT));
        module_append_string(payload, buffer_span(&text.bytes), false);
        module_append_end(payload);
    }
    buffer_free(&text.bytes);
    if (items.reader.status == RDB_NO_MEMORY) {
        return RDB_NO_MEMORY;
    }
    return is_valid ? RDB_DONE : RDB_DAMAGED;
}
