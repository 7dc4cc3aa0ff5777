#include "core/store/hash/shapes.h"

#include "base/assertion.h"
#include "base/hash/hash.h"
#include "base/memory.h"
#include "base/structures/listpack.h"

#define BUCKETS 4096
#define SIGHTINGS 1024
#define ROUND_SIGHTINGS 4096

static_assert(SHAPE_NAMES_BYTES_MAX <= UINT16_MAX, "a position has 16 bits");

/* A step that has no shape yet. Any other step with the same place replaces it. */
struct sighting {
    uint32_t mark; /* the upper half of the step's hash */
    uint32_t count;
};

struct shape_tree {
    struct shape root;
    unsigned char no_names[LISTPACK_EMPTY_BYTES];
    uint64_t freed_count;
    uint64_t sighted_count;
    struct list unused;             /* shapes without references, the oldest first */
    struct shape *buckets[BUCKETS]; /* all shapes but the root, by their hashes */
    struct sighting sightings[SIGHTINGS];
};

/* ---- names ---- */

/* The names of a hash often have a common prefix and a number, or a common suffix. */
static unsigned char tag_of(struct span name) {
    const unsigned char *bytes = (const unsigned char *)name.bytes;
    if (name.length < 2) {
        return name.length == 0 ? 0 : bytes[0];
    }
    const size_t last = name.length - 1;
    return (unsigned char)(bytes[last] + 11U * bytes[last - 1] + 29U * bytes[0] + 113U * last);
}

struct span shape_name(const struct shape *shape, uint32_t index, char *scratch) {
    return listpack_text(shape->names, shape->positions[index], scratch);
}

uint32_t shape_find(const struct shape *shape, struct span name) {
    const unsigned char tag = tag_of(name);
    for (uint32_t index = 0; index < shape->count; index++) {
        const unsigned char *found = memchr(shape->tags + index, tag, shape->count - index);
        if (found == NULL) {
            break;
        }
        index = (uint32_t)(found - shape->tags);
        char scratch[LISTPACK_NUMBER_TEXT_MAX];
        if (span_equal(shape_name(shape, index, scratch), name)) {
            return index;
        }
    }
    return shape->count;
}

/* ---- references ---- */

static void reference_add(struct shape *shape) {
    if (UNLIKELY(shape->references++ == 0)) {
        list_remove(&shape->unused);
    }
}

static void reference_drop(struct shapes *shapes, struct shape *shape) {
    ASSERT(shape->references > 0);
    if (UNLIKELY(--shape->references == 0)) {
        list_push_back(&shapes->tree->unused, &shape->unused);
    }
}

void shapes_hold(struct shapes *shapes, struct shape *shape) {
    shapes->hashes++;
    reference_add(shape);
}

void shapes_release(struct shapes *shapes, struct shape *shape) {
    shapes->hashes--;
    reference_drop(shapes, shape);
}

/* ---- shapes come and go ---- */

/* Frees the shape that has been without references for the longest time. False: there is none. */
static bool free_oldest(struct shapes *shapes) {
    struct list *link = list_pop_front(&shapes->tree->unused);
    if (link == NULL) {
        return false;
    }
    struct shape *shape = LIST_ENTRY(link, struct shape, unused);
    struct shape **place = &shapes->tree->buckets[shape->hash % BUCKETS];
    while (*place != shape) {
        place = &(*place)->next;
    }
    *place = shape->next;
    if (shape->parent->usual_child == shape) {
        shape->parent->usual_child = NULL;
    }
    if (shapes->latest == shape) {
        shapes->latest = NULL;
    }
    reference_drop(shapes, shape->parent);
    shapes->tree->freed_count++;
    shapes->count--;
    shapes->size_bytes -= shape->size_bytes;
    memory_free(shape);
    return true;
}

static size_t child_names_bytes(const struct shape *parent, struct span name) {
    return listpack_bytes(parent->names) + listpack_element_bytes(name);
}

static size_t child_bytes(const struct shape *parent, struct span name) {
    return memory_class_bytes(sizeof(struct shape) + (parent->count + 1) * (sizeof(uint16_t) + 1) +
                              child_names_bytes(parent, name) + name.length);
}

/* Allocates a shape with the parent's names and one more. It is not in the tree yet. */
static struct shape *child_new(struct shape *parent, struct span name) {
    const uint32_t last = parent->count;
    const size_t size_bytes = child_bytes(parent, name);
    struct shape *child = memory_alloc(size_bytes);
    uint16_t *positions = (uint16_t *)(child + 1);
    unsigned char *tags = (unsigned char *)(positions + last + 1);
    unsigned char *names = tags + last + 1;
    unsigned char *last_name = names + child_names_bytes(parent, name);
    for (uint32_t i = 0; i < last; i++) {
        positions[i] = parent->positions[i];
        tags[i] = parent->tags[i];
    }
    memcpy(names, parent->names, listpack_bytes(parent->names));
    positions[last] = (uint16_t)listpack_insert(names, LISTPACK_END, name);
    tags[last] = tag_of(name);
    if (name.length != 0) {
        memcpy(last_name, name.bytes, name.length);
    }
    *child = (struct shape){
        .count = last + 1,
        .size_bytes = (uint32_t)size_bytes,
        .names = names,
        .positions = positions,
        .tags = tags,
        .last_name = span_of(last_name, name.length),
        .parent = parent,
    };
    return child;
}

/* Puts a new child into the tree. NULL: the limits do not allow it, or the parent has the name. A
 * pack from an image is not checked for names that come twice. */
static struct shape *child_add(struct shapes *shapes, struct shape *parent, struct span name,
                               uint64_t hash) {
    if (parent->count == SHAPE_FIELDS_MAX ||
        child_names_bytes(parent, name) > SHAPE_NAMES_BYTES_MAX ||
        shape_find(parent, name) < parent->count) {
        return NULL;
    }
    reference_add(parent);
    const size_t size_bytes = child_bytes(parent, name);
    while (shapes->size_bytes + size_bytes > shapes->room_bytes) {
        if (!free_oldest(shapes)) {
            reference_drop(shapes, parent);
            return NULL;
        }
    }
    struct shape *child = child_new(parent, name);
    struct shape **bucket = &shapes->tree->buckets[hash % BUCKETS];
    child->hash = hash;
    child->next = *bucket;
    *bucket = child;
    list_push_back(&shapes->tree->unused, &child->unused);
    shapes->count++;
    shapes->size_bytes += size_bytes;
    return child;
}

struct shape *shapes_root(struct shapes *shapes) {
    if (UNLIKELY(shapes->tree == NULL)) {
        struct shape_tree *tree = memory_alloc_zeroed(sizeof(*tree));
        listpack_init(tree->no_names);
        list_init(&tree->unused);
        /* The tree's own reference keeps the root. */
        tree->root =
            (struct shape){.names = tree->no_names, .references = 1, .hash = shapes->secret};
        shapes->tree = tree;
    }
    return &shapes->tree->root;
}

void shapes_fit(struct shapes *shapes, size_t data_bytes) {
    const size_t room_bytes = SHAPES_BYTES_MIN + data_bytes / SHAPES_DATA_PARTS;
    shapes->room_bytes = room_bytes < SHAPES_BYTES_MAX ? room_bytes : SHAPES_BYTES_MAX;
    while (shapes->size_bytes > shapes->room_bytes && free_oldest(shapes)) {
    }
}

void shapes_free(struct shapes *shapes) {
    ASSERT(shapes->hashes == 0);
    while (shapes->count > 0) {
        const bool is_freed = free_oldest(shapes);
        ASSERT(is_freed);
    }
    memory_free(shapes->tree);
    shapes->tree = NULL;
}

/* ---- steps ---- */

/* Counts a step that has no shape. True: it has come often enough to get one. A step has
 * another place in each round, so two steps that take turns cannot replace each other for ever. */
static bool count_sighting(struct shape_tree *tree, uint64_t hash) {
    const uint32_t mark = (uint32_t)(hash >> 32);
    const uint64_t round = tree->sighted_count++ / ROUND_SIGHTINGS;
    struct sighting *sighting = &tree->sightings[(hash + round * mark) % SIGHTINGS];
    if (sighting->mark != mark) {
        *sighting = (struct sighting){.mark = mark};
    }
    sighting->count = (sighting->count + 1) % SHAPE_SIGHTINGS;
    return sighting->count == 0;
}

/* The slow half of shapes_step(). */
static struct shape *look_up_step(struct shapes *shapes, struct shape *parent, struct span name) {
    const uint64_t hash = hash_bytes(name, parent->hash);
    struct shape *child = shapes->tree->buckets[hash % BUCKETS];
    while (child != NULL && (child->parent != parent || !span_equal(child->last_name, name))) {
        child = child->next;
    }
    if (child == NULL && count_sighting(shapes->tree, hash)) {
        child = child_add(shapes, parent, name, hash);
    }
    if (child != NULL) {
        parent->usual_child = child;
    }
    return child;
}

struct shape *shapes_step(struct shapes *shapes, struct shape *parent, struct span name) {
    struct shape *child = parent->usual_child;
    return LIKELY(child != NULL && span_equal(child->last_name, name))
               ? child
               : look_up_step(shapes, parent, name);
}

struct shape *shapes_without(struct shapes *shapes, struct shape *shape, uint32_t index) {
    struct shape_deletion *latest = &shape->latest_deletion;
    if (latest->result != NULL && latest->index == index &&
        latest->freed_count == shapes->tree->freed_count) {
        return latest->result;
    }
    struct shape *found = shape;
    while (found->count > index) {
        found = found->parent;
    }
    for (uint32_t i = index + 1; i < shape->count && found != NULL; i++) {
        char scratch[LISTPACK_NUMBER_TEXT_MAX];
        found = shapes_step(shapes, found, shape_name(shape, i, scratch));
    }
    *latest = (struct shape_deletion){
        .result = found, .freed_count = shapes->tree->freed_count, .index = index};
    return found;
}
