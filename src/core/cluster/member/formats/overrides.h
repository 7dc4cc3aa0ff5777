/* Overrides: the users and options that the cluster stores in its Raft state. An override takes
 * precedence over each node's configuration file. Names and values are opaque here. Pure.
 *
 * Invariants
 *  1. Items are sorted by subject and name, and no item has the action OVERRIDE_RESET.
 *  2. Each applied batch of changes increments the set's version. An item has the version of the
 *     batch that wrote it, so repeating a change is visible to the nodes.
 *  3. A change names the item version that it was computed from. A batch with an outdated version
 *     is rejected whole, so concurrent edits of one user never overwrite each other.
 *  4. The encoded items take at most OVERRIDES_BYTES_MAX.
 *
 * An item or a change; numbers are little endian
 *   OFFSET  SIZE  MEANING
 *   0       1     enum override_subject
 *   1       1     enum override_action
 *   2       8     version; in a change, the expected version, or 0 if there is no such item
 *   10      ...   name and value, each after a length of 4 bytes
 * A batch is a sequence of changes. A set is its version (8), its count (4) and its items.
 */
#ifndef TARN_MEMBER_OVERRIDES_H
#define TARN_MEMBER_OVERRIDES_H

#include "core/cluster/raft/fields.h"

/* Half of a Raft entry, because a cluster merge carries the overrides and the topology in one. */
#define OVERRIDES_BYTES_MAX ((size_t)128 * 1024)
#define OVERRIDE_HEAD_BYTES 18
#define OVERRIDES_TOO_LARGE                                                                        \
    "ERR The cluster's overrides would exceed the limit of 128 KiB. Remove unused ones with "      \
    "tarn-cluster users reset, or define users in the configuration file"
#define OVERRIDES_CONFLICT "TRYAGAIN Another client changed the same user or option concurrently"
#define OVERRIDES_CORRUPT "ERR Cannot decode the change to the cluster's overrides"

/* These values are permanent. */
enum override_subject { OVERRIDE_USER = 1, OVERRIDE_OPTION = 2 };
enum override_action {
    OVERRIDE_SET = 1,
    OVERRIDE_DELETE = 2, /* the user does not exist, whatever the file says */
    OVERRIDE_RESET = 3,  /* removes the override */
};

struct override {
    enum override_subject subject;
    enum override_action action;
    uint64_t version;
    struct span name;
    struct span value; /* a user's complete rules, or an option's value */
};

/* All zero is an empty set. The set owns its items' names and values. */
struct overrides {
    uint64_t version;
    struct override *items;
    size_t count;
    size_t size_bytes;
};

/* Appends a change to a batch. */
void override_write(const struct override *change, struct buffer *out);
/* Reads the next change, which points into the input. Returns false at the end of the input, and
 * also sets fields->is_bad if the input is invalid. */
bool override_take(struct fields *fields, struct override *change);
/* Whether both items have the same version and content. Either may be NULL. */
bool override_equal(const struct override *item, const struct override *other);

/* Leaves the set empty. */
void overrides_free(struct overrides *overrides);
/* Returns a deep copy. */
struct overrides overrides_copy(const struct overrides *overrides);
/* Returns NULL if there is no such item. */
const struct override *overrides_find(const struct overrides *overrides,
                                      enum override_subject subject, struct span name);
/* Returns the part of size_bytes that deletions take. */
size_t overrides_deleted_bytes(const struct overrides *overrides);

/* Applies a batch atomically. Returns NULL, or an error reply. */
const char *overrides_apply(struct overrides *overrides, struct span changes);
/* Whether the batch would be rejected for its size. */
bool overrides_exceed_limit(const struct overrides *overrides, struct span changes);
/* Adds the items of OTHER. If both have a name, a deletion wins, and otherwise the own item stays.
 * Returns false and changes nothing if the result would be too large. */
bool overrides_merge(struct overrides *overrides, const struct overrides *other);
/* Adds a copy of ITEM if the set lacks that name, and the item fits. */
void overrides_add(struct overrides *overrides, const struct override *item);
/* Adds a deletion of OLD's user if the set lacks that name, and the deletion fits. The default user
 * cannot be deleted, so it gets no rules instead, which disables it. */
void overrides_keep_hiding(struct overrides *overrides, const struct override *old);

/* Appends the encoded set. */
void overrides_write(const struct overrides *overrides, struct buffer *out);
/* Reads into an empty set, which the caller frees even if fields->is_bad is set. */
void overrides_take(struct fields *fields, struct overrides *overrides);

#endif
