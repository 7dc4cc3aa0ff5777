/* Primary log: the log of a running primary from a place on, read over a link
 * (core/replication/feed.h) as a replica does. It says of itself that it has written nothing, so no
 * write waits for it.
 *
 * Lifecycle: primary_log_open() or primary_log_open_first(), primary_log_read() as often as wanted,
 * primary_log_close() whatever was answered. What goes wrong is a sentence in the report of the
 * client's plan. Blocks. One owner, one thread.
 */
#ifndef TARN_TOOLS_PRIMARY_LOG_H
#define TARN_TOOLS_PRIMARY_LOG_H

#include "core/replication/lineage.h"
#include "tools/diverged_changes.h"
#include "tools/resp_client.h"

struct primary_log {
    struct resp_client client;
    uint32_t version; /* of message.h */
    uint64_t seed;    /* of the link's checksums */
    uint64_t position;
    uint64_t current_from; /* where the primary's current replication history begins */
    uint64_t length;       /* of the frame that is being read; 0: none is */
    int64_t time_ms;
    struct buffer content;
};

enum primary_log_reach {
    PRIMARY_LOG_HELD,    /* its log goes on from the place */
    PRIMARY_LOG_GONE,    /* the place was in its log, which is not held so far back any more, or it
                          * left that history before the place */
    PRIMARY_LOG_FOREIGN, /* its log has nothing to do with that history */
    PRIMARY_LOG_FAILED,
};

/* Anything but HELD: the report says why. */
enum primary_log_reach primary_log_open(struct primary_log *log,
                                        const struct resp_client_plan *plan,
                                        const struct lineage_part *place);
/* From the first position on that the primary's log has, as its INFO tells. */
bool primary_log_open_first(struct primary_log *log, const struct resp_client_plan *plan,
                            uint64_t first);
void primary_log_close(struct primary_log *log);

typedef bool primary_log_frame(void *context, const struct diverged_frame *frame);

/* The frames up to this position, which the primary's log has come to or will. False: it broke, or
 * the function said so. */
bool primary_log_read(struct primary_log *log, uint64_t position, primary_log_frame *frame,
                      void *context);

#endif
