/* Tellers, the clients of the standalone ports. Each stays with one entry node, and transfers
 * amounts between accounts. An account consists of a balance, which starts at 0, and a ledger of
 * its transfers.
 *
 *   1. Every read of all balances finds a sum of 0.
 *   2. A transfer is in both of its ledgers or in neither, even if its outcome is unknown.
 *   3. Two ledgers list their common transfers in the same order.
 *   4. Each ledger agrees with the replies, as soak_record.h describes.
 *
 * Only the last invariant needs a write quorum.
 */
#ifndef TARN_TESTS_INTEGRATION_SOAK_ACCOUNTS_H
#define TARN_TESTS_INTEGRATION_SOAK_ACCOUNTS_H

#include "tests/integration/soak_clients.h"

/* Account N of the fixed accounts is on shard N % SOAK_SHARDS. The other accounts migrate. */
#define SOAK_FIXED_ACCOUNTS (2 * SOAK_SHARDS)
#define SOAK_ACCOUNTS_MAX (SOAK_FIXED_ACCOUNTS + SOAK_TAGS)
#define SOAK_AMOUNT_MAX 1000

#define SOAK_LUA_FIRST "redis.call('INCRBY',ARGV[1],ARGV[2]),redis.call('RPUSH',ARGV[3],ARGV[4])"
#define SOAK_LUA_SECOND "redis.call('INCRBY',ARGV[5],ARGV[6]),redis.call('RPUSH',ARGV[7],ARGV[8])"

/* One account's side of a transfer, as parts of requests. */
struct soak_posting {
    struct soak_text commands;
    struct soak_text keys;      /* of a script */
    struct soak_text arguments; /* of a script */
};

/* Returns the number of accounts that the round uses. */
static inline int soak_accounts_count(const struct soak_round *round) {
    return round->plan.migrates_accounts ? SOAK_ACCOUNTS_MAX : SOAK_FIXED_ACCOUNTS;
}

/* Accounts share their slots with the keys of other clients, which therefore meet slot locks. */
static inline const struct soak_tag *soak_account_tag(const struct soak_round *round, int account) {
    return account < SOAK_FIXED_ACCOUNTS
               ? &round->tags->chains[account % SOAK_SHARDS][account / SOAK_SHARDS]
               : &round->tags->moving[account - SOAK_FIXED_ACCOUNTS];
}

/* Returns the name of the account's "balance" or "transfers" key. */
static inline struct soak_text soak_account_key(const struct soak_round *round, int account,
                                                const char *suffix) {
    return soak_format("{%d}%" PRIu64 ":%s", soak_account_tag(round, account)->name, round->number,
                       suffix);
}

/* Builds the posting that performs the push, and adds the amount to the same account. */
static inline struct soak_posting soak_posting_make(const struct soak_round *round,
                                                    const struct soak_operation *push, int amount) {
    const struct soak_text balance = soak_account_key(round, push->key, "balance");
    const struct soak_text ledger = soak_account_key(round, push->key, "transfers");
    return (struct soak_posting){
        .commands = soak_format("INCRBY %s %d\nRPUSH %s %" PRIu64, balance.text, amount,
                                ledger.text, push->value),
        .keys = soak_format("%s %s", balance.text, ledger.text),
        .arguments =
            soak_format("%s %d %s %" PRIu64, balance.text, amount, ledger.text, push->value),
    };
}

/* Returns the EVAL that is equivalent to the posting's commands. */
static inline struct soak_text soak_posting_script(const struct soak_posting *posting) {
    return soak_format("EVAL return{" SOAK_LUA_FIRST "} 2 %s %s", posting->keys.text,
                       posting->arguments.text);
}

/* Returns the requests of a transfer, one per line. */
static inline struct soak_text soak_transfer_requests(struct soak_actor *actor, enum soak_step step,
                                                      const struct soak_operation pushes[2]) {
    const int amount = 1 + soak_draw(&actor->random, SOAK_AMOUNT_MAX);
    const struct soak_posting debit = soak_posting_make(actor->round, &pushes[0], -amount);
    const struct soak_posting credit = soak_posting_make(actor->round, &pushes[1], amount);
    if (step == SOAK_TRANSACTION) {
        return soak_format("MULTI\n%s\n%s\nEXEC", debit.commands.text, credit.commands.text);
    }
    if (step == SOAK_SCRIPTED_TRANSACTION) {
        const struct soak_text first =
            soak_draw(&actor->random, 2) == 0 ? debit.commands : soak_posting_script(&debit);
        return soak_format("MULTI\n%s\n%s\nEXEC", first.text, soak_posting_script(&credit).text);
    }
    const struct soak_text keys = actor->round->plan.has_undeclared_keys
                                      ? soak_format("2 %s", debit.keys.text)
                                      : soak_format("4 %s %s", debit.keys.text, credit.keys.text);
    return soak_format("EVAL return{" SOAK_LUA_FIRST "," SOAK_LUA_SECOND "} %s %s %s", keys.text,
                       debit.arguments.text, credit.arguments.text);
}

/* Chooses two accounts: of one shard for a script, and otherwise of both shards. A transaction with
 * a migrating account may or may not be cross-shard. */
static inline void soak_transfer_choose(struct soak_actor *actor, enum soak_step step,
                                        struct soak_operation pushes[2]) {
    const int distance =
        step == SOAK_SCRIPT ? SOAK_SHARDS : 1 + SOAK_SHARDS * soak_draw(&actor->random, 2);
    pushes[0].key = soak_draw(&actor->random, SOAK_FIXED_ACCOUNTS);
    pushes[1].key = (pushes[0].key + distance) % SOAK_FIXED_ACCOUNTS;
    if (step != SOAK_SCRIPT && actor->round->plan.migrates_accounts &&
        soak_draw(&actor->random, 2) == 0) {
        pushes[1].key = SOAK_FIXED_ACCOUNTS + soak_draw(&actor->random, SOAK_TAGS);
    }
}

/* Classifies a transfer's reply. A successful one has each account's balance and ledger length,
 * possibly in nested arrays; the lengths are stored in the pushes. */
static inline enum soak_outcome soak_transfer_parse(const char *reply,
                                                    struct soak_operation pushes[2]) {
    if (reply[0] == '\0' || reply[0] == '-') {
        return soak_is_refusal(reply) ? SOAK_REFUSED : SOAK_UNKNOWN;
    }
    /* As in Redis, one shard refuses each script of a transaction instead of the EXEC. */
    if (soak_begins(reply, "[-MISCONF") && strstr(reply, " -MISCONF") != NULL) {
        return SOAK_REFUSED;
    }
    const int found = sscanf(reply, "%*[[]:%*d :%" SCNu64 "%*[][ ]:%*d :%" SCNu64,
                             &pushes[0].length, &pushes[1].length);
    ck_assert_msg(found == 2, "node %d ran only part of transfer %" PRIu64 ": %.300s",
                  pushes[0].node, pushes[0].value, reply);
    return SOAK_CONFIRMED;
}

/* Runs and records one transfer. Returns its reply. */
static inline struct reply_text soak_transfer(struct soak_actor *actor, struct soak_link *link,
                                              enum soak_step step) {
    const struct soak_operation push = {.verb = SOAK_RPUSH,
                                        .node = actor->node,
                                        .value = ++actor->round->last_value,
                                        .began_ns = soak_now_ns()};
    struct soak_operation pushes[2] = {push, push};
    soak_transfer_choose(actor, step, pushes);
    const struct soak_text requests = soak_transfer_requests(actor, step, pushes);
    struct reply_text reply = soak_link_ask(link, requests.text);
    for (const char *at = requests.text; (at = strchr(at, '\n')) != NULL; at++) {
        reply = soak_link_read(link);
    }
    const enum soak_outcome outcome = soak_transfer_parse(reply.bytes, pushes);
    for (int i = 0; i < 2; i++) {
        pushes[i].outcome = outcome;
        pushes[i].ended_ns = soak_now_ns();
        snprintf(pushes[i].reply, sizeof(pushes[i].reply), "%.*s", SOAK_REPLY_KEPT_BYTES - 1,
                 reply.bytes);
        soak_record_add(&actor->round->transfers, &pushes[i]);
    }
    return reply;
}

/* Reads all balances with one command, and returns the reply. A wrong sum fails the test only at
 * the end of the round, when the ledgers can identify the transfer that caused it. */
static inline struct reply_text soak_audit(const struct soak_actor *actor, struct soak_link *link) {
    struct soak_round *round = actor->round;
    struct soak_text request = {"MGET"};
    for (int account = 0; account < soak_accounts_count(round); account++) {
        request =
            soak_format("%s %s", request.text, soak_account_key(round, account, "balance").text);
    }
    const struct reply_text reply = soak_link_ask(link, request.text);
    long long sum = 0;
    for (const char *at = reply.bytes; reply.bytes[0] == '[' && at != NULL;
         at = strchr(at + 1, ' ')) {
        sum += strtoll(at + 1, NULL, 10); /* nil counts as 0 */
    }
    if (sum != 0 && round->wrong_sums++ == 0) {
        soak_note(&round->fleet->journal, "node %d returns balances with a sum of %lld: %.200s",
                  actor->node, sum, reply.bytes);
    }
    return reply;
}

/* A client's thread. It repeats the steps in order, and journals the first of consecutive
 * errors. */
static inline void *soak_teller_main(void *context) {
    struct soak_actor *actor = context;
    struct soak_round *round = actor->round;
    bool was_served = true;
    for (int turn = actor->node; !round->ends;) {
        struct soak_link link;
        soak_link_open(&link, soak_standalone(round->fleet, actor->node, actor->is_secure));
        while (!link.is_broken && !round->ends) {
            const enum soak_step step = (enum soak_step)(turn++ % SOAK_STEPS);
            const int64_t began_ns = soak_now_ns();
            const struct reply_text reply =
                step == SOAK_AUDIT ? soak_audit(actor, &link) : soak_transfer(actor, &link, step);
            const bool is_served = reply.bytes[0] == '[';
            if (is_served) {
                round->served_ns[actor->node][step] = began_ns;
            } else if (was_served) {
                soak_note(&round->fleet->journal, SOAK_DETAIL "node %d fails a %s: %.150s",
                          actor->node, soak_step_name(step),
                          link.is_broken ? "disconnected" : reply.bytes);
            }
            was_served = is_served;
            server_sleep_ms(soak_draw(&actor->random, 2 * SOAK_PAUSE_MS_MAX)); /* pacing */
        }
        soak_actor_disconnect(&link);
    }
    return NULL;
}

#endif
