/* Reading JSON values, whether they are packs or trees. Names are in stored form (json_string.h).
 * All results are valid until the document changes.
 */
#ifndef TARN_STORE_JSON_VALUE_H
#define TARN_STORE_JSON_VALUE_H

#include "core/store/entry.h"
#include "core/store/json/json_tree.h"

/* The document of an entry. */
struct json_value json_root(const struct entry *entry);

/* The elements of an array, the members of an object, or the bytes of a string. */
size_t json_length(const struct json_value *value);
/* The length of the value's text without white space. */
size_t json_text_bytes(const struct json_value *value);
size_t json_memory_bytes(const struct json_value *value);
/* Returns the bytes of a string without escapes. They are in the document, or else they replace the
 * content of `scratch`. */
struct span json_string_bytes(const struct json_value *string, struct buffer *scratch);
/* Appends the value as a pack. */
void json_flatten(const struct json_value *value, struct buffer *pack);

/* ---- children ---- */

/* The way from a container to one child. */
struct json_step {
    struct span name; /* bytes is NULL for an element */
    size_t index;
};

static inline bool json_step_is_name(const struct json_step *step) {
    return step->name.bytes != NULL;
}

/* Returns false if `parent` has no such child. `child` may be `parent`. */
bool json_child(const struct json_value *parent, const struct json_step *step,
                struct json_value *child);

/* An iterator over the children of a container, or over the parts of a string that is a tree. */
struct json_children {
    enum json_kind kind;
    const struct json_tree *tree;
    struct span rest;
    size_t index; /* of the next child */
};

struct json_children json_children_from(const struct json_value *parent, size_t index);
bool json_children_next(struct json_children *children, struct json_step *step,
                        struct json_value *child);

/* ---- all values inside a value, in the order of the text ----
 *
 *     json_tour_begin(&tour, &value);
 *     do {
 *         look at tour.value; call json_tour_enter() to see its children, and then its end
 *     } while (json_tour_next(&tour));
 */
struct json_tour {
    struct json_value value; /* at an end only its kind is set */
    struct json_step step;   /* to the value. At an end, index is the number of children */
    bool is_end;             /* of a value that was entered */
    size_t depth;            /* how many entered values are around this one */
    struct json_children open[JSON_DEPTH_MAX + 1];
};

void json_tour_begin(struct json_tour *tour, const struct json_value *value);
void json_tour_enter(struct json_tour *tour);
bool json_tour_next(struct json_tour *tour);

/* Appends the stored form of a string. */
void json_string_append(const struct json_value *string, struct buffer *stored);

#endif
