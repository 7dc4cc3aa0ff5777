/* Read part: the elements of a long read that come from one value, or the keys of one store.
 *
 * A command writes elements until its budget is spent. It then fills in a part that knows the
 * remaining elements, and passes the part to read_part_begin().
 *
 * Thread: the store's.
 */
#ifndef TARN_COMMANDS_READ_PART_H
#define TARN_COMMANDS_READ_PART_H

#include "core/commands/call.h"
#include "core/commands/long_read/long_read.h"
#include "core/store/open_reads.h"

/* A visit of a bucket counts as this many elements. */
#define READ_BUCKET_ELEMENTS 8

/* The work that a command or a step may still do. */
struct read_budget {
    size_t elements;
    size_t text_end; /* a length of the reply's buffer */
};

#define READ_BUDGET_UNLIMITED ((struct read_budget){SIZE_MAX, SIZE_MAX})

/* Returns the budget of a command that is about to read this collection, or several if it is NULL.
 * Packs are read at once, and so is everything in a transaction or a script. */
static inline struct read_budget read_budget_of(const struct call *call,
                                                const struct entry *entry) {
    const struct read_limits *limits = call->environment->read_limits;
    if (limits == NULL || (entry != NULL && !entry_kind_is_large(entry_kind(entry)))) {
        return READ_BUDGET_UNLIMITED;
    }
    return (struct read_budget){.elements = limits->at_once.elements,
                                .text_end = call->reply->buffer.length + limits->at_once.bytes};
}

static inline bool read_budget_remains(const struct read_budget *budget,
                                       const struct reply *reply) {
    return budget->elements != 0 && reply->buffer.length < budget->text_end;
}

static inline void read_budget_spend(struct read_budget *budget, size_t elements) {
    budget->elements -= elements < budget->elements ? elements : budget->elements;
}

struct read_part;

struct read_part_kind {
    /* Writes further elements to the part's output. Returns true if they were the last ones. */
    bool (*write)(struct read_part *part, struct read_budget budget);
    /* Releases what the part refers to, whether or not it has written everything. */
    void (*end)(struct read_part *part);
    struct read_hooks hooks;
};

/* The source of the RESP array header that precedes a part's elements. */
enum part_header {
    PART_HEADER_WRITTEN, /* the command has written it */
    PART_HEADER_COUNTED, /* it is made from `count` at the end */
    PART_HEADER_SHARED,  /* the part continues the counted array of the previous part */
};

/* The first member of a kind's structure. */
struct read_part {
    struct open_read open;
    const struct read_part_kind *kind;
    uint16_t slot; /* that the part's memory counts for */
    enum part_header header;
    uint64_t count;
    struct reply output;

    /* Private. */
    struct long_read *read;
    struct read_part *next;
    size_t at;            /* the place of the output in the text of the command's reply */
    size_t counted_bytes; /* of the output, in long_read_bytes() */
};

/* Allocates a zeroed structure of this size that begins with a part in the slot's store. */
void *read_part_new(const struct call *call, const struct read_part_kind *kind, uint16_t slot,
                    size_t size_bytes);
/* Adds the part to the call's long read, which then owns it. The elements that the command has
 * written since `first` become the beginning of the part's output. */
void read_part_begin(struct read_part *part, struct call *call, struct reply_mark first);
/* Estimates the output of a part that has just begun, from the fraction that it has written. */
void read_part_predict(const struct read_part *part, uint64_t written, uint64_t total);
/* The command has inserted this much text before all of its parts, if it has any. */
void read_parts_shift(const struct call *call, size_t bytes);
/* Keeps the output's buffer small, and reports its growth. A hook calls this after it has written
 * elements. */
void read_part_seal(struct read_part *part);

/* Returns an entry that shares the elements outside the collection's table, as they are now, or
 * NULL if there are none: `hold` in core/store/type.h. */
struct entry *read_part_hold(const struct read_part *part, const struct entry *entry);
/* Frees such an entry. */
void read_part_drop_entry(const struct read_part *part, struct entry *held);
/* Frees a large collection of the part's own, or buries it if that takes long. */
void read_part_drop(const struct read_part *part, const struct type *type, void *large);

#endif
