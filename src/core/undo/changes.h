/* Changes: the notes of large changes in a stretch of the log, and sums for each minute. The
 * same pass can list the changes of some keys (key_changes.h).
 *
 * A part of a cross-shard transaction shares its group with the decision, or with the deletion of
 * its prepared record. Either names the transaction, so a client can join the notes of all shards,
 * and ask for the parts that were too small to leave a note.
 *
 * Lifecycle: changes_read(), changes_free(). Thread: any; blocks.
 */
#ifndef TARN_PAST_CHANGES_H
#define TARN_PAST_CHANGES_H

#include "core/commands/note.h"
#include "core/transactions/promise.h"
#include "core/undo/key_changes.h"
#include "core/undo/past_files.h"

/* Of more notes or minutes, the newest ones are kept. The notes of small changes go first, so that
 * a program that often deletes a large collection does not hide a FLUSHALL. */
#define CHANGES_NOTES_MAX 10000
#define CHANGES_MINUTES_MAX 10080

struct changes_note {
    int64_t time_ms;   /* of its frame */
    uint64_t position; /* where its group begins: the moment before the change */
    struct note_change change;
    bool is_part; /* large only together with other shards' parts, if at all */
    bool has_transaction;
    struct promise_id transaction;
};

/* A key counts once for each command, script or transaction that changes it. A key that loses its
 * last element counts as written. Keys that a move of slots brings or takes count, too. */
struct changes_minute {
    int64_t begin_ms;
    uint64_t written;
    uint64_t removed; /* by commands, also by flushes */
    uint64_t expired;
    uint64_t evicted;
};

struct changes {
    struct changes_note *notes; /* oldest first; their text is owned */
    size_t notes_count;
    uint64_t notes_dropped;
    struct changes_minute *minutes; /* oldest first, without those in which nothing changed */
    size_t minutes_count;
    struct key_changes keys;
};

struct changes_wish {
    int64_t since_ms;
    /* IDs as promise_id_format() writes them, separated by commas. Each part of these transactions
     * that changed keys is listed, with empty texts if it has no note. */
    struct span transactions;
    struct key_changes_wish keys; /* without a choice, no changes of keys are listed */
};

/* Reads the frames of since_ms and later. False: a sentence is appended to the report, and nothing
 * is to be freed. */
bool changes_read(const struct past_files *files, const struct changes_wish *wish,
                  const struct past_pace *pace, struct changes *changes, struct buffer *report);
void changes_free(struct changes *changes);

#endif
