#include "node/cluster/cluster.h"
#include "node/cluster/cluster_member.h"

#include "base/io/clock.h"
#include "base/logger.h"
#include "base/memory.h"
#include "core/cluster/map/map_peers.h"
#include "node/cluster/cluster_plans.h"
#include "node/config/parts.h"
#include "node/worker/admission/pin_waits.h"
#include "node/worker/admission/turn_keeper.h"
#include "node/worker/connection/gate.h"
#include "node/worker/request/blocked.h"
#include "node/worker/running/blocking.h"
#include "node/worker/session/transactions.h"

/* How often a change of overrides is planned again after losing to a concurrent one. */
#define CONFLICTS_MAX 100
#define NOT_ATTEMPTED                                                                              \
    "CLUSTERDOWN The topology change was not made, because an earlier one reached no majority "    \
    "of voters. Run tarn-cluster check"

/* One command of a question. */
struct step {
    cluster_planner planner;
    struct span *args; /* one allocation with the bytes behind */
    uint32_t args_count;
    struct buffer error;  /* empty: it was done */
    struct buffer status; /* with its zero; empty: OK */
    enum cluster_reply_form form;
    int64_t count;
    bool is_refused_for_keys;
};

/* A question refreshes the topology at most once: see needs_refresh(). While it waits for slot
 * locks or for searches, it pauses between attempts. */
enum refresh_state { REFRESH_NOT_STARTED, REFRESH_RUNNING, REFRESH_PAUSED, REFRESH_DONE };

/* A CLUSTER command, or those of one EXEC, waiting for the cluster. The seat has a reference until
 * the answer is there. The connection has one until it has its reply or is closed. */
struct cluster_question {
    struct blocked blocked; /* the command that waits for it; EXEC has it as its plan */
    atomic_uint holders;
    struct list link; /* in seat.questions, until it is answered */
    uint64_t ticket;
    struct worker *worker; /* to be woken by the answer */
    struct visit visit;    /* under which it is planned */
    enum refresh_state refresh;
    uint64_t planned_index; /* of the topology that the plan is based on */
    bool is_begun;
    bool is_planned;
    bool has_outcome;   /* the steps have it ... */
    uint64_t published; /* ... and it is told once the workers see this map */
    struct cluster_wish wish;
    struct buffer entry;
    bool changes_overrides;    /* the entry changes them, and not the topology */
    bool is_local;             /* as in struct cluster_plan */
    bool is_refused_for_locks; /* likewise, for any step */
    int64_t asked_us;          /* on the monotonic clock */
    struct transfer_turn turn; /* of a question with SETSLOT */
    uint32_t conflicts;
    uint32_t told; /* steps whose outcome EXEC has told */
    uint32_t count;
    struct step steps[];
};

/* ---- one question after the other ---- */

/* Timer callback: plans the current question again, to see whether its slots are still locked.
 * seat.current cannot change during the pause, so it is read without the mutex. */
static void pause_end(void *context) {
    struct cluster_seat *seat = context;
    cluster_answer(seat, seat->current->ticket, NULL);
}

/* Passes the planned CLUSTER command to the member, or pauses it. On the cluster's thread. */
static void planned(void *owner, void *argument) {
    struct cluster_seat *seat = owner;
    mutex_lock(&seat->mutex);
    const struct cluster_question *question = seat->current;
    if (question->wish.kind == CLUSTER_WISH_MEET) {
        seat->current = NULL; /* The other node may be long in answering, or never do. */
    }
    mutex_unlock(&seat->mutex);
    uint64_t ticket = question->ticket;
    (void)argument;
    if (question->refresh == REFRESH_PAUSED) {
        loop_timer_start(seat->loop, &seat->lock_timer, PIN_WAITS_LOOK_MS, 0, pause_end, seat);
        return;
    }
    if (question->refresh == REFRESH_RUNNING) {
        cluster_member_refresh(seat->member, ticket);
        return;
    }
    if (question->changes_overrides) {
        cluster_member_change_overrides(seat->member, buffer_span(&question->entry), ticket);
        return;
    }
    switch (question->wish.kind) {
    case CLUSTER_WISH_MEET:
        cluster_member_meet(seat->member, &question->wish, ticket);
        return;
    case CLUSTER_WISH_FAILOVER:
        cluster_member_fail_over(seat->member, question->wish.failover, ticket);
        return;
    case CLUSTER_WISH_STEP_DOWN:
        cluster_member_step_down(seat->member, ticket);
        return;
    case CLUSTER_WISH_RESET:
        cluster_member_reset(seat->member, question->wish.is_hard, ticket);
        return;
    case CLUSTER_WISH_OVERRIDE:
        cluster_member_override(seat->member, ticket);
        return;
    case CLUSTER_WISH_PROMOTE:
        cluster_member_promote_site(seat->member, question->wish.is_forced, ticket);
        return;
    case CLUSTER_WISH_NOTHING:
        cluster_member_propose(seat->member, buffer_span(&question->entry), ticket);
        return;
    }
}

/* The step's changes, on the map that the steps before it left. */
static void step_apply(struct step *step, struct map **map, struct buffer *entry, size_t from) {
    struct span changes = span_of(entry->bytes + from, entry->length - from);
    struct map *next = map_change_apply(*map, (*map)->index, changes, &step->error);
    if (next == NULL) {
        entry->length = from;
        return;
    }
    map_return(*map);
    *map = next;
}

/* Plans all steps against the published topology, replacing any earlier plan. Under a stop. */
static void question_plan(struct cluster_seat *seat, struct cluster_question *question) {
    struct cluster *face = &seat->face;
    struct map *map = map_borrow(face->map);
    struct slot_set disowned = {.bits = {0}};
    const bool is_repeated = question->is_refused_for_locks;
    slot_set_clear(&face->released);
    question->is_refused_for_locks = false;
    question->is_planned = true;
    question->planned_index = map->index;
    question->wish = (struct cluster_wish){.kind = CLUSTER_WISH_NOTHING};
    buffer_clear(&question->entry);
    for (uint32_t i = 0; i < question->count; i++) {
        struct step *step = &question->steps[i];
        buffer_clear(&step->error);
        buffer_clear(&step->status);
        struct cluster_plan plan = {
            .server = seat->server,
            .map = map,
            .myself = face->myself,
            .wish = &question->wish,
            .disowned = &disowned,
            .released = &face->released,
            .entry = &question->entry,
            .error = &step->error,
            .status = &step->status,
            .is_repeated = is_repeated,
            .is_local = question->is_local,
        };
        size_t from = question->entry.length;
        step->planner(&plan, step->args, step->args_count);
        step->form = plan.form;
        step->count = plan.count;
        step->is_refused_for_keys = plan.is_refused_for_keys;
        question->is_refused_for_locks |= plan.is_refused_for_locks;
        if (question->count > 1 && question->wish.kind != CLUSTER_WISH_NOTHING) {
            question->wish.kind = CLUSTER_WISH_NOTHING;
            buffer_append_string(&step->error, "ERR This command cannot be combined with other "
                                               "cluster topology changes in one transaction");
        }
        if (question->entry.length > from && step->error.length == 0 && face->awaits_peers &&
            map_is_vacant(face->map)) {
            buffer_append_string(&step->error,
                                 "ERR This node is waiting for its cluster-peers, and cannot form "
                                 "a cluster by itself. See CLUSTER INFO");
        }
        if (step->error.length > 0) {
            question->entry.length = from;
        } else if (question->entry.length > from && question->count > 1 &&
                   !question->changes_overrides) {
            step_apply(step, &map, &question->entry, from);
        }
    }
    map_return(map);
}

/* Whether a stale topology could make the plan wrong. Proposed changes are validated again when
 * they are applied, but refusals and empty plans are not. A planned failover must address the
 * current primary. The other wishes, such as a forced failover, must not wait for a leader. */
static bool needs_refresh(const struct cluster_question *question) {
    const struct cluster_wish *wish = &question->wish;
    if (wish->kind != CLUSTER_WISH_NOTHING) {
        return wish->kind == CLUSTER_WISH_STEP_DOWN ||
               (wish->kind == CLUSTER_WISH_FAILOVER && wish->failover == MEMBER_HAND_OVER);
    }
    for (uint32_t i = 0; i < question->count; i++) {
        if (question->steps[i].error.length > 0) {
            return true;
        }
    }
    return question->count > 0 && question->entry.length == 0;
}

/* Returns whether the current question must run its own refresh. A refresh covers all questions
 * that are queued when it begins. So an unreachable leader delays the whole queue only once. */
static bool claim_refresh(struct cluster_seat *seat, const struct cluster_question *question) {
    mutex_lock(&seat->mutex);
    const bool is_covered = question->ticket <= seat->refreshed_ticket;
    if (!is_covered) {
        seat->refreshed_ticket = seat->tickets;
    }
    mutex_unlock(&seat->mutex);
    return !is_covered;
}

/* Whether the planned question changes the topology, and needs a majority of voters for that. */
static bool needs_majority(const struct cluster_question *question) {
    const enum cluster_wish_kind kind = question->wish.kind;
    if (kind == CLUSTER_WISH_NOTHING) {
        return question->entry.length > 0 && !question->changes_overrides;
    }
    return kind == CLUSTER_WISH_FAILOVER || kind == CLUSTER_WISH_STEP_DOWN ||
           kind == CLUSTER_WISH_RESET;
}

/* Whether the planned question needs a majority, and was already queued when an earlier
 * change failed without a majority. */
static bool is_skipped(const struct cluster_seat *seat, const struct cluster_question *question) {
    return needs_majority(question) && question->ticket <= atomic_load(&seat->skipped_ticket);
}

/* Whether the question keeps waiting for slot locks, because redis-cli does not retry a refusal.
 * The time in the queue counts, so that the waits of several questions do not add up. */
static bool waits_for_locks(const struct cluster_question *question) {
    return question->is_refused_for_locks &&
           (clock_monotonic_us() - question->asked_us) / US_PER_MS < PIN_WAITS_STUCK_MS;
}

/* Whether the question has a SETSLOT, and must still wait for cross-shard searches. That time does
 * not count toward its wait for slot locks. */
static bool waits_for_searches(const struct cluster_seat *seat, struct cluster_question *question) {
    bool sets_slot = false;
    for (uint32_t i = 0; i < question->count; i++) {
        sets_slot |= question->steps[i].planner == plan_set_slot;
    }
    if (!sets_slot || turn_keeper_begin(seat->face.turn_keeper, &question->turn, true)) {
        return false;
    }
    question->asked_us = clock_monotonic_us();
    return true;
}

/* Plans the current question, and answers it or passes it to the cluster's thread. Runs under a
 * stop, and again after a refresh or a pause. */
static void planning_run(void *context) {
    struct cluster_seat *seat = context;
    struct cluster_question *question = seat->current;
    if (waits_for_searches(seat, question)) {
        question->refresh = REFRESH_PAUSED;
        inbox_send(&seat->inbox, planned, nullptr, 0);
        return;
    }
    /* Planners may write to the server log, so a plan that is still valid is kept. Proposed changes
     * and refusals for locks are always planned again, because they depend on keys and locks. */
    if (!question->is_planned || question->changes_overrides ||
        question->planned_index != seat->face.map->index || question->entry.length > 0 ||
        question->is_refused_for_locks) {
        question_plan(seat, question);
    }
    /* If each change had its own timeout, retrying clients could block a recovery forever. */
    if (is_skipped(seat, question)) {
        cluster_answer(seat, question->ticket, NOT_ATTEMPTED);
        return;
    }
    const bool waits = waits_for_locks(question);
    atomic_store(&seat->face.has_pending_release,
                 (waits || question->entry.length > 0) && !slot_set_is_empty(&seat->face.released));
    if (needs_refresh(question) && claim_refresh(seat, question)) {
        question->refresh = REFRESH_RUNNING;
    } else if (waits) {
        question->refresh = REFRESH_PAUSED;
    } else if (question->wish.kind == CLUSTER_WISH_NOTHING && question->entry.length == 0) {
        cluster_answer(seat, question->ticket, NULL);
        return;
    }
    inbox_send(&seat->inbox, planned, NULL, 0);
}

/* The next question, if none is being carried out, else NULL. With the mutex. */
static struct cluster_question *take_next(struct cluster_seat *seat) {
    ASSERT_HELD(&seat->mutex);
    if (seat->current != NULL) {
        return NULL;
    }
    LIST_FOR_EACH(link, &seat->questions) {
        struct cluster_question *question = LIST_ENTRY(link, struct cluster_question, link);
        if (!question->is_begun) {
            question->is_begun = true;
            seat->current = question;
            return question;
        }
    }
    return NULL;
}

/* It is planned in the next stop. Any thread; NULL is allowed. */
static void begin(struct cluster_seat *seat, struct cluster_question *question) {
    if (question != NULL) {
        question->visit = (struct visit){.run = planning_run, .context = seat};
        stop_post(&seat->server->node, &question->visit);
    }
}

/* ---- asking, on a worker ---- */

static struct span *args_copy(const struct span *args, uint32_t count) {
    size_t bytes = 0;
    for (uint32_t i = 0; i < count; i++) {
        bytes += args[i].length;
    }
    struct span *copy = memory_alloc(count * sizeof(*copy) + bytes);
    char *place = (char *)(copy + count);
    for (uint32_t i = 0; i < count; i++) {
        memcpy(place, args[i].bytes, args[i].length);
        copy[i] = span_of(place, args[i].length);
        place += args[i].length;
    }
    return copy;
}

static struct cluster_question *question_of(const struct blocked *blocked) {
    return LIST_ENTRY(blocked, struct cluster_question, blocked);
}

static void question_add(struct cluster_question *question, cluster_planner planner,
                         const struct span *args, uint32_t args_count) {
    struct step *step = &question->steps[question->count++];
    step->planner = planner;
    step->args = args_copy(args, args_count);
    step->args_count = args_count;
}

/* Drops one reference to the question, and frees it with the last one. */
static void question_return(struct cluster_question *question) {
    if (atomic_fetch_sub(&question->holders, 1) > 1) {
        return;
    }
    for (uint32_t i = 0; i < question->count; i++) {
        memory_free(question->steps[i].args);
        buffer_free(&question->steps[i].error);
        buffer_free(&question->steps[i].status);
    }
    buffer_free(&question->entry);
    memory_free(question);
}

static void question_ask(struct cluster_seat *seat, struct cluster_question *question) {
    mutex_lock(&seat->mutex);
    question->ticket = ++seat->tickets;
    list_push_back(&seat->questions, &question->link);
    struct cluster_question *next = take_next(seat);
    mutex_unlock(&seat->mutex);
    begin(seat, next);
}

/* ---- being answered, on a worker ---- */

/* Writes the reply of the next CLUSTER command in the question. EXEC can have several. */
static void reply_next(struct cluster_question *question, struct reply *reply) {
    const struct step *step = &question->steps[question->told++];
    if (step->error.length > 0) {
        reply_error_format(reply, "%.*s", (int)step->error.length, step->error.bytes);
    } else if (step->form == CLUSTER_REPLY_COUNT) {
        reply_integer(reply, step->count);
    } else if (step->form == CLUSTER_REPLY_BULK) {
        reply_bulk_string(reply, step->status.bytes);
    } else if (step->status.length > 0) {
        reply_status(reply, step->status.bytes);
    } else {
        reply_ok(reply);
    }
}

static bool is_answered(const struct connection *connection, const struct blocked *blocked) {
    (void)connection;
    return atomic_load(&question_of(blocked)->holders) == 1; /* The seat has let go of it. */
}

/* Whether the question is a CLUSTER RESET that succeeded. Such a question has exactly one step. */
static bool is_successful_reset(const struct cluster_question *question) {
    return question->wish.kind == CLUSTER_WISH_RESET && question->steps[0].error.length == 0;
}

/* Replies to a command outside of EXEC. A refusal because of existing keys is delayed like a read.
 * The reply to RESET waits until the deletion is in the WAL, unless the node is promoted later.
 * It does not wait for a write quorum, which a node without a cluster cannot reach. */
static void answer(struct connection *connection, const struct blocked *blocked) {
    if (question_of(blocked)->steps[0].is_refused_for_keys) {
        gate_follow(connection->home);
        gate_note_data(connection);
    } else if (is_successful_reset(question_of(blocked))) {
        gate_follow(connection->home);
        connection->flags |= CONNECTION_FOLLOWS;
    }
    reply_next(question_of(blocked), &connection->reply);
}

static void release(struct blocked *blocked) {
    queued_command_free(&blocked->command);
    question_return(question_of(blocked));
}

static const struct blocking_kind question_kind = {
    .is_there = is_answered,
    .answer = answer,
    .release = release,
};

/* Makes a question with room for steps_max commands. Its answer wakes this worker. */
static struct cluster_question *question_new(struct worker *worker, uint32_t steps_max) {
    size_t size = sizeof(struct cluster_question) + steps_max * sizeof(struct step);
    struct cluster_question *question = memory_alloc_zeroed(size);
    question->blocked.kind = &question_kind;
    question->worker = worker;
    question->asked_us = clock_monotonic_us();
    atomic_init(&question->holders, 2);
    list_init(&question->link);
    return question;
}

void cluster_run(struct session *session, cluster_planner planner) {
    struct connection *connection = session->connection;
    if ((connection->flags & CONNECTION_IN_SCRIPT) != 0) {
        /* The others' answer comes while this worker goes on, which it does not inside a script. */
        reply_error(session->reply, "ERR This Redis command is not allowed from script");
        return;
    }
    if (connection->plan.wait != NULL) {
        reply_next(question_of(connection->plan.wait), session->reply);
        return;
    }
    struct cluster_question *question = question_new(connection->home, 1);
    question_add(question, planner, session->args, session->args_count);
    session->blocked = &question->blocked;
    question_ask(session_node(session)->server->seat, question);
}

/* Asks for all that the batch's commands want at once, and returns the wait for the outcome. */
static struct blocked *ask_batch(struct cluster_question *question,
                                 const struct cluster_batch *batch) {
    for (uint32_t i = 0; i < batch->count; i++) {
        const struct queued_command *command = &batch->commands[i];
        cluster_planner planner = batch->planner_of(batch->connection, command);
        if (planner != NULL) {
            question_add(question, planner, command->args, command->args_count);
        }
    }
    question_ask(question->worker->node->server->seat, question);
    return &question->blocked;
}

/* At a standalone port, EXEC refuses each CLUSTER command when its turn comes. */
static cluster_planner planner_of_queued(const struct connection *connection,
                                         const struct queued_command *command) {
    return connection_sees_one_server(connection) ? NULL : cluster_planner_of(command);
}

struct blocked *cluster_plan_queue(struct worker *worker, struct connection *connection) {
    const struct cluster_batch batch = {.connection = connection,
                                        .commands = connection->transaction->commands,
                                        .count = connection->transaction->commands_count,
                                        .planner_of = planner_of_queued};
    return ask_batch(question_new(worker, batch.count), &batch);
}

struct blocked *cluster_plan_overrides(struct worker *worker, const struct cluster_batch *batch) {
    struct cluster_question *question = question_new(worker, batch->count);
    question->changes_overrides = true;
    question->is_local = (batch->connection->flags & (CONNECTION_LOCAL | CONNECTION_UNIX)) != 0;
    return ask_batch(question, batch);
}

bool cluster_plan_reply(struct blocked *plan, struct reply *reply) {
    struct cluster_question *question = question_of(plan);
    ASSERT(question->told < question->count);
    const bool is_done = question->steps[question->told].error.length == 0;
    reply_next(question, reply);
    return is_done;
}

/* ---- the thread ---- */

/* Removes an answered question from the queue, and wakes its client's worker. The caller holds the
 * mutex. */
static void question_end(struct cluster_seat *seat, struct cluster_question *question) {
    ASSERT_HELD(&seat->mutex);
    const struct worker *worker = question->worker;
    if (question == seat->current) {
        seat->current = NULL;
        atomic_store(&seat->face.has_pending_release, false);
    }
    turn_keeper_end(seat->face.turn_keeper, &question->turn);
    list_remove(&question->link);
    question_return(question);
    parking_wake(worker->node, HOLD_PLAN);
    loop_wake(worker->loop);
}

/* Queues the current question for planning again after its refresh or pause. The question keeps its
 * place, so it runs next. The caller holds the mutex. */
static void question_requeue(struct cluster_seat *seat, struct cluster_question *question) {
    ASSERT_HELD(&seat->mutex);
    ASSERT(question == seat->current);
    question->refresh = REFRESH_DONE;
    question->has_outcome = false;
    question->is_begun = false;
    seat->current = NULL;
}

/* Ends a successful CLUSTER RESET. Deletes a replica's data now or, if the node is not a primary
 * yet, when it becomes one. Under a stop. */
static void reset_finish(void *context) {
    struct cluster_seat *seat = context;
    seat->drops_copy = true;
    seat->drops_records = true;
    cluster_drop_copy(seat);
    mutex_lock(&seat->mutex);
    question_end(seat, seat->current);
    mutex_unlock(&seat->mutex);
    cluster_published(seat);
}

void cluster_published(struct cluster_seat *seat) {
    mutex_lock(&seat->mutex);
    for (struct list *link = seat->questions.next; link != &seat->questions;) {
        struct cluster_question *question = LIST_ENTRY(link, struct cluster_question, link);
        link = link->next;
        if (!question->has_outcome || question->published > seat->publication.shown) {
            continue;
        }
        if (question->refresh == REFRESH_RUNNING || question->refresh == REFRESH_PAUSED) {
            question_requeue(seat, question);
        } else if (is_successful_reset(question)) {
            ASSERT(question == seat->current);
            question->has_outcome = false; /* So the visit is posted only once. */
            question->visit = (struct visit){.run = reset_finish, .context = seat};
            stop_post(&seat->server->node, &question->visit);
        } else {
            question_end(seat, question);
        }
    }
    struct cluster_question *next = take_next(seat);
    mutex_unlock(&seat->mutex);
    begin(seat, next);
}

/* Records the member's answer. A conflict has brought the overrides up to date, as a refresh does,
 * so the question is planned again. */
static void outcome_set(struct cluster_question *question, const char *error) {
    question->has_outcome = true;
    if (error != NULL && strcmp(error, OVERRIDES_CONFLICT) == 0 &&
        ++question->conflicts < CONFLICTS_MAX) {
        question->refresh = REFRESH_RUNNING;
        return;
    }
    for (uint32_t i = 0; error != NULL && i < question->count; i++) {
        struct step *step = &question->steps[i];
        if (step->error.length == 0) {
            buffer_append_string(&step->error, error);
        }
    }
}

/* Whether a change has failed because no majority answered, or while there is no leader. */
static bool shows_no_majority(const struct cluster_seat *seat, const char *error) {
    return error != NULL &&
           (strcmp(error, MEMBER_UNKNOWN_OUTCOME) == 0 || atomic_load(&seat->lacks_leader));
}

void cluster_answer(struct cluster_seat *seat, uint64_t ticket, const char *error) {
    if (ticket == CLUSTER_LEAVE_TICKET) {
        log_notice("Transfer of this node's cluster roles before shutdown: %s",
                   error == NULL ? "done" : error);
        atomic_store(&seat->is_leaving, false);
        return;
    }
    mutex_lock(&seat->mutex);
    LIST_FOR_EACH(link, &seat->questions) {
        struct cluster_question *question = LIST_ENTRY(link, struct cluster_question, link);
        if (question->ticket == ticket && !question->has_outcome) {
            question->published = seat->publication.number;
            outcome_set(question, error);
            /* A skipped question must not cause newer ones to be skipped. */
            if (needs_majority(question) && !is_skipped(seat, question) &&
                shows_no_majority(seat, error)) {
                atomic_store(&seat->skipped_ticket, seat->tickets);
            }
        }
    }
    mutex_unlock(&seat->mutex);
    cluster_published(seat);
}

void cluster_questions_free(struct cluster_seat *seat) {
    for (struct list *link; (link = list_pop_front(&seat->questions)) != NULL;) {
        question_return(LIST_ENTRY(link, struct cluster_question, link));
    }
}
