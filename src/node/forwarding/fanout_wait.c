/* WAIT, WAITAOF and WAITSTANDBY. The front asks the shards that the client has written, one after
 * the other, and answers the lowest counts. So the client is blocked at one node at a time, and
 * CLIENT UNBLOCK has one wait to end. Once a shard has answered too little, the others only tell
 * their counts. */
#include "node/forwarding/fanout_kinds.h"

#include "base/io/clock.h"
#include "base/memory.h"
#include "node/forwarding/forwarder.h"
#include "node/worker/session/wait_commands.h"
#include "node/worker/state/cluster.h"

/* The numbers of WAITAOF. WAIT and WAITSTANDBY have only the second one. */
enum count { COUNT_LOCAL, COUNT_REPLICAS, COUNTS };

struct wait {
    int64_t wanted[COUNTS];
    int64_t lowest[COUNTS]; /* of the answers so far */
    enum count first;       /* that the command has */
    bool is_for_standby;    /* the command is WAITSTANDBY, which wants a count of 1 */
    bool is_valid;          /* if not, a primary answers the error */
    bool is_over;           /* a shard has answered too little */
    bool is_asked;          /* the current question has been sent since the last pause */
    int64_t ends_ms;        /* monotonic; 0: the command has no timeout */
    uint32_t current;       /* index of the question whose turn it is */
};

/* Reads the arguments. */
static struct wait *wait_new(const struct fanout *fanout) {
    const struct queued_command command = fanout_command(fanout);
    struct wait *wait = memory_alloc(sizeof(*wait));
    *wait = (struct wait){.lowest = {INT64_MAX, INT64_MAX},
                          .wanted[COUNT_REPLICAS] = 1,
                          .is_for_standby = command.args_count == 2,
                          .first = command.args_count <= 3 ? COUNT_REPLICAS : COUNT_LOCAL};
    int64_t timeout_ms = 0;
    wait->is_valid =
        (wait->first != COUNT_LOCAL || number_parse(command.args[1], &wait->wanted[COUNT_LOCAL])) &&
        (wait->is_for_standby ||
         number_parse(command.args[command.args_count - 2], &wait->wanted[COUNT_REPLICAS])) &&
        number_parse(command.args[command.args_count - 1], &timeout_ms) && timeout_ms >= 0 &&
        timeout_ms < INT64_MAX / 2;
    wait->ends_ms = wait->is_valid && timeout_ms != 0 ? fanout->began_ms + timeout_ms : 0;
    return wait;
}

/* Makes a question for each shard that the client has written, or else for the anchor's. */
static void plan(struct fanout *fanout, struct wait *wait) {
    struct written_shards *written = &fanout->connection->forwarder->written;
    const struct map *map = fanout_map(fanout);
    written_shards_note_front(fanout->connection);
    written_shards_follow(written, map);
    for (uint16_t i = 0; i < written->count; i++) {
        fanout_add_shard(fanout, map_find_shard(map, written->items[i].id));
    }
    if (written->count == 0) {
        const uint16_t anchor = map->slots[SLOT_ANCHOR].owner;
        fanout_add_shard(fanout, anchor == MAP_NOBODY ? 0 : anchor);
    }
    fanout->due_ms = wait->ends_ms == 0 ? 0 : wait->ends_ms + FANOUT_PROMPT_MS;
}

/* Sends the question with the rest of the timeout. A wait that is over gets the shortest one.
 * Returns false if the node cannot be reached. */
static bool ask(struct fanout *fanout, const struct wait *wait, struct question *question) {
    struct inlet *inlet = fanout_begin(fanout, question, TUNNEL_ANY_PRIMARY | TUNNEL_EXPECTS);
    if (inlet == NULL) {
        return false;
    }
    struct queued_command command = fanout_command(fanout);
    struct span args[COUNTS + 2];
    char timeout[NUMBER_TEXT_BYTES_MAX];
    const int64_t left_ms = wait->ends_ms - clock_monotonic_us() / US_PER_MS;
    if (wait->is_valid && (wait->is_over || wait->ends_ms != 0)) {
        memcpy(args, command.args, command.args_count * sizeof(args[0]));
        args[command.args_count - 1] =
            span_of(timeout, number_format(timeout, wait->is_over || left_ms < 1 ? 1 : left_ms));
        command.args = args;
        command.blocks = NULL;
    }
    if (inlet->to->twin != NULL || fanout->connection->forwarder->written.has_delegated) {
        inlet_add_word(inlet, TUNNEL_WROTE, 0); /* Some writes have not taken this tunnel. */
    }
    inlet_add_request(inlet, &command, false);
    inlet_send(inlet);
    return true;
}

/* Takes a shard's counts. */
static void take_counts(struct fanout *fanout, struct wait *wait, const struct question *question) {
    struct reply_mark at = {.at = 0};
    int64_t count = 0;
    if (wait->first == COUNT_LOCAL) {
        reply_take_number(&question->answer, &at);
    }
    for (enum count i = wait->first; i < COUNTS; i++) {
        count = reply_take_number(&question->answer, &at);
        wait->lowest[i] = count < wait->lowest[i] ? count : wait->lowest[i];
        wait->is_over |= count < wait->wanted[i];
    }
    if (count > 0) {
        written_shards_confirm(fanout->connection, question->id, wait->is_for_standby);
    }
}

/* Answers WAITSTANDBY. Writes that may be lost are reported once, by an error. */
static void answer_for_standby(struct fanout *fanout, bool is_acknowledged) {
    struct written_shards *written = &fanout->connection->forwarder->written;
    if (written->is_in_doubt) {
        reply_error(fanout_reply(fanout), WAITSTANDBY_IN_DOUBT);
    } else {
        reply_integer(fanout_reply(fanout), is_acknowledged);
    }
    written->is_in_doubt = false;
    fanout_end(fanout);
}

/* Answers the lowest counts, or zeros if they are not known for all writes. A write that may be
 * lost is reported once, to a command that wants anything. */
static void answer(struct fanout *fanout, const struct wait *wait, bool is_known) {
    if (wait->is_for_standby) {
        answer_for_standby(fanout, is_known && wait->lowest[COUNT_REPLICAS] == 1);
        return;
    }
    struct written_shards *written = &fanout->connection->forwarder->written;
    struct reply *reply = fanout_reply(fanout);
    if (wait->first == COUNT_LOCAL) {
        reply_array(reply, COUNTS);
    }
    for (enum count i = wait->first; i < COUNTS; i++) {
        const bool vouches = is_known && !written->may_be_lost && wait->lowest[i] != INT64_MAX;
        reply_integer(reply, vouches ? wait->lowest[i] : 0);
    }
    written->may_be_lost &= wait->wanted[COUNT_LOCAL] <= 0 && wait->wanted[COUNT_REPLICAS] <= 0;
    fanout_end(fanout);
}

/* The current question has no counts. Tries again after a pause, or ends the request. A primary
 * that becomes a replica ends the wait with an error, and its successor is asked. */
static void go_without(struct fanout *fanout, const struct wait *wait, struct question *question) {
    if (question->state == QUESTION_ANSWERED && !question_has_error(question, "UNBLOCKED force")) {
        fanout_end_with(fanout, question);
        return;
    }
    question->state = QUESTION_NOT_RUN;
    const bool is_late =
        wait->is_over || (wait->ends_ms != 0 && clock_monotonic_us() / US_PER_MS >= wait->ends_ms);
    if (!is_late && fanout_pause(fanout, question)) {
        return;
    }
    if (is_late || wait->ends_ms != 0) {
        answer(fanout, wait, false);
    } else {
        fanout_end_with(fanout, question);
    }
}

/* Takes the current shard's answer, and asks the next shard. */
static void step(struct fanout *fanout) {
    struct written_shards *written = &fanout->connection->forwarder->written;
    if (fanout->own == NULL) {
        fanout->own = wait_new(fanout);
        plan(fanout, fanout->own);
    }
    struct wait *wait = fanout->own;
    for (; wait->current < fanout->questions_count; wait->current++) {
        struct question *question = &fanout->questions[wait->current];
        if (question_has_value(question)) {
            take_counts(fanout, wait, question);
            wait->is_asked = false;
            continue;
        }
        written_shards_follow(written, fanout_map(fanout));
        wait->is_over |= (wait->is_for_standby ? written->is_in_doubt : written->may_be_lost) ||
                         fanout->is_unblocked;
        if (fanout_node_of(fanout, question) == MAP_NOBODY) {
            wait->is_asked = false; /* The shard has handed its slots over, and has left. */
            continue;
        }
        wait->is_asked = !wait->is_asked && ask(fanout, wait, question);
        if (!wait->is_asked) {
            go_without(fanout, wait, question);
        }
        return;
    }
    answer(fanout, wait, true);
}

const struct fanout_kind fanout_wait = {.step = step};
