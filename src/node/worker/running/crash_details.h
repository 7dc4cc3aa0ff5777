/* Describes a worker's running command and its client in a crash report. Each function is a
 * crash_describe (base/crash_context.h), whose comment names the type of its subject.
 */
#ifndef TARN_WORKER_CRASH_DETAILS_H
#define TARN_WORKER_CRASH_DETAILS_H

#include "base/crash_context.h"

/* struct connection: its blocked command or current request, and the client. */
void crash_details_request(struct fixed_text *text, const void *subject);
/* struct worker: the request that it is running, if any. This costs requests nothing. */
void crash_details_worker(struct fixed_text *text, const void *subject);
/* struct queued_command: a command within EXEC, a script or a cross-shard request. */
void crash_details_nested(struct fixed_text *text, const void *subject);
/* struct waiter: a blocked command that is being served, and its client. */
void crash_details_waiter(struct fixed_text *text, const void *subject);
/* struct node: the commands and clients of the long reads in progress. */
void crash_details_long_reads(struct fixed_text *text, const void *subject);

#endif
