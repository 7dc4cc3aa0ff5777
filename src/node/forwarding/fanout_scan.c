/* SCAN in a database that spans shards. A shard stops at the end of its range of slots. The entry
 * node then sends the new cursor to the next shard, until COUNT is met. Each hop is an ordinary
 * SCAN, so the guarantees are those of a client that makes the calls itself. */
#include "node/forwarding/fanout_kinds.h"

#include "base/io/clock.h"
#include "base/memory.h"
#include "core/commands/keyspace/keyspace_scan.h"

/* No further hop begins after this time, so that a client does not time out. */
#define HOPS_LIMIT_MS 1000

struct scan {
    uint64_t cursor; /* of the next hop */
    int64_t wanted;  /* COUNT */
    int64_t hops;    /* that have been answered */
    int64_t keys_count;
    struct reply keys;
    struct flight_owner owner;
    bool is_sent; /* the question has been sent since the last pause */
    bool asks;    /* the hop goes to the node that is importing the cursor's slot */
};

/* Reads the cursor and COUNT. The first shard reports any syntax error. */
static struct scan *scan_new(const struct queued_command *command) {
    struct scan *scan = memory_alloc_zeroed(sizeof(*scan));
    scan->wanted = SCAN_COUNT_DEFAULT;
    reply_init(&scan->keys, 2);
    scan_cursor_parse(command->args[1], &scan->cursor);
    for (uint32_t i = 2; i + 1 < command->args_count; i += 2) {
        if (span_is(command->args[i], "count")) {
            number_parse(command->args[i + 1], &scan->wanted);
        }
    }
    return scan;
}

/* Returns the topology's entry for the slot of the current cursor. */
static const struct map_slot *slot_of(const struct fanout *fanout) {
    const struct scan *scan = fanout->own;
    return &fanout_map(fanout)->slots[scan->cursor % SLOTS];
}

/* Sends the next hop, whose slot has an owner. Returns false if the node is unreachable. */
static bool send_hop(struct fanout *fanout) {
    struct scan *scan = fanout->own;
    const struct queued_command command = fanout_command(fanout);
    const struct outage outage =
        fanout->questions_count == 0 ? (struct outage){.since_ms = 0} : fanout->questions[0].outage;
    const struct map_slot *slot = slot_of(fanout);
    const struct flight_owner owner = {fanout_map(fanout)->shards[slot->owner].config_epoch,
                                       slot->owner};
    scan->asks &= flight_note_owner(&scan->owner, owner) && slot->migrating_to != MAP_NOBODY;
    fanout_clear(fanout);
    fanout_add_shard(fanout,
                     scan->asks ? fanout->map->nodes[slot->migrating_to].shard : slot->owner);
    fanout->questions[0].outage = outage;
    struct inlet *inlet = fanout_begin(fanout, &fanout->questions[0],
                                       TUNNEL_ANY_PRIMARY | (scan->asks ? TUNNEL_ASKING : 0U));
    if (inlet == NULL) {
        return false;
    }
    char cursor[NUMBER_TEXT_BYTES_MAX];
    struct reply *out =
        inlet_begin_request(inlet, command.args_count + (scan->hops > 0 ? 2 : 0), false);
    reply_bulk(out, command.args[0]);
    reply_bulk(out, span_of(cursor, number_format_unsigned(cursor, scan->cursor)));
    for (uint32_t i = 2; i < command.args_count; i++) {
        inlet_add_argument(out, &command, i);
    }
    if (scan->hops > 0) { /* The last COUNT applies. */
        reply_bulk_string(out, "count");
        reply_bulk_integer(out, scan->wanted - scan->keys_count);
    }
    inlet_send(inlet);
    return true;
}

/* Keeps a hop's keys and cursor. Returns whether another hop should follow. A shard that stops
 * within its range has done the work that COUNT allows, even if few keys have matched. COUNT also
 * limits the hops, because slots can be spread over thousands of ranges. */
static bool take_hop(struct fanout *fanout, const struct question *question) {
    struct scan *scan = fanout->own;
    const struct map_slot *from = slot_of(fanout);
    struct cluster_cursor next;
    struct reply_mark at = {.at = 0};
    reply_take_number(&question->answer, &at);
    const struct span cursor = reply_take_string(&question->answer, &at);
    scan_cursor_parse(cursor, &scan->cursor);
    scan_cursor_parse_spread(cursor, &next);
    scan->keys_count += reply_take_number(&question->answer, &at);
    reply_append_part(&scan->keys, &question->answer, at, reply_mark_here(&question->answer));
    scan->hops++;
    scan->asks = false;
    const struct map_slot *to = slot_of(fanout);
    const bool is_at_boundary = to->owner != from->owner || from->migrating_to != MAP_NOBODY ||
                                to->migrating_to != MAP_NOBODY;
    return scan->cursor != 0 && next.place == 0 && is_at_boundary &&
           clock_monotonic_us() / US_PER_MS - fanout->began_ms < HOPS_LIMIT_MS &&
           scan->keys_count < scan->wanted &&
           scan->hops - fanout_map(fanout)->shards_count < scan->wanted;
}

/* Replies with the keys so far, and the cursor that follows them. */
static void answer(struct fanout *fanout) {
    const struct scan *scan = fanout->own;
    struct reply *reply = fanout_reply(fanout);
    char cursor[NUMBER_TEXT_BYTES_MAX];
    reply_array(reply, 2);
    reply_bulk(reply, span_of(cursor, number_format_unsigned(cursor, scan->cursor)));
    reply_array(reply, (size_t)scan->keys_count);
    reply_append(reply, &scan->keys);
    fanout_end(fanout);
}

/* Acts on the outcome of a hop. Returns true if the next one is to be sent now. If a later hop
 * fails, the client gets the keys so far, and its next call waits or reports the error. */
static bool follow_hop(struct fanout *fanout) {
    struct scan *scan = fanout->own;
    struct question *question = &fanout->questions[0];
    scan->is_sent = false;
    scan->asks = question->refusal == FLIGHT_ASK && !scan->asks &&
                 slot_of(fanout)->migrating_to != MAP_NOBODY;
    if (scan->asks || (question_has_value(question) && take_hop(fanout, question))) {
        return true;
    }
    if (scan->hops > 0) {
        answer(fanout);
    } else if (question->state != QUESTION_NOT_RUN || !fanout_pause(fanout, question)) {
        fanout_end_with(fanout, question);
    }
    return false;
}

/* Sends hops until one is in flight, or the request pauses or ends. */
static void step(struct fanout *fanout) {
    if (fanout->own == NULL) {
        const struct queued_command command = fanout_command(fanout);
        fanout->own = scan_new(&command);
    }
    struct scan *scan = fanout->own;
    while (!scan->is_sent || follow_hop(fanout)) {
        if (slot_of(fanout)->owner == MAP_NOBODY && scan->hops > 0) {
            answer(fanout);
            return;
        }
        if (slot_of(fanout)->owner == MAP_NOBODY) {
            reply_error(fanout_reply(fanout), "CLUSTERDOWN Hash slot not served");
            fanout_end(fanout);
            return;
        }
        scan->is_sent = true;
        if (send_hop(fanout)) {
            return;
        }
    }
}

/* Frees the collected keys. */
static void release(struct fanout *fanout) {
    struct scan *scan = fanout->own;
    reply_free(&scan->keys);
}

const struct fanout_kind fanout_scan = {.step = step, .release = release};
