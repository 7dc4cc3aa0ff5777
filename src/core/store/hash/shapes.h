/* Shapes: lists of field names that many small hashes of a store have in common. A hash with a
 * shape keeps only its values (shaped_hash.h).
 *
 * Shapes form a tree. A child has the names of its parent and one more at the end, so a hash that
 * gets a field takes one step:
 *
 *     (no names) -> id -> id name -> id name email
 *                \-> token -> token user
 *
 * A step gets a shape when it is asked for SHAPE_SIGHTINGS times within a short while. So names
 * that are data, such as ids, rarely make shapes. The first hashes of a new kind find none either.
 *
 * Invariants
 *  1. The names of a shape never change, and no name is there twice.
 *  2. A shape's references are its hashes and its children. A shape without references stays, since
 *     the next hash may go one step further. It is freed when its room is needed.
 *  3. The room for shapes follows the size of the store's data, up to SHAPES_BYTES_MAX. They are
 *     not in the store's heap, because they belong to no slot.
 *
 * One thread at a time: the store's.
 * Source: the maps of Self. Chambers, Ungar, Lee: An efficient implementation of Self, 1989.
 */
#ifndef TARN_STORE_SHAPES_H
#define TARN_STORE_SHAPES_H

#include "base/list.h"
#include "base/span.h"

#include <stdint.h>

#define SHAPE_FIELDS_MAX 128
#define SHAPE_NAMES_BYTES_MAX ((size_t)4096)
#define SHAPE_SIGHTINGS 4
/* Their room: the least, the part of the data's size that is added to it, and the most. */
#define SHAPES_BYTES_MIN ((size_t)64 * 1024)
#define SHAPES_DATA_PARTS 32
#define SHAPES_BYTES_MAX ((size_t)4 * 1024 * 1024)

/* Remembers where a deletion led. It holds no reference, so it is true only until any shape of the
 * store is freed. */
struct shape_deletion {
    struct shape *result; /* or NULL */
    uint64_t freed_count; /* of the store's shapes, then */
    uint32_t index;
};

/* One allocation, with the arrays behind it. */
struct shape {
    uint32_t count;             /* of names */
    uint32_t size_bytes;        /* of the allocation */
    const unsigned char *names; /* a list pack */
    const uint16_t *positions;  /* of each name in that pack */
    const unsigned char *tags;  /* a byte for each name, which tells most names apart */
    uint64_t references;
    struct shape *usual_child; /* of the latest step from here, or NULL */
    struct span last_name;
    struct shape_deletion latest_deletion;
    struct shape *parent; /* NULL: the root */
    uint64_t hash;        /* of all names */
    struct shape *next;   /* in its bucket */
    struct list unused;   /* linked while there are no references */
};

/* Begins with all members zero, except for the secret and the room. */
struct shapes {
    struct shape_tree *tree; /* NULL until the store has had a hash */
    struct shape *latest;    /* of the pack that was last given one, or NULL */
    uint64_t secret;         /* seeds the hashes of names */
    uint64_t count;          /* of shapes, without the root */
    uint64_t size_bytes;     /* of these */
    uint64_t room_bytes;     /* the most that they may take */
    uint64_t hashes;         /* that have a shape */
};

/* No hash has a shape any more. */
void shapes_free(struct shapes *shapes);

/* Sets the room for so many bytes of data, and frees shapes without references beyond it. */
void shapes_fit(struct shapes *shapes, size_t data_bytes);

/* The shape without names. */
struct shape *shapes_root(struct shapes *shapes);
/* The shape with the parent's names and this one behind them, or NULL if there is none (yet). The
 * call may free any shape without references except the parent. */
struct shape *shapes_step(struct shapes *shapes, struct shape *parent, struct span name);
/* The same for the shape that lacks the name at this index. The given shape has a reference. */
struct shape *shapes_without(struct shapes *shapes, struct shape *shape, uint32_t index);

/* Counts a hash that takes the shape, or leaves it. */
void shapes_hold(struct shapes *shapes, struct shape *shape);
void shapes_release(struct shapes *shapes, struct shape *shape);

/* The index of a name, or shape->count if it is not there. */
uint32_t shape_find(const struct shape *shape, struct span name);
/* The name at an index. A number is written to scratch[LISTPACK_NUMBER_TEXT_MAX]. */
struct span shape_name(const struct shape *shape, uint32_t index, char *scratch);

#endif
