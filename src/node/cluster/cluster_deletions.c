#include "node/cluster/cluster_deletions.h"

#include "base/io/offload.h"
#include "base/logger.h"
#include "base/memory.h"
#include "core/cluster/member/decisions/config/member_deletions.h"
#include "core/cluster/member/member.h"
#include "node/config/config_users.h"
#include "node/config/parts.h"

#define POLL_PERIOD_MS 5

struct cluster_deletions {
    struct server *server;
    struct offload *reader;
    bool is_checking;
    uint64_t stepped_ms;
    /* The reader owns these fields during a check. */
    struct buffer batch; /* the deletions to check, and afterwards the needed ones */
    bool has_warned;
};

struct cluster_deletions *cluster_deletions_new(struct server *server) {
    struct cluster_deletions *deletions = memory_alloc_zeroed(sizeof(*deletions));
    deletions->server = server;
    deletions->reader = offload_new(THREAD_BACKGROUND);
    return deletions;
}

void cluster_deletions_free(struct cluster_deletions *deletions) {
    offload_free(deletions->reader);
    buffer_free(&deletions->batch);
    memory_free(deletions);
}

/* Reduces the batch to the users that are in CONFIGURED or in memory. Memory is checked after the
 * files, so that a user that ACL LOAD or ACL SAVE copies in the meantime is found. */
static void keep_defined(struct server *server, const struct users *configured,
                         struct buffer *batch) {
    struct buffer needed = BUFFER_EMPTY;
    struct fields fields = {.rest = buffer_span(batch)};
    mutex_lock(&server->users_mutex);
    for (struct override item; override_take(&fields, &item);) {
        if (users_find(configured, item.name) != NULL ||
            users_find(&server->hidden_users, item.name) != NULL ||
            users_find(&node_state(&server->node)->users, item.name) != NULL) {
            override_write(&item, &needed);
        }
    }
    mutex_unlock(&server->users_mutex);
    buffer_free(batch);
    *batch = needed;
}

/* Runs one check on the reader's thread. Logs an error only when it first occurs. */
static void check(void *argument) {
    struct cluster_deletions *deletions = argument;
    if (deletions->server->options->cluster.ignore_overrides) {
        return;
    }
    struct users configured;
    users_init(&configured);
    const bool is_read = config_users_scan(deletions->server->config, &configured);
    if (is_read) {
        keep_defined(deletions->server, &configured, &deletions->batch);
    } else if (!deletions->has_warned) {
        log_warning("Cannot purge deleted users from the cluster's overrides: this node's config "
                    "file or ACL file is unreadable, invalid or not a regular file. Check it with "
                    "tarn-server --check-config.");
    }
    deletions->has_warned = !is_read;
    users_free(&configured);
}

void cluster_deletions_step(struct cluster_deletions *deletions, struct member *member,
                            uint64_t now_ms) {
    deletions->stepped_ms = now_ms;
    if (deletions->is_checking && offload_wait(deletions->reader, 0)) {
        deletions->is_checking = false;
        member_deletions_checked(member, buffer_span(&deletions->batch), now_ms);
        buffer_free(&deletions->batch);
    }
    if (!deletions->is_checking && member_deletions_take_check(member, &deletions->batch)) {
        deletions->is_checking = true;
        offload_start(deletions->reader, check, deletions);
    }
}

uint64_t cluster_deletions_due_ms(const struct cluster_deletions *deletions) {
    return deletions->is_checking ? deletions->stepped_ms + POLL_PERIOD_MS : UINT64_MAX;
}
