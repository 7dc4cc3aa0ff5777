/* Key changes: when and how some chosen keys have changed, by the effects in the log.
 *
 * The log has effects, and no commands. So a change is described by its keyspace event, and by the
 * commands that the row of its effect gives for an export (core/commands/log_export.h). A new kind
 * of effect needs no code here.
 *
 *  1. Consecutive effects of one group are one change if they have the same key and kind, and no
 *     two different events. So an HSET of many fields is one change.
 *  2. A rename is listed once, under the old name, if either name is chosen.
 *  3. A flush or swap of a chosen database is listed without a key, whichever keys it has met.
 *  4. The newest KEY_CHANGES_MAX changes are kept.
 *
 * Lifecycle: zeros and a wish; key_changes_add() for each effect, and key_changes_end_group()
 * behind each group; key_changes_free(). Thread: one at a time.
 */
#ifndef TARN_PAST_KEY_CHANGES_H
#define TARN_PAST_KEY_CHANGES_H

#include "core/commands/effect_codec.h"
#include "core/undo/key_choice.h"

#define KEY_CHANGES_MAX 10000
/* A longer name is cut. */
#define KEY_CHANGES_NAME_BYTES_MAX 1024

struct key_changes_wish {
    const struct key_choice *choice; /* its slots do not matter; needed only while effects come */
    int64_t last_ms;                 /* later changes are left out */
    enum event event;                /* only changes with this event; EVENT_NONE: all */
};

struct key_change {
    int64_t time_ms;   /* of its frame */
    uint64_t position; /* where its group begins: the moment before the change */
    uint64_t effects;
    uint32_t database;
    enum event event; /* or EVENT_NONE */
    bool has_key;
    struct buffer key;
    struct buffer text; /* the first effect as printable commands, shortened */
};

struct key_changes {
    struct key_changes_wish wish;
    struct key_change *ring; /* NULL, or KEY_CHANGES_MAX rows */
    uint64_t found;          /* so far, also those that newer changes have replaced */
    /* The change that further effects may join, without its texts. It is open if it has effects. */
    struct key_change open;
    struct effect_record first;
};

/* `position` is where the effect's group begins. The bytes of the record must stay until the group
 * has ended. */
void key_changes_add(struct key_changes *changes, int64_t time_ms,
                     const struct effect_record *record, uint64_t position);
void key_changes_end_group(struct key_changes *changes);

/* How many changes are kept. Index 0 is the oldest. */
size_t key_changes_count(const struct key_changes *changes);
const struct key_change *key_changes_at(const struct key_changes *changes, size_t index);
void key_changes_free(struct key_changes *changes);

#endif
