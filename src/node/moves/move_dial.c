#include "node/moves/move_dial.h"

#include "base/units.h"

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

static void name_move(struct move_dial *dial) {
    char id[MAP_ID_TEXT_BYTES];
    handshake_nonce_draw(dial->nonce);
    node_dial_send(&dial->node,
                   (const char *[]){"REPLCONF", MOVE_LINK_WORD,
                                    map_id_format(id, dial->side->progress.id), dial->nonce, NULL});
    dial->stage = MOVE_DIAL_MOVE;
}

static void greet(struct move_dial *dial) {
    const struct replica_identity *identity = &replica_of(dial)->identity;
    if (identity->cluster_secret[0] != '\0') {
        node_dial_send_nonce(&dial->node);
        dial->stage = MOVE_DIAL_NONCE;
    } else if (identity->password[0] != '\0') {
        node_dial_send_auth(&dial->node);
        dial->stage = MOVE_DIAL_AUTH;
    } else {
        name_move(dial);
    }
}

/* ---- answers. Likewise ---- */

/* Takes the text of a status reply, and sends the next request. Returns true if the link is up. */
static bool take_answer(struct move_dial *dial, struct span text) {
    if (dial->stage == MOVE_DIAL_MOVE && handshake_nonce_is_valid(text)) {
        dial->seed = handshake_seed(span_of_string(dial->nonce), text);
        return true;
    }
    if (dial->stage == MOVE_DIAL_NONCE && node_dial_send_proof(&dial->node, text)) {
        dial->stage = MOVE_DIAL_PROOF;
    } else if (dial->stage == MOVE_DIAL_AUTH ||
               (dial->stage == MOVE_DIAL_PROOF && node_dial_peer_has_proved(&dial->node, text))) {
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

void move_dial_begin(struct move_dial *dial, const struct map_node *target) {
    const struct moves *moves = dial->side->moves;
    const struct map_facts *facts = &target->facts;
    struct replica *replica = replica_of(dial);
    move_dial_give_up(dial);
    dial->stage = MOVE_DIAL_CONNECTING;
    dial->error[0] = '\0';
    dial->is_denied = false;
    mutex_lock(&replica->mutex);
    const struct replica_identity *identity = &replica->identity;
    const bool uses_tls = identity->has_tls && facts->tls_port != 0 &&
                          (identity->wants_tls || moves->cluster.wants_tls || facts->port == 0);
    struct node_dial_plan plan = {
        .host = map_facts_host(facts),
        .port = uses_tls ? facts->tls_port : facts->port,
        .uses_tls = uses_tls,
        .timeout_ms = (int64_t)(move_patience_us(&moves->view) / US_PER_MS),
    };
    memcpy(plan.peer.bytes, target->id, MAP_ID_BYTES);
    const char *failure = node_dial_begin(&dial->node, &plan);
    if (failure != NULL) {
        fail(dial, "", span_of_string(failure));
    }
    mutex_unlock(&replica->mutex);
}

static void note_input(void *input, struct span bytes) {
    buffer_append_span(input, bytes);
}

bool move_dial_step(struct move_dial *dial) {
    struct replica *replica = replica_of(dial);
    const char *trouble = NULL;
    bool is_linked = false;
    mutex_lock(&replica->mutex);
    if (dial->stage != MOVE_DIAL_CONNECTING) {
        trouble = move_side_read(dial->side, note_input, &dial->input);
        is_linked = take_line(dial);
    } else {
        trouble = node_dial_poll(&dial->node);
        if (stream_is_open(&dial->side->stream)) {
            greet(dial);
        }
    }
    mutex_unlock(&replica->mutex);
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
    node_dial_hang_up(&dial->node);
    buffer_free(&dial->input);
    dial->stage = MOVE_DIAL_OFF;
}

void move_dial_init(struct move_dial *dial, struct move_side *side, struct replicator *replicator) {
    *dial = (struct move_dial){.side = side};
    node_dial_init(&dial->node, replicator, &side->stream);
}

void move_dial_destroy(struct move_dial *dial) {
    move_dial_give_up(dial);
    node_dial_destroy(&dial->node);
}
