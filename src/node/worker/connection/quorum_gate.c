#include "node/worker/connection/quorum_gate.h"

#include "base/compare.h"
#include "base/io/clock.h"
#include "base/memory.h"
#include "base/units.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/gate.h"
#include "node/worker/connection/shared_pushes.h"
#include "node/worker/connection/waits.h"
#include "node/worker/state/cluster.h"
#include "node/worker/state/deadlines.h"
#include "node/worker/state/progress.h"
#include "node/worker/state/read_leases.h"
#include "node/worker/state/trackers.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

/* The watermark of read leases that a reply waits for. */
enum watermark {
    WATERMARK_NONE,
    WATERMARK_OWN,  /* at a primary */
    WATERMARK_TOLD, /* at a replica */
    WATERMARK_VOID, /* one that will never rise: the log is another one */
};

/* A reply, or pushes, in the output. */
struct held_reply {
    struct reply_mark end;
    uint64_t position;
    int64_t due_us;    /* monotonic */
    uint64_t question; /* of the read, which so many readers are to answer */
    uint32_t members;  /* 1: this node's log is enough */
    uint32_t readers;  /* 1: nobody is asked */
    uint64_t term;     /* of the read lease, with WATERMARK_TOLD */
    enum watermark watermark;
    int32_t leased_slot; /* of a read under this replica's lease, or NOT_LEASED */
    bool is_open;        /* the tick's append, which is to come, belongs to it */
    bool is_push;
    bool is_earlier; /* any number of replies from before the connection entered the gate */
    bool shows_data;
    bool has_written;
};

/* The output of one tick. */
struct held_output {
    struct list link;
    struct reply reply;
    struct wait_batch batch;
    int64_t since_us;
    uint32_t count;
    uint32_t next; /* the first that has not passed */
    struct held_reply items[];
};

struct quorum_gate {
    struct connection *connection;
    struct list link; /* among its home's, while anything is held */
    struct list outputs;
    size_t held_bytes;
    uint32_t held_count;
    struct quorum_choice choice; /* the client's */
    struct reply_mark passed;    /* what is before it in the connection's reply may leave */
    struct held_reply *marks;    /* of what is behind it */
    uint32_t marks_count;
    uint32_t marks_capacity;
    struct held_reply postponed; /* the mark of a long read, if is_postponing */
    bool is_postponing;
    int32_t leased_slot; /* of the running request: quorum_gate_note_leased() */
    bool lacks_log;      /* at the last look, this node's log lacked the first held reply */
    int64_t logged_us;   /* when that last ended */
};

#define MARKS_MIN 8
/* A larger array of marks is freed after use, so that an idle client does not keep it. */
#define MARKS_KEPT_MAX 64
#define NOT_LEASED (-1)
#define UNKNOWN_OUTCOME "NOQUORUM %s did not acknowledge the write in time: the outcome is unknown"
#define NOT_HELD                                                                                   \
    "NOQUORUM %s did not acknowledge the data being read, so a failover could still roll "         \
    "it back"
#define NOT_CONFIRMED                                                                              \
    "NOQUORUM %s did not verify in time that this server is still their primary, so the "          \
    "read could be stale"
#define NOT_FRESH "TRYAGAIN The primary has not yet acknowledged the data being read"
#define NOT_APPLIED                                                                                \
    "NOQUORUM replicas with a read lease did not acknowledge the write: the outcome is unknown"
/* Nothing wakes a worker when a lease ends. So it looks at replies behind a watermark so often. */
#define WATERMARK_LOOK_MS 10
#define OUT_OF_REACH ". Reachable: %u of %u. Start the missing replicas, or lower the quorum"

/* ---- which connections ---- */

static struct quorum_gate *gate_of(struct connection *connection) {
    struct quorum_gate *gate = connection->quorum;
    if (gate == NULL) {
        gate = memory_alloc_zeroed(sizeof(*gate));
        gate->connection = connection;
        gate->choice = (struct quorum_choice){.readers = 1, .timeout_ms = -1};
        gate->leased_slot = NOT_LEASED;
        list_init(&gate->link);
        list_init(&gate->outputs);
        connection->quorum = gate;
        progress_await_begin(connection->home->node);
    }
    return gate;
}

uint32_t quorum_gate_members_of(const struct connection *connection) {
    const struct node *node = connection->home->node;
    const struct quorum_gate *gate = connection->quorum;
    if (!quorum_is_primary(&node->quorum) || connection->face == FACE_SENTINEL) {
        return 1;
    }
    return gate != NULL && gate->choice.members != 0 ? gate->choice.members
                                                     : node_write_quorum(node);
}

/* Whether the connection's replies may have to wait for other nodes. */
static bool is_wanted(const struct connection *connection) {
    const struct quorum_gate *gate = connection->quorum;
    if (connection->face == FACE_SENTINEL) {
        return false;
    }
    if ((gate != NULL && gate->choice.readers > 1) ||
        read_leases_are_used(connection->home->node)) {
        return true;
    }
    return gate != NULL && gate->choice.members != 0
               ? gate->choice.members > 1
               : node_write_quorum(connection->home->node) > 1;
}

static void marks_add(struct quorum_gate *gate, const struct held_reply *mark) {
    if (gate->marks_count == gate->marks_capacity) {
        gate->marks_capacity = gate->marks_capacity == 0 ? MARKS_MIN : gate->marks_capacity * 2;
        gate->marks = memory_realloc(gate->marks, gate->marks_capacity * sizeof(*gate->marks));
    }
    gate->marks[gate->marks_count++] = *mark;
}

static void marks_clear(struct quorum_gate *gate) {
    gate->marks_count = 0;
    if (gate->marks_capacity > MARKS_KEPT_MAX) {
        memory_free(gate->marks);
        gate->marks = nullptr;
        gate->marks_capacity = 0;
    }
}

/* Gives one mark to all output that was on its way to the log's gate. */
static void mark_earlier_output(struct connection *connection) {
    struct quorum_gate *gate = connection->quorum;
    const struct held_reply mark = {
        .end = reply_mark_here(&connection->reply),
        .position = connection->gate,
        .due_us = deadline_us_in(GATE_FAILURE_MS),
        .members = 1,
        .readers = 1,
        .leased_slot = NOT_LEASED,
        .is_open = (connection->flags & CONNECTION_FOLLOWS) != 0,
        .is_earlier = true,
        .shows_data = true,
        .has_written = (connection->flags & CONNECTION_HAS_WRITTEN) != 0,
    };
    gate->passed = gate_first_held(connection);
    gate->marks_count = 0;
    if (mark.end.at > gate->passed.at) {
        marks_add(gate, &mark);
        connection->flags &= ~(unsigned)CONNECTION_HAS_WRITTEN;
    }
}

void quorum_gate_configure(struct connection *connection) {
    if ((connection->flags & CONNECTION_QUORUM) != 0 || !is_wanted(connection)) {
        return; /* It leaves the gate when nothing is held any more. */
    }
    gate_of(connection);
    /* A connection that waits for the log enters this gate later, in let_go() of gate.c. */
    if (!connection->is_gated) {
        connection->flags |= CONNECTION_QUORUM;
        mark_earlier_output(connection);
    }
}

struct quorum_choice quorum_gate_choice(const struct connection *connection) {
    return connection->quorum != NULL ? connection->quorum->choice
                                      : (struct quorum_choice){.readers = 1, .timeout_ms = -1};
}

void quorum_gate_choose(struct connection *connection, const struct quorum_choice *choice) {
    gate_of(connection)->choice = *choice;
    quorum_gate_configure(connection);
}

static void output_free(struct held_output *output) {
    list_remove(&output->link);
    reply_free(&output->reply);
    memory_free(output);
}

/* Counts the output's wait, which ends now: for this node's log until that had what the output
 * shows, and for the quorum from then on. */
static void count_wait(const struct quorum_gate *gate, const struct held_output *output) {
    struct worker *home = gate->connection->home;
    int64_t now_us = home->executor.clock_us();
    int64_t logged_us = gate->lacks_log ? now_us : gate->logged_us;
    logged_us = logged_us > output->since_us ? logged_us : output->since_us;
    waits_count(
        home, gate->connection, &output->batch,
        (struct wait_span){WAIT_FOR_LOG, .since_us = output->since_us, .until_us = logged_us});
    waits_count(home, gate->connection, &output->batch,
                (struct wait_span){WAIT_FOR_QUORUM, .since_us = logged_us, .until_us = now_us});
}

void quorum_gate_abandon(struct connection *connection) {
    if (connection->quorum != NULL) {
        LIST_FOR_EACH(link, &connection->quorum->outputs) {
            count_wait(connection->quorum, LIST_ENTRY(link, struct held_output, link));
        }
    }
}

void quorum_gate_free(struct connection *connection) {
    struct quorum_gate *gate = connection->quorum;
    if (gate == NULL) {
        return;
    }
    while (!list_is_empty(&gate->outputs)) {
        output_free(LIST_ENTRY(gate->outputs.next, struct held_output, link));
    }
    list_remove(&gate->link);
    memory_free(gate->marks);
    memory_free(gate);
    connection->quorum = NULL;
    progress_await_end(connection->home->node);
}

/* ---- marks ---- */

static struct reply_mark marked_end(const struct quorum_gate *gate) {
    return gate->marks_count == 0 ? gate->passed : gate->marks[gate->marks_count - 1].end;
}

static bool mark_equal(struct reply_mark one, struct reply_mark other) {
    return one.at == other.at && one.blocks_count == other.blocks_count;
}

/* Whether what is to be marked is a read, by its flags. */
static bool is_read(unsigned flags) {
    return (flags & CONNECTION_SHOWS_DATA) != 0 &&
           ((flags & CONNECTION_READS) != 0 || (flags & CONNECTION_HAS_WRITTEN) == 0);
}

/* A read that so many members are to confirm. While they are out of reach, reads wait for the
 * timeout all together, and not each for itself. */
static int64_t read_due_us(struct quorum *quorum, uint32_t members, int64_t timeout_ms) {
    int64_t due_us = deadline_us_in(timeout_ms);
    if (due_us == DEADLINE_NEVER || quorum_is_in_reach(quorum, members - 1)) {
        return due_us;
    }
    quorum_look(quorum, clock_monotonic_us() / US_PER_MS);
    int64_t since_ms = quorum_lacking_ms(quorum, members - 1);
    int64_t together_us =
        since_ms == QUORUM_NOT_LACKING ? due_us : (since_ms + timeout_ms) * US_PER_MS;
    return together_us < due_us ? together_us : due_us;
}

/* It answers nothing but what there is. Without a log that is not known. */
static bool only_reads(const struct held_reply *reply) {
    return !reply->has_written && !reply->is_push && reply->position != UINT64_MAX;
}

static void mark_due(const struct connection *connection, struct held_reply *mark) {
    const struct quorum_gate *gate = connection->quorum;
    struct node *node = connection->home->node;
    int64_t timeout_ms = gate->choice.timeout_ms >= 0 ? gate->choice.timeout_ms
                                                      : node->options->write_quorum_timeout;
    const uint32_t writers = mark->members == WRITE_QUORUM_HEIRS ? 1 : mark->members;
    const uint32_t members = writers > mark->readers ? writers : mark->readers;
    timeout_ms = mark->watermark == WATERMARK_TOLD ? QUORUM_GATE_WATERMARK_MS : timeout_ms;
    mark->due_us = only_reads(mark) ? read_due_us(&node->quorum, members, timeout_ms)
                                    : deadline_us_in(timeout_ms);
}

void quorum_gate_note_leased(const struct connection *connection, uint16_t slot) {
    connection->quorum->leased_slot = slot;
    freshness_note_reads(connection->home->node); /* The lease may begin and end within a tick. */
}

/* Sets the watermark for a reply that shows data. A replica appends nothing itself, so a read of
 * several keys waits for all that it has received. */
static void mark_watermark(const struct node *node, const struct quorum_gate *gate,
                           struct held_reply *mark) {
    if (quorum_is_primary(&node->quorum)) {
        mark->watermark = WATERMARK_OWN;
    } else if (gate->leased_slot != NOT_LEASED && !mark->is_push) {
        mark->leased_slot = gate->leased_slot;
        mark->watermark = WATERMARK_TOLD;
        mark->term = atomic_load(&read_leases_of(node)->term);
        if (mark->is_open && node_state(node)->log != NULL) {
            mark->position = oplog_end_position(node_state(node)->log);
        }
    }
}

void quorum_gate_mark(const struct worker *worker, struct connection *connection, bool is_push) {
    const unsigned of_one =
        CONNECTION_FOLLOWS | CONNECTION_HAS_WRITTEN | CONNECTION_SHOWS_DATA | CONNECTION_READS;
    struct quorum_gate *gate = connection->quorum;
    /* A command that has just blocked leaves its flags behind. They do not concern a push. */
    unsigned flags = is_push ? connection->flags & CONNECTION_FOLLOWS : connection->flags;
    /* An invalidation must be neither late nor left out for want of a quorum. A push that follows
     * nothing here has passed the gates of another node. */
    bool shows_data =
        is_push ? connection->tracker == NULL && flags != 0 : (flags & CONNECTION_SHOWS_DATA) != 0;
    struct held_reply mark = {
        .end = reply_mark_here(&connection->reply),
        .position = connection->gate,
        .members = shows_data ? quorum_gate_members_of(connection) : 1,
        .readers = is_read(flags) ? gate->choice.readers : 1,
        .leased_slot = NOT_LEASED,
        .is_open = (flags & CONNECTION_FOLLOWS) != 0,
        .is_push = is_push,
        .shows_data = shows_data,
        .has_written = (flags & CONNECTION_HAS_WRITTEN) != 0,
    };
    if (mark.members > 1 && node_state(worker->node)->log == NULL) {
        mark.position = UINT64_MAX; /* Nothing was recorded, and nobody can hold it. */
    }
    if (shows_data && read_leases_are_used(worker->node)) {
        mark_watermark(worker->node, gate, &mark);
    }
    mark_due(connection, &mark);
    if (!mark_equal(mark.end, marked_end(gate))) {
        marks_add(gate, &mark);
    }
    connection->gate = 0;
    connection->flags &= ~of_one;
}

bool quorum_gate_unmark_pushes(struct connection *connection, struct reply_mark begin) {
    if ((connection->flags & CONNECTION_QUORUM) == 0) {
        return true;
    }
    struct quorum_gate *gate = connection->quorum;
    uint32_t count = gate->marks_count;
    uint64_t position = 0;
    for (; count > 0 && gate->marks[count - 1].end.at > begin.at; count--) {
        const struct held_reply *mark = &gate->marks[count - 1];
        if (!mark->is_push) {
            return false;
        }
        position = mark->position > position ? mark->position : position;
    }
    ASSERT(gate->passed.at <= begin.at);
    gate->marks_count = count;
    gate_raise(connection, position);
    return true;
}

/* The connection entered the gate in the middle of the reply of EXEC. Ends the
 * earlier output at `begin`, where that reply starts. Later writes of EXEC wait for the quorum. */
static void split_earlier_output(struct connection *connection, struct reply_mark begin) {
    struct held_reply *earlier = &connection->quorum->marks[0];
    earlier->end = begin;
    if ((connection->flags & CONNECTION_HAS_WRITTEN) != 0) {
        connection->flags |= CONNECTION_SHOWS_DATA;
    }
    if (earlier->has_written) {
        connection->flags |= CONNECTION_HAS_WRITTEN;
    }
    connection->flags |= CONNECTION_FOLLOWS;
}

void quorum_gate_end_request(const struct worker *worker, struct connection *connection,
                             struct reply_mark begin) {
    struct quorum_gate *gate = connection->quorum;
    if (UNLIKELY(gate->marks_count == 1 && gate->marks[0].is_earlier &&
                 begin.at < gate->marks[0].end.at)) {
        split_earlier_output(connection, begin);
    }
    quorum_gate_mark(worker, connection, false);
    gate->leased_slot = NOT_LEASED;
}

void quorum_gate_postpone(struct connection *connection) {
    struct quorum_gate *gate = connection->quorum;
    if ((connection->flags & CONNECTION_QUORUM) != 0) {
        ASSERT(gate->marks_count != 0 && !gate->is_postponing);
        gate->postponed = gate->marks[--gate->marks_count];
        gate->is_postponing = true;
    }
}

void quorum_gate_resume(struct connection *connection) {
    struct quorum_gate *gate = connection->quorum;
    if ((connection->flags & CONNECTION_QUORUM) == 0) {
        return;
    }
    if (!gate->is_postponing) { /* The connection has entered the gate during the read. */
        quorum_gate_mark(connection->home, connection, false);
        return;
    }
    gate->is_postponing = false;
    gate->postponed.end = reply_mark_here(&connection->reply);
    if (gate->postponed.due_us != 0) { /* A void reply stays due. */
        mark_due(connection, &gate->postponed);
    }
    marks_add(gate, &gate->postponed);
}

/* Gives a mark that waits for the tick's append its position. */
static void settle_mark(const struct worker *worker, struct held_reply *mark) {
    if (mark->is_open) {
        mark->is_open = false;
        if (mark->position < worker->gate.appended) {
            mark->position = worker->gate.appended;
        }
    }
}

void quorum_gate_settle(const struct worker *worker, struct connection *connection) {
    struct quorum_gate *gate = connection->quorum;
    for (uint32_t i = 0; i < gate->marks_count; i++) {
        settle_mark(worker, &gate->marks[i]);
    }
    settle_mark(worker, &gate->postponed);
}

/* ---- holding ---- */

static size_t output_bytes(const struct held_output *output) {
    return sizeof(*output) + output->count * sizeof(output->items[0]) + reply_bytes(&output->reply);
}

/* Moves the marked output behind `passed` out of the connection's reply. */
static struct held_output *output_take(struct connection *connection) {
    struct quorum_gate *gate = connection->quorum;
    uint32_t count = gate->marks_count;
    struct held_output *output = memory_alloc(sizeof(*output) + count * sizeof(output->items[0]));
    list_init(&output->link);
    reply_init(&output->reply, connection->reply.protocol);
    reply_append_part(&output->reply, &connection->reply, gate->passed, marked_end(gate));
    reply_rewind(&connection->reply, gate->passed);
    output->batch = waits_take_batch(connection);
    output->since_us = connection->home->executor.clock_us();
    output->count = count;
    output->next = 0;
    memcpy(output->items, gate->marks, count * sizeof(output->items[0]));
    for (uint32_t i = 0; i < count; i++) {
        output->items[i].end.at -= gate->passed.at;
        output->items[i].end.blocks_count -= gate->passed.blocks_count;
    }
    return output;
}

/* Returns the WAL offset that the reply waits for. While this node's WAL fails, reads continue as
 * at the log's gate, unless they have an explicit quorum. */
static uint64_t awaited_position(const struct node *node, const struct held_reply *reply) {
    const struct oplog *log = node_state(node)->log;
    if (reply->has_written || (reply->members > 1 && reply->members != WRITE_QUORUM_HEIRS) ||
        !node_state(node)->log_gates || LIKELY(oplog_error(log) == 0) ||
        reply->position == UINT64_MAX) {
        return reply->position;
    }
    const uint64_t safe = oplog_safe_position(log);
    return SMALLER(safe, reply->position);
}

static bool log_holds(const struct node *node, const struct held_reply *reply) {
    return !node_state(node)->log_gates ||
           oplog_safe_position(node_state(node)->log) >= awaited_position(node, reply);
}

/* Returns the error of this node's WAL if that keeps a write under write-quorum auto from being
 * acknowledged, or else 0. The replicas are then not to blame. */
static int log_failure_of(const struct node *node, const struct held_reply *reply) {
    return reply->members == WRITE_QUORUM_HEIRS && reply->has_written &&
                   reply->position != UINT64_MAX && !log_holds(node, reply)
               ? oplog_error(node_state(node)->log)
               : 0;
}

/* What was read is confirmed, if it has to be. */
static bool is_confirmed(const struct node *node, const struct held_reply *reply) {
    return reply->readers <= 1 ||
           (quorum_is_primary(&node->quorum) &&
            quorum_answered(&node->quorum, reply->readers - 1) >= reply->question);
}

/* So many members hold it. */
static bool is_held(struct worker *worker, const struct held_reply *reply) {
    const struct node *node = worker->node;
    const struct node_state *state = node_state(node);
    if (reply->position == 0) {
        return true;
    }
    if (state->log == NULL) {
        return reply->members <= 1;
    }
    bool is_synced = state->log_gates && oplog_syncs_always(state->log);
    if (reply->members > 1 &&
        (reply->position == UINT64_MAX ||
         node_quorum_position(node, reply->members, is_synced) < awaited_position(node, reply))) {
        return false;
    }
    if (!log_holds(node, reply)) {
        /* Asks to be woken, then looks again: the log may have gone on in between. */
        progress_await_log(worker);
        return log_holds(node, reply);
    }
    return true;
}

/* No replica with a read lease can answer anything older than the reply shows. */
static bool is_before_watermark(const struct node *node, const struct held_reply *reply) {
    switch (reply->watermark) {
    case WATERMARK_NONE:
        return true;
    case WATERMARK_OWN:
        return read_leases_have(node, reply->position == UINT64_MAX ? 0 : reply->position);
    case WATERMARK_TOLD:
        return read_leases_may_show(read_leases_of(node), reply->term, reply->position);
    case WATERMARK_VOID:
        break;
    }
    return false;
}

static bool may_pass(struct worker *worker, const struct held_reply *reply) {
    return is_confirmed(worker->node, reply) && is_held(worker, reply) &&
           is_before_watermark(worker->node, reply);
}

static bool all_may_pass(struct worker *worker, const struct quorum_gate *gate) {
    for (uint32_t i = 0; i < gate->marks_count; i++) {
        if (!may_pass(worker, &gate->marks[i])) {
            return false;
        }
    }
    return true;
}

/* All that is new and a read has run: the members are asked once. */
static void ask(struct node *node, struct quorum_gate *gate) {
    uint64_t question = 0;
    for (uint32_t i = 0; i < gate->marks_count; i++) {
        struct held_reply *mark = &gate->marks[i];
        if (mark->readers > 1) {
            question = question == 0 ? quorum_ask(&node->quorum) : question;
            mark->question = question;
        }
    }
    if (question != 0) {
        progress_tell_reader(node);
    }
}

/* What is new in the connection's reply is held, or passes at once if nothing is before it. */
static void take(struct worker *worker, struct connection *connection) {
    struct quorum_gate *gate = connection->quorum;
    quorum_gate_mark(worker, connection, false); /* What no request ended: errors of the parser. */
    gate_carry(worker, connection);
    if (gate->marks_count == 0) {
        connection->waits.answered = connection->commands;
        return;
    }
    ask(worker->node, gate);
    if (list_is_empty(&gate->outputs) && all_may_pass(worker, gate)) {
        connection->waits.answered = connection->commands;
        gate->passed = marked_end(gate);
        marks_clear(gate);
        return;
    }
    struct held_output *output = output_take(connection);
    marks_clear(gate);
    if (list_is_empty(&gate->outputs)) {
        list_push_back(&worker->quorum_gates, &gate->link);
    }
    list_push_back(&gate->outputs, &output->link);
    gate->held_bytes += output_bytes(output);
    gate->held_count += output->count;
    if (gate->held_bytes >= CONNECTION_OUTPUT_CHECK_BYTES) {
        connection_check_output_limit(connection);
    }
}

/* ---- passing ---- */

static const struct held_output *first_output(const struct quorum_gate *gate) {
    return LIST_ENTRY(gate->outputs.next, struct held_output, link);
}

/* The reply before which none may leave. */
static const struct held_reply *first_held(const struct quorum_gate *gate) {
    const struct held_output *output = first_output(gate);
    return &output->items[output->next];
}

/* The number of members that the reply waited for goes into the text. */
static void reply_no_quorum(struct connection *connection, const char *text, uint32_t members) {
    const struct quorum *quorum = &connection->home->node->quorum;
    char nodes[sizeof("The in-sync replicas")] = "The in-sync replicas";
    if (members != WRITE_QUORUM_HEIRS) {
        (void)snprintf(nodes, sizeof(nodes), "%u nodes", members);
    }
    struct buffer error = BUFFER_EMPTY;
    buffer_format(&error, text, nodes);
    if (!quorum_is_in_reach(quorum, members - 1) && quorum_is_primary(quorum)) {
        buffer_format(&error, OUT_OF_REACH, quorum_reachable(quorum) + 1, members);
    }
    reply_error_format(&connection->reply, "%.*s", (int)error.length, error.bytes);
    buffer_free(&error);
}

/* Whether the push at `at` is a published message or a line of MONITOR. */
static bool is_message(const struct reply *pushes, size_t at) {
    struct span rest = span_of(pushes->buffer.bytes + at, pushes->buffer.length - at);
    if (rest.bytes[0] == '+' || span_starts_with(rest, span_of_string(TUNNEL_RAN))) {
        return true;
    }
    const size_t head_bytes = sizeof("*3\r\n") - 1;
    rest = span_of(rest.bytes + head_bytes, rest.length - head_bytes);
    return span_starts_with(rest, span_of_string("$7\r\nmessage\r")) ||
           span_starts_with(rest, span_of_string("$8\r\npmessage\r")) ||
           span_starts_with(rest, span_of_string("$8\r\nsmessage\r"));
}

/* Leaves out the messages among pushes that are due. Other pushes show no data, and a client may
 * wait for them: the confirmation of SUBSCRIBE, for example. */
static void drop_messages(struct connection *connection, const struct reply *pushes,
                          struct reply_mark begin, struct reply_mark end) {
    for (struct reply_mark next; begin.at < end.at; begin = next) {
        next = reply_skip(pushes, begin);
        struct reply run;
        if (shared_pushes_expand(pushes, begin, &run)) {
            drop_messages(connection, &run, (struct reply_mark){0}, reply_mark_here(&run));
            reply_free(&run);
        } else if (is_message(pushes, begin.at)) {
            atomic_fetch_add(&connection->home->node->counters.quorum_messages_lost, 1);
            atomic_fetch_add(&connection->home->node->counters.dropped_messages, 1);
        } else {
            reply_append_part(&connection->reply, pushes, begin, next);
        }
    }
}

/* The log has failed under this part of the output. Each of its replies gets the error of the log's
 * gate. */
static void deny_for_log(struct connection *connection, const struct held_output *output,
                         struct reply_mark begin, const struct held_reply *reply) {
    const int error = oplog_error(node_state(connection->home->node)->log);
    struct reply part;
    reply_init(&part, output->reply.protocol);
    reply_append_part(&part, &output->reply, begin, reply->end);
    gate_deny_each(connection, &part, error == 0 ? EIO : error); /* 0: it has just recovered */
    reply_free(&part);
}

/* The first held reply is due: in its place comes an error, if what it shows needs the quorum. A
 * read under a lease is redirected, as it would be if it came without one. */
static void give_up(struct connection *connection, const struct held_output *output,
                    struct reply_mark begin, const struct held_reply *reply) {
    struct node *node = connection->home->node;
    bool is_current = is_confirmed(node, reply);
    bool is_unwritten = reply->has_written && !is_held(connection->home, reply);
    bool lacks_no_member = reply->members <= 1 && is_current && !is_unwritten;
    if (lacks_no_member && is_before_watermark(node, reply)) {
        reply_append_part(&connection->reply, &output->reply, begin, reply->end);
        return;
    }
    if (reply->is_earlier || log_failure_of(node, reply) != 0) {
        deny_for_log(connection, output, begin, reply);
        return;
    }
    if (reply->is_push) {
        drop_messages(connection, &output->reply, begin, reply->end);
        return;
    }
    if (lacks_no_member && reply->leased_slot != NOT_LEASED) {
        cluster_reply_moved(connection, (uint16_t)reply->leased_slot);
        return;
    }
    atomic_fetch_add(&node->counters.quorum_timeouts, 1);
    if (lacks_no_member) {
        reply_error(&connection->reply, reply->has_written ? NOT_APPLIED : NOT_FRESH);
        return;
    }
    bool is_of_quorum = is_unwritten || (reply->members > 1 && (reply->has_written || is_current));
    if (is_of_quorum) {
        reply_no_quorum(connection, only_reads(reply) ? NOT_HELD : UNKNOWN_OUTCOME, reply->members);
    } else {
        reply_no_quorum(connection, NOT_CONFIRMED, reply->readers);
    }
}

/* A write or a read that waits for this node's log alone is due only if the log fails, as at the
 * log's gate. */
static bool waits_for_log(struct worker *worker, const struct held_reply *reply) {
    const struct node *node = worker->node;
    return reply->members <= 1 && (reply->has_written || reply->shows_data) &&
           is_confirmed(node, reply) && !is_held(worker, reply) &&
           oplog_error(node_state(node)->log) == 0;
}

/* Whether the output's next reply, which may not pass, is to be given up. A node that is no primary
 * any more has no members that could confirm anything. A primary's own watermark rises by
 * itself. */
static bool is_due(struct worker *worker, const struct held_output *output) {
    const struct node *node = worker->node;
    const struct held_reply *reply = &output->items[output->next];
    if (log_failure_of(node, reply) != 0 &&
        worker->executor.clock_us() - output->since_us >= (int64_t)GATE_FAILURE_MS * US_PER_MS) {
        return true;
    }
    if (reply->watermark == WATERMARK_TOLD && reply->readers <= 1) {
        return reply->term != atomic_load(&read_leases_of(node)->term) ||
               reply->due_us <= clock_monotonic_us();
    }
    if (reply->watermark == WATERMARK_OWN && is_confirmed(node, reply) && is_held(worker, reply)) {
        return false;
    }
    bool is_over =
        reply->due_us <= clock_monotonic_us() || !quorum_is_primary(&worker->node->quorum);
    return is_over && !waits_for_log(worker, reply);
}

/* When the worker has to look at the reply again, if nothing wakes it. */
static int64_t look_us(const struct held_reply *reply) {
    return reply->watermark == WATERMARK_OWN || reply->watermark == WATERMARK_TOLD
               ? deadline_us_in(WATERMARK_LOOK_MS)
               : reply->due_us;
}

/* Notes whether the first held reply, which may not pass, lacks this node's log. If so, the log's
 * progress wakes the worker, which then sees when the wait for the quorum begins. */
static void look_at_log(struct worker *worker, struct quorum_gate *gate) {
    const struct held_reply *reply = first_held(gate);
    bool lacks_log = node_state(worker->node)->log != NULL && reply->position != UINT64_MAX &&
                     !log_holds(worker->node, reply);
    if (lacks_log) {
        progress_await_log(worker);
        lacks_log = !log_holds(worker->node, reply);
    }
    if (gate->lacks_log && !lacks_log) {
        gate->logged_us = worker->executor.clock_us();
    }
    gate->lacks_log = lacks_log;
}

/* Lets go of what of the output may pass or is due. True: that was all. */
static bool pass_output(struct worker *worker, struct connection *connection,
                        struct held_output *output) {
    while (output->next < output->count) {
        const struct held_reply *reply = &output->items[output->next];
        struct reply_mark begin =
            output->next == 0 ? (struct reply_mark){0} : output->items[output->next - 1].end;
        if (may_pass(worker, reply)) {
            reply_append_part(&connection->reply, &output->reply, begin, reply->end);
        } else if (is_due(worker, output)) {
            give_up(connection, output, begin, reply);
        } else {
            return false;
        }
        output->next++;
    }
    return true;
}

/* Moves held replies to the connection's output, up to the first one that must still wait. */
static void pass(struct worker *worker, struct connection *connection) {
    struct quorum_gate *gate = connection->quorum;
    bool was_full = quorum_gate_is_full(connection);
    while (!list_is_empty(&gate->outputs)) {
        struct held_output *output = LIST_ENTRY(gate->outputs.next, struct held_output, link);
        if (!pass_output(worker, connection, output)) {
            look_at_log(worker, gate);
            break;
        }
        count_wait(gate, output);
        gate->held_bytes -= output_bytes(output);
        gate->held_count -= output->count;
        output_free(output);
    }
    gate->passed = reply_mark_here(&connection->reply);
    if (was_full && !quorum_gate_is_full(connection)) {
        parking_wake_connection(connection, HOLD_BIT(HOLD_GATE));
    }
}

bool quorum_gate_holds(struct worker *worker, struct connection *connection) {
    struct quorum_gate *gate = connection->quorum;
    if (connection->gather.store_count != 0) {
        return true; /* The answer is not whole: it is marked as output again when it is. */
    }
    progress_await_quorum(worker);
    take(worker, connection);
    if (connection->closes) {
        return true;
    }
    pass(worker, connection);
    if (!list_is_empty(&gate->outputs)) {
        deadlines_add(worker, look_us(first_held(gate)));
        return connection_output_bytes(connection) == 0;
    }
    list_remove(&gate->link);
    gate->lacks_log = false;
    if (!is_wanted(connection) && !gate->is_postponing) {
        connection->flags &= ~(unsigned)CONNECTION_QUORUM;
        connection_pass_output(connection);
    }
    return false;
}

void quorum_gate_emptied(struct connection *connection) {
    connection->quorum->passed = (struct reply_mark){0};
    ASSERT(connection->quorum->marks_count == 0);
}

/* ---- questions ---- */

bool quorum_gate_is_empty(const struct connection *connection) {
    return connection->quorum == NULL || list_is_empty(&connection->quorum->outputs);
}

struct wait_span quorum_gate_current_wait(const struct connection *connection) {
    const struct quorum_gate *gate = connection->quorum;
    return (struct wait_span){
        .cause = gate->lacks_log ? WAIT_FOR_LOG : WAIT_FOR_QUORUM,
        .since_us = first_output(gate)->since_us,
    };
}

bool quorum_gate_is_full(const struct connection *connection) {
    return connection->quorum != NULL && connection->quorum->held_count >= QUORUM_GATE_REPLIES_MAX;
}

size_t quorum_gate_memory_bytes(const struct connection *connection) {
    const struct quorum_gate *gate = connection->quorum;
    size_t bytes = 0;
    if (gate != NULL) {
        bytes = sizeof(*gate) + gate->held_bytes + gate->marks_capacity * sizeof(*gate->marks);
        LIST_FOR_EACH(link, &gate->outputs) {
            const struct reply *reply = &LIST_ENTRY(link, struct held_output, link)->reply;
            bytes = bytes - reply_bytes(reply) + reply_memory_bytes(reply);
        }
    }
    return bytes;
}

size_t quorum_gate_bytes(const struct connection *connection) {
    const struct quorum_gate *gate = connection->quorum;
    return gate == NULL ? 0 : gate->held_bytes + gate->marks_count * sizeof(*gate->marks);
}

/* ---- the worker ---- */

void quorum_gate_open_step(struct worker *worker) {
    if (LIKELY(list_is_empty(&worker->quorum_gates)) || !worker->progress.is_new) {
        return;
    }
    progress_await_quorum(worker);
    LIST_FOR_EACH(link, &worker->quorum_gates) {
        struct connection *connection = LIST_ENTRY(link, struct quorum_gate, link)->connection;
        const struct held_reply *reply = first_held(connection->quorum);
        if (connection->is_away) {
            continue;
        }
        if (may_pass(worker, reply) || is_due(worker, first_output(connection->quorum))) {
            connection_mark_output(connection);
        } else if (connection->quorum->lacks_log) {
            look_at_log(worker, connection->quorum);
        }
    }
}

int64_t quorum_gate_next_due_us(const struct worker *worker) {
    int64_t next_us = INT64_MAX;
    LIST_FOR_EACH(link, &worker->quorum_gates) {
        int64_t due_us = look_us(first_held(LIST_ENTRY(link, struct quorum_gate, link)));
        next_us = due_us < next_us ? due_us : next_us;
    }
    return next_us;
}

static void void_reply(struct held_reply *reply) {
    reply->due_us = 0;
    reply->watermark = reply->watermark == WATERMARK_NONE ? WATERMARK_NONE : WATERMARK_VOID;
    reply->position = reply->members > 1 ? UINT64_MAX : 0;
}

/* Voids the held replies of a connection, and the replies that it has only marked so far. */
static void void_gate(struct quorum_gate *gate) {
    LIST_FOR_EACH(link, &gate->outputs) {
        struct held_output *output = LIST_ENTRY(link, struct held_output, link);
        for (uint32_t i = output->next; i < output->count; i++) {
            void_reply(&output->items[i]);
        }
    }
    for (uint32_t i = 0; i < gate->marks_count; i++) {
        void_reply(&gate->marks[i]);
    }
    void_reply(&gate->postponed);
}

void quorum_gate_void(struct worker *worker) {
    ASSERT(node_is_stopped(worker->node));
    LIST_FOR_EACH(link, &worker->connections) {
        struct quorum_gate *gate = LIST_ENTRY(link, struct connection, link)->quorum;
        if (gate != NULL) {
            void_gate(gate);
        }
    }
    deadlines_add(worker, 0);
}
