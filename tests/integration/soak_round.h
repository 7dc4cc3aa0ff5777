/* What the threads of one round share: its plan, its keys and its record.
 *
 * Each round has keys of its own, under the same few hash tags. The keys of earlier rounds stay,
 * and move with their slots.
 *
 *   {TAG}ROUND:register:N   two for each tag
 *   {TAG}ROUND:ledger       one for each tag
 *   {TAG}ROUND:chain:NODE   under other tags, whose slots never move
 *   {TAG}ROUND:balance      with {TAG}ROUND:transfers, an account; under both kinds of tags
 */
#ifndef TARN_TESTS_INTEGRATION_SOAK_ROUND_H
#define TARN_TESTS_INTEGRATION_SOAK_ROUND_H

#include "tests/integration/soak_plan.h"
#include "tests/integration/soak_record.h"

#define SOAK_TAGS 4
#define SOAK_REGISTERS (2 * SOAK_TAGS)
#define SOAK_CHAIN_KEYS 4
/* Pipelines and changes of options begin at the same beats, so that they meet. */
#define SOAK_BEAT_MS 100

/* The kinds of requests that clients send to the standalone ports. */
enum soak_step { SOAK_TRANSACTION, SOAK_SCRIPT, SOAK_SCRIPTED_TRANSACTION, SOAK_AUDIT, SOAK_STEPS };

struct soak_tag {
    int name;
    int slot;
    int shard; /* the owner. During a round only the mover uses it */
};

struct soak_tags {
    struct soak_tag moving[SOAK_TAGS];
    struct soak_tag chains[SOAK_SHARDS][SOAK_CHAIN_KEYS];
};

struct soak_round {
    struct soak_fleet *fleet;
    struct soak_tags *tags;
    uint64_t number;
    struct soak_plan plan;
    int shard; /* the one whose primary and replica the faults mean */
    struct soak_record record;
    struct soak_record transfers; /* two pushes each; the keys are account numbers */
    int64_t stall_ms_max;         /* the timeout of one progress check */
    _Atomic uint64_t wrong_sums;
    atomic_bool is_healed;
    atomic_bool ends;
    _Atomic uint64_t last_value;
    _Atomic uint64_t replica_reads;
    _Atomic uint64_t invalidations;
    /* When the register's latest confirmed write was sent. */
    _Atomic int64_t written_ns[SOAK_REGISTERS];
    /* When the cache at the node got the register's value; 0: the cache does not have it. */
    _Atomic int64_t cached_ns[SOAK_NODES][SOAK_REGISTERS];
    _Atomic int64_t cache_asked_ns[SOAK_NODES]; /* when the cache sent its latest request */
    /* When the latest successful request of each kind was sent to the node's standalone port. */
    _Atomic int64_t served_ns[SOAK_NODES][SOAK_STEPS];
};

/* One thread of a round. */
struct soak_actor {
    struct soak_round *round;
    pthread_t thread;
    struct random random;
    int node;
    bool is_secure;
};

/* Returns whether the node has a client at its standalone port. These clients wait for each other's
 * slot locks, so a brief round has only one per shard. */
static inline bool soak_has_teller(const struct soak_round *round, int node) {
    return !round->plan.is_brief || ((uint64_t)node + round->number) % SOAK_MEMBERS == 0;
}

/* Returns the step's name for messages. */
static inline const char *soak_step_name(enum soak_step step) {
    static const char *const names[SOAK_STEPS] = {"cross-shard transaction", "script",
                                                  "cross-shard transaction with scripts",
                                                  "cross-shard read"};
    return names[step];
}

/* Tags are numbers: the first ones that fall into each shard. */
static inline struct soak_tags soak_tags_find(void) {
    struct soak_tags tags;
    int name = 0;
    for (int i = 0; i < SOAK_TAGS + SOAK_SHARDS * SOAK_CHAIN_KEYS; i++) {
        const int chain = (i - SOAK_TAGS) / SOAK_SHARDS;
        struct soak_tag tag = {.shard = -1};
        while (tag.shard != i % SOAK_SHARDS) {
            tag.name = name++;
            const struct reply_text slot =
                soak_ask(soak_plain(0), soak_format("CLUSTER KEYSLOT %d", tag.name).text);
            ck_assert_msg(slot.bytes[0] == ':', "CLUSTER KEYSLOT: %s", slot.bytes);
            tag.slot = (int)strtol(slot.bytes + 1, NULL, 10);
            tag.shard = tag.slot / SOAK_SLOTS_PER_SHARD;
        }
        *(i < SOAK_TAGS ? &tags.moving[i] : &tags.chains[tag.shard][chain]) = tag;
    }
    return tags;
}

static inline struct soak_text soak_register_name(const struct soak_round *round, int key) {
    return soak_format("{%d}%" PRIu64 ":register:%d", round->tags->moving[key % SOAK_TAGS].name,
                       round->number, key);
}

static inline struct soak_text soak_ledger_name(const struct soak_tag *tag, uint64_t round) {
    return soak_format("{%d}%" PRIu64 ":ledger", tag->name, round);
}

static inline void soak_sleep_until_beat(void) {
    server_sleep_ms(SOAK_BEAT_MS - (long)(soak_now_ns() / SOAK_NS_PER_MS % SOAK_BEAT_MS));
}

static inline void soak_actor_connect(const struct soak_actor *actor, struct soak_link *link) {
    soak_link_open(link, actor->is_secure ? soak_secure(actor->round->fleet, actor->node)
                                          : soak_plain(actor->node));
    soak_link_set(link, "READONLY");
}

/* Closes the link. The pause keeps a client of a dead node from spinning. */
static inline void soak_actor_disconnect(struct soak_link *link) {
    soak_link_close(link);
    server_sleep_ms(link->is_broken ? SOAK_POLL_MS : 0);
}

/* Reads the reply to "ECHO mark-MARK". A mark follows each request of the clients, so a reply that
 * is missing, doubled or out of order puts another text in the mark's place. A node that cannot
 * serve may refuse the ECHO. */
static inline void soak_expect_mark(struct soak_link *link, uint64_t mark) {
    const struct reply_text got = soak_link_read(link);
    ck_assert_msg(link->is_broken || soak_begins(got.bytes, "-LOADING") ||
                      strcmp(got.bytes, soak_format("mark-%" PRIu64, mark).text) == 0,
                  "port %d answers ECHO mark-%" PRIu64 " with '%.200s'", link->address.port, mark,
                  got.bytes);
}

#endif
