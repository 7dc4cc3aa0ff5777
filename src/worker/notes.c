#include "worker/notes.h"

#include "worker/cluster.h"
#include "worker/gate.h"

/* ---- change notes ---- */

/* Adds the note to the worker's open group, or as a new group if there is none. */
static void add_change(struct worker *worker, const struct note_change *change) {
    const struct node *node = worker->node;
    if (node->log == NULL || !node->log_gates || node->is_replica) {
        return;
    }
    struct buffer room = BUFFER_EMPTY;
    const struct effect_record record = {
        .effect = note_effect(&(struct note){.kind = NOTE_CHANGE, .change = *change}, &room),
        .slot = EFFECT_NODE_SLOT,
        .is_joined = worker->group_is_open,
    };
    effect_write(&worker->batch.bytes, &record);
    buffer_free(&room);
    gate_begin_group(worker);
}

void notes_write_change(struct worker *worker, const struct note_change *change) {
    gate_begin_group(worker);
    add_change(worker, change);
}

void notes_describe_client(const struct connection *connection, struct note_change *change,
                           struct buffer *room) {
    const size_t client_at = room->length;
    note_append_word(room, span_of_string(connection->peer));
    const size_t name_at = room->length;
    if (connection->name != NULL) {
        note_append_word(room, span_of_string(connection->name));
    }
    const size_t user_at = room->length;
    note_append_word(room, span_of_string(connection->user->name));
    change->client = span_of(room->bytes + client_at, name_at - client_at);
    change->name = span_of(room->bytes + name_at, user_at - name_at);
    change->user = span_of(room->bytes + user_at, room->length - user_at);
}

/* ---- slots notes ---- */

void notes_whole_slots(const struct node *node, struct slot_set *slots) {
    if (node->cluster == NULL) {
        slot_set_fill(slots);
    } else {
        *slots = node->cluster->whole;
    }
}

bool notes_is_whole_slot(const struct node *node, uint16_t slot) {
    return node->cluster == NULL || slot_set_has(&node->cluster->whole, slot);
}
