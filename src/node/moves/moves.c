#include "node/moves/moves.h"

#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "base/logger.h"
#include "base/memory.h"
#include "node/moves/move_side.h"
#include "node/replication/feeding/replica_links.h"
#include "node/snapshot/saving_files.h"
#include "node/worker/cold/cold_status.h"

#include <time.h>

static_assert(REPLICATOR_PERIOD_MS <= MOVE_TICK_MS, "the steps get their ticks");

bool moves_need_snapshots(const struct moves *moves) {
    return saving_files_rely_on_snapshots(atomic_load(&moves->replicator->server->saving)) ||
           replica_links_rely_on_snapshots(moves->replicator->replica_links);
}

/* ---- work on the workers ---- */

struct stopping_work {
    struct list link;
    struct move_work *work;
};

static void work_progressed(void *context) {
    loop_wake(context);
}

struct move_work *moves_begin_work(struct moves *moves, const struct slot_set *slots) {
    return move_work_new(&(struct move_work_plan){.node = moves->node,
                                                  .slots = slots,
                                                  .progress = work_progressed,
                                                  .context = moves->replicator->loop});
}

void moves_end_work(struct moves *moves, struct move_work *work) {
    if (work != NULL) {
        struct stopping_work *stopping = memory_alloc_zeroed(sizeof(*stopping));
        stopping->work = work;
        move_work_stop(work);
        list_push_back(&moves->stopping, &stopping->link);
    }
}

static void free_stopped_work(struct moves *moves) {
    while (!list_is_empty(&moves->stopping)) {
        struct stopping_work *first = LIST_ENTRY(moves->stopping.next, struct stopping_work, link);
        if (!move_work_has_stopped(first->work)) {
            return;
        }
        list_remove(&first->link);
        move_work_free(first->work);
        memory_free(first);
    }
}

/* ---- sides ---- */

static struct move_side *side_find(const struct moves *moves, const unsigned char *id,
                                   bool is_source) {
    LIST_FOR_EACH(link, &moves->sides) {
        struct move_side *side = LIST_ENTRY(link, struct move_side, link);
        if (side->progress.is_source == is_source &&
            memcmp(side->progress.id, id, MAP_ID_BYTES) == 0) {
            return side;
        }
    }
    return NULL;
}

/* Logs how the move stands, when this node's part in it begins and when it ends. */
static void log_state(const struct move_side *side, const char *verb) {
    const struct map *map = side->moves->cluster.map;
    const struct map_move *move = map == NULL ? NULL : map_move_find(map, side->progress.id);
    char id[MAP_ID_TEXT_BYTES];
    if (move != NULL) {
        log_notice("Migration %s: this node %s %s. Slots remaining on the source: %u of %u",
                   map_id_format(id, move->id), verb,
                   side->progress.is_source ? "sending" : "receiving", slot_set_count(&move->left),
                   slot_set_count(&move->slots));
    }
}

/* Finds the side, or makes it. NULL: there are too many. */
static struct move_side *side_for(struct moves *moves, const unsigned char *id, bool is_source) {
    struct move_side *side = side_find(moves, id, is_source);
    if (side != NULL || moves->sides_count == MOVE_SIDES_MAX) {
        return side;
    }
    side = is_source ? outgoing_new(moves, id) : incoming_new(id);
    side->moves = moves;
    side->progress.is_source = is_source;
    memcpy(side->progress.id, id, MAP_ID_BYTES);
    list_push_back(&moves->sides, &side->link);
    moves->sides_count++;
    log_state(side, "started");
    return side;
}

static void side_free(struct move_side *side) {
    log_state(side, "stopped");
    list_remove(&side->link);
    side->moves->sides_count--;
    stream_end(&side->stream);
    if (side->progress.is_source) {
        outgoing_free(side);
    } else {
        incoming_free(side);
    }
}

/* ---- links from sources ---- */

struct arrival {
    struct detachment detachment;
    struct moves *moves;
    unsigned char id[MAP_ID_BYTES];
    uint64_t seed;
    struct transport transport;
};

static void arrive(void *owner, void *argument) {
    struct arrival *arrival = *(void **)argument;
    struct moves *moves = arrival->moves;
    struct move_side *side = moves->has_ended ? NULL : side_for(moves, arrival->id, false);
    (void)owner;
    if (side == NULL) {
        transport_close(&arrival->transport);
    } else {
        incoming_link(side, &arrival->transport, arrival->seed);
    }
    memory_free(arrival);
}

/* Passes the transport from its worker to the replicator's thread. NULL: the source has left. */
static void take_transport(struct detachment *detachment, struct transport *transport) {
    struct arrival *arrival = (struct arrival *)detachment;
    if (transport == NULL) {
        memory_free(arrival);
        return;
    }
    arrival->transport = transport_take(transport);
    inbox_send(&arrival->moves->replicator->inbox, arrive, &(void *){arrival}, sizeof(void *));
}

struct detachment *moves_offer(struct moves *moves, const unsigned char id[MAP_ID_BYTES],
                               uint64_t seed) {
    struct arrival *arrival = memory_alloc_zeroed(sizeof(*arrival));
    arrival->detachment.take = take_transport;
    arrival->moves = moves;
    arrival->seed = seed;
    memcpy(arrival->id, id, MAP_ID_BYTES);
    return &arrival->detachment;
}

/* ---- the view ---- */

void moves_show(struct moves *moves, const struct moves_cluster *cluster) {
    mutex_lock(&moves->mutex);
    map_return(moves->shown.map);
    moves->shown = *cluster;
    map_borrow(cluster->map);
    mutex_unlock(&moves->mutex);
    loop_wake(moves->replicator->loop);
}

static void take_shown(struct moves *moves) {
    mutex_lock(&moves->mutex);
    if (moves->shown.map != NULL) {
        map_return(moves->cluster.map);
        moves->cluster = moves->shown;
        moves->shown.map = NULL;
    }
    mutex_unlock(&moves->mutex);
}

bool moves_has_node(struct moves *moves, const unsigned char id[MAP_ID_BYTES]) {
    mutex_lock(&moves->mutex);
    const struct map *map = moves->shown.map != NULL ? moves->shown.map : moves->cluster.map;
    const bool is_found = map != NULL && map_find(map, id) != MAP_NOBODY;
    mutex_unlock(&moves->mutex);
    return is_found;
}

/* Collects the state that both sides of a move decide by. */
static struct move_view view_of(const struct moves *moves) {
    const struct moves_cluster *cluster = &moves->cluster;
    const struct node *node = moves->node;
    const bool acts = !node_is_led(node) && !node_has_flag(node, NODE_IS_LOADING) &&
                      atomic_load(&moves->replicator->server->saving) != NULL;
    return (struct move_view){
        .map = cluster->map,
        .node = cluster->node,
        .epoch = acts ? map_primary_epoch(cluster->map, cluster->node) : 0,
        .is_known = quorum_is_known(&node->quorum),
        .now_us = (uint64_t)clock_monotonic_us(),
        .wall_ms = (uint64_t)clock_wall_ms(),
        .node_timeout_ms = cluster->node_timeout_ms,
        .standby = quorum_standby(&moves->node->quorum),
        .snapshot_bytes = moves_need_snapshots(moves) ? cold_status_data_bytes(node) + 1 : 0,
    };
}

/* ---- a step ---- */

static void begin_due_sources(struct moves *moves) {
    const struct map *map = moves->cluster.map;
    for (uint32_t i = 0; i < map->moves_count; i++) {
        if (move_source_is_due(&moves->view, &map->moves[i])) {
            side_for(moves, map->moves[i].id, true);
        }
    }
}

static void publish(struct moves *moves) {
    mutex_lock(&moves->mutex);
    moves->published_count = 0;
    LIST_FOR_EACH(link, &moves->sides) {
        moves->published[moves->published_count++] =
            LIST_ENTRY(link, struct move_side, link)->progress;
    }
    mutex_unlock(&moves->mutex);
}

bool moves_want_time(const struct moves *moves) {
    return moves->sides_count > 0 || !list_is_empty(&moves->stopping) ||
           (moves->cluster.map != NULL && map_moves_running(moves->cluster.map) > 0);
}

bool moves_step(struct moves *moves) {
    take_shown(moves);
    if (moves->cluster.map == NULL || !moves_want_time(moves)) {
        return false;
    }
    const int64_t now_ms = moves->replicator->now_ms;
    moves->has_more = false;
    /* Wake the workers more often while the migration is paced. A worker that pauses for the CPU
     * budget has no timer, and continues only when this thread wakes it. */
    const bool is_paced = moves->sides_count > 0 && pacer_applies(moves->node->pacer);
    if (is_paced) {
        replicator_poll_pacer(moves->replicator);
    }
    moves->is_waking =
        now_ms - moves->woken_ms >= (is_paced ? PACER_POLL_MS : REPLICATOR_PERIOD_MS / 2);
    moves->woken_ms = moves->is_waking ? now_ms : moves->woken_ms;
    moves->view = view_of(moves);
    begin_due_sources(moves);
    for (struct list *link = moves->sides.next; link != &moves->sides;) {
        struct move_side *side = LIST_ENTRY(link, struct move_side, link);
        link = link->next;
        pacer_step_begin(&moves->replicator->account);
        const bool goes_on = side->progress.is_source ? outgoing_step(side) : incoming_step(side);
        pacer_step_end(&moves->replicator->account, false);
        if (!goes_on) {
            side_free(side);
        }
    }
    free_stopped_work(moves);
    publish(moves);
    return moves->has_more;
}

/* ---- the log ---- */

void moves_set_log(struct moves *moves, const struct served_log *log) {
    LIST_FOR_EACH(link, &moves->sides) {
        struct move_side *side = LIST_ENTRY(link, struct move_side, link);
        if (side->progress.is_source && log->log != moves->log.log) {
            outgoing_leave_log(side);
        }
    }
    moves->log_changes += log->log != moves->log.log;
    moves->log = *log;
}

uint64_t moves_need_log(const struct moves *moves) {
    uint64_t position = RETENTION_NOBODY;
    LIST_FOR_EACH(link, &moves->sides) {
        const struct move_side *side = LIST_ENTRY(link, struct move_side, link);
        const uint64_t own = side->progress.is_source ? outgoing_needs_log(side) : position;
        position = own < position ? own : position;
    }
    return position;
}

/* ---- for commands and INFO ---- */

bool move_progress_read(const struct server *server, const unsigned char id[MAP_ID_BYTES],
                        struct move_progress *progress) {
    struct moves *moves = server->replicator->moves;
    bool is_found = false;
    mutex_lock(&moves->mutex);
    for (uint32_t i = 0; i < moves->published_count && !is_found; i++) {
        is_found = memcmp(moves->published[i].id, id, MAP_ID_BYTES) == 0;
        if (is_found) {
            *progress = moves->published[i];
        }
    }
    mutex_unlock(&moves->mutex);
    return is_found;
}

void move_totals_read(const struct server *server, struct move_totals *totals) {
    struct moves *moves = server->replicator->moves;
    mutex_lock(&moves->mutex);
    *totals = moves->totals;
    mutex_unlock(&moves->mutex);
}

bool moves_pause_at(struct moves *moves, struct span stage) {
    static const char *const names[] = {
        [MOVE_SOURCE_PAUSING] = "off",
        [MOVE_SOURCE_COPYING] = "copying",
        [MOVE_SOURCE_CATCHING_UP] = "catching-up",
        [MOVE_SOURCE_ENDING] = "ending",
        [MOVE_SOURCE_COMMITTING] = "committing",
    };
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (names[i] != NULL && span_is(stage, names[i])) {
            atomic_store(&moves->paused_stage, (int)i);
            return true;
        }
    }
    return false;
}

/* ---- lifecycle ---- */

struct moves *moves_new(struct replicator *replicator) {
    struct moves *moves = memory_alloc_zeroed(sizeof(*moves));
    moves->replicator = replicator;
    moves->node = &replicator->server->node;
    moves->input = memory_alloc(MOVE_SIDE_INPUT_BYTES);
    list_init(&moves->sides);
    list_init(&moves->stopping);
    mutex_init(&moves->mutex, MUTEX_MOVES);
    return moves;
}

/* Holds stay in force: a commit may still be on its way. */
void moves_end(struct moves *moves) {
    const struct timespec moment = {.tv_nsec = 1000000};
    moves->has_ended = true;
    while (!list_is_empty(&moves->sides)) {
        side_free(LIST_ENTRY(moves->sides.next, struct move_side, link));
    }
    for (free_stopped_work(moves); !list_is_empty(&moves->stopping); free_stopped_work(moves)) {
        nanosleep(&moment, NULL);
    }
}

void moves_free(struct moves *moves) {
    map_return(moves->cluster.map);
    map_return(moves->shown.map);
    mutex_destroy(&moves->mutex);
    memory_free(moves->input);
    memory_free(moves);
}
