/* Undo status: the reply of UNDO STATUS, and the lines about a job in the server's log. */
#ifndef TARN_UNDO_UNDO_STATUS_H
#define TARN_UNDO_UNDO_STATUS_H

#include "node/undo/undo_job.h"

/* The caller has the job's mutex. */
void undo_status_reply(const struct undo_job *job, struct reply *reply);

/* For an APPLY: who began it, and what it did. By the job's thread. */
void undo_status_log_begin(const struct undo_job *job);
void undo_status_log_end(struct undo_job *job);

#endif
