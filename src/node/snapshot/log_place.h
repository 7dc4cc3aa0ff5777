/* Log place: in which history, and at which position, a log begins. Pure, but for the random id of
 * a new history.
 */
#ifndef TARN_SAVING_LOG_PLACE_H
#define TARN_SAVING_LOG_PLACE_H

#include "core/oplog/oplog.h"
#include "core/replication/message.h"

struct log_place {
    struct history_origin origin;
    uint64_t begin;
    bool is_continued; /* the history was there already */
};

/* Where the data stands. */
struct log_before {
    bool has_log; /* all changes are in it */
    struct history_origin origin;
    uint64_t end;
};

/* A log takes the place of another, or begins where none was on. A replica's goes on in its
 * primary's history, others in a new one. Changes that were made without a log are in none, so that
 * history has no parent. */
struct log_place log_place_next(const struct log_before *before, bool is_replica);
/* A replica's log goes on as its primary's plan says. False: the plan makes no sense. */
bool log_place_planned(const struct message_plan *plan, struct log_place *place);
/* After a start, behind what was recovered. The lineage ends in the recovered history, unless that
 * is none. goes_on: the node is a replica, or may be one. */
struct log_place log_place_recovered(const struct lineage *lineage, uint64_t end, bool goes_on);

/* Before a snapshot gets its name: the history in which it ends is to be on disk, since a start
 * looks for that in the log. A promotion writes it behind the next frames only. 0 or a negative
 * errno. Waits for the disk. */
int log_settle(struct oplog *log);

/* Sets what an opening needs to know of it. */
void log_place_set(const struct log_place *place, struct oplog_plan *plan);

#endif
