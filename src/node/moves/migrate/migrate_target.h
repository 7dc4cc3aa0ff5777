/* Migrate's targets: connections to other servers, which block their thread. Those that are not in
 * use are kept for a while, as redis-server keeps them: MIGRATE often comes again.
 *
 * A target is one thread's from migrate_target_take() to migrate_target_give(). Every wait ends
 * after its timeout, or soon after is_stopping.
 */
#ifndef TARN_MIGRATE_MIGRATE_TARGET_H
#define TARN_MIGRATE_MIGRATE_TARGET_H

#include "base/io/exchange.h"
#include "base/io/mutex.h"
#include "base/io/tls/tls.h"
#include "base/list.h"

#include <stdatomic.h>
#include <stdint.h>

/* As in Redis. */
#define MIGRATE_TARGETS_MAX 64
#define MIGRATE_TARGET_IDLE_MS 10000
/* Of one line of an answer: a longer one is no answer of ours. */
#define MIGRATE_LINE_BYTES_MAX ((size_t)16 * 1024)

struct migrate_targets {
    struct mutex mutex;
    struct list idle; /* who was used last, last */
    uint32_t idle_count;
    atomic_uint count; /* of connections, in use or not */
    const atomic_bool *is_stopping;
};

struct migrate_target {
    struct list link;
    struct migrate_targets *targets;
    char *name; /* "host:port" */
    struct exchange exchange;
    int64_t database; /* that is selected there, or -1 */
    int64_t used_ms;
    enum { TARGET_NOT_ASKED, TARGET_IS_VALKEY, TARGET_IS_OTHER } program;
    bool was_asked_for_info;
    bool has_refused_info; /* for the user that was logged in then */
    bool is_tarn;          /* as its INFO says */
};

void migrate_targets_init(struct migrate_targets *targets, const atomic_bool *is_stopping);
void migrate_targets_free(struct migrate_targets *targets);
/* Closes those that were idle too long. True: there are others. */
bool migrate_targets_sweep(struct migrate_targets *targets, int64_t now_ms);

enum migrate_connect { MIGRATE_CONNECTED, MIGRATE_UNREACHABLE, MIGRATE_REFUSED };

/* A kept connection, or a new one; plain if tls is NULL. host and port end with a zero. Unless
 * CONNECTED *target is NULL. */
enum migrate_connect migrate_target_take(struct migrate_targets *targets, struct tls *tls,
                                         const char *host, const char *port, int64_t timeout_ms,
                                         struct migrate_target **target);
/* Back among those that are kept; one that has answered more than it was asked is closed. */
void migrate_target_give(struct migrate_target *target, int64_t now_ms);
void migrate_target_close(struct migrate_target *target);

/* The next line of what the target answers, without its end; valid until the next call. With
 * `waits` false only of what has come. */
bool migrate_target_line(struct migrate_target *target, bool waits, struct span *line);
/* Waits for the text of a bulk reply, whose first line has said its length; valid until the next
 * call. False: it did not come. */
bool migrate_target_bulk(struct migrate_target *target, size_t length, struct span *text);

#endif
