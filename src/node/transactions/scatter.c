#include "node/transactions/scatter.h"

#include "base/compare.h"
#include "base/io/clock.h"
#include "base/memory.h"
#include "core/commands/note.h"
#include "node/forwarding/forwarder.h"
#include "node/forwarding/inlet.h"
#include "node/forwarding/replica_reads.h"
#include "node/forwarding/window.h"
#include "node/transactions/plan.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/slow_commands.h"
#include "node/worker/running/dispatch.h"
#include "node/worker/state/connection_state.h"

/* Delivered replies are freed in portions of at least this size. */
#define GIVEN_BYTES_MIN ((size_t)64 * 1024)

struct share {
    uint32_t key;     /* the index of its key among the arguments */
    uint32_t next;    /* the next share of its leg */
    uint32_t request; /* index in the connection's list */
    uint16_t slot;
    bool is_answered;
    struct reply_mark begin; /* of its reply in scatter.answers; may be empty */
    struct reply_mark end;
};

/* The shares that one shard gets in a round, and has not answered yet. */
struct leg {
    struct read_route route; /* valid while the round is being sent */
    uint32_t inlet;          /* its number; 0: no flight */
    uint32_t first;
    uint32_t last;
    uint32_t count;
};

struct scatter {
    struct remote_operation operation;
    struct share *shares; /* in the order of the requests and their keys */
    uint32_t shares_count;
    uint32_t first_open;  /* all shares before this one are answered */
    uint32_t first_kept;  /* the client has the replies of all shares before this one */
    bool is_large;        /* the replies are too large to be kept until the end */
    struct key_cut *cuts; /* by request; step 0: the request is one share */
    struct reply answers;
    size_t given_bytes;         /* the part of `answers` that the client has, approximately */
    int64_t logged_from_us;     /* the start time if this node writes the slow log entry, else 0 */
    uint32_t attempt_end;       /* the request at which the timeout and `goes_singly` start over */
    uint32_t round_first;       /* the first request of the round */
    struct window_result round; /* `sent` is 0 between rounds */
    struct leg *legs;           /* by shard of the round's map */
    uint32_t legs_count;
    uint32_t flights_count;      /* under way */
    enum flight_refusal refusal; /* of the last round */
    enum inlet_loss loss;        /* the worst one so far */
    bool has_failed;             /* the last round has left one of its shares open */
    bool is_over_budget;         /* a flight of that round has used up its reply budget */
    bool suits_replicas;         /* replica_reads_suit() holds for all requests */
    bool is_bulk;                /* the only request is a write of many keys: TUNNEL_BULK */
    bool goes_singly;            /* MIGRATE is moving a slot, so each round has one share */
    bool asks;                   /* and goes to the importer of that share's slot */
    struct flight_owner owner;   /* see flight_note_owner() */
};

static void advance(struct connection *connection);
static void release(struct connection *connection);
static void abandon(struct connection *connection);
static void regulate(struct connection *connection);

static const struct remote_operation_kind operation_kind = {
    .advance = advance, .release = release, .abandon = abandon, .may_pause = true};

/* Returns the connection's operation, which must be of this kind. */
static struct scatter *scatter_of(const struct connection *connection) {
    struct remote_operation *operation = connection->remote.operation;
    ASSERT(operation != NULL && operation->kind == &operation_kind);
    return LIST_ENTRY(operation, struct scatter, operation);
}

static void release(struct connection *connection) {
    struct scatter *scatter = scatter_of(connection);
    remote_operation_end(connection, &scatter->operation);
    reply_free(&scatter->answers);
    memory_free(scatter->shares);
    memory_free(scatter->cuts);
    memory_free(scatter->legs);
    memory_free(scatter);
}

/* Makes the next step answer the finished requests, and close the connection. */
static void abandon(struct connection *connection) {
    scatter_of(connection)->loss = INLET_IS_CLOSED;
}

/* ---- the beginning ---- */

/* Finds how a request is cut into shares, and returns their count. 0: a scatter cannot have the
 * request. */
static uint32_t count_shares(const struct request *request, struct key_cut *cut) {
    const struct command *row = request->command->command;
    *cut = (struct key_cut){.step = 0};
    if (request_has_one_key(request)) {
        return request->command->is_plain && row->databases.first == 0 &&
               row->reads_any_key == NULL;
    }
    const uint32_t count = request->args_count - 1;
    return plan_finds_key_cut(row, cut) && count % cut->step == 0 ? count / cut->step : 0;
}

/* Appends the shares of a request. */
static void add_shares(struct scatter *scatter, const struct connection *connection,
                       uint32_t index) {
    const struct request *request = &connection->requests->items[index];
    const struct span *args = request_args(connection, request);
    count_shares(request, &scatter->cuts[index]);
    const uint32_t step = scatter->cuts[index].step;
    if (step == 0) {
        scatter->shares[scatter->shares_count++] =
            (struct share){.slot = request->first_slot, .request = index};
    }
    for (uint32_t key = 1; step != 0 && key < request->args_count; key += step) {
        scatter->shares[scatter->shares_count++] =
            (struct share){.key = key, .slot = slot_of_key(args[key]), .request = index};
    }
}

bool scatter_begin(struct connection *connection, const struct destination *destination) {
    const struct worker *worker = connection->home;
    const struct request_list *list = connection->requests;
    /* An invalidation must not overtake a reply that waits for another shard's. */
    if (connection_in_multi(connection) || connection->is_diverted || connection->tracker != NULL ||
        cluster_keeps_whole(worker->node->cluster, connection->database)) {
        return false;
    }
    size_t count = 0;
    uint32_t end = list->next;
    bool is_bulk = false;
    for (; !is_bulk; end++) {
        const struct request *request = window_request(connection, end);
        struct key_cut cut;
        const uint32_t shares = request != NULL && admission_lets_leave(worker, connection, request)
                                    ? count_shares(request, &cut)
                                    : 0;
        const bool writes_many =
            shares > NOTE_KEYS_MIN && (request->command->command->flags & COMMAND_WRITE) != 0;
        if (shares == 0 || (writes_many && count != 0)) {
            break;
        }
        is_bulk = writes_many;
        count += shares;
    }
    if (end == list->next || (end == list->next + 1 && destination->kind == DESTINATION_SHARD)) {
        return false;
    }
    struct scatter *scatter = memory_alloc_zeroed(sizeof(*scatter));
    scatter->shares = memory_alloc(count * sizeof(*scatter->shares));
    scatter->is_bulk = is_bulk;
    /* In a pipeline, only the shards can tell which request was slow. */
    if (end == list->next + 1 && worker->node->options->cluster_standalone_scope == SCOPE_CLUSTER) {
        scatter->logged_from_us = clock_monotonic_us();
    }
    scatter->suits_replicas = true;
    scatter->cuts = memory_alloc(end * sizeof(*scatter->cuts));
    reply_init(&scatter->answers, connection->reply.protocol);
    for (uint32_t i = list->next; i < end; i++) {
        add_shares(scatter, connection, i);
        scatter->suits_replicas =
            scatter->suits_replicas && replica_reads_suit(connection, &list->items[i]);
    }
    remote_operation_begin(connection, &scatter->operation, &operation_kind);
    connection->is_diverted = true;
    advance(connection);
    return true;
}

/* ---- what the shards answer ---- */

/* Takes the reply to the leg's next request. Each key of MGET gets its value. Of any other request,
 * and of an error, the first share gets the whole reply. */
static void take_reply(struct inlet *inlet, const struct reply *reply, bool is_prelude) {
    struct scatter *scatter = scatter_of(inlet->connection);
    struct reply *answers = &scatter->answers;
    struct leg *leg = scatter->legs;
    ASSERT(!is_prelude);
    while (leg->inlet != inlet->number) {
        leg++;
    }
    const uint32_t request = scatter->shares[leg->first].request;
    const struct key_cut *cut = &scatter->cuts[request];
    const bool has_values =
        cut->step != 0 && cut->merge == MERGE_VALUES && reply->buffer.bytes[0] == '*';
    struct reply_mark at = reply_mark_here(answers);
    reply_append(answers, reply);
    if (has_values) {
        reply_take_number(answers, &at);
    }
    while (leg->count > 0 && scatter->shares[leg->first].request == request) {
        struct share *share = &scatter->shares[leg->first];
        ASSERT(!share->is_answered);
        share->is_answered = true;
        share->begin = at;
        at = has_values ? reply_skip(answers, at) : reply_mark_here(answers);
        share->end = at;
        leg->first = share->next;
        leg->count--;
    }
    inlet->to->outage.since_ms = 0;
    scatter->round.reply_bytes += reply_bytes(reply);
    scatter->is_large |= reply_bytes(answers) > BACKPRESSURE_OUTPUT_BYTES;
    regulate(inlet->connection);
}

/* Counts a flight as over. Behind the round's last flight, the scatter goes on in this tick. */
static void end_flight(struct connection *connection) {
    ASSERT(scatter_of(connection)->flights_count > 0);
    regulate(connection);
    if (--scatter_of(connection)->flights_count == 0) {
        connection_move(connection, CONNECTION_DEPARTING, &connection->home->forwarding->departing);
    }
}

static void landed(struct inlet *inlet, enum flight_refusal refusal) {
    struct scatter *scatter = scatter_of(inlet->connection);
    scatter->has_failed |= refusal != FLIGHT_NOT_REFUSED;
    scatter->is_over_budget |= refusal == FLIGHT_OVER_BUDGET;
    scatter->refusal = refusal == FLIGHT_ASK ? refusal : scatter->refusal;
    end_flight(inlet->connection);
}

static void lost(struct inlet *inlet, enum inlet_loss loss) {
    struct scatter *scatter = scatter_of(inlet->connection);
    scatter->has_failed = true;
    scatter->loss =
        scatter->loss == INLET_IS_UNKNOWN || loss == INLET_MAY_RETRY ? scatter->loss : loss;
    end_flight(inlet->connection);
}

/* The reply of a request that was not split goes to the client as it is. */
static bool relays(const struct inlet *inlet) {
    const struct scatter *scatter = scatter_of(inlet->connection);
    const struct leg *leg = scatter->legs;
    while (leg->inlet != inlet->number) {
        leg++;
    }
    return scatter->cuts[scatter->shares[leg->first].request].step == 0;
}

static const struct inlet_listener listener = {
    .relays = relays, .reply = take_reply, .landed = landed, .lost = lost};

/* ---- rounds ---- */

/* The link to the node that gets the share, or NULL if the share's slot has no owner. */
static struct forward_link *link_of(struct connection *connection, const struct share *share) {
    struct forwarding *forwarding = connection->home->forwarding;
    const struct map_slot *slot = &forwarding->map->slots[share->slot];
    if (slot->owner == MAP_NOBODY) {
        return NULL;
    }
    const bool asks = scatter_of(connection)->asks && slot->migrating_to != MAP_NOBODY;
    return forward_link_to(forwarding, asks ? slot->migrating_to
                                            : forwarding->map->shards[slot->owner].primary);
}

/* Adds one request to a flight, with the keys of the leg's shares from `*next` on that belong to
 * the request. Moves `*next` behind these shares, and returns their count, which is at most
 * `left`. */
static uint32_t add_request(struct inlet *inlet, uint32_t *next, uint32_t left) {
    const struct connection *connection = inlet->connection;
    const struct scatter *scatter = scatter_of(connection);
    const uint32_t index = scatter->shares[*next].request;
    const uint32_t step = scatter->cuts[index].step;
    const struct queued_command whole =
        request_command(connection, &connection->requests->items[index]);
    const bool may_write = needs_has_access(connection->home, &whole, ACCESS_EFFECTS);
    if (step == 0) {
        inlet_add_request(inlet, &whole, may_write);
        *next = scatter->shares[*next].next;
        return 1;
    }
    uint32_t count = 0;
    for (uint32_t i = *next; count < left && scatter->shares[i].request == index;
         i = scatter->shares[i].next) {
        count++;
    }
    struct reply *out = inlet_begin_request(inlet, 1 + count * step, may_write);
    reply_bulk(out, whole.args[0]);
    for (uint32_t i = 0; i < count; i++, *next = scatter->shares[*next].next) {
        for (uint32_t j = 0; j < step; j++) {
            inlet_add_argument(out, &whole, scatter->shares[*next].key + j);
        }
    }
    return count;
}

/* Sends a leg's flight, unless the link is down. The legs of a long round divide the reply budget
 * by their part of its `shares_count` shares. */
static void send_leg(struct connection *connection, struct leg *leg, uint32_t shares_count) {
    ASSERT(shares_count > 0);
    struct scatter *scatter = scatter_of(connection);
    struct inlet *inlet = inlet_to(connection, leg->route.link);
    if (inlet == NULL) {
        scatter->has_failed = true;
        return;
    }
    inlet_begin(inlet, &listener,
                leg->route.mode | (scatter->is_bulk ? TUNNEL_BULK : 0U) |
                    (scatter->logged_from_us != 0 ? TUNNEL_UNLOGGED : 0U));
    if (window_needs_budget(inlet, scatter->round.sent)) {
        inlet_add_budget(
            inlet, (size_t)((uint64_t)window_take_budget(connection) * leg->count / shares_count));
    }
    for (uint32_t next = leg->first, left = leg->count; left > 0;) {
        left -= add_request(inlet, &next, left);
    }
    inlet_send(inlet);
    leg->inlet = inlet->number;
    scatter->flights_count++;
}

/* Returns the size of the replies that wait for those of earlier requests. */
static size_t kept_bytes(const struct scatter *scatter) {
    const size_t bytes = reply_bytes(&scatter->answers);
    return bytes > scatter->given_bytes ? bytes - scatter->given_bytes : 0;
}

/* Sorts the open shares of one window into legs by the current map, and returns their count. The
 * window is short if earlier rounds have left many replies, or if an owner takes no budget. */
static uint32_t fill_legs(struct connection *connection) {
    struct scatter *scatter = scatter_of(connection);
    const struct map *map = connection->home->forwarding->map;
    const bool is_full =
        kept_bytes(scatter) != 0 && kept_bytes(scatter) > window_reply_bytes(connection);
    uint32_t size = SMALLER(connection->forwarder->window_size,
                            is_full ? WINDOW_REQUESTS_MIN : WINDOW_REQUESTS_MAX);
    uint32_t count = 0;
    const uint32_t end = scatter->goes_singly ? scatter->first_open + 1 : scatter->shares_count;
    for (uint32_t i = scatter->first_open; i < end; i++) {
        const struct share *share = &scatter->shares[i];
        const uint16_t shard = map->slots[share->slot].owner;
        struct leg *leg = share->is_answered || shard == MAP_NOBODY ? NULL : &scatter->legs[shard];
        if (leg != NULL && leg->count == 0) {
            const struct flight_owner owner = {map->shards[shard].config_epoch, shard};
            scatter->asks &= flight_note_owner(&scatter->owner, owner);
            leg->route = scatter->asks && map->slots[share->slot].migrating_to != MAP_NOBODY
                             ? (struct read_route){link_of(connection, share), TUNNEL_ASKING}
                             : replica_reads_route(connection, shard, scatter->suits_replicas);
            size = leg->route.link->mux.has_budgets ? size : SMALLER(size, WINDOW_REQUESTS_MIN);
        }
        if (share->request - scatter->round_first >= size) {
            break;
        }
        scatter->round.sent = share->request - scatter->round_first + 1;
        if (leg == NULL) {
            scatter->has_failed |= !share->is_answered;
            continue;
        }
        *(leg->count++ == 0 ? &leg->first : &scatter->shares[leg->last].next) = i;
        leg->last = i;
        count++;
    }
    return count;
}

/* Sends the next window of open shares. */
static void send_round(struct connection *connection) {
    struct scatter *scatter = scatter_of(connection);
    const struct map *map = connection->home->forwarding->map;
    memory_free(scatter->legs);
    scatter->legs = memory_alloc_zeroed((map->shards_count + 1) * sizeof(*scatter->legs));
    scatter->legs_count = map->shards_count;
    scatter->has_failed = false;
    scatter->is_over_budget = false;
    scatter->refusal = FLIGHT_NOT_REFUSED;
    scatter->round_first = connection->requests->next;
    const uint32_t count = fill_legs(connection);
    for (uint16_t shard = 0; shard < map->shards_count; shard++) {
        if (scatter->legs[shard].count != 0) {
            send_leg(connection, &scatter->legs[shard], count);
        }
    }
}

/* Answers each open share of this attempt whose slot has the same owner as the first open one with
 * the error for a node that has not served the share. */
static void give_up(struct connection *connection, const struct forward_link *link) {
    struct scatter *scatter = scatter_of(connection);
    const struct map *map = connection->home->forwarding->map;
    const uint16_t shard = map->slots[scatter->shares[scatter->first_open].slot].owner;
    for (uint32_t i = scatter->first_open;
         i < scatter->shares_count && scatter->shares[i].request < scatter->attempt_end; i++) {
        struct share *share = &scatter->shares[i];
        if (share->is_answered || map->slots[share->slot].owner != shard) {
            continue;
        }
        struct buffer error = BUFFER_EMPTY;
        forwarder_explain(link, share->key == 0 ? "The request" : "Part of the request", &error);
        share->is_answered = true;
        share->begin = reply_mark_here(&scatter->answers);
        reply_error(&scatter->answers, error.bytes);
        share->end = reply_mark_here(&scatter->answers);
        buffer_free(&error);
    }
}

/* Prepares the round behind one that has failed. True: the connection pauses first. The owner's
 * hint to ask the importer is followed at once. */
static bool pauses(struct connection *connection) {
    struct scatter *scatter = scatter_of(connection);
    struct forward_link *link = link_of(connection, &scatter->shares[scatter->first_open]);
    const bool is_hint = scatter->refusal == FLIGHT_ASK && !scatter->asks;
    scatter->asks = is_hint && scatter->goes_singly;
    scatter->goes_singly |= is_hint;
    scatter->has_failed = false;
    if (is_hint || forwarder_pause(connection, link)) {
        return !is_hint;
    }
    give_up(connection, link);
    return false;
}

/* ---- the end ---- */

/* Appends the reply of the request that has these shares. */
static void merge(const struct scatter *scatter, const struct share *shares, uint32_t count,
                  struct reply *out) {
    const struct reply *answers = &scatter->answers;
    const struct key_cut *cut = &scatter->cuts[shares->request];
    const bool is_whole = cut->step == 0 || cut->merge == MERGE_FIRST;
    const struct share *chosen = is_whole ? shares : NULL;
    int64_t sum = 0;
    for (uint32_t i = 0; cut->step != 0 && i < count; i++) {
        struct reply_mark at = shares[i].begin;
        if (at.at != shares[i].end.at && answers->buffer.bytes[at.at] == '-') {
            chosen = &shares[i];
            break;
        }
        sum += cut->merge == MERGE_SUM && at.at != shares[i].end.at
                   ? reply_take_number(answers, &at)
                   : 0;
    }
    if (chosen != NULL) {
        reply_append_part(out, answers, chosen->begin, chosen->end);
    } else if (cut->merge == MERGE_SUM) {
        reply_integer(out, sum);
    } else {
        reply_array(out, count);
        for (uint32_t i = 0; i < count; i++) {
            reply_append_part(out, answers, shares[i].begin, shares[i].end);
        }
    }
}

/* Moves first_open past the shares that have been answered. */
static void skip_answered(struct scatter *scatter) {
    while (scatter->first_open < scatter->shares_count &&
           scatter->shares[scatter->first_open].is_answered) {
        scatter->first_open++;
        scatter->asks = false;
    }
}

/* Gives the client the replies of all requests before the first open share. */
static void answer(struct connection *connection) {
    struct scatter *scatter = scatter_of(connection);
    while (!connection->closes && scatter->first_kept < scatter->first_open) {
        const uint32_t first = scatter->first_kept;
        const uint32_t request = scatter->shares[first].request;
        uint32_t end = first;
        while (end < scatter->shares_count && scatter->shares[end].request == request) {
            end++;
        }
        if (end > scatter->first_open) {
            return;
        }
        const struct reply_mark mark = reply_mark_here(&connection->reply);
        const size_t bytes_before = reply_bytes(&connection->reply);
        merge(scatter, &scatter->shares[first], end - first, &connection->reply);
        scatter->given_bytes += reply_bytes(&connection->reply) - bytes_before;
        if (scatter->logged_from_us != 0) {
            slow_log_note_remote(connection, mark, clock_monotonic_us() - scatter->logged_from_us);
        }
        connection->last_command = connection->requests->items[request].command;
        connection_count_command(connection, connection->last_command);
        dispatch_end_reply(connection->home, connection, mark);
        connection->requests->next++;
        scatter->first_kept = end;
    }
}

/* Frees the replies that the client has been given, once that is worth copying the others. */
static void drop_given(struct scatter *scatter) {
    if (scatter->given_bytes < GIVEN_BYTES_MIN + scatter->answers.buffer.length / 4) {
        return;
    }
    scatter->given_bytes = 0;
    struct reply kept;
    reply_init(&kept, scatter->answers.protocol);
    for (uint32_t i = scatter->first_kept; i < scatter->shares_count; i++) {
        struct share *share = &scatter->shares[i];
        if (share->is_answered) {
            const struct reply_mark begin = reply_mark_here(&kept);
            reply_append_part(&kept, &scatter->answers, share->begin, share->end);
            share->begin = begin;
            share->end = reply_mark_here(&kept);
        }
    }
    reply_free(&scatter->answers);
    scatter->answers = kept;
}

/* Bounds the memory of large replies during a round: delivers those that are due, and pauses the
 * legs that are ahead. After a failure no leg is ahead, because the retry waits for all of them. */
static void regulate(struct connection *connection) {
    struct scatter *scatter = scatter_of(connection);
    const uint32_t first_kept = scatter->first_kept;
    if (LIKELY(!scatter->is_large)) {
        return;
    }
    skip_answered(scatter);
    answer(connection);
    if (scatter->first_kept != first_kept) {
        drop_given(scatter);
        connection_mark_output(connection);
    }
    connection->remote.operation_bytes = reply_bytes(&scatter->answers);
    const bool is_full = kept_bytes(scatter) > BACKPRESSURE_OUTPUT_BYTES;
    for (const struct leg *leg = scatter->legs; leg < scatter->legs + scatter->legs_count; leg++) {
        struct inlet *inlet = inlet_find(connection, leg->inlet);
        if (inlet != NULL) {
            inlet->is_ahead =
                is_full && !scatter->has_failed && leg->count > 0 &&
                scatter->shares[leg->first].request != scatter->shares[scatter->first_open].request;
        }
    }
    backpressure_update(connection);
}

/* Delivers the replies that are due between two rounds, and adjusts the window. Failures of earlier
 * requests do not count against those much later in the pipeline. */
static void settle_round(struct connection *connection) {
    struct scatter *scatter = scatter_of(connection);
    skip_answered(scatter);
    answer(connection);
    const uint32_t next = connection->requests->next;
    if (scatter->round.sent != 0) {
        scatter->round.answered = next - scatter->round_first;
        window_adapt(connection, &scatter->round);
        scatter->round = (struct window_result){.sent = 0};
    }
    if (next >= scatter->attempt_end) {
        scatter->attempt_end = next + WINDOW_REQUESTS_MIN;
        scatter->goes_singly = false;
        connection->forwarder->attempt.outage.since_ms = 0;
    }
    if (scatter->first_kept != 0 && scatter->first_kept < scatter->shares_count) {
        drop_given(scatter);
        connection->remote.operation_bytes = reply_bytes(&scatter->answers);
        connection_mark_output(connection);
    }
}

/* Sends the next round, or ends the scatter. */
static void advance(struct connection *connection) {
    struct scatter *scatter = scatter_of(connection);
    while (scatter->flights_count == 0) {
        settle_round(connection);
        if (scatter->first_open == scatter->shares_count || scatter->loss != INLET_MAY_RETRY ||
            connection->closes) {
            if (scatter->loss != INLET_MAY_RETRY && !connection->closes) {
                forwarder_hang_up(connection, scatter->loss == INLET_IS_UNKNOWN);
            } else if (!connection->closes) {
                connection_check_reply(connection->home, connection);
                forwarder_finish(connection, NULL);
            }
            release(connection);
            return;
        }
        const bool must_retry = scatter->has_failed && !scatter->is_over_budget;
        if (must_retry ? pauses(connection) : backpressure_hold(connection)) {
            return;
        }
        if (!must_retry) {
            send_round(connection);
        }
    }
    connection_move(connection, CONNECTION_REMOTE_WAITING, &connection->home->forwarding->waiting);
}
