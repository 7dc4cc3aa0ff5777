#include "node/cluster/cluster_saveconfig.h"

#include "base/io/clock.h"
#include "base/io/write_check.h"
#include "base/memory.h"
#include "node/cluster/cluster_role.h"
#include "node/worker/request/blocked.h"
#include "node/worker/request/session.h"
#include "node/worker/running/blocking.h"
#include "node/worker/state/deadlines.h"

#include <errno.h>

/* As long as a site promotion waits for its test writes. */
#define TIMEOUT_MS 5000
#define POLL_MS 5

struct disk_wait {
    struct blocked blocked; /* its number is the ticket of the check */
    struct write_check *check;
    int64_t deadline_us;
};

/* Whether the check has finished or timed out. Also schedules the next poll. */
static bool is_over(const struct connection *connection, const struct blocked *blocked) {
    const struct disk_wait *wait = (const struct disk_wait *)blocked;
    const int64_t now_us = clock_monotonic_us();
    deadlines_add(connection->home, now_us + POLL_MS * US_PER_MS);
    return write_check_poll(wait->check, blocked->number) != -EINPROGRESS ||
           now_us >= wait->deadline_us;
}

/* Replies with the result of the check. The error begins like that of Redis. */
static void answer(struct connection *connection, const struct blocked *blocked) {
    const int error = write_check_poll(((const struct disk_wait *)blocked)->check, blocked->number);
    if (error == 0) {
        reply_ok(&connection->reply);
    } else {
        reply_error_format(&connection->reply, "ERR error saving the cluster node config: %s",
                           error == -EINPROGRESS ? "The disk is not responding" : strerror(-error));
    }
}

static const struct blocking_kind disk_wait_kind = {
    .is_there = is_over, .answer = answer, .release = blocking_free};

void cluster_saveconfig(struct session *session, const struct cluster_seat *seat) {
    if (!blocking_is_possible(session)) {
        reply_ok(session->reply);
        return;
    }
    struct disk_wait *wait = memory_alloc_zeroed(sizeof(*wait));
    wait->check = cluster_role_write_check(seat);
    wait->deadline_us = clock_monotonic_us() + TIMEOUT_MS * US_PER_MS;
    wait->blocked.kind = &disk_wait_kind;
    wait->blocked.number = write_check_request(wait->check);
    session->blocked = &wait->blocked;
}
