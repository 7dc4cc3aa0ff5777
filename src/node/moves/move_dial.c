#include "node/moves/move_dial.h"

#include "base/io/tls/tls.h"
#include "base/protocol/resp_command.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>

#define LINE_BYTES_MAX ((size_t)4096)

/* Its identity has the secret and the password, behind its mutex. */
static struct replica *replica_of(const struct move_dial *dial) {
    return dial->side->moves->replicator->server->replica;
}

static void fail(struct move_dial *dial, const char *what, struct span detail) {
    snprintf(dial->error, sizeof(dial->error), "%s%.*s", what, (int)detail.length, detail.bytes);
}

/* ---- requests. The caller has the replica's mutex ---- */

static void say(struct move_dial *dial, enum move_dial_stage stage, const char *const *words) {
    struct buffer *out = &dial->side->stream.out;
    size_t count = 0;
    while (words[count] != NULL) {
        count++;
    }
    resp_command_begin(out, count);
    for (size_t i = 0; i < count; i++) {
        resp_command_argument(out, span_of_string(words[i]));
    }
    dial->stage = stage;
}

static void name_move(struct move_dial *dial) {
    char id[MAP_ID_TEXT_BYTES];
    handshake_nonce_draw(dial->nonce);
    say(dial, MOVE_DIAL_MOVE,
        (const char *[]){"REPLCONF", MOVE_LINK_WORD, map_id_format(id, dial->side->progress.id),
                         dial->nonce, NULL});
}

static void greet(struct move_dial *dial) {
    const struct replica_identity *identity = &replica_of(dial)->identity;
    if (identity->cluster_secret[0] != '\0') {
        handshake_nonce_draw(dial->nonce);
        say(dial, MOVE_DIAL_NONCE,
            (const char *[]){"REPLCONF", NODE_NONCE_WORD, dial->nonce, NULL});
    } else if (identity->password[0] == '\0') {
        name_move(dial);
    } else if (identity->user[0] == '\0') {
        say(dial, MOVE_DIAL_AUTH, (const char *[]){"AUTH", identity->password, NULL});
    } else {
        say(dial, MOVE_DIAL_AUTH,
            (const char *[]){"AUTH", identity->user, identity->password, NULL});
    }
}

/* ---- answers. Likewise ---- */

static struct node_proof proof_of(const struct move_dial *dial) {
    return (struct node_proof){.primary = dial->target,
                               .of_replica = span_of_string(dial->nonce),
                               .of_primary = span_of_string(dial->target_nonce)};
}

/* True: the link is there. */
static bool take_answer(struct move_dial *dial, struct span text) {
    const struct span secret = span_of_string(replica_of(dial)->identity.cluster_secret);
    const bool is_nonce = handshake_nonce_is_valid(text);
    if (dial->stage == MOVE_DIAL_MOVE && is_nonce) {
        dial->seed = handshake_seed(span_of_string(dial->nonce), text);
        return true;
    }
    if (dial->stage == MOVE_DIAL_NONCE && is_nonce && secret.length > 0) {
        char digits[NODE_PROOF_DIGITS + 1];
        memcpy(dial->target_nonce, text.bytes, text.length);
        const struct node_proof proof = proof_of(dial);
        node_proof_make(&proof, NODE_PROOF_OF_REPLICA, secret, digits);
        say(dial, MOVE_DIAL_PROOF, (const char *[]){"REPLCONF", NODE_PROOF_WORD, digits, NULL});
        return false;
    }
    const struct node_proof proof = proof_of(dial);
    if (dial->stage == MOVE_DIAL_AUTH ||
        (dial->stage == MOVE_DIAL_PROOF && secret.length > 0 &&
         node_proof_holds(&proof, NODE_PROOF_OF_PRIMARY, secret, text))) {
        name_move(dial);
    } else {
        fail(dial, "it is not the node that the map names", span_of_string(""));
    }
    return false;
}

/* Whether the error is about the login. Others, such as LOADING, pass by themselves. */
static bool is_denial(struct span error) {
    const char *blank = memchr(error.bytes, ' ', error.length);
    const struct span word =
        span_of(error.bytes, blank == NULL ? 0 : (size_t)(blank - error.bytes));
    return span_is(word, "noauth") || span_is(word, "wrongpass") || span_is(word, "noperm");
}

/* The target sends nothing but one line for each request. True: the link is there. */
static bool take_line(struct move_dial *dial) {
    const struct span input = buffer_span(&dial->input);
    const char *end = input.length == 0 ? NULL : memchr(input.bytes, '\n', input.length);
    if (end == NULL && input.length <= LINE_BYTES_MAX) {
        return false;
    }
    bool is_linked = false;
    if (end == NULL || end < input.bytes + 2 || end[-1] != '\r') {
        fail(dial, "it speaks another protocol", span_of_string(""));
        return false;
    }
    const struct span text = span_of(input.bytes + 1, (size_t)(end - input.bytes) - 2);
    if (input.bytes[0] == '+') {
        is_linked = take_answer(dial, text);
    } else {
        fail(dial, "it refuses the link: ", text);
        dial->is_denied = is_denial(text);
    }
    buffer_consume(&dial->input, (size_t)(end - input.bytes) + 1);
    return is_linked;
}

/* ---- the connection ---- */

/* On the connector's thread. */
static void connector_has_ended(void *context, uint64_t attempt, int fd, const char *reason) {
    struct move_dial *dial = context;
    (void)attempt;
    pthread_mutex_lock(&dial->mutex);
    dial->has_result = true;
    dial->fd = fd;
    snprintf(dial->reason, sizeof(dial->reason), "%s", fd < 0 ? reason : "");
    pthread_mutex_unlock(&dial->mutex);
    loop_wake(dial->side->moves->replicator->loop);
}

/* False: the connector is still at it. */
static bool take_result(struct move_dial *dial) {
    pthread_mutex_lock(&dial->mutex);
    const bool has_result = dial->has_result;
    dial->has_result = false;
    pthread_mutex_unlock(&dial->mutex);
    return has_result;
}

/* Begins the side's stream on the socket that the connector has made. */
static void open_stream(struct move_dial *dial) {
    const struct moves *moves = dial->side->moves;
    struct transport transport;
    network_set_no_delay(dial->fd);
    transport_open(&transport, dial->fd);
    if (dial->uses_tls) {
        tls_dial(moves->node->tls, &transport, dial->host);
    }
    buffer_free(&dial->side->stream.out);
    stream_begin(&dial->side->stream, &(struct stream_plan){.loop = moves->replicator->loop,
                                                            .transport = &transport,
                                                            .is_connecting = true});
}

void move_dial_begin(struct move_dial *dial, const struct map_node *target) {
    const struct moves *moves = dial->side->moves;
    const struct map_facts *facts = &target->facts;
    struct replica *replica = replica_of(dial);
    const uint64_t timeout_ms = move_patience_us(&moves->view) / 1000;
    move_dial_give_up(dial);
    memcpy(dial->target.bytes, target->id, MAP_ID_BYTES);
    snprintf(dial->host, sizeof(dial->host), "%s", map_facts_host(facts));
    dial->stage = MOVE_DIAL_CONNECTING;
    dial->error[0] = '\0';
    dial->is_denied = false;
    pthread_mutex_lock(&replica->mutex);
    const struct replica_identity *identity = &replica->identity;
    dial->uses_tls = identity->has_tls && facts->tls_port != 0 &&
                     (identity->wants_tls || moves->cluster.wants_tls || facts->port == 0);
    const struct network_connect_options options = {
        .host = dial->host,
        .port = dial->uses_tls ? facts->tls_port : facts->port,
        .source_host = identity->source_address,
    };
    if (connector_start(dial->connector, &options,
                        timeout_ms < INT_MAX ? (int)timeout_ms : INT_MAX) == 0) {
        fail(dial, "", span_of_string(strerror(errno)));
    }
    pthread_mutex_unlock(&replica->mutex);
}

static void note_input(void *input, struct span bytes) {
    buffer_append_span(input, bytes);
}

bool move_dial_step(struct move_dial *dial) {
    struct replica *replica = replica_of(dial);
    const char *trouble = NULL;
    bool is_linked = false;
    pthread_mutex_lock(&replica->mutex);
    if (dial->stage != MOVE_DIAL_CONNECTING) {
        trouble = move_side_read(dial->side, note_input, &dial->input);
        is_linked = take_line(dial);
    } else if (take_result(dial)) {
        trouble = dial->fd < 0 ? dial->reason : NULL;
        if (trouble == NULL) {
            open_stream(dial);
            greet(dial);
        }
    }
    pthread_mutex_unlock(&replica->mutex);
    trouble = trouble != NULL ? trouble : move_side_write(dial->side);
    if (trouble != NULL && dial->error[0] == '\0') {
        fail(dial, "", span_of_string(trouble));
    }
    if (dial->error[0] != '\0') {
        move_dial_give_up(dial);
    } else if (is_linked) {
        dial->stage = MOVE_DIAL_OFF;
    }
    return !move_dial_is_on(dial);
}

void move_dial_give_up(struct move_dial *dial) {
    connector_give_up(dial->connector);
    if (take_result(dial) && dial->fd >= 0) {
        network_close(dial->fd);
    }
    stream_end(&dial->side->stream);
    buffer_free(&dial->input);
    dial->stage = MOVE_DIAL_OFF;
}

void move_dial_init(struct move_dial *dial, struct move_side *side) {
    *dial = (struct move_dial){.side = side};
    dial->connector = connector_new(connector_has_ended, dial);
    pthread_mutex_init(&dial->mutex, NULL);
}

void move_dial_destroy(struct move_dial *dial) {
    move_dial_give_up(dial);
    connector_free(dial->connector);
    pthread_mutex_destroy(&dial->mutex);
}
