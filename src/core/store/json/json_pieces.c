#include "core/store/json/json_pieces.h"

#include "core/store/json/json_parser.h"
#include "core/store/json/json_printer.h"
#include "core/store/json/json_string.h"

#define NAME_BYTES (1 + sizeof(uint32_t))

static_assert((JSON_PACK_BYTES_MAX + 1) * JSON_TEXT_PER_BYTE_MAX <= JSON_PIECE_BYTES,
              "only trees come in several pieces");

struct piece {
    size_t level;
    struct json_children open[JSON_DEPTH_MAX + 1]; /* the values around the piece */
    struct buffer pack;
    size_t text_bytes; /* of the piece's content */
    bool ends_open;    /* its last value is empty, and the next piece appends to that value */
    /* The brackets and the comma between the content and the next piece. */
    char gap[JSON_DEPTH_MAX + 2];
    size_t gap_length;
};

/* The length of "name": in the text. */
static size_t name_text_bytes(const struct json_step *step) {
    return json_step_is_name(step) ? step->name.length + 3 : 0;
}

/* Opens the values around an offset in the text. If the innermost one is a string, returns the
 * offset within the string's next part. */
static size_t seek(struct piece *piece, struct json_value value, size_t offset) {
    for (;;) {
        struct json_children *children = &piece->open[piece->level++];
        struct json_step step;
        offset--; /* The opening bracket or quote. */
        *children = json_children_from(&value, json_tree_seek(value.tree, &offset));
        if (offset == 0 || value.kind == JSON_STRING) {
            return offset;
        }
        json_children_next(children, &step, &value);
        offset -= name_text_bytes(&step);
    }
}

static void take_value(struct piece *piece, const struct json_value *value) {
    const size_t text_bytes = json_text_bytes(value);
    piece->ends_open = text_bytes > JSON_PIECE_BYTES;
    piece->text_bytes += piece->ends_open ? 1 : text_bytes;
    if (piece->ends_open) {
        json_pack_append(&piece->pack, value->kind, span_of("", 0));
    } else {
        json_flatten(value, &piece->pack);
    }
}

static void take_children(struct piece *piece, struct json_children *children) {
    struct json_step step;
    struct json_value child;
    while (!piece->ends_open && piece->text_bytes < JSON_PIECE_BYTES &&
           json_children_next(children, &step, &child)) {
        const bool has_comma = piece->text_bytes > 0;
        piece->text_bytes += has_comma + name_text_bytes(&step);
        if (json_step_is_name(&step)) {
            json_pack_append(&piece->pack, JSON_STRING, step.name);
        }
        take_value(piece, &child);
    }
}

/* Returns true if the string ends with this piece. */
static bool take_characters(struct piece *piece, struct json_children *parts, size_t offset) {
    struct json_step step;
    struct json_value part;
    for (; json_children_next(parts, &step, &part); offset = 0) {
        const struct span rest = span_of(part.content.bytes + offset, part.content.length - offset);
        const struct span taken = json_string_prefix(rest, JSON_PIECE_BYTES - piece->text_bytes);
        buffer_append_span(&piece->pack, taken);
        piece->text_bytes += taken.length;
        if (taken.length < rest.length) {
            return false;
        }
    }
    return true;
}

/* Closes the values that end with the piece. */
static void fill_gap(struct piece *piece) {
    for (size_t i = piece->level; i-- > 0;) {
        const struct json_children *children = &piece->open[i];
        if (children->index < children->tree->root.count) {
            piece->gap[piece->gap_length++] = ',';
            return;
        }
        piece->gap[piece->gap_length++] = json_closer(children->kind);
    }
}

/* Returns the next position, or 0. The caller frees piece->pack. */
static uint64_t cut_piece(struct piece *piece, const struct json_value *root, uint64_t position) {
    *piece = (struct piece){.pack = BUFFER_EMPTY};
    if (position == 0) {
        take_value(piece, root);
        return piece->ends_open ? 1 : 0;
    }
    const size_t offset = seek(piece, *root, position);
    struct json_children *children = &piece->open[piece->level - 1];
    const size_t start = json_pack_open(&piece->pack);
    bool has_gap;
    if (children->kind == JSON_STRING) {
        has_gap = take_characters(piece, children, offset);
    } else {
        take_children(piece, children);
        has_gap = !piece->ends_open;
    }
    json_pack_close(&piece->pack, start, children->kind);
    if (has_gap) {
        fill_gap(piece);
    }
    position += piece->text_bytes + piece->gap_length;
    return position == json_text_bytes(root) ? 0 : position;
}

uint64_t json_piece_visit(const struct entry *entry, uint64_t position, element_visit *visit,
                          void *context) {
    const struct json_value root = json_root(entry);
    char name[NAME_BYTES] = {0};
    if (root.tree == NULL) {
        visit(span_of(name, sizeof(name)), json_pack_of(&root), context);
        return 0;
    }
    struct piece piece;
    const uint64_t next = cut_piece(&piece, &root, position);
    name[0] = (char)piece.level;
    bytes_store_u32(name + 1, (uint32_t)position);
    visit(span_of(name, sizeof(name)), buffer_span(&piece.pack), context);
    buffer_free(&piece.pack);
    return next;
}

uint64_t json_piece_print(const struct entry *entry, uint64_t position, struct buffer *text) {
    const struct json_value root = json_root(entry);
    struct piece piece;
    const uint64_t next = cut_piece(&piece, &root, position);
    const struct json_value value = json_pack_value(buffer_span(&piece.pack));
    struct buffer whole = BUFFER_EMPTY;
    json_print(&value, &whole);
    buffer_append(text, whole.bytes + (piece.level > 0), piece.text_bytes);
    buffer_append(text, piece.gap, piece.gap_length);
    buffer_free(&whole);
    buffer_free(&piece.pack);
    return next;
}

bool json_piece_is_valid(struct span name, struct span value) {
    if (name.length != NAME_BYTES) {
        return false;
    }
    const size_t level = (unsigned char)name.bytes[0];
    const size_t depth = level == 0 ? 0 : level - 1;
    return depth <= JSON_DEPTH_MAX && json_pack_is_valid(value, JSON_DEPTH_MAX - depth) &&
           (level == 0 || json_pack_value(value).kind >= JSON_STRING);
}

bool json_piece_locate(const struct entry *entry, struct span name, struct json_edit *edit,
                       struct buffer *location) {
    const size_t level = (unsigned char)name.bytes[0];
    edit->kind = level == 0 ? JSON_EDIT_PUT : JSON_EDIT_APPEND;
    edit->location = span_of("", 0);
    if (entry == NULL || value_type_of(entry) != VALUE_JSON) {
        return level == 0;
    }
    struct json_value value = json_root(entry);
    for (size_t i = 1; i < level; i++) {
        const size_t count = json_is_container(value.kind) ? json_length(&value) : 0;
        if (count == 0) {
            return false;
        }
        struct json_children last = json_children_from(&value, count - 1);
        struct json_step step;
        json_children_next(&last, &step, &value);
        json_location_append(location, &step);
        edit->location = buffer_span(location);
    }
    return true;
}
