/* Undo request: the arguments of a subcommand of UNDO that begins a job. Pure. */
#ifndef TARN_UNDO_UNDO_REQUEST_H
#define TARN_UNDO_UNDO_REQUEST_H

#include "core/undo/key_changes.h"
#include "core/undo/moment.h"

#define UNDO_WRONG_DATABASE "ERR DB index is out of range"

enum undo_kind { UNDO_HISTORY, UNDO_FIND, UNDO_DIFF, UNDO_APPLY, UNDO_EXPORT, UNDO_MARKS };

struct undo_request {
    enum undo_kind kind;
    struct moment_wish wish;  /* of a history: the time from which on it is read */
    struct key_choice choice; /* without its names. The patterns point into the arguments */
    bool has_slots;
    bool is_supplied;
    bool is_rdb;
    int64_t former_id; /* of the former log to read (node/snapshot/former_logs.h), or 0 */
    bool keeps_newer;
    bool is_only_damaged; /* also keeps the keys that the damage did not write */
    /* The end of the damage. With marks: the time up to which the marks are complete. */
    int64_t until_ms;
    struct span until_offsets; /* among the arguments, as are those of the wish */
    bool has_marks;
    struct span marks;                   /* core/undo/key_marks.h; among the arguments */
    struct span transactions;            /* of HISTORY; among the arguments */
    bool wants_libraries;                /* of FIND */
    bool wants_steps;                    /* of FIND */
    bool wants_key_changes;              /* of HISTORY */
    struct key_changes_wish key_changes; /* without its choice */
    const struct span *keys;             /* among the arguments */
    uint32_t keys_count;                 /* 0: keys are not chosen by their names */
};

/* args: those behind the subcommand. NULL, or the error for the client. */
const char *undo_request_parse(struct undo_request *request, enum undo_kind kind,
                               const struct span *args, uint32_t args_count);

#endif
