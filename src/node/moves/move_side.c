#include "node/moves/move_side.h"

#include "base/io/clock.h"
#include "base/io/tls/tls_transport.h"
#include "base/logger.h"
#include "node/worker/admission/slot_holds.h"
#include "node/worker/state/stop.h"

static void add_to_total(struct moves *moves, uint64_t *total, uint64_t more) {
    mutex_lock(&moves->mutex);
    *total += more;
    mutex_unlock(&moves->mutex);
}

/* ---- holds ---- */

struct hold_change {
    struct move_side *side;
    struct slot_set slots; /* that the side held before, or holds now */
};

static const enum slot_hold slot_holds[] = {
    [MOVE_HOLD_NONE] = SLOT_HOLD_NONE,
    [MOVE_HOLD_SLOW] = SLOT_HOLD_SLOW,
    [MOVE_HOLD_WRITES] = SLOT_HOLD_WRITES,
    [MOVE_HOLD_ALL] = SLOT_HOLD_ALL,
};

/* Gives each slot the strongest hold that any side has on it. Under a stop. */
static void apply_holds(void *context) {
    struct hold_change *change = context;
    const struct moves *moves = change->side->moves;
    for (int hold = MOVE_HOLD_ALL; hold > MOVE_HOLD_NONE; hold--) {
        struct slot_set slots = {{0}};
        LIST_FOR_EACH(link, &moves->sides) {
            const struct move_side *side = LIST_ENTRY(link, struct move_side, link);
            if ((int)side->hold == hold) {
                slot_set_add_all(&slots, &side->held);
            }
        }
        slot_set_keep(&slots, &change->slots);
        if (slot_set_next(&slots, 0) < SLOTS) {
            slot_holds_set(moves->node, &slots, slot_holds[hold]);
            slot_set_remove_all(&change->slots, &slots);
        }
    }
    if (slot_set_next(&change->slots, 0) < SLOTS) {
        slot_holds_set(moves->node, &change->slots, SLOT_HOLD_NONE);
    }
    const struct oplog *log = node_state(moves->node)->log;
    change->side->held_position = log == NULL ? 0 : oplog_open_position(log);
}

static void count_hold(const struct move_side *side) {
    struct moves *moves = side->moves;
    const int64_t held_us = clock_monotonic_us() - side->hold_began_us;
    mutex_lock(&moves->mutex);
    histogram_add(&moves->totals.holds_us, (uint64_t)held_us, 1);
    mutex_unlock(&moves->mutex);
}

void move_side_hold(void *context, const struct slot_set *slots, enum move_hold hold) {
    struct move_side *side = context;
    const bool held_writes = side->hold >= MOVE_HOLD_WRITES;
    struct hold_change change = {.side = side, .slots = side->held};
    slot_set_clear(&side->held);
    if (hold != MOVE_HOLD_NONE) {
        slot_set_add_all(&side->held, slots);
        slot_set_add_all(&change.slots, slots);
    }
    side->hold = hold;
    if (!held_writes) {
        side->hold_began_us = clock_monotonic_us();
    }
    stop_visit(side->moves->node, apply_holds, &change);
    if (held_writes && hold < MOVE_HOLD_WRITES && side->progress.is_source) {
        count_hold(side);
    }
    add_to_total(side->moves, &side->moves->totals.slowdowns, hold == MOVE_HOLD_SLOW);
}

void move_side_propose(void *context, const struct map_change *change) {
    const struct move_side *side = context;
    const struct moves_cluster *cluster = &side->moves->cluster;
    char id[MAP_ID_TEXT_BYTES];
    if (change->kind != MAP_MOVE_COMMIT) {
        log_warning("Migration %s %s: %s", map_id_format(id, side->progress.id),
                    change->kind == MAP_MOVE_FAIL ? "failed" : "will be retried",
                    change->move.error);
    }
    cluster->propose(cluster->context, change);
}

/* ---- the link ---- */

const char *move_side_read(struct move_side *side,
                           void (*receive)(void *context, struct span bytes), void *context) {
    struct moves *moves = side->moves;
    struct stream *stream = &side->stream;
    for (size_t bytes = 0; stream->is_readable && bytes < MOVE_SIDE_READ_BYTES_MAX;) {
        const struct network_result result =
            stream_read(stream, moves->input, MOVE_SIDE_INPUT_BYTES);
        if (result.status == NETWORK_CLOSED) {
            return "the connection was closed";
        }
        if (result.status == NETWORK_ERROR) {
            return tls_transport_explain(&stream->transport, result.error);
        }
        if (result.status == NETWORK_MOVED) {
            bytes += result.bytes;
            add_to_total(moves, &moves->totals.received_bytes, result.bytes);
            side->progress.heard_ms = (int64_t)moves->view.wall_ms;
            receive(context, span_of(moves->input, result.bytes));
        }
    }
    moves->has_more |= stream->is_readable;
    return stream->has_failed ? "cannot add the socket to the event loop" : NULL;
}

const char *move_side_write(struct move_side *side) {
    struct stream *stream = &side->stream;
    if (!stream_is_open(stream)) {
        buffer_free(&stream->out);
        return NULL;
    }
    const uint64_t sent_bytes = stream->sent_bytes;
    const bool is_there = stream_flush(stream);
    add_to_total(side->moves, &side->moves->totals.sent_bytes, stream->sent_bytes - sent_bytes);
    return is_there ? NULL : tls_transport_explain(&stream->transport, stream->error);
}
