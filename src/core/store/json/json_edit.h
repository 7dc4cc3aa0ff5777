/* JSON edit: one change at one location of a stored document. An edit rewrites at most one small
 * pack besides its own value, however large the document is. One thread: the store's.
 */
#ifndef TARN_STORE_JSON_EDIT_H
#define TARN_STORE_JSON_EDIT_H

#include "core/store/json/json_location.h"
#include "core/store/store.h"

/* In the order of their effects (core/commands/effect.h). */
enum json_edit_kind {
    JSON_EDIT_PUT,    /* replaces the value at the location, or adds a member there */
    JSON_EDIT_APPEND, /* appends the content of `value` to a string, array or object of its kind */
    JSON_EDIT_INSERT, /* inserts the elements of `value` into an array, before index `number` */
    JSON_EDIT_MERGE,  /* merges the patch `value` into the value at the location (RFC 7386) */
    JSON_EDIT_REMOVE, /* removes one member, or `number` elements from the location on */
};

struct json_edit {
    enum json_edit_kind kind;
    struct span location;
    struct span value; /* a pack outside the document */
    size_t number;
};

/* Checks all of a foreign edit that does not depend on the document. */
bool json_edit_is_valid(const struct json_edit *edit);
/* Whether a valid edit can be applied to this document. */
bool json_edit_fits(const struct json_edit *edit, const struct entry *entry);
/* Whether an edit that fits adds or changes a scalar, and so neither adds nor removes a
 * container. */
[[nodiscard]] bool json_edit_is_of_scalar(const struct json_edit *edit, const struct entry *entry);
/* Applies an edit that fits. The entry may move, and the cell follows. */
void json_edit_apply(struct store *store, struct table_cell *cell, const struct json_edit *edit);

#endif
