/* Diverged changes: what divergence files hold, key by key, and what of it may go to the primary
 * that runs now.
 *
 *   files -> diverged_changes_add() -> _finish()
 *            the primary's log since the fork -> diverged_changes_seen() -> _choose() ->
 *            _commands()
 *
 * A key that the primary has not written since the fork is there as it was at the fork: so the
 * effects of the files, in their order, bring it to what the diverged history held. One that it has
 * written can only be replaced whole, by what an effect that says all of the value began: by time,
 * if it is asked for.
 *
 * diverged_seen.c says which records of the primaries count as writes. The writes of a cross-shard
 * transaction need evidence of its commit (diverged_transactions.h).
 *
 * Keys that were moved onto each other are a group: all of it goes, or nothing. A flush stands for
 * the deletion of those keys that the files name. Memory: about what the files hold. No I/O; one
 * owner, one thread at a time.
 */
#ifndef TARN_TOOLS_DIVERGED_CHANGES_H
#define TARN_TOOLS_DIVERGED_CHANGES_H

#include "base/buffer.h"
#include "base/span.h"
#include "core/store/database_set.h"
#include "core/store/slot_set.h"

#include <stddef.h>
#include <stdint.h>

enum diverged_choice {
    DIVERGED_UNWRITTEN, /* goes: the primary has not written it */
    DIVERGED_NEWER,     /* goes: the primary's last write is older, and all of the value is known */
    DIVERGED_WRITTEN,   /* stays: the primary has written it */
    DIVERGED_OLDER,     /* stays: the primary's last write is not older */
    DIVERGED_PARTIAL,   /* stays: newer, but only part of the value is known */
    DIVERGED_PROMISED,  /* stays: its transaction was aborted, or applied again */
    DIVERGED_EXPIRED,   /* stays: it would have expired with the saved writes too */
    DIVERGED_COPIED,    /* stays: only a slot migration wrote it */
    /* The remaining choices make a replay incomplete. diverged_report.c explains them. */
    DIVERGED_UNKNOWN,
    DIVERGED_UNORDERED,
    DIVERGED_FOREIGN,
    DIVERGED_LINKED,
    DIVERGED_APART,
    DIVERGED_IN_DOUBT,
    DIVERGED_SWAPPED,
    DIVERGED_BASELESS,
    DIVERGED_UNSERVED,
    DIVERGED_REFUSED,
    DIVERGED_UNTRIED,
    DIVERGED_UNCERTAIN,
    DIVERGED_CHOICES,
};

static inline bool diverged_is_restorable(enum diverged_choice choice) {
    return choice == DIVERGED_UNWRITTEN || choice == DIVERGED_NEWER;
}

struct diverged_key {
    struct span key;
    uint32_t database;
    uint16_t slot;
    uint64_t effects;
    int64_t time_ms; /* of the last one */
    enum diverged_choice choice;
};

/* The state of reading one cluster primary's WAL. Its owner sets is_successor and `owned`, and
 * frees `pending`. */
struct diverged_source {
    bool is_successor;
    bool has_note;
    struct slot_set slots;       /* of the shard, by its last slots note */
    struct slot_set owned;       /* by the topology */
    struct slot_set gained;      /* whose arrival the WAL shows */
    struct slot_set transferred; /* by transfer notes since the last slots note */
    struct buffer pending;
};

/* Returns the shard's slots at the end of the WAL that has been read. */
static inline const struct slot_set *diverged_source_slots(const struct diverged_source *source) {
    return source->has_note ? &source->slots : &source->owned;
}

/* Frames of either side. */
struct diverged_frame {
    struct span content;
    int64_t time_ms;
    bool is_elsewhere;              /* seen in the log of a primary that did not take over */
    bool is_current;                /* written since that primary's last promotion or restart */
    struct diverged_source *source; /* NULL for files, and outside a cluster */
};

struct diverged_changes;

struct diverged_changes *diverged_changes_new(void);
void diverged_changes_free(struct diverged_changes *changes);

/* The frames of the files, in order. False: one holds no effects; a sentence is appended. */
bool diverged_changes_add(struct diverged_changes *changes, const struct diverged_frame *frame,
                          struct buffer *report);
/* All have been added. */
void diverged_changes_finish(struct diverged_changes *changes);
/* Assigns the keys of unsharded databases to SLOT_ANCHOR. Before anything is seen. */
void diverged_changes_route(struct diverged_changes *changes, const struct database_set *sharded);
/* Takes a record batch of another shard's divergence as evidence about transactions. */
void diverged_changes_add_evidence(struct diverged_changes *changes, struct span content);
/* Keys in their order, by database and then by name; flushes that the files hold. */
size_t diverged_changes_keys(const struct diverged_changes *changes);
uint64_t diverged_changes_flushes(const struct diverged_changes *changes);
/* Whether the files contain a SWAPDB. */
bool diverged_changes_has_swap(const struct diverged_changes *changes);
void diverged_changes_key(const struct diverged_changes *changes, size_t index,
                          struct diverged_key *key);

/* The frames of the primary's log from the fork on. False: one holds no effects; a sentence is
 * appended. */
bool diverged_changes_seen(struct diverged_changes *changes, const struct diverged_frame *frame,
                           struct buffer *report);
/* The WAL has been read to its current end. */
void diverged_changes_seen_all(struct diverged_changes *changes, struct diverged_source *source);
/* The key, and its group, stay whatever is seen. */
void diverged_changes_hold(struct diverged_changes *changes, size_t index,
                           enum diverged_choice why);
/* Groups with keys on several shards stay. `owners` has a number for each slot. */
void diverged_changes_hold_apart(struct diverged_changes *changes, const uint16_t *owners);
/* Again after more has been seen. */
void diverged_changes_choose(struct diverged_changes *changes, bool by_time);

/* A batch: groups that go. Batches are numbered by places: the keys in the order of their slots. */
struct diverged_batch {
    size_t *keys; /* their indexes */
    size_t count;
    size_t groups;
    size_t next; /* the first place of the next batch; diverged_changes_keys(): there is none */
};
#define DIVERGED_BATCH_KEYS 1024
#define DIVERGED_BATCH_BYTES ((size_t)1024 * 1024)

struct diverged_limits {
    size_t groups_max;
    const uint16_t *owners; /* by slot; a batch has one owner. NULL: there is only one */
    bool is_one_slot;
};

void diverged_changes_batch(const struct diverged_changes *changes, size_t place,
                            const struct diverged_limits *limits, struct diverged_batch *batch);
/* As diverged_changes_choose(), of these keys only. */
void diverged_changes_choose_batch(struct diverged_changes *changes,
                                   const struct diverged_batch *batch, bool by_time);
/* The batch was written: what is seen of its keys from then on changes nothing. */
void diverged_changes_settle(struct diverged_changes *changes, const struct diverged_batch *batch);
/* Records why the key's group was not written, unless it is settled or skipped already. */
void diverged_changes_fail(struct diverged_changes *changes, size_t index,
                           enum diverged_choice why);
void diverged_batch_free(struct diverged_batch *batch);

struct diverged_commands {
    struct buffer bytes;
    size_t *keys; /* for each appended command, the index of its key */
    size_t count;
    size_t capacity;
    uint64_t effects;
};

/* Appends the commands for the batch's restorable keys, in the order of the files. They must run as
 * one transaction, which may start in any database. */
void diverged_changes_commands(struct diverged_changes *changes, const struct diverged_batch *batch,
                               struct diverged_commands *commands);
void diverged_commands_free(struct diverged_commands *commands);

#endif
