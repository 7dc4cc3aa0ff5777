#include "core/cluster/member/decisions/balance/balancer.h"

#include "base/memory.h"
#include "core/cluster/member/decisions/balance/balance_fit.h"
#include "core/cluster/member/decisions/balance/balance_gauge.h"
#include "core/cluster/member/decisions/balance/balance_schedule.h"

#include <stdio.h>

#define PERCENT (BALANCE_WHOLE / 100)
/* Once slots move, shards come within this part of the threshold. */
#define THRESHOLD_PART 4
/* A shard is busy a quarter above its share of the load, but never below a tenth of a processor. */
#define LOAD_TOLERANCE ((struct balance_tolerance){.begin = 2500, .end = 1250, .floor = 100000})
/* The thread that plans also sends the heartbeats. */
#define EFFORT_MAX 100000
/* The report names a primary whose figures have been missing for so many periods. */
#define MISSING_PERIODS 3
/* The largest size of a report without its list of moves. */
#define REPORT_HEAD_BYTES (32 + BALANCE_SENTENCE_BYTES)

static_assert(sizeof(BALANCER_AWAITS_DECISION) <= BALANCE_SENTENCE_BYTES, "it is one sentence");
static_assert(sizeof(BALANCER_AWAITS_CHOICE) <= BALANCE_SENTENCE_BYTES, "it is one sentence");

struct balancer {
    struct balance_settings settings;
    enum balance_state state;
    char sentence[BALANCE_SENTENCE_BYTES];
    bool lacks_capacity; /* the sentence says so */
    uint32_t uneven_periods;
    uint32_t missing_periods;
    uint32_t pause_periods;                                   /* that are left */
    uint32_t last_pause_periods;                              /* 0: the last move has succeeded */
    unsigned char begun[MAP_MOVES_RUNNING_MAX][MAP_ID_BYTES]; /* moves not known to have ended */
    uint32_t begun_count;
    uint8_t rests[SLOTS];                  /* periods for which each slot stays */
    enum balancer_bar bars[MAP_NODES_MAX]; /* of each shard */
    struct balance_gauge gauge;
    struct balance_problem problem;
    struct balance_schedule schedule;
};

__attribute__((format(printf, 3, 4))) static void
enter(struct balancer *balancer, enum balance_state state, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(balancer->sentence, sizeof(balancer->sentence), format, arguments);
    va_end(arguments);
    balancer->state = state;
    balancer->lacks_capacity = false;
    if (state != BALANCE_IS_SUGGESTED && state != BALANCE_IS_MOVING) {
        balancer->schedule.slot_count = 0;
        balancer->begun_count = 0;
    }
}

static void measure_anew(struct balancer *balancer) {
    enter(balancer, BALANCE_IS_WAITING, "Collecting load metrics from the shards");
    balancer->uneven_periods = 0;
}

/* Shards or weights have changed, so earlier plans say nothing about the next one. */
static void start_anew(struct balancer *balancer) {
    measure_anew(balancer);
    balancer->pause_periods = 0;
    memset(balancer->rests, 0, sizeof(balancer->rests));
}

static void follow(struct balancer *balancer, const struct map *map) {
    if (balance_gauge_follow(&balancer->gauge, map)) {
        start_anew(balancer);
    }
}

/* ---- lifecycle ---- */

struct balancer *balancer_new(const struct balance_settings *settings) {
    struct balancer *balancer = memory_alloc_zeroed(sizeof(*balancer));
    balancer_configure(balancer, settings);
    return balancer;
}

void balancer_free(struct balancer *balancer) {
    memory_free(balancer);
}

void balancer_configure(struct balancer *balancer, const struct balance_settings *settings) {
    const struct balance_settings *old = &balancer->settings;
    ASSERT(settings->mode != BALANCE_OFF);
    ASSERT(settings->moves_max > 0 && settings->moves_max <= MAP_MOVES_RUNNING_MAX);
    if (old->mode != settings->mode || old->threshold_percent != settings->threshold_percent ||
        old->moves_max != settings->moves_max || old->rate_max != settings->rate_max) {
        start_anew(balancer);
    }
    balancer->settings = *settings;
    uint32_t threshold = settings->threshold_percent * (uint32_t)PERCENT;
    balancer->problem.tolerances[BALANCE_SIZE] =
        (struct balance_tolerance){.begin = threshold, .end = threshold / THRESHOLD_PART};
    balancer->problem.tolerances[BALANCE_LOAD] = LOAD_TOLERANCE;
    balancer->problem.effort_max = EFFORT_MAX;
}

/* ---- measuring and planning ---- */

void balancer_take_figures(struct balancer *balancer, const struct map *map, uint16_t node,
                           struct balance_figures *figures) {
    follow(balancer, map);
    if (map_is_primary(map, node) &&
        balance_gauge_take(&balancer->gauge, map, map->nodes[node].shard, figures)) {
        start_anew(balancer);
    }
}

void balancer_wait(struct balancer *balancer, const char *sentence) {
    enter(balancer, BALANCE_IS_WAITING, "%s", sentence);
    balancer->uneven_periods = 0;
    balance_gauge_use(&balancer->gauge);
}

void balancer_bar(struct balancer *balancer, const struct map *map, const enum balancer_bar *bars) {
    size_t size_bytes = map->shards_count * sizeof(*bars);
    if (memcmp(balancer->bars, bars, size_bytes) != 0) {
        memcpy(balancer->bars, bars, size_bytes);
        start_anew(balancer);
    }
}

/* Takes the barred shards and their slots out of the problem. A shard of weight 0 is still drained.
 * Returns one of the shards that were taken out, or MAP_NOBODY. A shard that waits for the
 * operator's decision takes precedence. */
static uint16_t leave_out_barred(struct balancer *balancer) {
    struct balance_problem *problem = &balancer->problem;
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        uint16_t shard = problem->slots[slot].holder;
        if (shard != MAP_NOBODY && balancer->bars[shard] != BALANCER_NOT_BARRED &&
            problem->holders[shard].weight > 0) {
            problem->slots[slot].holder = MAP_NOBODY;
        }
    }
    uint16_t barred = MAP_NOBODY;
    for (uint16_t shard = 0; shard < problem->holder_count; shard++) {
        if (balancer->bars[shard] != BALANCER_NOT_BARRED && problem->holders[shard].weight > 0) {
            problem->holders[shard].weight = 0;
            if (barred == MAP_NOBODY || balancer->bars[barred] < BALANCER_IS_NOT_CHOSEN) {
                barred = shard;
            }
        }
    }
    return barred;
}

/* Reports that nothing is left to do while this shard is barred. */
static void wait_for_shard(struct balancer *balancer, const struct map *map, uint16_t shard) {
    const struct map_facts *facts = &map->nodes[map->shards[shard].primary].facts;
    balancer->uneven_periods = 0;
    if (balancer->bars[shard] >= BALANCER_IS_NOT_CHOSEN) {
        enter(balancer, BALANCE_IS_WAITING, "%s",
              balancer->bars[shard] == BALANCER_IS_NOT_CHOSEN ? BALANCER_AWAITS_CHOICE
                                                              : BALANCER_AWAITS_DECISION);
        return;
    }
    enter(
        balancer, BALANCE_IS_WAITING, "No slots are migrated to primary %s:%u because it lacks %s",
        map_facts_host(facts), map_facts_port(facts, false),
        balancer->bars[shard] == BALANCER_LACKS_USER
            ? "an ACL user that other nodes have: see tarn-cluster users"
        : balancer->bars[shard] == BALANCER_LACKS_STANDBY ? "a complete replica in the standby site"
        : balancer->bars[shard] == BALANCER_IS_SPARE
            ? "enough other spare nodes to form a shard (cluster-copies)"
            : "enough replicas for its write-quorum");
}

/* Chooses the slots that are to move, by their mean loads. Waits if a target lacks the capacity,
 * and otherwise announces any eviction. */
static void plan(struct balancer *balancer, const struct map *map,
                 const struct capacity *capacities) {
    struct balance_schedule *schedule = &balancer->schedule;
    balance_gauge_state(&balancer->gauge, map, true, &balancer->problem);
    leave_out_barred(balancer);
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        balancer->problem.slots[slot].is_fixed |= balancer->rests[slot] > 0;
    }
    balance_schedule_make(schedule, &balancer->problem);
    balancer->uneven_periods = 0;
    if (schedule->slot_count == 0) {
        enter(balancer, BALANCE_IS_UNEVEN,
              "No slot migration would improve the balance: the slots are too large, too busy, or "
              "were migrated recently%s",
              map->is_anchored
                  ? ". Slot 16383 is not migrated because it holds the unsharded databases"
                  : "");
        return;
    }
    const struct balance_fit fit = balance_fit_of(schedule, &balancer->problem, map, capacities);
    if (fit.must_wait) {
        enter(balancer, BALANCE_IS_WAITING, "The plan is on hold because %s", fit.text);
        balancer->lacks_capacity = true;
        return;
    }
    bool is_auto = balancer->settings.mode == BALANCE_AUTO;
    enter(balancer, is_auto ? BALANCE_IS_MOVING : BALANCE_IS_SUGGESTED,
          "%u slots with %llu bytes %s%s%s", schedule->slot_count,
          (unsigned long long)balance_schedule_bytes(schedule),
          is_auto ? "are being migrated" : "should be migrated",
          fit.text[0] == '\0' ? "" : ". Warning: ", fit.text);
}

/* True if a primary's figures have not come yet. A late answer only delays the next step. */
static bool misses_figures(struct balancer *balancer, const struct map *map) {
    uint16_t shard = balance_gauge_missing(&balancer->gauge, map);
    balancer->missing_periods = shard == MAP_NOBODY ? 0 : balancer->missing_periods + 1;
    if (balancer->missing_periods >= MISSING_PERIODS) {
        const struct map_node *primary = &map->nodes[map->shards[shard].primary];
        char id[MAP_ID_TEXT_BYTES];
        enter(balancer, BALANCE_IS_WAITING, "Primary %s %s", map_id_format(id, primary->id),
              primary->has_failed ? "has failed" : "is not reporting load metrics");
    }
    return shard != MAP_NOBODY;
}

static bool has_weight(const struct balance_problem *problem) {
    bool has = false;
    for (uint16_t i = 0; i < problem->holder_count; i++) {
        has |= problem->holders[i].weight > 0;
    }
    return has;
}

/* Whether the cluster is uneven goes by the loads of the last period. So a burst is over with its
 * period, while the mean loads would show it for some more. */
static void judge(struct balancer *balancer, const struct map *map,
                  const struct capacity *capacities) {
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        balancer->rests[slot] = (uint8_t)(balancer->rests[slot] - (balancer->rests[slot] > 0));
    }
    balance_gauge_use(&balancer->gauge);
    balance_gauge_state(&balancer->gauge, map, false, &balancer->problem);
    uint16_t barred = leave_out_barred(balancer);
    bool is_uneven = has_weight(&balancer->problem) && balance_is_uneven(&balancer->problem);
    if (barred != MAP_NOBODY && !is_uneven) {
        wait_for_shard(balancer, map, barred);
    } else if (!has_weight(&balancer->problem)) {
        balancer_wait(balancer, "Cannot rebalance because all primaries have weight 0");
    } else if (!is_uneven) {
        balancer->uneven_periods = 0;
        enter(balancer, BALANCE_IS_EVEN, "The shards are balanced");
    } else if (++balancer->uneven_periods >= BALANCER_UNEVEN_PERIODS) {
        plan(balancer, map, capacities);
    } else if (balancer->state == BALANCE_IS_EVEN ||
               (balancer->state == BALANCE_IS_WAITING && !balancer->lacks_capacity)) {
        enter(balancer, BALANCE_IS_WAITING,
              "The shards appear unbalanced; measuring again to confirm");
    }
}

void balancer_look(struct balancer *balancer, const struct map *map,
                   const struct capacity *capacities) {
    follow(balancer, map);
    if (balancer->state == BALANCE_IS_MOVING) {
        return;
    }
    if (balancer->pause_periods > 0) {
        balancer->pause_periods--;
    } else if (map_moves_running(map) > 0) {
        balancer_wait(balancer, "Slots are being migrated");
    } else if (!misses_figures(balancer, map)) {
        judge(balancer, map, capacities);
    }
}

/* ---- moving ---- */

bool balancer_is_moving(const struct balancer *balancer) {
    return balancer->state == BALANCE_IS_MOVING;
}

static void pause_after(struct balancer *balancer, const char *what, const char *error) {
    uint32_t periods = balancer->last_pause_periods == 0 ? 1 : 2 * balancer->last_pause_periods;
    periods = periods < BALANCER_PAUSE_PERIODS_MAX ? periods : BALANCER_PAUSE_PERIODS_MAX;
    balancer->pause_periods = balancer->last_pause_periods = periods;
    balancer->uneven_periods = 0;
    memset(balancer->rests, 0, sizeof(balancer->rests));
    enter(balancer, BALANCE_IS_WAITING, "%s%s", what, error);
}

void balancer_refused(struct balancer *balancer, const char *error) {
    if (balancer_is_moving(balancer)) {
        pause_after(balancer, "A slot migration could not start: ", error);
    }
}

/* A move that the map has forgotten has ended, too. */
static void note_ended_moves(struct balancer *balancer, const struct map *map) {
    for (uint32_t i = 0; i < balancer->begun_count;) {
        const struct map_move *move = map_move_find(map, balancer->begun[i]);
        if (move == NULL || move->state == MAP_MOVE_COMPLETED) {
            memmove(balancer->begun[i], balancer->begun[--balancer->begun_count], MAP_ID_BYTES);
            balancer->last_pause_periods = 0;
        } else if (move->state == MAP_MOVE_FAILED) {
            pause_after(balancer, "A slot migration failed: ", move->error);
        } else if (move->state == MAP_MOVE_CANCELLED) {
            balancer->last_pause_periods = BALANCER_PAUSE_PERIODS_MAX;
            pause_after(balancer, "A slot migration was canceled", "");
        } else {
            i++;
        }
    }
}

/* The moves that can run at once share the rate equally. */
static uint64_t rate_of_move(const struct balancer *balancer) {
    uint32_t at_once = balancer->schedule.move_count < balancer->settings.moves_max
                           ? balancer->schedule.move_count
                           : balancer->settings.moves_max;
    uint64_t rate = balancer->settings.rate_max / at_once;
    return balancer->settings.rate_max != 0 && rate == 0 ? 1 : rate;
}

static void begin_move(struct balancer *balancer, const struct map *map,
                       const struct scheduled_move *move, struct map_change *change) {
    change->kind = MAP_MOVE_BEGIN;
    memcpy(change->node, map->nodes[map->shards[move->source].primary].id, MAP_ID_BYTES);
    memcpy(change->peer, map->nodes[map->shards[move->target].primary].id, MAP_ID_BYTES);
    change->flag = true;
    change->slots = move->slots;
    change->move.rate_max = rate_of_move(balancer);
    ASSERT(balancer->begun_count < MAP_MOVES_RUNNING_MAX);
    memcpy(balancer->begun[balancer->begun_count++], change->move.id, MAP_ID_BYTES);
    for (uint32_t slot = 0; (slot = slot_set_next(&move->slots, slot)) < SLOTS; slot++) {
        balancer->rests[slot] = BALANCER_REST_PERIODS;
    }
}

bool balancer_next_move(struct balancer *balancer, const struct map *map,
                        struct map_change *change) {
    follow(balancer, map);
    note_ended_moves(balancer, map);
    if (!balancer_is_moving(balancer) || map_moves_running(map) >= balancer->settings.moves_max) {
        return false;
    }
    struct scheduled_move move;
    if (balance_schedule_take(&balancer->schedule, map, balancer->problem.holders, &move)) {
        begin_move(balancer, map, &move, change);
        return true;
    }
    if (balancer->begun_count == 0) {
        measure_anew(balancer);
        balance_gauge_use(&balancer->gauge);
    }
    return false;
}

/* ---- telling ---- */

enum balance_state balancer_state(const struct balancer *balancer) {
    return balancer->state;
}

bool balancer_lacks_capacity(const struct balancer *balancer) {
    return balancer->lacks_capacity;
}

const char *balancer_sentence(const struct balancer *balancer) {
    return balancer->sentence;
}

void balancer_report(struct balancer *balancer, const struct map *map, struct buffer *out) {
    follow(balancer, map);
    struct buffer moves = BUFFER_EMPTY;
    balance_schedule_list(&balancer->schedule, map, BALANCE_REPORT_BYTES_MAX - REPORT_HEAD_BYTES,
                          &moves);
    struct balance_report report = {
        .mode = balancer->settings.mode,
        .state = balancer->state,
        .period_ms = balancer->settings.period_ms,
        .slots = balancer->schedule.slot_count,
        .bytes = balance_schedule_bytes(&balancer->schedule),
        .moves = buffer_span(&moves),
    };
    memcpy(report.sentence, balancer->sentence, sizeof(report.sentence));
    balance_report_write(&report, out);
    buffer_free(&moves);
}
