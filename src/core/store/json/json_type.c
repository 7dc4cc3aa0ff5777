#include "core/store/json/json_type.h"

#include "base/paging.h"
#include "core/store/image/debug_digest.h"
#include "core/store/json/json_parser.h"
#include "core/store/json/json_pieces.h"
#include "core/store/json/json_printer.h"
#include "core/store/payload/module_form.h"
#include "core/store/value.h"

/* Type byte, id, opcodes and the string's length. */
#define PAYLOAD_FRAME_BYTES_MAX 64

/* ---- reading ---- */

/* OBJECT ENCODING is "raw" for every module type in Redis. */
static const char *encoding(const struct entry *entry) {
    (void)entry;
    return "raw";
}

/* About the number of pieces. Equal documents have equal counts. */
static size_t count(const struct entry *entry) {
    const struct json_value root = json_root(entry);
    return root.tree == NULL ? 1 : 1 + json_text_bytes(&root) / JSON_PIECE_BYTES;
}

/* ---- payloads ---- */

static size_t encoded_bytes_max(const struct entry *entry) {
    const struct json_value root = json_root(entry);
    return PAYLOAD_FRAME_BYTES_MAX + json_text_bytes(&root);
}

/* A text of one piece may be compressed. A longer one is written piece by piece. */
static uint64_t encode(const struct entry *entry, uint64_t position, bool compresses,
                       struct buffer *payload) {
    const struct json_value root = json_root(entry);
    if (position == 0) {
        module_append_id(payload, JSON_MODULE_ID);
    }
    if (count(entry) == 1) {
        struct buffer text = BUFFER_EMPTY;
        json_print(&root, &text);
        module_append_string(payload, buffer_span(&text), compresses);
        buffer_free(&text);
    } else {
        if (position == 0) {
            module_append_string_head(payload, json_text_bytes(&root));
        }
        position = json_piece_print(entry, position, payload);
    }
    if (position == 0) {
        module_append_end(payload);
    }
    return position;
}

/* Parses the payload's text into a document, and notes whether that rounded any number. */
static enum value_decode_status decode_text(struct decoding *decoding) {
    struct module_reader reader = {.left = decoding->left, .status = RDB_DONE};
    module_read_version(&reader);
    const struct span text = module_read_string(&reader, &decoding->scratches[0]);
    module_read_end(&reader);
    decoding->left = reader.left;
    if (reader.status != RDB_DONE) {
        return value_decode_failure(reader.status);
    }
    struct paging paging = PAGING_OF_BUFFERS;
    paging_begin(&paging);
    const struct json_parsed parsed = json_parse(text, &decoding->joined);
    paging_end(&paging);
    decoding->is_rounded = parsed.is_rounded;
    if (parsed.error != NULL) {
        return VALUE_DAMAGED;
    }
    json_edit_apply(
        decoding->builder.store, &decoding->builder.cell,
        &(struct json_edit){.kind = JSON_EDIT_PUT, .value = buffer_span(&decoding->joined)});
    return VALUE_DECODED;
}

void json_codec_begin(struct decoding *decoding) {
    decoding->read = decode_text;
    decoding->count = 1;
}

/* ---- building ---- */

/* Ignores a piece that does not continue the document. */
static bool add(struct store *store, struct table_cell *cell, struct span name, struct span value) {
    const struct entry *entry = table_cell_element(*cell);
    struct json_edit edit = {.value = value};
    struct buffer location = BUFFER_EMPTY;
    const bool fits =
        json_piece_locate(entry, name, &edit, &location) && json_edit_fits(&edit, entry);
    if (fits) {
        json_edit_apply(store, cell, &edit);
    }
    buffer_free(&location);
    return fits;
}

/* A document becomes a tree when it grows, and no client can see its form. */
static void keep_form(struct store *store, struct table_cell *cell) {
    (void)store;
    (void)cell;
}

static bool fits_pack(const struct store_options *options, const struct pack_size *size) {
    (void)options;
    return size->bytes <= JSON_HEADER_BYTES_MAX + JSON_PACK_BYTES_MAX;
}

static bool is_pack(struct span bytes) {
    return fits_pack(NULL, &(struct pack_size){.bytes = bytes.length}) &&
           json_pack_is_valid(bytes, JSON_DEPTH_MAX);
}

/* ---- trees ---- */

static size_t memory_bytes(const struct store *store, const struct entry *entry, size_t samples) {
    (void)store;
    (void)samples;
    const struct json_tree *tree = json_root(entry).tree;
    return tree == NULL ? 0 : tree->memory_bytes;
}

static struct table *no_table(const struct entry *entry) {
    (void)entry;
    return NULL;
}

static void *hold(struct store *store, const struct entry *entry) {
    return json_tree_share(store, entry_large(entry));
}

const struct type json_type = {
    .name = "ReJSON-RL",
    .encoding = encoding,
    .count = count,
    .walk = json_piece_visit,
    .encode = encode,
    .encoded_bytes_max = encoded_bytes_max,
    .debug_digest = debug_digest_elements,
    .empty = SPAN_LITERAL("\xa0"), /* null */
    .add = add,
    .unpack = keep_form,
    .fits_pack = fits_pack,
    .is_pack = is_pack,
    .is_element = json_piece_is_valid,
    .memory_bytes = memory_bytes,
    .free = json_tree_free,
    .relocate = json_tree_relocate,
    .table = no_table,
    .hold = hold,
};
