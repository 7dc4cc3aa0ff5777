#include "node/moves/move_dial.h"

#include "base/units.h"

#include <stdio.h>

/* Its identity has the secret and the password, behind its mutex. */
static struct replica *replica_of(const struct move_dial *dial) {
    return dial->side->moves->replicator->server->replica;
}

static void fail(struct move_dial *dial, const char *what, struct span detail) {
    snprintf(dial->error, sizeof(dial->error), "%s%.*s", what, (int)detail.length, detail.bytes);
}

/* ---- the greeting. The caller has the replica's mutex ---- */

/* Begins to log in, and to name the move. */
static void greet(struct move_dial *dial) {
    char id[MAP_ID_TEXT_BYTES];
    handshake_nonce_draw(dial->nonce);
    node_greeting_begin(&dial->greeting, &dial->node,
                        (const char *[]){"REPLCONF", MOVE_LINK_WORD,
                                         map_id_format(id, dial->side->progress.id), dial->nonce,
                                         NULL});
    dial->stage = MOVE_DIAL_GREETING;
}

/* Takes the target's bytes. Returns true if the link is up. */
static bool take_input(struct move_dial *dial, struct span bytes) {
    const enum node_greeting_status status = node_greeting_take(&dial->greeting, bytes);
    const struct span text = dial->greeting.text;
    if (status == NODE_GREETING_DONE && handshake_nonce_is_valid(text)) {
        dial->seed = handshake_seed(span_of_string(dial->nonce), text);
        return true;
    }
    if (status == NODE_GREETING_DENIED || status == NODE_GREETING_REFUSED) {
        fail(dial, "the target refused the connection: ", text);
        dial->is_denied = status == NODE_GREETING_DENIED;
    } else if (status != NODE_GREETING_GOES_ON) {
        fail(dial,
             status == NODE_GREETING_GARBLED ? "the target uses an incompatible protocol"
                                             : "the node at this address has an unexpected node ID",
             span_of_string(""));
    }
    return false;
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
    const bool uses_tls =
        node_dial_uses_tls(identity, identity->wants_tls || moves->cluster.wants_tls,
                           (struct node_dial_ports){.plain = facts->port, .tls = facts->tls_port});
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
        struct buffer input = BUFFER_EMPTY;
        trouble = move_side_read(dial->side, note_input, &input);
        is_linked = take_input(dial, buffer_span(&input));
        buffer_free(&input);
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
    node_greeting_free(&dial->greeting);
    dial->stage = MOVE_DIAL_OFF;
}

void move_dial_init(struct move_dial *dial, struct move_side *side, struct replicator *replicator) {
    *dial = (struct move_dial){.side = side};
    replicator_init_dial(replicator, &dial->node, &side->stream);
}

void move_dial_destroy(struct move_dial *dial) {
    move_dial_give_up(dial);
    node_dial_destroy(&dial->node);
}
