/* Denial log: the latest commands and logins that were refused, for ACL LOG, and the counts of all
 * of them, for INFO.
 *
 * Thread: any. A mutex guards the list.
 */
#ifndef TARN_WORKER_DENIAL_LOG_H
#define TARN_WORKER_DENIAL_LOG_H

#include "base/io/mutex.h"
#include "base/list.h"
#include "core/access/permit.h"
#include "node/worker/state/node.h"

#include <stdatomic.h>

/* An entry keeps so much of a key, a channel or a user's name. */
#define DENIAL_LOG_TEXT_BYTES_MAX ((size_t)4096)
/* A refusal only raises the count of an equal entry that is among the newest and not too old. */
#define DENIAL_LOG_MERGED_ENTRIES 10
#define DENIAL_LOG_MERGED_MS 60000

struct connection;
struct worker;

struct denial_note {
    enum denial_reason reason;
    struct span object;
    struct span user;
};

void denial_log_init(struct denial_log *log);
void denial_log_free(struct denial_log *log);

/* Counts a refusal and adds it to the node's log. WORKER has the connection. */
void denial_log_add(struct worker *worker, const struct connection *connection,
                    const struct denial_note *note);
/* The same for a login by HTTP from this address. COUNT_MAX is acllog-max-len. */
void denial_log_add_http(struct denial_log *log, struct span user, const char *address,
                         int64_t count_max);
/* Writes the reply of ACL LOG: the newest COUNT entries. */
void denial_log_reply(struct denial_log *log, int64_t count, struct reply *reply);
/* ACL LOG RESET. */
void denial_log_clear(struct denial_log *log);
/* CONFIG RESETSTAT. */
void denial_log_reset_totals(struct denial_log *log);

#endif
