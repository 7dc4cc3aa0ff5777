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
/* A slow disk is always busy, but each operation ends well within the node timeout. */
#define SOAK_SLOW_SYNC_US 200000
#define SOAK_SLOW_CALL_US 10000
/* The TLS certificates remain valid after a jump in either direction. */
#define SOAK_CLOCK_JUMP_SECONDS (6 * 3600)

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
    SOAK_CUT_SHARD,
    SOAK_CUT_DATA_LINK,
    SOAK_RESET_DATA_LINK,
    SOAK_HANG_SYNC,
    SOAK_HANG_WRITES,
    SOAK_HANG_DISK,
    SOAK_SLOW_DISK,
    SOAK_FILL_DISK,
    SOAK_FAIL_SNAPSHOT,
    SOAK_CLOCK_FORWARD,
    SOAK_CLOCK_BACK,
    SOAK_HARMS
};

/* As it is when the round begins. */
enum soak_role {
    SOAK_PRIMARY,
    SOAK_REPLICA,
    SOAK_LEADER,
    SOAK_OTHER_PRIMARY,
    SOAK_ANY_NODE,
    SOAK_ROLES
};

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
    SOAK_DEFAULTS, /* 1, without read leases. The limits of SOAK_LOOSE apply */
};

struct soak_plan {
    const char *name; /* only in soak_scenarios.h */
    struct soak_fault faults[SOAK_FAULTS_MAX];
    enum soak_move move;
    enum soak_quorum quorum;
    const char *appendfsync;  /* of all nodes; NULL: as the previous round left it */
    bool migrates_accounts;   /* transfers also use the slots that migrate */
    bool has_undeclared_keys; /* scripts declare only their first account */
    bool is_brief;            /* one transaction per node counts as progress, and ends the faults */
};

static inline int soak_draw(struct random *random, int bound) {
    return (int)random_below(random, (uint64_t)bound);
}

/* Returns the plan of a numbered round. */
static inline struct soak_plan soak_plan_make(uint64_t round, struct random *random) {
    static const struct soak_plan scenes[] = {
        {.faults = {{.harm = SOAK_CUT_DATA}, {.harm = SOAK_KILL}}, .move = SOAK_KEY_BY_KEY},
        {.faults = {{.harm = SOAK_CLOCK_BACK}, {.harm = SOAK_ISOLATE, .victim = SOAK_REPLICA}},
         .move = SOAK_ATOMIC},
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
        struct soak_plan plan = scenes[round];
        plan.is_brief = true;
        return plan;
    }
    struct soak_plan plan = {.quorum = quorums[soak_draw(random, UNIT_COUNT(quorums))]};
    if (plan.quorum != SOAK_LOOSE) {
        plan.move = soak_draw(random, 2) == 0 ? SOAK_ATOMIC : SOAK_KEY_BY_KEY;
        plan.migrates_accounts = soak_draw(random, 2) == 0;
    }
    plan.appendfsync = soak_draw(random, 2) == 0 ? "always" : "everysec";
    plan.has_undeclared_keys = soak_draw(random, 2) == 0;
    for (int i = soak_draw(random, SOAK_FAULTS_MAX); i >= 0; i--) {
        struct soak_fault *fault = &plan.faults[i];
        fault->harm = (enum soak_harm)(1 + soak_draw(random, SOAK_HARMS - 1));
        fault->victim = soak_draw(random, 3) == 0 ? SOAK_PRIMARY
                                                  : (enum soak_role)soak_draw(random, SOAK_ROLES);
        fault->peer = (enum soak_role)soak_draw(random, SOAK_ROLES);
    }
    return plan;
}

/* Returns whether a node must keep its role and its clients despite the harm. */
static inline bool soak_harm_is_benign(enum soak_harm harm) {
    return harm == SOAK_NO_HARM || harm == SOAK_SLOW_DISK || harm == SOAK_CLOCK_FORWARD ||
           harm == SOAK_CLOCK_BACK;
}

/* Returns whether the harm affects only the link between two nodes. */
static inline bool soak_harm_has_peer(enum soak_harm harm) {
    return harm == SOAK_CUT_LINK || harm == SOAK_CUT_ONE_WAY || harm == SOAK_CUT_DATA_LINK ||
           harm == SOAK_RESET_DATA_LINK;
}

/* Counts the faults that can justify a failover. */
static inline int soak_plan_count_failures(const struct soak_plan *plan) {
    int count = 0;
    for (int i = 0; i < SOAK_FAULTS_MAX; i++) {
        count += !soak_harm_is_benign(plan->faults[i].harm);
    }
    return count;
}

/* Returns whether write-quorum changes during the round. */
static inline bool soak_plan_changes_quorum(const struct soak_plan *plan) {
    return plan->quorum == SOAK_RAISED || plan->quorum == SOAK_LOOSE;
}

/* Returns whether acknowledged writes must survive, and reads must be linearizable. */
static inline bool soak_plan_is_durable(const struct soak_plan *plan) {
    return plan->quorum == SOAK_STEADY || plan->quorum == SOAK_RAISED;
}

/* A single failure leaves most voters, and two members of each shard, in contact. With a constant
 * quorum, all shards must therefore accept writes while the faults last. */
static inline bool soak_plan_is_survivable(const struct soak_plan *plan) {
    return !soak_plan_changes_quorum(plan) && soak_plan_count_failures(plan) <= 1;
}

/* Describes the plan for the journal, except for its faults. */
static inline struct soak_text soak_plan_describe(const struct soak_plan *plan) {
    static const char *const moves[] = {"no move", "atomic moves", "moves key by key"};
    static const char *const quorums[] = {"2", "2 and 3", "1 and 2", "1"};
    return soak_format("%s, write-quorum %s%s%s", moves[plan->move], quorums[plan->quorum],
                       plan->migrates_accounts ? ", migrating accounts" : "",
                       plan->has_undeclared_keys ? ", undeclared keys" : "");
}

/* The nodes of a fault. */
struct soak_pair {
    int victim;
    int peer;
};

/* Starts a network fault. */
static inline void soak_cut_off(struct soak_pair pair, enum soak_harm harm) {
    const bool is_single = soak_harm_has_peer(harm);
    const bool is_in_shard = harm == SOAK_CUT_DATA || harm == SOAK_CUT_SHARD;
    struct soak_cuts cuts = {.is_data_only = harm == SOAK_CUT_DATA || harm == SOAK_CUT_DATA_LINK ||
                                             harm == SOAK_RESET_DATA_LINK,
                             .resets = harm == SOAK_RESET_DATA_LINK};
    for (int other = 0; other < SOAK_NODES; other++) {
        /* The other shard stays in reach of a primary whose data links are cut. So the primary can
         * still move keys away, though its replicas do not learn of that. */
        const bool is_hit = other != pair.victim && (!is_single || other == pair.peer) &&
                            (!is_in_shard || soak_shard_of(other) == soak_shard_of(pair.victim));
        cuts.drops[pair.victim][other] = is_hit && harm != SOAK_DEAFEN;
        cuts.drops[other][pair.victim] = is_hit && harm != SOAK_MUTE && harm != SOAK_CUT_ONE_WAY;
    }
    soak_cut(&cuts);
}

/* Writes a whole WAL segment to the node's shard. The clients alone would take too long to use up
 * the preallocated space. */
static inline void soak_fill_segment(int node) {
    static const char *const keys[SOAK_SHARDS] = {"{b}filler", "{a}filler"};
    soak_ask((struct soak_address){.port = SOAK_STANDALONE_PORT + node,
                                   .timeout_ms = SOAK_PROBE_TIMEOUT_MS},
             soak_format("EVAL redis.call('SET',KEYS[1],string.rep('x',2^20)) 1 %s",
                         keys[soak_shard_of(node)])
                 .text);
}

/* Starts a disk fault. */
static inline void soak_harm_disk(const struct soak_fleet *fleet, int victim, enum soak_harm harm) {
    const struct server *node = &fleet->nodes[victim];
    struct injection *injection = injection_of(node);
    if (harm == SOAK_HANG_SYNC) {
        injection->calls[INJECTION_SYNC].stall = true;
    } else if (harm == SOAK_HANG_WRITES) {
        injection->calls[INJECTION_WRITE].stall = true;
        injection->calls[INJECTION_SYNC].stall = true;
        injection->calls[INJECTION_DIRECTORY].stall = true;
    } else if (harm == SOAK_HANG_DISK) {
        injection_hang_disk(node);
    } else if (harm == SOAK_FILL_DISK) {
        injection->is_full = true;
        soak_fill_segment(victim);
    } else if (harm == SOAK_FAIL_SNAPSHOT) {
        injection->is_full = true;
        soak_ask((struct soak_address){.port = node->port, .timeout_ms = SOAK_PROBE_TIMEOUT_MS},
                 "BGSAVE");
    } else {
        for (int kind = 0; kind < INJECTION_KINDS; kind++) {
            injection->calls[kind].delay_us =
                kind == INJECTION_SYNC ? SOAK_SLOW_SYNC_US : SOAK_SLOW_CALL_US;
        }
    }
}

/* Starts a fault of any kind. SIGTERM is never combined with a disk fault, because the node could
 * not save its final snapshot. */
static inline void soak_harm_start(struct soak_fleet *fleet, struct soak_pair pair,
                                   enum soak_harm harm) {
    const struct server *node = &fleet->nodes[pair.victim];
    switch (harm) {
    case SOAK_KILL:
    case SOAK_FREEZE:
        soak_signal(fleet, pair.victim, harm == SOAK_KILL ? SIGKILL : SIGSTOP);
        break;
    case SOAK_TERMINATE:
        injection_heal_disk(node);
        soak_signal(fleet, pair.victim, SIGTERM);
        break;
    case SOAK_FAIL_OVER: /* A primary refuses the command. */
        soak_ask((struct soak_address){.port = node->port, .timeout_ms = 100}, "CLUSTER FAILOVER");
        break;
    case SOAK_HANG_SYNC:
    case SOAK_HANG_WRITES:
    case SOAK_HANG_DISK:
    case SOAK_SLOW_DISK:
    case SOAK_FILL_DISK:
    case SOAK_FAIL_SNAPSHOT:
        if (soak_is_running(fleet, pair.victim)) {
            soak_harm_disk(fleet, pair.victim, harm);
        }
        break;
    case SOAK_CLOCK_FORWARD:
    case SOAK_CLOCK_BACK:
        injection_of(node)->clock_offset_seconds =
            harm == SOAK_CLOCK_FORWARD ? SOAK_CLOCK_JUMP_SECONDS : -SOAK_CLOCK_JUMP_SECONDS;
        break;
    default:
        soak_cut_off(pair, harm);
    }
}

/* Starts a fault and records it. It lasts until soak_heal(). */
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
        [SOAK_CUT_SHARD] = "loses all links in its shard",
        [SOAK_CUT_DATA_LINK] = "loses its data links with node",
        [SOAK_RESET_DATA_LINK] = "gets resets on its data links with node",
        [SOAK_HANG_SYNC] = "hangs in fsync",
        [SOAK_HANG_WRITES] = "hangs in all changes to files",
        [SOAK_HANG_DISK] = "hangs in all disk operations",
        [SOAK_SLOW_DISK] = "has a slow disk",
        [SOAK_FILL_DISK] = "has a full disk",
        [SOAK_FAIL_SNAPSHOT] = "has a full disk, and gets BGSAVE",
        [SOAK_CLOCK_FORWARD] = "has its clock set forward",
        [SOAK_CLOCK_BACK] = "has its clock set back",
    };
    soak_harm_start(fleet, pair, harm);
    const bool has_peer = soak_harm_has_peer(harm);
    fleet->is_impaired[pair.victim] |= !soak_harm_is_benign(harm) && harm != SOAK_FAIL_OVER;
    fleet->is_impaired[pair.peer] |= has_peer;
    soak_note(&fleet->journal, "node %d %s%s", pair.victim, texts[harm],
              has_peer ? soak_format(" %d", pair.peer).text : "");
}

#endif
