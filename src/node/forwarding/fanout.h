/* Fanout: one request of a client that needs answers of several nodes. The front sends questions
 * through the client's inlets, and makes one reply of the answers. The front's own node is asked
 * like any other, through its link to itself.
 *
 *   begin -> step -> questions are under way -> step -> ... -> fanout_end()
 *                \-> a pause, before a question is sent again -/
 *
 * A kind of fanout has one function, its step. The step looks at the questions, and then asks more
 * of them, pauses, or ends the request. The next step follows when no question is under way.
 *
 * Invariants
 *  1. The request stays the connection's next one until fanout_end(), and no other request begins.
 *  2. Steps run from forwarder_depart(), so the client's earlier replies have passed the gates.
 *  3. A fanout that has begun goes on through changes of the map and of the client's rights. Each
 *     node checks the user when it runs a question.
 *  4. At most one question is under way at each node.
 *
 * Thread: the connection's home.
 */
#ifndef TARN_FORWARDING_FANOUT_H
#define TARN_FORWARDING_FANOUT_H

#include "node/forwarding/inlet.h"

/* How long a request that must stay prompt, such as INFO, waits for another node. */
#define FANOUT_PROMPT_MS 250

enum question_state {
    QUESTION_NOT_RUN, /* not sent yet, refused, or lost without an effect: it may be sent again */
    QUESTION_UNDER_WAY,
    QUESTION_ANSWERED,
    QUESTION_UNKNOWN, /* a write may have run */
};

/* What one node is asked. A question for a shard goes to the primary that the shard has then. */
struct question {
    unsigned char id[MAP_ID_BYTES]; /* of the node, or of the shard */
    bool is_for_shard;
    enum question_state state;
    enum flight_refusal refusal; /* of its last flight */
    struct inlet *inlet;         /* while the question is under way */
    struct reply answer;         /* the replies to the question's requests, in their order */
    int64_t prelude;             /* the last integer with which a prelude was answered */
    struct outage outage;        /* of its tries */
};

struct fanout;

struct fanout_kind {
    void (*step)(struct fanout *fanout);
    /* Frees the memory that fanout.own refers to. May be NULL. */
    void (*release)(struct fanout *fanout);
};

struct fanout {
    struct remote_operation operation;
    const struct fanout_kind *kind;
    struct connection *connection;
    struct map *map; /* borrowed: the map at the last fanout_clear(), or at the beginning */
    struct question *questions;
    uint32_t questions_count;
    uint32_t under_way_count;
    int64_t began_ms;       /* monotonic, as the next one */
    int64_t due_ms;         /* other nodes are not waited for beyond this time; 0: no limit */
    int64_t logged_from_us; /* when it began if this node logs it as slow, else 0 */
    uint32_t stage;         /* the kind's own, as the next one; 0 at first */
    void *own;              /* freed with the fanout */
    bool is_abandoned;      /* the client has disconnected, so no question is retried */
    bool is_unblocked;      /* CLIENT UNBLOCK has named the client: no further wait begins */
    bool has_reply;         /* the client's reply has begun ... */
    struct reply_mark mark; /* ... here */
};

/* ---- for the forwarder ---- */

/* Begins a fanout as the connection's remote operation, and runs its first step. */
void fanout_start(struct connection *connection, const struct fanout_kind *kind);
/* Returns the connection's operation if that is a fanout, else NULL. */
struct fanout *fanout_of(const struct connection *connection);

/* ---- for steps: questions ---- */

/* The client's request. */
struct queued_command fanout_command(const struct fanout *fanout);
/* The map by which questions are sent now. */
const struct map *fanout_map(const struct fanout *fanout);

/* These add questions that are not sent yet. Pointers to earlier questions become invalid. */
void fanout_add_node(struct fanout *fanout, uint16_t node);
void fanout_add_shard(struct fanout *fanout, uint16_t shard);
/* Whether the client may wait for the node. A home client waits for the standby site only if
 * command_reach_concerns_access(). */
bool fanout_may_await(const struct fanout *fanout, uint16_t node);
/* Adds each such node but the front. */
void fanout_add_other_nodes(struct fanout *fanout);
/* Forgets all questions. None is under way. */
void fanout_clear(struct fanout *fanout);
/* The node of fanout_map() that the question goes to. MAP_NOBODY: the node or shard has left. */
uint16_t fanout_node_of(const struct fanout *fanout, const struct question *question);

/* Begins the question's flight in this mode (enum tunnel_mode). The caller adds requests, and calls
 * inlet_send(). NULL: the node cannot be reached, and the question stays as it is. With
 * TUNNEL_EXPECTS, the node refuses unless its shard has the epoch and slots of fanout_map(). */
struct inlet *fanout_begin(struct fanout *fanout, struct question *question, unsigned mode);
/* Sends the command for each question that has not run. Returns whether any is under way. */
bool fanout_ask(struct fanout *fanout, const struct queued_command *command, unsigned mode);

/* The first question that has not run, or NULL. */
struct question *fanout_not_run(const struct fanout *fanout);
/* The first question whose answer is an error, or NULL. */
const struct question *fanout_first_error(const struct fanout *fanout);
/* Sets fanout.due_ms to so many milliseconds from now. */
void fanout_limit(struct fanout *fanout, int64_t limit_ms);
/* Whether fanout.due_ms has come. */
bool fanout_is_due(const struct fanout *fanout);

/* ---- for steps: how a step ends, unless a question is under way ---- */

/* The question has not run. True: the next step follows after a pause. False: waiting does not
 * help, or has taken too long, and the step goes on. */
bool fanout_pause(struct fanout *fanout, struct question *question);
/* The place for the client's reply. fanout_end() must follow in the same step. */
struct reply *fanout_reply(struct fanout *fanout);
/* Ends the request, and frees the fanout. */
void fanout_end(struct fanout *fanout);
/* Frees the fanout without a reply. The request is routed again, so the caller has marked it to run
 * on this node, or has removed its reason for a fanout. */
void fanout_run_here(struct fanout *fanout);
/* Ends the request with the question's answer. If the question has not run, the reply is an error
 * that names the node. If its outcome is unknown, the client is disconnected. */
void fanout_end_with(struct fanout *fanout, const struct question *question);
/* Appends the address of the question's node, and why the node has not answered or what error it
 * has answered. */
void fanout_describe(struct fanout *fanout, const struct question *question, struct buffer *text);

/* ---- reading answers ---- */

/* Whether the question was answered with an error that begins so. "" stands for any error. */
bool question_has_error(const struct question *question, const char *beginning);
/* Whether the question was answered, and with no error. */
static inline bool question_has_value(const struct question *question) {
    return question->state == QUESTION_ANSWERED && !question_has_error(question, "");
}
/* Returns the text of an answer such as that of INFO, in either protocol. Empty without one. */
struct span question_text(const struct question *question);

#endif
