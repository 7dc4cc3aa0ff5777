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
 * In a cluster a slot may have gone to another primary since. Its log tells of writes, too: there a
 * key that came by RESTORE, and was deleted at the primary that took over, has only moved.
 *
 * A group of the log that changes a record is part of a transaction over shards. The successor has
 * aborted that transaction or run it again. So its keys stay, with all their later changes.
 *
 * Keys that were moved onto each other are a group: all of it goes, or nothing. A flush stands for
 * the deletion of those keys that the files name. Memory: about what the files hold. No I/O; one
 * owner, one thread at a time.
 */
#ifndef TARN_TOOLS_DIVERGED_CHANGES_H
#define TARN_TOOLS_DIVERGED_CHANGES_H

#include "base/buffer.h"
#include "base/span.h"

#include <stddef.h>
#include <stdint.h>

enum diverged_choice {
    DIVERGED_UNWRITTEN, /* goes: the primary has not written it */
    DIVERGED_NEWER,     /* goes: the primary's last write is older, and all of the value is known */
    DIVERGED_WRITTEN,   /* stays: the primary has written it */
    DIVERGED_OLDER,     /* stays: the primary's last write is not older */
    DIVERGED_PARTIAL,   /* stays: newer, but only part of the value is known */
    DIVERGED_UNKNOWN,   /* stays: its slot went to a primary whose log begins later */
    DIVERGED_UNSERVED,  /* stays: no primary has its slot */
    DIVERGED_APART,     /* stays: renamed to another slot, which a cluster cannot do */
    DIVERGED_PROMISED,  /* stays: a transaction over shards wrote it, which the successor ends */
    DIVERGED_CHOICES,
};

struct diverged_key {
    struct span key;
    uint32_t database;
    uint16_t slot;
    uint64_t effects;
    int64_t time_ms;    /* of the last one */
    int64_t written_ms; /* of the primary's last write since the fork; 0: none */
    enum diverged_choice choice;
};

/* Frames of either side. */
struct diverged_frame {
    struct span content;
    int64_t time_ms;
    bool is_elsewhere; /* seen in the log of a primary that did not take over */
};

struct diverged_changes;

struct diverged_changes *diverged_changes_new(void);
void diverged_changes_free(struct diverged_changes *changes);

/* The frames of the files, in order. False: one holds no effects; a sentence is appended. */
bool diverged_changes_add(struct diverged_changes *changes, const struct diverged_frame *frame,
                          struct buffer *report);
/* All have been added. */
void diverged_changes_finish(struct diverged_changes *changes);
/* Keys in their order, by database and then by name; flushes that the files hold. */
size_t diverged_changes_keys(const struct diverged_changes *changes);
uint64_t diverged_changes_flushes(const struct diverged_changes *changes);
/* Databases were swapped: behind that, keys are not where the primary has them, and nothing of it
 * may go there. */
bool diverged_changes_has_swap(const struct diverged_changes *changes);
/* When the first of them was written; INT64_MAX: there are none. */
int64_t diverged_changes_begin_ms(const struct diverged_changes *changes);
void diverged_changes_key(const struct diverged_changes *changes, size_t index,
                          struct diverged_key *key);

/* The frames of the primary's log from the fork on. False: one holds no effects; a sentence is
 * appended. */
bool diverged_changes_seen(struct diverged_changes *changes, const struct diverged_frame *frame,
                           struct buffer *report);
/* The key, and its group, stay whatever is seen. */
void diverged_changes_hold(struct diverged_changes *changes, size_t index,
                           enum diverged_choice why);
/* Groups with keys of several slots stay. */
void diverged_changes_hold_apart(struct diverged_changes *changes);
/* Again after more has been seen. */
void diverged_changes_choose(struct diverged_changes *changes, bool by_time);

/* A batch: groups that go. Batches are numbered by places: the keys in the order of their slots. */
struct diverged_batch {
    size_t *keys; /* their indexes */
    size_t count;
    size_t groups;
    size_t next; /* the first place of the next batch; diverged_changes_keys(): there is none */
};
#define DIVERGED_BATCH_KEYS 256
#define DIVERGED_BATCH_BYTES ((size_t)1024 * 1024)

enum diverged_extent { DIVERGED_MANY, DIVERGED_ONE_SLOT, DIVERGED_ONE_GROUP };

void diverged_changes_batch(const struct diverged_changes *changes, size_t place,
                            enum diverged_extent extent, struct diverged_batch *batch);
/* As diverged_changes_choose(), of these keys only. */
void diverged_changes_choose_batch(struct diverged_changes *changes,
                                   const struct diverged_batch *batch, bool by_time);
/* The batch was written: what is seen of its keys from then on changes nothing. */
void diverged_changes_settle(struct diverged_changes *changes, const struct diverged_batch *batch);
void diverged_batch_free(struct diverged_batch *batch);
/* Appends the commands that bring the batch's keys to the primary, in the order of the files, for a
 * connection in any database. Keys of it that do not go any more are left out. Answers the
 * effects. */
uint64_t diverged_changes_commands(const struct diverged_changes *changes,
                                   const struct diverged_batch *batch, struct buffer *commands);

#endif
