/* The clients of a round. Each is a thread that stays with one node, whatever role the node has.
 * So a primary that was replaced, and a replica that is cut off, still get requests.
 *
 *   recorder  reads and writes registers and ledgers: alone, in transactions and in scripts
 *   cache     keeps registers until client tracking invalidates them
 *   chain     writes several slots in order at a primary, and looks for that order at a replica
 */
#ifndef TARN_TESTS_INTEGRATION_SOAK_CLIENTS_H
#define TARN_TESTS_INTEGRATION_SOAK_CLIENTS_H

#include "tests/integration/soak_round.h"

#define SOAK_PAUSE_MS_MAX 60
#define SOAK_BATCH_MAX 12
#define SOAK_BATCH_FIRST_MAX 5
#define SOAK_SILENCE_MS 300
#define SOAK_ASK_TIMEOUT_MS 1000
#define SOAK_CHAIN_STEPS_PER_BEAT 6
#define SOAK_CHAIN_STEPS_MAX 65536

/* ---- recorders ---- */

enum soak_way { SOAK_ALONE, SOAK_IN_MULTI, SOAK_IN_SCRIPT };

struct soak_request {
    struct soak_operation operation;
    enum soak_way way;
    uint64_t mark;
};

static inline struct soak_request soak_request_draw(struct soak_actor *actor) {
    static const enum soak_verb verbs[] = {SOAK_GET, SOAK_GET, SOAK_SET, SOAK_SET, SOAK_RPUSH};
    static const enum soak_way ways[] = {SOAK_ALONE, SOAK_ALONE, SOAK_IN_MULTI, SOAK_IN_SCRIPT};
    struct soak_request request = {.way = ways[soak_draw(&actor->random, UNIT_COUNT(ways))]};
    struct soak_operation *operation = &request.operation;
    operation->verb = verbs[soak_draw(&actor->random, UNIT_COUNT(verbs))];
    operation->key =
        soak_draw(&actor->random, operation->verb == SOAK_RPUSH ? SOAK_TAGS : SOAK_REGISTERS);
    operation->node = actor->node;
    return request;
}

/* Each attempt has a new value, also the one that follows an ASK. */
static inline void soak_request_send(struct soak_round *round, struct soak_link *link,
                                     struct soak_request *request) {
    struct soak_operation *operation = &request->operation;
    request->mark = operation->value = ++round->last_value;
    const bool is_read = operation->verb == SOAK_GET;
    const struct soak_text key =
        operation->verb == SOAK_RPUSH
            ? soak_ledger_name(&round->tags->moving[operation->key], round->number)
            : soak_register_name(round, operation->key);
    struct soak_text text =
        is_read ? soak_format("GET %s", key.text)
                : soak_format("%s %s %" PRIu64, operation->verb == SOAK_SET ? "SET" : "RPUSH",
                              key.text, operation->value);
    if (request->way == SOAK_IN_MULTI) {
        text = soak_format("MULTI\n%s\nEXEC", text.text);
    } else if (request->way == SOAK_IN_SCRIPT) {
        text = soak_format("%s return(redis.call(unpack(ARGV))) 1 %s %s",
                           is_read ? "EVAL_RO" : "EVAL", key.text, text.text);
    }
    operation->began_ns = soak_now_ns();
    soak_link_send(link, soak_format("%s\nECHO mark-%" PRIu64, text.text, request->mark).text);
}

/* The command's own reply, without the transaction around it. */
static inline struct reply_text soak_reply_read(struct soak_link *link, enum soak_way way) {
    struct reply_text reply = soak_link_read(link);
    if (way != SOAK_IN_MULTI) {
        return reply;
    }
    const struct reply_text queued = soak_link_read(link);
    reply = soak_link_read(link);
    if (reply.bytes[0] != '[') {
        return soak_begins(reply.bytes, "-EXECABORT") && queued.bytes[0] == '-' ? queued : reply;
    }
    struct reply_text inner = {.length = 0};
    reply_text_append(&inner, reply.bytes + 1, reply.length - 2);
    return inner;
}

/* After these errors a client library sends the command again, so it must not have run. */
static inline bool soak_is_refusal(const char *reply) {
    static const char *const refusals[] = {"-MOVED ",  "-ASK ",     "-TRYAGAIN",  "-CLUSTERDOWN",
                                           "-LOADING", "-READONLY", "-EXECABORT", "-PINNED"};
    for (size_t i = 0; i < UNIT_COUNT(refusals); i++) {
        if (soak_begins(reply, refusals[i])) {
            return true;
        }
    }
    return false;
}

/* Adds the operation to the record, with its reply. The reply must be of the command's type. */
static inline void soak_operation_end(struct soak_round *round, struct soak_operation *operation,
                                      const char *reply) {
    operation->ended_ns = soak_now_ns();
    snprintf(operation->reply, sizeof(operation->reply), "%.*s", SOAK_REPLY_KEPT_BYTES - 1, reply);
    bool fits = true;
    if (reply[0] == '\0' || reply[0] == '-') {
        operation->outcome = soak_is_refusal(reply) ? SOAK_REFUSED : SOAK_UNKNOWN;
    } else if (operation->verb == SOAK_GET) {
        const bool is_nil = strcmp(reply, "nil") == 0;
        fits = is_nil || reply[strspn(reply, "0123456789")] == '\0';
        operation->value = is_nil ? HISTORY_NOTHING : strtoull(reply, NULL, 10);
    } else if (operation->verb == SOAK_RPUSH) {
        fits = reply[0] == ':';
        operation->length = strtoull(reply + 1, NULL, 10);
    } else {
        fits = strcmp(reply, "+OK") == 0;
        round->written_ns[operation->key] = operation->began_ns;
    }
    ck_assert_msg(fits, "node %d gives the reply '%.200s' to another command", operation->node,
                  reply);
    soak_record_add(&round->record, operation);
}

static inline void soak_request_end(struct soak_round *round, struct soak_link *link,
                                    struct soak_request *request) {
    soak_operation_end(round, &request->operation, soak_reply_read(link, request->way).bytes);
    soak_expect_mark(link, request->mark);
}

/* Sends the request to the node that its ASK names. That node may be frozen. */
static inline void soak_request_follow(struct soak_round *round, const struct soak_request *asked) {
    const long port = strtol(strrchr(asked->operation.reply, ':') + 1, NULL, 10);
    const int node = (int)(port - (port < SOAK_TLS_PORT ? SOAK_PORT : SOAK_TLS_PORT));
    ck_assert_msg(node >= 0 && node < SOAK_NODES, "%s", asked->operation.reply);
    struct soak_request request = {
        .operation = {.verb = asked->operation.verb, .key = asked->operation.key, .node = node},
        .way = asked->way};
    struct soak_link link;
    soak_link_open(
        &link, (struct soak_address){.port = SOAK_PORT + node, .timeout_ms = SOAK_ASK_TIMEOUT_MS});
    soak_link_set(&link, "ASKING");
    soak_request_send(round, &link, &request);
    soak_request_end(round, &link, &request);
    soak_link_close(&link);
}

/* One pipeline. It grows while the node is silent, so a frozen node wakes up to requests that were
 * sent after its successor had confirmed writes. */
static inline void soak_recorder_step(struct soak_actor *actor, struct soak_link *link) {
    struct soak_request batch[SOAK_BATCH_MAX];
    const int first_count = 1 + soak_draw(&actor->random, SOAK_BATCH_FIRST_MAX);
    int count = 0;
    while (count < first_count ||
           (count < SOAK_BATCH_MAX && !soak_link_wait(link, SOAK_SILENCE_MS))) {
        batch[count] = soak_request_draw(actor);
        soak_request_send(actor->round, link, &batch[count++]);
    }
    for (int i = 0; i < count; i++) {
        soak_request_end(actor->round, link, &batch[i]);
    }
    for (int i = 0; i < count; i++) {
        if (soak_begins(batch[i].operation.reply, "-ASK ")) {
            soak_request_follow(actor->round, &batch[i]);
        }
    }
}

/* The recorders with TLS have quorums of their own, for writes and for reads. They never ask for
 * fewer copies than a failover counts on. */
static inline void *soak_recorder_main(void *context) {
    struct soak_actor *actor = context;
    const int copies = actor->round->plan.quorum == SOAK_RAISED ? 3 : 2;
    while (!actor->round->ends) {
        struct soak_link link;
        soak_actor_connect(actor, &link);
        if (actor->is_secure) {
            soak_link_set(&link,
                          soak_format("CLIENT QUORUM WRITE %d READ 2 TIMEOUT 700", copies).text);
        }
        while (!link.is_broken && !actor->round->ends) {
            soak_recorder_step(actor, &link);
            server_sleep_ms(soak_draw(&actor->random, SOAK_PAUSE_MS_MAX)); /* pacing */
        }
        soak_actor_disconnect(&link);
    }
    return NULL;
}

/* ---- caches ---- */

/* Drops the registers that the push names; all of them without a push. */
static inline void soak_cache_drop(const struct soak_actor *actor, const char *push) {
    const bool drops_all = push == NULL || strcmp(push, ">[invalidate nil]") == 0;
    for (int key = 0; key < SOAK_REGISTERS; key++) {
        if (drops_all || strstr(push, soak_register_name(actor->round, key).text) != NULL) {
            actor->round->cached_ns[actor->node][key] = 0;
        }
    }
}

/* Answers the reply, and obeys the invalidations that come before it. */
static inline struct reply_text soak_cache_ask(const struct soak_actor *actor,
                                               struct soak_link *link, const char *request) {
    actor->round->cache_asked_ns[actor->node] = soak_now_ns();
    struct reply_text reply = soak_link_ask(link, request);
    for (; reply.bytes[0] == '>'; reply = soak_link_read(link)) {
        actor->round->invalidations++;
        soak_cache_drop(actor, reply.bytes);
    }
    return reply;
}

/* Reads a register only if the cache lacks it: another read would hide a lost invalidation. */
static inline void soak_cache_step(struct soak_actor *actor, struct soak_link *link) {
    struct soak_round *round = actor->round;
    const int key = soak_draw(&actor->random, SOAK_REGISTERS);
    if (round->cached_ns[actor->node][key] != 0) {
        const struct reply_text reply = soak_cache_ask(actor, link, "PING");
        ck_assert_msg(link->is_broken || strcmp(reply.bytes, "+PONG") == 0 || reply.bytes[0] == '-',
                      "node %d answers PING with '%.200s'", actor->node, reply.bytes);
        return;
    }
    struct soak_operation read = {.key = key, .node = actor->node, .began_ns = soak_now_ns()};
    const struct soak_text request = soak_format("GET %s", soak_register_name(round, key).text);
    soak_operation_end(round, &read, soak_cache_ask(actor, link, request.text).bytes);
    /* With BCAST, a missing key could only be cached by listening on every primary. */
    if (read.outcome == SOAK_CONFIRMED && read.value != HISTORY_NOTHING) {
        round->cached_ns[actor->node][key] = read.ended_ns;
    }
}

static inline void *soak_cache_main(void *context) {
    struct soak_actor *actor = context;
    const bool is_broadcast = soak_draw(&actor->random, 3) == 0;
    while (!actor->round->ends) {
        struct soak_link link;
        soak_actor_connect(actor, &link);
        soak_link_set(&link, "HELLO 3");
        soak_link_set(&link, is_broadcast ? "CLIENT TRACKING on BCAST" : "CLIENT TRACKING on");
        while (!link.is_broken && !actor->round->ends) {
            soak_cache_step(actor, &link);
            server_sleep_ms(soak_draw(&actor->random, SOAK_PAUSE_MS_MAX / 2)); /* pacing */
        }
        soak_cache_drop(actor, NULL);
        soak_actor_disconnect(&link);
    }
    return NULL;
}

/* ---- chains ---- */

/* In each step, a primary's client sets all keys of that node's chain to the step's number, first
 * to last. So no copy may ever show a key ahead of the key before it. A step counts only if all of
 * its writes were confirmed, which may be known later than a replica shows them. */
struct soak_chain {
    struct soak_actor actor;
    uint64_t steps;
    bool is_confirmed[SOAK_CHAIN_STEPS_MAX];
    _Atomic int disordered_at[SOAK_CHAIN_STEPS_MAX]; /* 1 + the node that showed the step early */
    struct soak_chain *all;                          /* by node */
};

static inline struct soak_text soak_chain_name(const struct soak_round *round, int node, int key) {
    return soak_format("{%d}%" PRIu64 ":chain:%d",
                       round->tags->chains[soak_shard_of(node)][key].name, round->number, node);
}

/* One pipeline. INFO stops all workers, so its reply and the replies around it take another way
 * through the server. */
static inline void soak_chain_write(struct soak_chain *chain, struct soak_link *link) {
    const uint64_t first = chain->steps + 1;
    if (first + SOAK_CHAIN_STEPS_PER_BEAT > SOAK_CHAIN_STEPS_MAX) {
        return;
    }
    chain->steps += SOAK_CHAIN_STEPS_PER_BEAT;
    struct reply_text requests = {.length = 0};
    for (uint64_t step = first; step <= chain->steps; step++) {
        for (int key = 0; key < SOAK_CHAIN_KEYS; key++) {
            const struct soak_text set =
                soak_format("SET %s %" PRIu64 "\n",
                            soak_chain_name(chain->actor.round, chain->actor.node, key).text, step);
            reply_text_append(&requests, set.text, strlen(set.text));
        }
        const struct soak_text end = soak_format("INFO cpu\nECHO mark-%" PRIu64 "\n", step);
        reply_text_append(&requests, end.text, strlen(end.text));
    }
    soak_link_send(link, requests.bytes);
    for (uint64_t step = first; step <= chain->steps; step++) {
        chain->is_confirmed[step] = true;
        for (int key = 0; key < SOAK_CHAIN_KEYS; key++) {
            chain->is_confirmed[step] &= strcmp(soak_link_read(link).bytes, "+OK") == 0;
        }
        soak_link_read(link);
        soak_expect_mark(link, step);
    }
}

/* Reads the whole chain of another member with one command. */
static inline void soak_chain_read(const struct soak_chain *chain, struct soak_link *link,
                                   int writer) {
    struct soak_round *round = chain->actor.round;
    struct soak_text request = {"MGET"};
    for (int key = 0; key < SOAK_CHAIN_KEYS; key++) {
        request = soak_format("%s %s", request.text, soak_chain_name(round, writer, key).text);
    }
    const struct reply_text reply = soak_link_ask(link, request.text);
    if (reply.bytes[0] != '[') {
        return;
    }
    round->replica_reads++;
    uint64_t before = UINT64_MAX;
    for (const char *at = reply.bytes; at != NULL; at = strchr(at + 1, ' ')) {
        const uint64_t step = strtoull(at + 1, NULL, 10); /* nil counts as 0 */
        ck_assert_uint_lt(step, SOAK_CHAIN_STEPS_MAX);
        if (step > before) {
            soak_note(&round->fleet->journal,
                      SOAK_DETAIL "node %d shows the chain of node %d as %.100s", chain->actor.node,
                      writer, reply.bytes);
            chain->all[writer].disordered_at[step] = 1 + chain->actor.node;
        }
        before = step;
    }
}

static inline void *soak_chain_main(void *context) {
    struct soak_chain *chain = context;
    const struct soak_actor *actor = &chain->actor;
    while (!actor->round->ends) {
        struct soak_link link;
        soak_actor_connect(actor, &link);
        while (!link.is_broken && !actor->round->ends) {
            const struct reply_text role = soak_link_ask(&link, "ROLE");
            soak_sleep_until_beat();
            if (soak_begins(role.bytes, "[master")) {
                soak_chain_write(chain, &link);
                continue;
            }
            for (int i = 0; i < 2 * SOAK_CHAIN_STEPS_PER_BEAT; i++) {
                soak_chain_read(chain, &link, soak_sibling(actor->node, 1 + i % 2));
            }
        }
        soak_actor_disconnect(&link);
    }
    return NULL;
}

/* All chains' threads have ended. */
static inline void soak_chain_check(const struct soak_chain *chain) {
    for (uint64_t step = 1; step <= chain->steps; step++) {
        ck_assert_msg(!chain->is_confirmed[step] || chain->disordered_at[step] == 0,
                      "node %d has shown a write of step %" PRIu64
                      " of node %d's chain without the write before it",
                      chain->disordered_at[step] - 1, step, chain->actor.node);
    }
}

#endif
