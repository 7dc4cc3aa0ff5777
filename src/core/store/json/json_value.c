#include "core/store/json/json_value.h"

#include "core/store/json/json_string.h"

struct json_value json_root(const struct entry *entry) {
    if (!entry_kind_is_large(entry_kind(entry))) {
        return json_pack_value(entry_content(entry));
    }
    struct json_tree *tree = entry_large(entry);
    return (struct json_value){.kind = tree->kind, .content = span_of("", 0), .tree = tree};
}

size_t json_length(const struct json_value *value) {
    ASSERT(value->kind >= JSON_STRING);
    if (value->tree != NULL) {
        return value->kind == JSON_STRING ? value->tree->string_length : value->tree->root.count;
    }
    if (value->kind == JSON_STRING) {
        return json_string_length(value->content);
    }
    size_t items = 0;
    for (struct span rest = value->content; rest.length > 0; items++) {
        json_pack_take(&rest);
    }
    return value->kind == JSON_OBJECT ? items / 2 : items;
}

size_t json_text_bytes(const struct json_value *value) {
    return (size_t)(value->tree != NULL ? json_tree_size(value->tree).text_bytes
                                        : json_items_size(json_pack_of(value)).text_bytes - 1);
}

size_t json_memory_bytes(const struct json_value *value) {
    return value->tree != NULL ? value->tree->memory_bytes : json_pack_of(value).length;
}

/* ---- children ---- */

bool json_child(const struct json_value *parent, const struct json_step *step,
                struct json_value *child) {
    if (parent->kind != (json_step_is_name(step) ? JSON_OBJECT : JSON_ARRAY)) {
        return false;
    }
    struct json_step found = {.index = 0};
    if (parent->kind == JSON_ARRAY) {
        struct json_children children = json_children_from(parent, step->index);
        return json_children_next(&children, &found, child);
    }
    const struct span member = parent->tree != NULL
                                   ? json_tree_find(parent->tree, step->name, &found.index)
                                   : json_pack_find(parent->content, step->name, &found.index);
    if (member.length > 0) {
        json_pack_read(json_pack_read(member.bytes, child), child);
    }
    return member.length > 0;
}

struct json_children json_children_from(const struct json_value *parent, size_t index) {
    ASSERT(parent->tree != NULL || json_is_container(parent->kind));
    struct json_children children = {
        .kind = parent->kind, .tree = parent->tree, .rest = parent->content, .index = index};
    json_pack_skip(&children.rest, parent->kind == JSON_OBJECT ? 2 * index : index);
    return children;
}

bool json_children_next(struct json_children *children, struct json_step *step,
                        struct json_value *child) {
    *step = (struct json_step){.index = children->index};
    if (children->rest.length == 0) {
        if (children->tree == NULL || children->index >= children->tree->root.count) {
            return false;
        }
        children->rest = json_tree_at(children->tree, children->index);
    }
    if (children->kind == JSON_OBJECT) {
        step->name = json_pack_take(&children->rest).content;
    }
    *child = json_pack_take(&children->rest);
    children->index++;
    return true;
}

/* ---- strings ---- */

static void append_stored(struct span stored, struct buffer *target) {
    buffer_append_span(target, stored);
}

static void append_parts(const struct json_value *string,
                         void (*append)(struct span stored, struct buffer *target),
                         struct buffer *target) {
    if (string->tree == NULL) {
        append(string->content, target);
        return;
    }
    struct json_children parts = json_children_from(string, 0);
    struct json_step step;
    struct json_value part;
    while (json_children_next(&parts, &step, &part)) {
        append(part.content, target);
    }
}

void json_string_append(const struct json_value *string, struct buffer *stored) {
    append_parts(string, append_stored, stored);
}

struct span json_string_bytes(const struct json_value *string, struct buffer *scratch) {
    if (string->tree == NULL &&
        memchr(string->content.bytes, '\\', string->content.length) == NULL) {
        return string->content;
    }
    buffer_clear(scratch);
    append_parts(string, json_string_decode, scratch);
    return buffer_span(scratch);
}

/* ---- tours ---- */

void json_tour_begin(struct json_tour *tour, const struct json_value *value) {
    tour->value = *value;
    tour->step = (struct json_step){.index = 0};
    tour->is_end = false;
    tour->depth = 0;
}

void json_tour_enter(struct json_tour *tour) {
    ASSERT(!tour->is_end && tour->depth <= JSON_DEPTH_MAX);
    tour->open[tour->depth++] = json_children_from(&tour->value, 0);
}

bool json_tour_next(struct json_tour *tour) {
    if (tour->depth == 0) {
        return false;
    }
    tour->is_end = !json_children_next(&tour->open[tour->depth - 1], &tour->step, &tour->value);
    if (tour->is_end) {
        tour->value.kind = tour->open[--tour->depth].kind;
    }
    return true;
}

void json_flatten(const struct json_value *value, struct buffer *pack) {
    size_t starts[JSON_DEPTH_MAX];
    struct json_tour tour;
    json_tour_begin(&tour, value);
    do {
        if (json_step_is_name(&tour.step)) {
            json_pack_append(pack, JSON_STRING, tour.step.name);
        }
        if (tour.is_end) {
            json_pack_close(pack, starts[tour.depth], tour.value.kind);
        } else if (tour.value.tree == NULL) {
            buffer_append_span(pack, json_pack_of(&tour.value));
        } else if (tour.value.kind == JSON_STRING) {
            const size_t start = json_pack_open(pack);
            json_string_append(&tour.value, pack);
            json_pack_close(pack, start, JSON_STRING);
        } else {
            starts[tour.depth] = json_pack_open(pack);
            json_tour_enter(&tour);
        }
    } while (json_tour_next(&tour));
}
