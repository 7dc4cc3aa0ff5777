#include "core/replication/digest_rounds.h"

#include "base/memory.h"
#include "base/option.h"
#include "base/random.h"
#include "core/store/image/digest_keys.h"

/* Bytes of a key that a verdict shows. */
#define KEY_SHOWN_BYTES_MAX ((size_t)64)

/* A digest with rows of its own. */
struct kept {
    struct message_digest digest;
    struct buffer rows;
};

struct reported {
    unsigned char node_id[MESSAGE_NODE_ID_BYTES];
    struct kept copy;
};

/* A digest that was asked for, under its seed. */
struct place {
    bool is_used;
    bool has_own;
    bool asks;
    uint64_t seed;
    int64_t asked_ms; /* 0: not by this node's round */
    uint32_t reports;
    struct kept own;
    struct reported *reported; /* reports that are not compared yet; NULL: there are none */
    uint32_t reported_count;
    bool votes;       /* they are compared when so many replicas have reported */
    uint32_t awaited; /* ... as this */
    bool own_stands;  /* the vote is over, and did not go against this node's copy */
};

struct digest_rounds {
    struct digest_rounds_plan plan;
    struct random random;
    uint32_t next_slot; /* of the round */
    int64_t round_ms;   /* when it began; 0: none is under way */
    int64_t period_ms;

    struct slot_set doubtful; /* a vote on them was open */
    struct slot_set suspects;
    uint32_t suspects_count;
    uint32_t suspect_next; /* slot from which the next one is looked for */
    int64_t suspect_ms;    /* when the last one was asked for ... */
    uint64_t suspect_seed; /* ... and its seed, until the copies have voted; 0: they have */

    struct place places[DIGEST_ROUNDS_OPEN_MAX];
    uint64_t places_count; /* that were ever used */
    struct digest_figures figures;
};

struct digest_rounds *digest_rounds_new(const struct digest_rounds_plan *plan) {
    struct digest_rounds *rounds = memory_alloc_zeroed(sizeof(*rounds));
    rounds->plan = *plan;
    random_seed(&rounds->random, plan->seed);
    return rounds;
}

enum digest_duty digest_duty(bool is_primary, uint32_t replicas) {
    if (replicas == 0) {
        return DIGEST_DUTY_NONE;
    }
    return is_primary ? DIGEST_DUTY_ASK : DIGEST_DUTY_COMPARE;
}

/* ---- places ---- */

static void keep(struct kept *kept, const struct message_digest *digest) {
    kept->digest = *digest;
    buffer_append_span(&kept->rows, digest->rows);
    kept->digest.rows = buffer_span(&kept->rows);
}

static void reports_free(struct place *place) {
    for (uint32_t i = 0; i < place->reported_count; i++) {
        buffer_free(&place->reported[i].copy.rows);
    }
    memory_free(place->reported);
    place->reported = NULL;
    place->reported_count = 0;
}

static void place_free(struct place *place) {
    buffer_free(&place->own.rows);
    reports_free(place);
    *place = (struct place){.is_used = false};
}

void digest_rounds_free(struct digest_rounds *rounds) {
    if (rounds == NULL) {
        return;
    }
    for (size_t i = 0; i < DIGEST_ROUNDS_OPEN_MAX; i++) {
        place_free(&rounds->places[i]);
    }
    memory_free(rounds);
}

static bool has_rows(const struct place *place) {
    return place->own.rows.length > 0 ||
           (place->reported_count > 0 && place->reported[0].copy.rows.length > 0);
}

/* The n-th of the newest places: 0 is the last one that was used. */
static struct place *place_newest(struct digest_rounds *rounds, uint64_t n) {
    return &rounds->places[(rounds->places_count - 1 - n) % DIGEST_ROUNDS_OPEN_MAX];
}

static uint64_t places_open(const struct digest_rounds *rounds) {
    return rounds->places_count < DIGEST_ROUNDS_OPEN_MAX ? rounds->places_count
                                                         : DIGEST_ROUNDS_OPEN_MAX;
}

/* Keys take memory: of those with some, the older ones are forgotten. */
static void places_forget(struct digest_rounds *rounds) {
    uint32_t count = 0;
    for (uint64_t i = 0; i < places_open(rounds); i++) {
        struct place *place = place_newest(rounds, i);
        count += has_rows(place);
        if (count > DIGEST_ROUNDS_KEYS_MAX) {
            place_free(place);
            count--;
        }
    }
}

/* The place of this seed; a new one if there is none. */
static struct place *place_of(struct digest_rounds *rounds, uint64_t seed) {
    for (uint64_t i = 0; i < places_open(rounds); i++) {
        struct place *place = place_newest(rounds, i);
        if (place->is_used && place->seed == seed) {
            return place;
        }
    }
    struct place *place = &rounds->places[rounds->places_count++ % DIGEST_ROUNDS_OPEN_MAX];
    place_free(place);
    place->is_used = true;
    place->seed = seed;
    return place;
}

/* ---- suspects ---- */

static void suspect_remove(struct digest_rounds *rounds, uint16_t slot) {
    if (slot_set_has(&rounds->suspects, slot)) {
        slot_set_remove(&rounds->suspects, slot);
        rounds->suspects_count--;
    }
}

static void suspect_add(struct digest_rounds *rounds, uint16_t slot) {
    if (!slot_set_has(&rounds->suspects, slot)) {
        slot_set_add(&rounds->suspects, slot);
        rounds->suspects_count++;
    }
}

/* ---- what is found ---- */

struct naming {
    struct buffer text;
    struct buffer rows;
    uint64_t count;
};

static void name_key(void *context, const struct digest_key *key,
                     enum digest_keys_difference difference) {
    struct naming *naming = context;
    digest_keys_add(&naming->rows, key);
    if (naming->count++ >= DIGEST_ROUNDS_NAMED_MAX) {
        return;
    }
    buffer_append_string(&naming->text, naming->count > 1 ? ", " : "");
    size_t shown = key->key.length < KEY_SHOWN_BYTES_MAX ? key->key.length : KEY_SHOWN_BYTES_MAX;
    option_quote(span_of(key->key.bytes, shown), &naming->text);
    if (shown < key->key.length) {
        buffer_append_string(&naming->text, "...");
    }
    buffer_format(&naming->text, " in database %u", key->database);
    if (difference != DIGEST_KEY_DIFFERS) {
        buffer_append_string(&naming->text, difference == DIGEST_KEY_ONLY_FIRST
                                                ? " (not on the replica)"
                                                : " (only on the replica)");
    }
}

/* What a verdict is about: this node's copy, and another one. */
static void judge(struct digest_rounds *rounds, enum digest_vote vote, const unsigned char *node_id,
                  const struct message_digest *own, const struct message_digest *theirs) {
    const unsigned char unknown = MESSAGE_DIGEST_INCOMPLETE;
    struct naming naming = {.text = BUFFER_EMPTY, .rows = BUFFER_EMPTY};
    bool is_known = (own->flags & theirs->flags & MESSAGE_DIGEST_KEYS) != 0 &&
                    ((own->flags | theirs->flags) & unknown) == 0 &&
                    digest_keys_compare(own->rows, theirs->rows, name_key, &naming) &&
                    naming.count > 0; /* Else the sums do not fit the keys. */
    struct digest_verdict verdict = {
        .vote = vote,
        .node_id = node_id,
        .slot = own->slot,
        .keys = is_known ? naming.count : 0,
        .keys_are_known = is_known,
        .keys_named = is_known ? buffer_span(&naming.text) : span_of("", 0),
        .rows = is_known ? buffer_span(&naming.rows) : span_of("", 0),
    };
    rounds->figures.differences++;
    rounds->figures.keys += verdict.keys;
    rounds->plan.differs(rounds->plan.context, &verdict);
    buffer_free(&naming.text);
    buffer_free(&naming.rows);
}

static bool is_same(const struct message_digest *own, const struct message_digest *theirs) {
    return own->sum == theirs->sum && own->keys == theirs->keys;
}

/* Compares a report outside a vote. A replica that has missed the vote is repaired at once, because
 * it might miss every further vote, too. */
static void compare(struct digest_rounds *rounds, const struct place *place,
                    const unsigned char *node_id, const struct message_digest *theirs) {
    const struct message_digest *own = &place->own.digest;
    if (((own->flags | theirs->flags) & MESSAGE_DIGEST_SKIPPED) != 0 || own->slot != theirs->slot) {
        rounds->figures.skipped++;
        return;
    }
    rounds->figures.compared++;
    if (is_same(own, theirs)) {
        return;
    }
    if (place->asks && !place->own_stands) {
        suspect_add(rounds, own->slot);
    } else {
        judge(rounds, DIGEST_VOTE_OPEN, node_id, own, theirs);
    }
}

/* ---- votes ---- */

/* The own copy and those that could be computed. Answers how many. */
static size_t copies_list(struct digest_rounds *rounds, const struct place *place,
                          struct digest_copy *copies, const struct reported **reported) {
    const struct message_digest *own = &place->own.digest;
    size_t count = 1;
    copies[0] = (struct digest_copy){.sum = own->sum, .keys = own->keys};
    for (uint32_t i = 0; i < place->reported_count; i++) {
        const struct message_digest *theirs = &place->reported[i].copy.digest;
        if (((own->flags | theirs->flags) & MESSAGE_DIGEST_SKIPPED) != 0 ||
            own->slot != theirs->slot) {
            rounds->figures.skipped++;
            continue;
        }
        reported[count] = &place->reported[i];
        copies[count++] = (struct digest_copy){.sum = theirs->sum, .keys = theirs->keys};
    }
    return count;
}

static void vote(struct digest_rounds *rounds, struct place *place) {
    const struct message_digest *own = &place->own.digest;
    struct digest_copy copies[1 + DIGEST_ROUNDS_REPORTS_MAX];
    const struct reported *reported[1 + DIGEST_ROUNDS_REPORTS_MAX];
    size_t count = copies_list(rounds, place, copies, reported);
    struct digest_outcome outcome = digest_vote(copies, count);
    rounds->suspect_seed = rounds->suspect_seed == place->seed ? 0 : rounds->suspect_seed;
    place->votes = false;
    if (count == 1) {
        return; /* The slot stays suspect. */
    }
    rounds->figures.compared += count - 1;
    if (outcome.vote == DIGEST_VOTE_OTHERS) {
        const struct reported *right = reported[outcome.right];
        judge(rounds, outcome.vote, right->node_id, own, &right->copy.digest);
        return;
    }
    suspect_remove(rounds, own->slot);
    place->own_stands = true;
    if (outcome.vote == DIGEST_VOTE_OPEN) {
        slot_set_add(&rounds->doubtful, own->slot);
    } else if (slot_set_has(&rounds->doubtful, own->slot)) {
        outcome.vote = DIGEST_VOTE_OPEN;
    }
    for (size_t i = 1; i < count; i++) {
        if (!is_same(own, &reported[i]->copy.digest)) {
            judge(rounds, outcome.vote, reported[i]->node_id, own, &reported[i]->copy.digest);
        }
    }
}

static void settle(struct digest_rounds *rounds, struct place *place) {
    if (!place->has_own || (place->votes && place->reports < place->awaited) ||
        (place->votes && place->reported_count == 0)) {
        return;
    }
    if (place->votes) {
        vote(rounds, place);
    } else {
        for (uint32_t i = 0; i < place->reported_count; i++) {
            compare(rounds, place, place->reported[i].node_id, &place->reported[i].copy.digest);
        }
    }
    reports_free(place);
}

void digest_rounds_own(struct digest_rounds *rounds, const struct message_digest *digest,
                       bool asks) {
    struct place *place = place_of(rounds, digest->seed);
    if (place->has_own) {
        return;
    }
    keep(&place->own, digest);
    place->has_own = true;
    place->asks = asks;
    settle(rounds, place);
    places_forget(rounds);
}

void digest_rounds_report(struct digest_rounds *rounds,
                          const unsigned char node_id[MESSAGE_NODE_ID_BYTES],
                          const struct message_digest *digest) {
    place_of(rounds, digest->seed)->reports++;
    digest_rounds_report_unawaited(rounds, node_id, digest);
}

void digest_rounds_report_unawaited(struct digest_rounds *rounds,
                                    const unsigned char node_id[MESSAGE_NODE_ID_BYTES],
                                    const struct message_digest *digest) {
    struct place *place = place_of(rounds, digest->seed);
    if (place->reported_count == DIGEST_ROUNDS_REPORTS_MAX) {
        rounds->figures.skipped++;
        return;
    }
    if (place->reported == NULL) {
        place->reported =
            memory_alloc_zeroed(DIGEST_ROUNDS_REPORTS_MAX * sizeof(place->reported[0]));
    }
    struct reported *reported = &place->reported[place->reported_count++];
    memcpy(reported->node_id, node_id, MESSAGE_NODE_ID_BYTES);
    keep(&reported->copy, digest);
    settle(rounds, place);
    places_forget(rounds);
}

/* Some replicas have reported of the last suspect, and others may still: no other one is asked for.
 * Who has left, or does not report in time, has no vote. */
static bool vote_is_open(struct digest_rounds *rounds, const struct digest_pace *pace,
                         int64_t now_ms) {
    for (uint64_t i = 0; rounds->suspect_seed != 0 && i < places_open(rounds); i++) {
        struct place *place = place_newest(rounds, i);
        if (!place->is_used || place->seed != rounds->suspect_seed) {
            continue;
        }
        if (!place->has_own || place->reported_count == 0) {
            return false;
        }
        if (place->reports < pace->replicas &&
            now_ms - place->asked_ms < DIGEST_ROUNDS_PATIENCE_MS) {
            return true;
        }
        vote(rounds, place);
        reports_free(place);
        return false;
    }
    return false;
}

/* ---- what is asked for ---- */

static bool suspect_next(struct digest_rounds *rounds, const struct digest_pace *pace,
                         int64_t now_ms, uint16_t *slot) {
    if (vote_is_open(rounds, pace, now_ms) || rounds->suspects_count == 0 ||
        (rounds->suspect_ms != 0 && now_ms - rounds->suspect_ms < DIGEST_SUSPECT_MS)) {
        return false;
    }
    while (!slot_set_has(&rounds->suspects, (uint16_t)rounds->suspect_next)) {
        rounds->suspect_next = (rounds->suspect_next + 1) % SLOTS;
    }
    *slot = (uint16_t)rounds->suspect_next;
    rounds->suspect_next = (rounds->suspect_next + 1) % SLOTS;
    rounds->suspect_ms = now_ms;
    return true;
}

/* What was asked for some time ago still lacks reports. */
static bool awaits_reports(struct digest_rounds *rounds, const struct digest_pace *pace,
                           int64_t now_ms) {
    if (rounds->places_count < DIGEST_ROUNDS_AWAITED_MAX) {
        return false;
    }
    const struct place *place = place_newest(rounds, DIGEST_ROUNDS_AWAITED_MAX - 1);
    return place->asked_ms != 0 && place->reports < pace->replicas &&
           now_ms - place->asked_ms < DIGEST_ROUNDS_PATIENCE_MS;
}

/* Slots are spread evenly over the period. */
static bool round_next(struct digest_rounds *rounds, const struct digest_pace *pace, int64_t now_ms,
                       uint16_t *slot) {
    int64_t period_ms = pace->period_ms;
    if (period_ms <= 0) {
        rounds->round_ms = 0;
        rounds->next_slot = 0;
        return false;
    }
    if (rounds->next_slot == SLOTS) {
        rounds->next_slot = 0;
        rounds->round_ms = now_ms;
        rounds->figures.rounds++;
    }
    if (rounds->round_ms == 0 || rounds->period_ms != period_ms) {
        /* The round goes on at another speed. */
        rounds->period_ms = period_ms;
        rounds->round_ms = now_ms - (int64_t)((double)period_ms * rounds->next_slot / SLOTS);
    }
    double part = (double)(now_ms - rounds->round_ms) / (double)period_ms;
    if (part * SLOTS < (double)rounds->next_slot + 1 || awaits_reports(rounds, pace, now_ms)) {
        return false;
    }
    *slot = (uint16_t)rounds->next_slot++;
    return true;
}

bool digest_rounds_next(struct digest_rounds *rounds, const struct digest_pace *pace,
                        int64_t now_ms, struct digest_request *request) {
    request->has_keys = suspect_next(rounds, pace, now_ms, &request->slot);
    if (!request->has_keys && !round_next(rounds, pace, now_ms, &request->slot)) {
        return false;
    }
    request->seed = random_next(&rounds->random) | 1;
    struct place *place = place_of(rounds, request->seed);
    place->asked_ms = now_ms;
    place->votes = request->has_keys;
    place->awaited =
        pace->replicas < DIGEST_ROUNDS_REPORTS_MAX ? pace->replicas : DIGEST_ROUNDS_REPORTS_MAX;
    rounds->suspect_seed = request->has_keys ? request->seed : rounds->suspect_seed;
    rounds->figures.asked++;
    return true;
}

void digest_rounds_put_off(struct digest_rounds *rounds, const struct digest_request *request) {
    struct place *place = place_newest(rounds, 0);
    ASSERT(place->is_used && place->seed == request->seed);
    rounds->suspect_seed = request->has_keys ? 0 : rounds->suspect_seed;
    place_free(place);
    rounds->places_count--;
    rounds->figures.asked--;
    if (!request->has_keys) {
        rounds->next_slot = request->slot;
    }
}

void digest_rounds_figures(const struct digest_rounds *rounds, struct digest_figures *figures) {
    *figures = rounds->figures;
}
