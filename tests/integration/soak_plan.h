/* The plan of one round of a soak: its faults, its move, and how its quorum changes. A plan follows
 * from the seed and the round's number. The first rounds are fixed scenes, so that a short run
 * meets each kind of trouble. The seed chooses their shards, nodes and moments. Later rounds are
 * drawn as a whole.
 */
#ifndef TARN_TESTS_INTEGRATION_SOAK_PLAN_H
#define TARN_TESTS_INTEGRATION_SOAK_PLAN_H

#include "tests/integration/soak_fleet.h"

#include "base/random.h"

#define SOAK_FAULTS_MAX 3

enum soak_harm {
    SOAK_NO_HARM,
    SOAK_KILL,
    SOAK_FREEZE,
    SOAK_TERMINATE,
    SOAK_ISOLATE,
    SOAK_DEAFEN,
    SOAK_MUTE,
    SOAK_CUT_DATA,
    SOAK_CUT_LINK,
    SOAK_CUT_ONE_WAY,
    SOAK_FAIL_OVER,
    SOAK_HARMS
};

/* As it is when the round begins. */
enum soak_role { SOAK_PRIMARY, SOAK_REPLICA, SOAK_LEADER, SOAK_ANY_NODE, SOAK_ROLES };

struct soak_fault {
    enum soak_harm harm;
    enum soak_role victim;
    enum soak_role peer; /* the other end of a single link */
};

enum soak_move { SOAK_NO_MOVE, SOAK_ATOMIC, SOAK_KEY_BY_KEY };

enum soak_quorum {
    SOAK_STEADY, /* 2 */
    SOAK_RAISED, /* changes between 2 and 3 */
    /* Changes between 1 and 2, and read leases come and go. Writes may be lost, and reads may be
     * stale. No slot moves, since the keys of earlier rounds must stay. */
    SOAK_LOOSE,
};

struct soak_plan {
    struct soak_fault faults[SOAK_FAULTS_MAX];
    enum soak_move move;
    enum soak_quorum quorum;
};

static inline int soak_draw(struct random *random, int bound) {
    return (int)random_below(random, (uint64_t)bound);
}

static inline struct soak_plan soak_plan_make(uint64_t round, struct random *random) {
    static const struct soak_plan scenes[] = {
        {.faults = {{.harm = SOAK_CUT_DATA}, {.harm = SOAK_KILL}}, .move = SOAK_KEY_BY_KEY},
        {.faults = {{.harm = SOAK_ISOLATE, .victim = SOAK_REPLICA}}, .move = SOAK_ATOMIC},
        {.faults = {{.harm = SOAK_CUT_DATA}}, .quorum = SOAK_LOOSE},
        {.faults = {{.harm = SOAK_FREEZE}}, .move = SOAK_ATOMIC},
        {.faults = {{.harm = SOAK_CUT_LINK, .peer = SOAK_LEADER}}, .move = SOAK_KEY_BY_KEY},
        {.faults = {{.harm = SOAK_CUT_DATA}}, .move = SOAK_ATOMIC},
        {.faults = {{.harm = SOAK_DEAFEN}}, .move = SOAK_ATOMIC},
        {.faults = {{.harm = SOAK_MUTE, .victim = SOAK_REPLICA}, {.harm = SOAK_TERMINATE}},
         .move = SOAK_ATOMIC,
         .quorum = SOAK_RAISED},
    };
    static const enum soak_quorum quorums[] = {SOAK_STEADY, SOAK_STEADY, SOAK_STEADY,
                                               SOAK_STEADY, SOAK_RAISED, SOAK_LOOSE};
    if (round < UNIT_COUNT(scenes)) {
        return scenes[round];
    }
    struct soak_plan plan = {.quorum = quorums[soak_draw(random, UNIT_COUNT(quorums))]};
    if (plan.quorum != SOAK_LOOSE) {
        plan.move = soak_draw(random, 2) == 0 ? SOAK_ATOMIC : SOAK_KEY_BY_KEY;
    }
    for (int i = soak_draw(random, SOAK_FAULTS_MAX); i >= 0; i--) {
        struct soak_fault *fault = &plan.faults[i];
        fault->harm = (enum soak_harm)(1 + soak_draw(random, SOAK_HARMS - 1));
        fault->victim = soak_draw(random, 3) == 0 ? SOAK_PRIMARY
                                                  : (enum soak_role)soak_draw(random, SOAK_ROLES);
        fault->peer = (enum soak_role)soak_draw(random, SOAK_ROLES);
    }
    return plan;
}

/* A single fault leaves most voters, and two members of each shard, in contact. So with a quorum of
 * 2, all shards must take writes while the fault lasts. */
static inline bool soak_plan_is_survivable(const struct soak_plan *plan) {
    return plan->quorum == SOAK_STEADY && plan->faults[1].harm == SOAK_NO_HARM;
}

static inline struct soak_text soak_plan_describe(const struct soak_plan *plan) {
    static const char *const moves[] = {"no move", "atomic moves", "moves key by key"};
    static const char *const quorums[] = {"2", "2 and 3", "1 and 2"};
    return soak_format("%s, write-quorum %s", moves[plan->move], quorums[plan->quorum]);
}

/* The nodes of a fault. */
struct soak_pair {
    int victim;
    int peer;
};

static inline void soak_cut_off(struct soak_pair pair, enum soak_harm harm) {
    const bool is_single = harm == SOAK_CUT_LINK || harm == SOAK_CUT_ONE_WAY;
    struct soak_cuts cuts = {.is_data_only = harm == SOAK_CUT_DATA};
    for (int other = 0; other < SOAK_NODES; other++) {
        /* The other shard stays in reach of a primary whose data links are cut. So the primary can
         * still move keys away, though its replicas do not learn of that. */
        const bool is_hit =
            other != pair.victim && (!is_single || other == pair.peer) &&
            (!cuts.is_data_only || soak_shard_of(other) == soak_shard_of(pair.victim));
        cuts.drops[pair.victim][other] = is_hit && harm != SOAK_DEAFEN;
        cuts.drops[other][pair.victim] = is_hit && harm != SOAK_MUTE && harm != SOAK_CUT_ONE_WAY;
    }
    soak_cut(&cuts);
}

/* The harm lasts until soak_heal(). */
static inline void soak_harm_do(struct soak_fleet *fleet, struct soak_pair pair,
                                enum soak_harm harm) {
    static const char *const texts[SOAK_HARMS] = {
        [SOAK_KILL] = "gets SIGKILL",
        [SOAK_FREEZE] = "gets SIGSTOP",
        [SOAK_TERMINATE] = "gets SIGTERM",
        [SOAK_ISOLATE] = "loses all links",
        [SOAK_DEAFEN] = "receives nothing",
        [SOAK_MUTE] = "sends nothing",
        [SOAK_CUT_DATA] = "loses the data links in its shard",
        [SOAK_CUT_LINK] = "loses its links with node",
        [SOAK_CUT_ONE_WAY] = "sends nothing to node",
        [SOAK_FAIL_OVER] = "gets CLUSTER FAILOVER",
    };
    if (harm == SOAK_KILL || harm == SOAK_FREEZE || harm == SOAK_TERMINATE) {
        soak_signal(fleet, pair.victim,
                    harm == SOAK_KILL ? SIGKILL : (harm == SOAK_FREEZE ? SIGSTOP : SIGTERM));
    } else if (harm == SOAK_FAIL_OVER) { /* A primary refuses the command. */
        soak_ask((struct soak_address){.port = SOAK_PORT + pair.victim, .timeout_ms = 100},
                 "CLUSTER FAILOVER");
    } else {
        soak_cut_off(pair, harm);
    }
    const bool has_peer = harm == SOAK_CUT_LINK || harm == SOAK_CUT_ONE_WAY;
    soak_note(&fleet->journal, "node %d %s%s", pair.victim, texts[harm],
              has_peer ? soak_format(" %d", pair.peer).text : "");
}

#endif
