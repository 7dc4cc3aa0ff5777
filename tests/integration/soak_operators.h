/* What operators do during a round, each in a thread: one moves slots, one changes options and
 * takes snapshots. Both go on through the faults.
 */
#ifndef TARN_TESTS_INTEGRATION_SOAK_OPERATORS_H
#define TARN_TESTS_INTEGRATION_SOAK_OPERATORS_H

#include "tests/integration/soak_round.h"

#define SOAK_MOVE_PAUSE_MS_MAX 200
#define SOAK_MIGRATE_TIMEOUT_MS 500
#define SOAK_MIGRATE_KEYS_MAX 12
#define SOAK_PIPELINE_STEPS 40
#define SOAK_BEATS_PER_SNAPSHOT 20

/* ---- moves ---- */

struct soak_mover {
    struct soak_actor *actor;
    struct soak_tag *tag;
    int source; /* shards */
    int target;
    int64_t healed_ns;      /* the last moment at which a fault lasted, or the move's begin */
    struct reply_text last; /* reply */
};

/* Pauses before another attempt. Once the faults are over, a move must come to its end. */
static inline void soak_mover_pause(struct soak_mover *mover) {
    if (!mover->actor->round->is_healed) {
        mover->healed_ns = soak_now_ns();
    }
    ck_assert_msg(soak_now_ns() - mover->healed_ns < SOAK_PATIENCE_MS * SOAK_NS_PER_MS,
                  "the move of slot %d does not end: %.200s", mover->tag->slot, mover->last.bytes);
    server_sleep_ms(soak_draw(&mover->actor->random,
                              SOAK_MOVE_PAUSE_MS_MAX / (mover->actor->round->is_healed ? 5 : 1)));
}

static inline int soak_mover_find(struct soak_mover *mover, int shard) {
    for (;; soak_mover_pause(mover)) {
        const int node =
            soak_find_primary(mover->actor->round->fleet, shard,
                              (unsigned)soak_draw(&mover->actor->random, SOAK_MEMBERS));
        if (node >= 0) {
            return node;
        }
    }
}

/* Asks the shard's primary. True: its reply begins with START. */
static inline bool soak_mover_ask(struct soak_mover *mover, int shard, struct soak_text request,
                                  const char *start) {
    mover->last = soak_ask(soak_plain(soak_mover_find(mover, shard)), request.text);
    return soak_begins(mover->last.bytes, start);
}

/* The target serves the slot without ASKING. */
static inline bool soak_mover_has_arrived(struct soak_mover *mover) {
    return soak_mover_ask(mover, mover->target, soak_format("EXISTS {%d}", mover->tag->name), ":");
}

/* A move that is still running refuses the next IMPORT. A move that has failed begins anew. */
static inline void soak_move_atomically(struct soak_mover *mover) {
    const int slot = mover->tag->slot;
    while (!soak_mover_has_arrived(mover)) {
        soak_mover_ask(mover, mover->target,
                       soak_format("CLUSTER MIGRATION IMPORT %d %d", slot, slot), "");
        soak_mover_pause(mover);
    }
}

/* Sends "SETSLOT slot VERB id" to a shard until it agrees. The ID is that of NAMED's primary. */
static inline void soak_mover_set_slot(struct soak_mover *mover, int shard, const char *verb,
                                       int named) {
    for (;; soak_mover_pause(mover)) {
        const char *id = mover->actor->round->fleet->ids[soak_mover_find(mover, named)].bytes;
        if (soak_mover_ask(mover, shard,
                           soak_format("CLUSTER SETSLOT %d %s %.40s", mover->tag->slot, verb, id),
                           "+OK")) {
            return;
        }
    }
}

/* Sends some keys to the target. False: the source has none left.
 *
 * After a timeout, MIGRATE's RESTORE may still reach the target much later. With REPLACE it would
 * then overwrite newer writes, as in Redis. So REPLACE is used only when the faults are over, and
 * with a timeout that never passes. */
static inline bool soak_mover_migrate(struct soak_mover *mover) {
    const struct soak_round *round = mover->actor->round;
    const bool is_healed = round->is_healed;
    const int count = is_healed || round->number >= SOAK_MIGRATE_KEYS_MAX ? SOAK_MIGRATE_KEYS_MAX
                                                                          : 1 + (int)round->number;
    if (!soak_mover_ask(mover, mover->source,
                        soak_format("CLUSTER GETKEYSINSLOT %d %d", mover->tag->slot, count), "[")) {
        return true;
    }
    if (strcmp(mover->last.bytes, "[]") == 0) {
        return false;
    }
    const struct reply_text keys = mover->last;
    const int target = soak_mover_find(mover, mover->target);
    const struct soak_text request =
        soak_format("MIGRATE 127.0.0.1%d %d \"\" 0 %ld%s KEYS %.*s", target, SOAK_TLS_PORT + target,
                    is_healed ? SOAK_PATIENCE_MS : SOAK_MIGRATE_TIMEOUT_MS,
                    is_healed ? " REPLACE" : "", (int)keys.length - 2, keys.bytes + 1);
    soak_mover_ask(mover, mover->source, request, "");
    soak_note(&round->fleet->journal, SOAK_DETAIL "MIGRATE %.100s to node %d: %.80s", keys.bytes,
              target, mover->last.bytes);
    /* A failover during SETSLOT can leave the mark at the target's former primary. */
    if (strstr(mover->last.bytes, "error: MOVED") != NULL) {
        soak_mover_set_slot(mover, mover->target, "IMPORTING", mover->source);
    }
    return true;
}

/* The steps of redis-cli. */
static inline void soak_move_key_by_key(struct soak_mover *mover) {
    soak_mover_set_slot(mover, mover->target, "IMPORTING", mover->source);
    soak_mover_set_slot(mover, mover->source, "MIGRATING", mover->target);
    do {
        soak_mover_pause(mover);
    } while (soak_mover_migrate(mover));
    soak_mover_set_slot(mover, mover->target, "NODE", mover->target);
    soak_mover_set_slot(mover, mover->source, "NODE", mover->target);
}

/* A tag that has not moved in this round, of the shard if it has one. */
static inline int soak_mover_choose(struct soak_actor *actor, const bool *has_moved, int shard) {
    const int first = soak_draw(&actor->random, SOAK_TAGS);
    int chosen = 0;
    for (int i = 0; i < SOAK_TAGS; i++) {
        const int index = (first + i) % SOAK_TAGS;
        if (!has_moved[index] && actor->round->tags->moving[index].shard == shard) {
            return index;
        }
        chosen = has_moved[index] ? chosen : index;
    }
    return chosen;
}

/* Moves slots out of the troubled shard and into it, in turn, until the faults are over. A slot
 * moves once in a round: an ASK that a client obeys two moves later would lose a write, as in
 * Redis. */
static inline void *soak_mover_main(void *context) {
    struct soak_actor *actor = context;
    struct soak_round *round = actor->round;
    const int turns = round->plan.move == SOAK_NO_MOVE ? 0 : SOAK_TAGS;
    bool has_moved[SOAK_TAGS] = {false};
    for (int turn = 0; turn < turns && !round->is_healed; turn++) {
        const int index = soak_mover_choose(actor, has_moved, (round->shard + turn) % SOAK_SHARDS);
        struct soak_tag *tag = &round->tags->moving[index];
        has_moved[index] = true;
        struct soak_mover mover = {.actor = actor,
                                   .tag = tag,
                                   .source = tag->shard,
                                   .target = (tag->shard + 1) % SOAK_SHARDS,
                                   .healed_ns = soak_now_ns()};
        soak_note(&round->fleet->journal, "slot %d of tag {%d} begins to move to shard %d",
                  tag->slot, tag->name, mover.target);
        if (round->plan.move == SOAK_ATOMIC) {
            soak_move_atomically(&mover);
        } else {
            soak_move_key_by_key(&mover);
        }
        tag->shard = mover.target;
        soak_note(&round->fleet->journal, "slot %d has moved", tag->slot);
    }
    return NULL;
}

/* ---- options ---- */

/* Sends CONFIG SET while the node is in the middle of another client's pipeline. A node that is
 * away is left out. */
static inline void soak_tuner_set(const struct soak_round *round, int node, const char *options,
                                  uint64_t pipeline_steps) {
    if (!soak_is_running(round->fleet, node)) {
        return;
    }
    struct soak_link admin;
    struct soak_link client;
    struct reply_text pipeline = {.length = 0};
    for (uint64_t step = 0; step < pipeline_steps; step++) {
        const struct soak_tag *tag =
            &round->tags->chains[soak_shard_of(node)][step % SOAK_CHAIN_KEYS];
        const struct soak_text requests =
            soak_format("INCR {%d}count\nECHO mark-%" PRIu64 "\nINFO cpu\n", tag->name, step);
        reply_text_append(&pipeline, requests.text, strlen(requests.text));
    }
    soak_link_open(&admin, soak_plain(node));
    soak_link_open(&client, soak_plain(node));
    soak_link_ask(&admin, "PING"); /* The node has accepted both connections. */
    soak_link_ask(&client, "PING");
    soak_link_send(&client, pipeline.bytes);
    const struct reply_text reply =
        soak_link_ask(&admin, soak_format("CONFIG SET %s", options).text);
    ck_assert_msg(admin.is_broken || strcmp(reply.bytes, "+OK") == 0,
                  "node %d answers CONFIG SET %s with '%.200s'", node, options, reply.bytes);
    for (uint64_t step = 0; step < pipeline_steps; step++) {
        soak_link_read(&client);
        soak_expect_mark(&client, step);
        soak_link_read(&client);
    }
    soak_link_close(&client);
    soak_link_close(&admin);
}

/* Changes one option of one node. None of these options takes a promise away. */
static inline void soak_tuner_change_one(struct soak_actor *actor) {
    static const struct {
        const char *name;
        const char *values[2];
    } options[] = {
        {"appendfsync", {"always", "everysec"}},
        {"write-quorum-timeout", {"500", "2000"}},
        {"tls-replication", {"no", "yes"}},
        {"tls-session-caching", {"no", "yes"}},
        {"tracking-table-max-keys", {"3", "1000000"}},
        {"notify-keyspace-events", {"KEA", "\"\""}},
        {"list-max-listpack-size", {"4", "-2"}},
        {"maxmemory-policy", {"allkeys-adaptive", "noeviction"}},
        {"maxmemory", {"1gb value-compression yes", "0 value-compression no"}},
        {"repl-backlog-size", {"16kb", "1mb"}},
        {"slowlog-log-slower-than", {"0", "10000"}},
        {"undo-window", {"1h", "0"}},
    };
    const int node = soak_draw(&actor->random, SOAK_NODES);
    const int row = soak_draw(&actor->random, UNIT_COUNT(options));
    /* A primary with "always" waits up to a second for a replica with "everysec", which would
     * distort the progress checks. */
    const struct soak_plan *plan = &actor->round->plan;
    if (!plan->is_brief && soak_plan_is_survivable(plan) &&
        strcmp(options[row].name, "appendfsync") == 0) {
        return;
    }
    const struct soak_text text =
        soak_format("%s %s", options[row].name, options[row].values[soak_draw(&actor->random, 2)]);
    soak_note(&actor->round->fleet->journal, SOAK_DETAIL "node %d: %s", node, text.text);
    soak_tuner_set(actor->round, node, text.text, SOAK_PIPELINE_STEPS);
}

/* Changes the quorum on all nodes, as an operator would: one node after the other. */
static inline void soak_tuner_change_quorum(struct soak_actor *actor, bool is_higher) {
    const struct soak_round *round = actor->round;
    const struct soak_text text =
        round->plan.quorum == SOAK_RAISED
            ? soak_format("write-quorum %d", is_higher ? 3 : 2)
            : soak_format("write-quorum %d write-quorum-timeout 50 cluster-replica-reads %s",
                          is_higher ? 2 : 1, soak_draw(&actor->random, 8) == 0 ? "lease" : "stale");
    soak_note(&round->fleet->journal, SOAK_DETAIL "all nodes: %s", text.text);
    const int first = soak_draw(&actor->random, SOAK_NODES);
    for (int i = 0; i < SOAK_NODES; i++) {
        const int node = (first + i) % SOAK_NODES;
        const bool has_load = is_higher && soak_shard_of(node) == round->shard;
        soak_tuner_set(round, node, text.text, has_load ? SOAK_PIPELINE_STEPS : 0);
    }
}

/* A snapshot makes a move wait, and a node that starts again loads it. */
static inline void soak_tuner_save(struct soak_actor *actor) {
    const int node = soak_draw(&actor->random, SOAK_NODES);
    if (soak_is_running(actor->round->fleet, node)) {
        soak_note(&actor->round->fleet->journal, SOAK_DETAIL "node %d: BGSAVE", node);
        soak_ask(soak_plain(node), "BGSAVE");
    }
}

static inline void *soak_tuner_main(void *context) {
    struct soak_actor *actor = context;
    for (int beat = 0; !actor->round->is_healed; beat++) {
        soak_sleep_until_beat();
        /* The lower quorum lasts longer: the cluster must agree on it before it counts. */
        if (soak_plan_changes_quorum(&actor->round->plan) && beat % 4 < 2) {
            soak_tuner_change_quorum(actor, beat % 4 == 0);
        }
        if (beat % 3 == 0) {
            soak_tuner_change_one(actor);
        }
        if (soak_draw(&actor->random, SOAK_BEATS_PER_SNAPSHOT) == 0) {
            soak_tuner_save(actor);
        }
    }
    return NULL;
}

#endif
