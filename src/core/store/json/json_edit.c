#include "core/store/json/json_edit.h"

#include "core/store/json/json_parser.h"

/* ---- checks ---- */

bool json_edit_is_valid(const struct json_edit *edit) {
    size_t depth;
    if (!json_location_is_valid(edit->location, &depth) || edit->number > JSON_TEXT_BYTES_MAX) {
        return false;
    }
    if (edit->kind == JSON_EDIT_REMOVE) {
        return depth > 0 && edit->number > 0;
    }
    if (!json_pack_is_valid(edit->value, JSON_DEPTH_MAX - depth)) {
        return false;
    }
    const enum json_kind kind = json_pack_value(edit->value).kind;
    return edit->kind == JSON_EDIT_INSERT ? kind == JSON_ARRAY
                                          : edit->kind != JSON_EDIT_APPEND || kind >= JSON_STRING;
}

/* An edit, seen from the container or string whose content it changes. */
struct change {
    const struct json_edit *edit;
    struct span location;  /* of that container or string */
    struct json_step step; /* PUT and REMOVE: to the child */
};

static bool replaces_root(const struct json_edit *edit) {
    return edit->kind == JSON_EDIT_PUT && edit->location.length == 0;
}

static struct change change_of(const struct json_edit *edit) {
    struct change change = {.edit = edit, .location = edit->location};
    if (edit->kind == JSON_EDIT_PUT || edit->kind == JSON_EDIT_REMOVE) {
        change.step = json_location_take_last(&change.location);
    }
    return change;
}

static bool can_append(const struct json_value *target, struct json_value added) {
    struct json_value found;
    while (added.kind == JSON_OBJECT && added.content.length > 0) {
        const struct json_step step = {
            .name = json_pack_value(json_pack_skip(&added.content, 2)).content};
        if (json_child(target, &step, &found)) {
            return false;
        }
    }
    return target->kind == added.kind;
}

bool json_edit_fits(const struct json_edit *edit, const struct entry *entry) {
    if (replaces_root(edit)) {
        return true;
    }
    struct json_value target = json_root(entry);
    struct change change = change_of(edit);
    /* Commands keep the limit exactly. This test keeps a damaged log from overflowing counters. */
    if ((target.tree != NULL && json_text_bytes(&target) > JSON_TEXT_BYTES_MAX) ||
        !json_location_follow(change.location, &target)) {
        return false;
    }
    const bool is_member = json_step_is_name(&change.step);
    switch (edit->kind) {
    case JSON_EDIT_PUT:
        return is_member ? target.kind == JSON_OBJECT : json_child(&target, &change.step, &target);
    case JSON_EDIT_APPEND:
        return can_append(&target, json_pack_value(edit->value));
    case JSON_EDIT_INSERT:
        return target.kind == JSON_ARRAY && edit->number <= json_length(&target);
    case JSON_EDIT_REMOVE:
        change.step.index += edit->number - 1;
        return (!is_member || edit->number == 1) && json_child(&target, &change.step, &target);
    default:
        return true;
    }
}

/* ---- changing a pack ---- */

/* Bytes of a pack that give way to others. */
struct splice {
    struct span old;
    struct span fresh;
    bool adds_name; /* the name of the change's step comes before `fresh` */
};

static struct splice splice_of(const struct change *change, const struct json_value *target) {
    const struct json_edit *edit = change->edit;
    struct span rest = target->content;
    if (edit->kind == JSON_EDIT_APPEND || edit->kind == JSON_EDIT_INSERT) {
        const size_t offset = edit->kind == JSON_EDIT_APPEND
                                  ? rest.length
                                  : json_pack_skip(&rest, edit->number).length;
        return (struct splice){.old = span_of(target->content.bytes + offset, 0),
                               .fresh = json_pack_value(edit->value).content};
    }
    const bool is_member = json_step_is_name(&change->step);
    size_t index = change->step.index;
    if (is_member) {
        rest = json_pack_find(rest, change->step.name, &index);
    } else {
        json_pack_skip(&rest, index);
    }
    if (edit->kind == JSON_EDIT_REMOVE) {
        return (struct splice){.old = json_pack_skip(&rest, is_member ? 2 : edit->number)};
    }
    const bool is_new = rest.length == 0;
    json_pack_skip(&rest, is_member);
    return (struct splice){
        .old = json_pack_skip(&rest, 1), .fresh = edit->value, .adds_name = is_new};
}

static void append_between(struct buffer *pack, const char *from, const char *to) {
    buffer_append(pack, from, (size_t)(to - from));
}

/* The values of a pack that enclose a change, from the outside in. */
struct nest {
    size_t count;
    struct json_value values[JSON_DEPTH_MAX + 1];
};

/* Writes the changed pack, with new headers for the enclosing values. */
static void rewrite(const struct nest *nest, const struct change *change,
                    const struct splice *splice, struct buffer *pack) {
    size_t starts[JSON_DEPTH_MAX + 1];
    const size_t count = nest->count;
    buffer_reserve(pack, nest->values[0].content.length + splice->fresh.length +
                             count * JSON_HEADER_BYTES_MAX);
    for (size_t i = 0; i < count; i++) {
        starts[i] = json_pack_open(pack);
        append_between(pack, nest->values[i].content.bytes,
                       i + 1 < count ? json_pack_of(&nest->values[i + 1]).bytes
                                     : splice->old.bytes);
    }
    if (splice->adds_name) {
        json_pack_append(pack, JSON_STRING, change->step.name);
    }
    buffer_append_span(pack, splice->fresh);
    struct span inner = splice->old;
    for (size_t i = count; i-- > 0;) {
        const struct span content = nest->values[i].content;
        append_between(pack, inner.bytes + inner.length, content.bytes + content.length);
        json_pack_close(pack, starts[i], nest->values[i].kind);
        inner = content;
    }
}

/* Changes a pack in place if neither its length nor that of its text changes. Otherwise writes the
 * new pack to `rewritten`. The change's location begins at `value`. */
static void change_pack(const struct json_value *value, struct change *change,
                        struct buffer *rewritten) {
    struct nest nest;
    struct json_step step;
    nest.values[0] = *value;
    for (nest.count = 1; json_location_take(&change->location, &step); nest.count++) {
        const bool is_found =
            json_child(&nest.values[nest.count - 1], &step, &nest.values[nest.count]);
        ASSERT(is_found);
    }
    const struct splice splice = splice_of(change, &nest.values[nest.count - 1]);
    if (splice.old.length == splice.fresh.length &&
        json_items_size(splice.old).text_bytes == json_items_size(splice.fresh).text_bytes) {
        memcpy((char *)(uintptr_t)splice.old.bytes, splice.fresh.bytes, splice.fresh.length);
    } else {
        rewrite(&nest, change, &splice, rewritten);
    }
}

/* ---- changing a tree ---- */

/* The index of a child. A missing member gets the index behind the last member. */
static size_t index_of(const struct json_tree *tree, const struct json_step *step) {
    size_t index = step->index;
    return json_step_is_name(step) && json_tree_find(tree, step->name, &index).length == 0
               ? tree->root.count
               : index;
}

/* Changes the tree's own children. */
static void change_children(struct store *store, struct json_tree *tree,
                            const struct change *change) {
    const struct json_edit *edit = change->edit;
    const size_t index = index_of(tree, &change->step);
    if (edit->kind == JSON_EDIT_REMOVE) {
        json_tree_remove(store, tree, index, edit->number);
    } else if (edit->kind != JSON_EDIT_PUT) {
        json_tree_insert(store, tree,
                         edit->kind == JSON_EDIT_APPEND ? tree->root.count : edit->number,
                         json_pack_value(edit->value).content);
    } else if (index < tree->root.count) {
        json_tree_replace(store, tree, index, edit->value);
    } else {
        struct buffer member = BUFFER_EMPTY;
        json_pack_append(&member, JSON_STRING, change->step.name);
        buffer_append_span(&member, edit->value);
        json_tree_insert(store, tree, index, buffer_span(&member));
        buffer_free(&member);
    }
}

/* Applies the change, unless it lies in a tree inside this one. Then returns that tree and sets
 * *index. Removes one step from the change's location. */
static struct json_tree *change_or_descend(struct store *store, struct json_tree *tree,
                                           struct change *change, size_t *index) {
    struct json_step step;
    if (!json_location_take(&change->location, &step)) {
        change_children(store, tree, change);
        return NULL;
    }
    *index = index_of(tree, &step);
    const struct json_value child = json_tree_open(store, tree, *index);
    struct buffer rewritten = BUFFER_EMPTY;
    if (child.tree == NULL) {
        change_pack(&child, change, &rewritten);
    }
    if (rewritten.length > 0) {
        json_tree_replace(store, tree, *index, buffer_span(&rewritten));
        buffer_free(&rewritten);
    }
    return child.tree;
}

/* Changes the innermost tree on the way, and passes its growth on to the trees around it. */
static void change_tree(struct store *store, struct json_tree *root, struct change *change) {
    struct json_tree *trees[JSON_DEPTH_MAX + 2];
    size_t indexes[JSON_DEPTH_MAX + 1];
    struct json_size before;
    size_t count = 0;
    trees[0] = root;
    do {
        before = json_tree_size(trees[count]);
        trees[count + 1] = change_or_descend(store, trees[count], change, &indexes[count]);
    } while (trees[++count] != NULL);
    struct json_size growth = json_tree_size(trees[count - 1]);
    growth.text_bytes -= before.text_bytes;
    growth.memory_bytes -= before.memory_bytes;
    for (size_t i = 0; i + 1 < count; i++) {
        json_tree_resized(store, trees[i], indexes[i], growth);
    }
}

/* ---- documents ---- */

static void put_root(struct store *store, struct table_cell *cell, struct span pack) {
    struct entry *entry = table_cell_element(*cell);
    struct entry_plan plan = entry_plan_of(entry);
    const struct json_value value = json_pack_value(pack);
    if (entry_kind_is_large(plan.kind)) {
        json_tree_release(store, entry_large(entry));
    }
    plan.kind = entry_kind_of_pack(VALUE_JSON);
    plan.value = pack;
    if (value.content.length > JSON_PACK_BYTES_MAX) {
        plan.kind++;
        plan.value = span_of(NULL, 0);
        plan.fixed = (uintptr_t)json_tree_new(store, &value);
    }
    table_cell_move(cell, entry_rewrite(&store->heap, entry, &plan));
}

/* Applies any edit but a merge. */
static void apply_plain(struct store *store, struct table_cell *cell,
                        const struct json_edit *edit) {
    if (replaces_root(edit)) {
        put_root(store, cell, edit->value);
        return;
    }
    const struct json_value root = json_root(table_cell_element(*cell));
    struct change change = change_of(edit);
    if (root.tree != NULL) {
        change_tree(store, root.tree, &change);
        return;
    }
    struct buffer rewritten = BUFFER_EMPTY;
    change_pack(&root, &change, &rewritten);
    if (rewritten.length > 0) {
        put_root(store, cell, buffer_span(&rewritten));
        buffer_free(&rewritten);
    }
}

/* Merges the tour's value into the location. An object of the patch only makes sure that an object
 * is there: the tour comes to its members next. */
static void merge_value(struct store *store, struct table_cell *cell, struct span location,
                        const struct json_tour *patch) {
    static const unsigned char empty_object[] = {JSON_TAG_NARROW + JSON_OBJECT, 0};
    struct json_value old = json_root(table_cell_element(*cell));
    struct json_edit edit = {.kind = JSON_EDIT_PUT,
                             .location = location,
                             .value = json_pack_of(&patch->value),
                             .number = 1};
    bool is_needed = true;
    if (patch->value.kind == JSON_OBJECT) {
        edit.value = span_of(empty_object, sizeof(empty_object));
        is_needed = !json_location_follow(location, &old) || old.kind != JSON_OBJECT;
    } else if (patch->value.kind == JSON_NULL && patch->depth > 0) {
        edit.kind = JSON_EDIT_REMOVE;
        is_needed = json_location_follow(location, &old);
    }
    if (is_needed) {
        apply_plain(store, cell, &edit);
    }
}

static void merge(struct store *store, struct table_cell *cell, const struct json_edit *edit) {
    const struct json_value patch = json_pack_value(edit->value);
    size_t lengths[JSON_DEPTH_MAX] = {0}; /* of the locations of the open objects */
    struct buffer location = BUFFER_EMPTY;
    struct json_tour tour;
    buffer_append_span(&location, edit->location);
    json_tour_begin(&tour, &patch);
    do {
        if (tour.is_end) {
            continue;
        }
        if (tour.depth > 0) {
            location.length = lengths[tour.depth - 1];
            json_location_append(&location, &tour.step);
        }
        merge_value(store, cell, buffer_span(&location), &tour);
        if (tour.value.kind == JSON_OBJECT) {
            lengths[tour.depth] = location.length;
            json_tour_enter(&tour);
        }
    } while (json_tour_next(&tour));
    buffer_free(&location);
}

bool json_edit_is_of_scalar(const struct json_edit *edit, const struct entry *entry) {
    if ((edit->kind != JSON_EDIT_PUT && edit->kind != JSON_EDIT_APPEND) ||
        json_is_container(json_pack_value(edit->value).kind)) {
        return false;
    }
    struct json_value old = json_root(entry);
    return !json_location_follow(edit->location, &old) || !json_is_container(old.kind);
}

void json_edit_apply(struct store *store, struct table_cell *cell, const struct json_edit *edit) {
    (edit->kind == JSON_EDIT_MERGE ? merge : apply_plain)(store, cell, edit);
}
