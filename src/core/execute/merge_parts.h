/* Merge parts: what merge.h puts aside, in parts that fit into a store of bounded size.
 *
 * A part is a run of items (core/snapshot/scratch.h): records of images, then effects of the tail,
 * in their order. All that concerns a key has the same token. A part that does not fit is split by
 * the tokens of its items, until each part fits or has one token left:
 *
 *   part -> does not fit -> MERGE_SPLIT parts -> ... -> store -> keys of the RDB file
 *
 * What is left then may be a key with a very large collection. If its elements have names (struct
 * type: has_names), it is split by these in the same way. Whatever concerns the key as a whole goes
 * into each of these parts, but for an effect that brings all elements: each goes to its own part.
 * A hash with fields that expire may be a plain one in some parts. So all are looked at first, and
 * then written in one form. Together the parts are the collection. Its expiry gets lost if each
 * part was without an element at some time behind it, though never all at once.
 *
 * Memory: MERGE_STORE_BYTES_MAX, and a block for each part of a split. A record batch, and a value
 * that cannot be split, are loaded whole and paged (conversion.h). On disk the changed keys
 * take what they take in the log, once more for each split.
 */
#ifndef TARN_EXECUTE_MERGE_PARTS_H
#define TARN_EXECUTE_MERGE_PARTS_H

#include "core/execute/rdb_output.h"
#include "core/execute/tail_walk.h"
#include "core/snapshot/rdb_elements.h"
#include "core/snapshot/snapshot_reader.h"

#define MERGE_STORE_BYTES_MAX ((size_t)8 * 1024 * 1024)
#define MERGE_SPLIT_BITS 5
#define MERGE_SPLIT (1U << MERGE_SPLIT_BITS)

enum merge_kind {
    MERGE_RECORD,          /* of an image, without its slot's record */
    MERGE_ELEMENTS_RECORD, /* the same, and it has elements with names */
    MERGE_EFFECT,          /* an entry of the log */
    MERGE_ELEMENT_EFFECT,  /* the same, of an element with that name */
    MERGE_NODE_EFFECT,     /* the same, of node scope: it concerns all tokens */
};

struct merge_item {
    uint64_t token;
    uint64_t position; /* of an effect, in the log */
    uint64_t length;   /* of the bytes that follow */
    uint32_t database; /* of a record */
    uint16_t slot;     /* likewise */
    uint16_t kind;     /* enum merge_kind */
};

/* Its items were put here by hashes: of their tokens, or of the names of elements. */
struct merge_part {
    struct scratch_run items;
    uint64_t hash; /* of the last one */
    bool has_hash;
    bool has_hashes;   /* more than one: so it can be split */
    bool has_elements; /* with names */
};

struct merge_parts {
    const struct snapshot_reader *reader;
    const struct tail_positions *positions;
    struct rdb_output *output;
    struct buffer *report;
    size_t store_bytes_max;
    uint64_t seeds[2]; /* of the stores */
    struct scratch scratch;
    struct merge_part all;
    struct merge_collection *collections; /* that are being put together */
    size_t collections_count;
    bool may_expire;             /* some items bring hashes with fields that expire */
    bool is_looking;             /* which hashes that are split by names are of that form ... */
    struct buffer expiring;      /* ... by their databases, as uint32_t */
    struct buffer bytes;         /* of the item that is looked at */
    struct image_chunk *element; /* of an image, that it is divided into */
};

/* The effect makes a hash one with fields that expire, or brings one. */
bool merge_parts_is_expiring(const struct effect *effect);

/* reader, positions, output and report are set. */
void merge_parts_open(struct merge_parts *parts);
void merge_parts_close(struct merge_parts *parts);
void merge_parts_add(struct merge_parts *parts, const struct merge_item *item, struct span bytes);
/* Writes the keys. False: a sentence is appended to the report, unless it is the output that takes
 * no more. */
bool merge_parts_write(struct merge_parts *parts);

#endif
