#include "tools/diverged_replay.h"

#include "base/numbers.h"
#include "base/option.h"
#include "base/protocol/resp_command.h"
#include "tools/diverged_servers.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

struct replay {
    const struct diverged_replay_plan *plan;
    struct diverged_servers servers;
    uint64_t effects; /* that were written */
    uint64_t errors;  /* answers to commands */
};

/* Where a batch goes. */
struct target {
    struct diverged_server *server;
    bool asks; /* ASK sent it there */
};

enum outcome {
    OUTCOME_DONE,
    OUTCOME_CHANGED, /* others wrote to its keys meanwhile */
    OUTCOME_MOVED,   /* the slot has another owner */
    OUTCOME_ASK,     /* the key is on its way: the target is the one to ask */
    OUTCOME_LATER,   /* some of its keys are on their way, or nobody serves the slot */
    OUTCOME_FAILED,
};

__attribute__((format(printf, 2, 3))) static bool fail(const struct replay *replay,
                                                       const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    buffer_format_arguments(replay->plan->client.report, format, arguments);
    va_end(arguments);
    return false;
}

/* ---- looking ---- */

/* Keys of slots that went to another primary stay if that one's log does not reach back. */
static bool hold_unknown(struct replay *replay) {
    struct diverged_changes *changes = replay->plan->changes;
    bool is_looked_at = false;
    for (size_t i = 0; i < diverged_changes_keys(changes); i++) {
        struct diverged_key key;
        diverged_changes_key(changes, i, &key);
        const struct diverged_server *owner = diverged_servers_owner(&replay->servers, key.slot);
        bool has_moved = owner != NULL && !owner->is_successor;
        if (has_moved && !is_looked_at) {
            is_looked_at = true;
            if (!diverged_servers_look_at_all(&replay->servers)) {
                return false;
            }
        }
        if (owner == NULL) {
            diverged_changes_hold(changes, i, DIVERGED_UNSERVED);
        } else if (has_moved && !diverged_servers_know_all(&replay->servers)) {
            diverged_changes_hold(changes, i, DIVERGED_UNKNOWN);
        }
    }
    return true;
}

static bool look(struct replay *replay) {
    struct diverged_changes *changes = replay->plan->changes;
    if (!diverged_servers_look(&replay->servers, replay->servers.successor)) {
        return false;
    }
    if (replay->servers.is_cluster) {
        diverged_changes_hold_apart(changes);
        if (!hold_unknown(replay)) {
            return false;
        }
    }
    diverged_changes_choose(changes, replay->plan->by_time);
    return true;
}

/* ---- telling ---- */

static const char *const choice_texts[DIVERGED_CHOICES] = {
    [DIVERGED_UNWRITTEN] =
        "goes: can be restored, because the primary has not written this key since the divergence",
    [DIVERGED_NEWER] = "goes: can be restored, because the primary's write is older",
    [DIVERGED_WRITTEN] =
        "stays: skipped, because the primary has written this key since the divergence",
    [DIVERGED_OLDER] = "stays: skipped, because the primary's write is newer",
    [DIVERGED_PARTIAL] = "stays: skipped, because the saved write is a partial update of a value "
                         "that the primary has replaced",
    [DIVERGED_UNKNOWN] = "stays: skipped, because its slot has migrated and the other primaries no "
                         "longer have their WAL from the time of the divergence",
    [DIVERGED_UNSERVED] = "stays: skipped, because no reachable primary owns its slot",
    [DIVERGED_APART] = "stays: skipped, because it was renamed from or to a key in another slot",
    [DIVERGED_PROMISED] = "stays: skipped, because it was written by a cross-shard transaction "
                          "that the cluster aborted or retried",
};

static void tell(const struct replay *replay) {
    const struct diverged_changes *changes = replay->plan->changes;
    uint64_t counts[DIVERGED_CHOICES] = {0};
    uint64_t goes = 0;
    struct buffer quoted = BUFFER_EMPTY;
    for (size_t i = 0; i < diverged_changes_keys(changes); i++) {
        struct diverged_key key;
        diverged_changes_key(changes, i, &key);
        counts[key.choice]++;
        buffer_clear(&quoted);
        option_quote(key.key, &quoted);
        printf("database=%u key=%.*s effects=%" PRIu64 " %s\n", key.database, (int)quoted.length,
               quoted.bytes, key.effects, choice_texts[key.choice]);
    }
    buffer_free(&quoted);
    if (diverged_changes_flushes(changes) > 0) {
        printf("%" PRIu64
               " database flushes found: only keys named in the divergence files are deleted\n",
               diverged_changes_flushes(changes));
    }
    goes = counts[DIVERGED_UNWRITTEN] + counts[DIVERGED_NEWER];
    printf("%" PRIu64 " keys %s, %" PRIu64 " skipped\n", goes,
           replay->plan->writes ? "restored" : "would be restored (use --write to apply)",
           diverged_changes_keys(changes) - goes);
}

/* In a cluster as it goes, so that what was done is known if the next slot fails. */
static void tell_slot(const struct replay *replay, const struct diverged_batch *batch,
                      const struct diverged_server *server) {
    struct diverged_key key;
    diverged_changes_key(replay->plan->changes, batch->keys[0], &key);
    if (replay->servers.is_cluster) {
        printf("slot=%u keys=%zu restored to %s:%u\n", key.slot, batch->count, server->address.host,
               server->address.port);
    }
}

/* ---- answers ---- */

/* What an error means for the batch. Only a cluster's have other meanings than failure. */
static enum outcome outcome_of(struct replay *replay, struct target *target, struct span error) {
    const char *host = target->server->address.host;
    struct server_address address;
    if (primaries_redirect(error, "MOVED", host, &address)) {
        return OUTCOME_MOVED;
    }
    if (primaries_redirect(error, "ASK", host, &address)) {
        struct diverged_server *server = diverged_servers_at(&replay->servers, &address);
        target->server = server == NULL ? target->server : server;
        target->asks = server != NULL;
        return server == NULL ? OUTCOME_FAILED : OUTCOME_ASK;
    }
    static const char *const passing[] = {"TRYAGAIN ", "CLUSTERDOWN "};
    for (size_t i = 0; i < sizeof(passing) / sizeof(passing[0]); i++) {
        size_t length = strlen(passing[i]);
        if (error.length > length && memcmp(error.bytes, passing[i], length) == 0) {
            return OUTCOME_LATER;
        }
    }
    fail(replay, "%s:%u returned an error: %.*s", host, target->server->address.port,
         (int)error.length, error.bytes);
    return OUTCOME_FAILED;
}

/* The connection has answers to come that nobody waits for, and watches keys. */
static enum outcome leave(struct replay *replay, struct target *target, struct span error) {
    struct diverged_server *server = target->server;
    enum outcome outcome = outcome_of(replay, target, error);
    resp_client_close(&server->client);
    return outcome == OUTCOME_FAILED || diverged_servers_at(&replay->servers, &server->address)
               ? outcome
               : OUTCOME_FAILED;
}

/* ---- writing ---- */

static void append_command(struct buffer *out, const char *name, struct span argument) {
    resp_command_append(out, (struct span[]){span_of_string(name), argument}, 2);
}

static void append_asking(struct buffer *out, const struct target *target) {
    if (target->asks) {
        resp_command_append(out, &(struct span)SPAN_LITERAL("ASKING"), 1);
    }
}

static enum outcome watch(struct replay *replay, struct target *target,
                          const struct diverged_batch *batch) {
    struct buffer out = BUFFER_EMPTY;
    for (size_t i = 0; i < batch->count; i++) {
        struct diverged_key key;
        char number[NUMBER_TEXT_BYTES_MAX];
        diverged_changes_key(replay->plan->changes, batch->keys[i], &key);
        append_command(&out, "SELECT", span_of(number, number_format(number, key.database)));
        append_asking(&out, target);
        append_command(&out, "WATCH", key.key);
    }
    bool is_sent = resp_client_send(&target->server->client, buffer_span(&out));
    buffer_free(&out);
    size_t answers = batch->count * (target->asks ? 3 : 2);
    for (size_t i = 0; i < answers; i++) {
        struct resp_reply reply;
        if (!is_sent || !resp_client_read(&target->server->client, &reply)) {
            return OUTCOME_FAILED;
        }
        if (reply.kind == RESP_ERROR) {
            return leave(replay, target, reply.text);
        }
    }
    return OUTCOME_DONE;
}

/* Reads the replies up to the end of EXEC's reply, with all arrays inside that reply. */
static enum outcome read_exec(struct replay *replay, struct target *target) {
    struct resp_client *client = &target->server->client;
    struct resp_reply reply;
    do {
        if (!resp_client_read(client, &reply)) {
            return OUTCOME_FAILED;
        }
        if (reply.kind == RESP_ERROR) {
            return leave(replay, target, reply.text);
        }
    } while (reply.kind == RESP_STATUS);
    int64_t count = reply.kind == RESP_ARRAY ? reply.number : 0;
    enum outcome outcome = reply.kind == RESP_ARRAY ? OUTCOME_DONE : OUTCOME_CHANGED;
    for (int64_t i = 0; i < count; i++) {
        if (!resp_client_read(client, &reply)) {
            return OUTCOME_FAILED;
        }
        count += reply.kind == RESP_ARRAY ? reply.number : 0;
        if (reply.kind == RESP_ERROR) {
            replay->errors++;
            fprintf(stderr, "tarn-log: the primary returned an error: %.*s\n",
                    (int)reply.text.length, reply.text.bytes);
        }
    }
    return outcome;
}

static enum outcome batch_write(struct replay *replay, struct target *target,
                                const struct diverged_batch *batch) {
    struct buffer out = BUFFER_EMPTY;
    append_asking(&out, target);
    resp_command_append(&out, &(struct span)SPAN_LITERAL("MULTI"), 1);
    uint64_t effects = diverged_changes_commands(replay->plan->changes, batch, &out);
    resp_command_append(&out, &(struct span)SPAN_LITERAL("EXEC"), 1);
    struct diverged_server *server = target->server;
    bool is_sent = resp_client_send(&server->client, buffer_span(&out));
    buffer_free(&out);
    enum outcome outcome = is_sent ? read_exec(replay, target) : OUTCOME_FAILED;
    if (outcome == OUTCOME_DONE && effects > 0) {
        replay->effects += effects;
        diverged_changes_settle(replay->plan->changes, batch);
        tell_slot(replay, batch, server);
    }
    return outcome;
}

/* A key that is not where its slot was at the fork may have been written there. */
static bool hold_batch(struct replay *replay, const struct target *target,
                       const struct diverged_batch *batch) {
    if (target->server->is_successor) {
        return true;
    }
    if (!replay->servers.reads_all && !diverged_servers_look_at_all(&replay->servers)) {
        return false;
    }
    for (size_t i = 0; i < batch->count && !diverged_servers_know_all(&replay->servers); i++) {
        diverged_changes_hold(replay->plan->changes, batch->keys[i], DIVERGED_UNKNOWN);
    }
    return true;
}

static enum outcome batch_try(struct replay *replay, struct target *target,
                              const struct diverged_batch *batch) {
    enum outcome outcome = watch(replay, target, batch);
    if (outcome != OUTCOME_DONE) {
        return outcome;
    }
    if (!hold_batch(replay, target, batch) ||
        !diverged_servers_look(&replay->servers, target->server)) {
        return OUTCOME_FAILED;
    }
    diverged_changes_choose_batch(replay->plan->changes, batch, replay->plan->by_time);
    return batch_write(replay, target, batch);
}

/* ---- batches ---- */

static uint16_t slot_of(const struct replay *replay, const struct diverged_batch *batch) {
    struct diverged_key key;
    diverged_changes_key(replay->plan->changes, batch->keys[0], &key);
    return key.slot;
}

static void target_find(struct replay *replay, const struct diverged_batch *batch,
                        struct target *target) {
    struct diverged_server *owner =
        diverged_servers_owner(&replay->servers, slot_of(replay, batch));
    *target = (struct target){.server = owner == NULL ? replay->servers.successor : owner};
}

/* What is to be done before the next try. False: there is none. */
static bool prepare(struct replay *replay, enum outcome outcome, const struct diverged_batch *batch,
                    struct target *target) {
    switch (outcome) {
    case OUTCOME_CHANGED:
    case OUTCOME_ASK:
        return true;
    case OUTCOME_LATER:
        nanosleep(&(struct timespec){.tv_nsec = DIVERGED_PAUSE_MS * 1000000L}, NULL);
        break;
    case OUTCOME_MOVED:
        break;
    case OUTCOME_DONE:
    case OUTCOME_FAILED:
        return false;
    }
    if (!diverged_servers_ask(&replay->servers, target->server)) {
        return false;
    }
    target_find(replay, batch, target);
    return true;
}

/* *is_split: some of its keys are on their way to another primary: each group goes by itself. */
static bool batch_send(struct replay *replay, const struct diverged_batch *batch, bool *is_split) {
    struct target target;
    target_find(replay, batch, &target);
    for (int i = 0; i < DIVERGED_TRIES_MAX; i++) {
        enum outcome outcome = batch_try(replay, &target, batch);
        *is_split = batch->groups > 1 && (outcome == OUTCOME_ASK || outcome == OUTCOME_LATER);
        if (outcome == OUTCOME_DONE || *is_split) {
            return true;
        }
        if (!prepare(replay, outcome, batch, &target)) {
            return false;
        }
    }
    return fail(replay,
                "cannot replay slot %u: other clients keep modifying the same keys, or no node "
                "serves the slot",
                slot_of(replay, batch));
}

static bool write_batches(struct replay *replay) {
    const struct diverged_changes *changes = replay->plan->changes;
    enum diverged_extent extent = replay->servers.is_cluster ? DIVERGED_ONE_SLOT : DIVERGED_MANY;
    size_t split_end = 0; /* up to here each group goes by itself */
    for (size_t place = 0; place < diverged_changes_keys(changes);) {
        struct diverged_batch batch;
        bool is_split = false;
        diverged_changes_batch(changes, place, place < split_end ? DIVERGED_ONE_GROUP : extent,
                               &batch);
        bool is_sent = batch.count == 0 || batch_send(replay, &batch, &is_split);
        split_end = is_split ? batch.next : split_end;
        place = is_split ? place : batch.next;
        diverged_batch_free(&batch);
        if (!is_sent) {
            return false;
        }
    }
    return true;
}

static bool run(struct replay *replay) {
    if (!look(replay)) {
        return false;
    }
    if (!replay->plan->writes) {
        tell(replay);
        return true;
    }
    if (!write_batches(replay)) {
        printf("%" PRIu64
               " log records were written before an error occurred. Run the command again\n",
               replay->effects);
        return false;
    }
    tell(replay);
    printf("%" PRIu64 " log records were written\n", replay->effects);
    return replay->errors == 0 ||
           fail(replay, "the primary refused %" PRIu64 " commands", replay->errors);
}

bool diverged_replay(const struct diverged_replay_plan *plan) {
    struct replay replay = {
        .plan = plan,
        .servers = {.plan = plan->client, .fork = plan->fork, .changes = plan->changes},
    };
    bool is_done = diverged_servers_open(&replay.servers) && run(&replay);
    diverged_servers_close(&replay.servers);
    return is_done;
}
