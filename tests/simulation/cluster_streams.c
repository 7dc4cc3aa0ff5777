#include "tests/simulation/cluster_streams.h"

/* What an entry of the log counts for the lag. */
#define ENTRY_BYTES (MOVE_LAG_BYTES / 4)
#define APPLIED_PER_TURN 6

enum payload_kind { PAYLOAD_IMAGE, PAYLOAD_EFFECT, PAYLOAD_DIGEST };

struct payload {
    uint32_t kind;
    uint32_t slot;
    uint32_t value;
};

static uint64_t below(const struct stream *stream, uint64_t bound) {
    return world_below(stream->slots->world, bound);
}

static size_t log_end(const struct stream *stream) {
    return stream->node->server.copy.count;
}

static void take_digest(struct stream *stream, size_t place) {
    stream->has_digest = true;
    stream->digest = 0;
    for (uint16_t slot = 0; slot < DATA_SLOTS; slot++) {
        if (slot_set_has(&stream->batch, slot)) {
            stream->digest =
                stream->digest * 1000003 + slots_value(stream->slots, stream->node, slot, place);
        }
    }
}

static void begin(void *context, const struct slot_set *batch) {
    struct stream *stream = context;
    world_that(stream->slots->world, !stream->is_open, "a stream ends before the next begins");
    *stream = (struct stream){.slots = stream->slots,
                              .node = stream->node,
                              .is_open = true,
                              .epoch = slots_node_epoch(stream->node),
                              .batch = *batch,
                              .read = log_end(stream),
                              .pace = 2 + below(stream, 8),
                              .keep_place = SIZE_MAX};
}

static void end(void *context) {
    struct stream *stream = context;
    world_that(stream->slots->world, stream->is_open, "only a stream that has begun ends");
    stream->is_open = false;
    buffer_free(&stream->waiting);
}

/* ---- the source ---- */

/* Some pins outlast a hold, so that the source gives the hold up. */
#define PIN_LOOKS_MAX 20

static void weigh(void *context, const struct slot_set *slots, uint64_t bytes[SLOTS]) {
    for (uint16_t slot = 0; slot < DATA_SLOTS; slot++) {
        bytes[slot] = slot_set_has(slots, slot) ? below(context, MOVE_BATCH_BYTES) : 0;
    }
}

static bool source_begin(void *context, const struct slot_set *batch) {
    bool begins = below(context, 4) != 0;
    if (begins) {
        struct stream *stream = context;
        begin(stream, batch);
        stream->pin_looks = below(stream, 4) == 0 ? (uint32_t)below(stream, PIN_LOOKS_MAX) : 0;
    }
    return begins;
}

static bool has_sent_images(const struct stream *stream) {
    return slot_set_next(&stream->batch, stream->next_image) >= DATA_SLOTS;
}

static struct payload cut_image(struct stream *stream) {
    uint16_t slot = (uint16_t)slot_set_next(&stream->batch, stream->next_image);
    stream->next_image = (uint16_t)(slot + 1);
    stream->cuts[slot] = log_end(stream);
    uint32_t value = slots_value(stream->slots, stream->node, slot, log_end(stream));
    return (struct payload){.kind = PAYLOAD_IMAGE, .slot = slot, .value = value};
}

/* Finds the next effect of the batch that its slot's image lacks, or the place of the digest. */
static bool read_log(struct stream *stream, struct payload *payload) {
    while (!stream->wants_digest || stream->read < stream->digest_place) {
        if (stream->read == log_end(stream)) {
            return false;
        }
        struct slot_record record = slots_record(stream->slots, stream->node, stream->read++);
        if (record.is_there && slot_set_has(&stream->batch, record.slot) &&
            stream->read > stream->cuts[record.slot]) {
            *payload = (struct payload){
                .kind = PAYLOAD_EFFECT, .slot = record.slot, .value = record.value};
            return true;
        }
    }
    stream->wants_digest = false;
    take_digest(stream, stream->digest_place);
    *payload = (struct payload){.kind = PAYLOAD_DIGEST};
    return true;
}

static bool next(void *context, struct buffer *out) {
    struct stream *stream = context;
    struct payload payload;
    if (below(stream, stream->pace) != 0 && below(stream, 2) != 0) {
        return false;
    }
    if (!has_sent_images(stream)) {
        payload = cut_image(stream);
    } else if (!read_log(stream, &payload)) {
        return false;
    }
    buffer_append(out, &payload, sizeof(payload));
    return true;
}

static void digest(void *context) {
    struct stream *stream = context;
    stream->wants_digest = true;
    stream->digest_place = log_end(stream);
}

static void source_progress(void *context, struct move_source_progress *progress) {
    struct stream *stream = context;
    const uint32_t slot = slot_set_next(&stream->batch, 0);
    if (stream->pin_looks > 0 && slot < DATA_SLOTS &&
        stream->slots->holds[stream->node->number][slot] >= MOVE_HOLD_WRITES) {
        progress->awaits_transactions = --stream->pin_looks > 0;
    }
    progress->has_sent_images = has_sent_images(stream);
    progress->lag_bytes = (log_end(stream) - stream->read) * ENTRY_BYTES;
    progress->is_drained = stream->read == log_end(stream);
    progress->has_digest = stream->has_digest;
    progress->digest = stream->digest;
}

const struct move_source_data stream_source_data = {.weigh = weigh,
                                                    .begin = source_begin,
                                                    .next = next,
                                                    .digest = digest,
                                                    .progress = source_progress,
                                                    .end = end};

/* ---- the target ---- */

/* Empties the batch's slots, as the server does before it takes their snapshots. */
static void target_begin(void *context, const struct slot_set *batch) {
    struct stream *stream = context;
    begin(stream, batch);
    for (uint16_t slot = 0; slot < DATA_SLOTS && !stream->node->server.holds_writes; slot++) {
        if (slot_set_has(batch, slot) &&
            slots_value(stream->slots, stream->node, slot, log_end(stream)) != 0) {
            slots_set(stream->slots, stream->node, slot, 0);
        }
    }
}

static void take(void *context, struct span payload) {
    struct stream *stream = context;
    world_that(stream->slots->world, stream->is_open && payload.length == sizeof(struct payload),
               "the target takes whole payloads of an open stream");
    buffer_append_span(&stream->waiting, payload);
    stream->taken_bytes += payload.length;
}

static void note_keep_place(struct stream *stream) {
    if (stream->keep_place == SIZE_MAX && stream->keep_bytes != 0 &&
        stream->applied_bytes >= stream->keep_bytes) {
        stream->keep_place = log_end(stream);
    }
}

static void keep(void *context) {
    struct stream *stream = context;
    stream->keep_bytes = stream->taken_bytes;
    stream->keep_place = SIZE_MAX;
    note_keep_place(stream);
}

static void apply(struct stream *stream, const struct payload *payload) {
    if (payload->kind == PAYLOAD_IMAGE) {
        slots_set(stream->slots, stream->node, (uint16_t)payload->slot, payload->value);
    } else if (payload->kind == PAYLOAD_EFFECT) {
        slots_repeat(stream->slots, stream->node, (uint16_t)payload->slot, payload->value);
    } else {
        take_digest(stream, log_end(stream));
    }
}

void stream_turn(struct stream *stream) {
    const struct node *node = stream->node;
    if (!stream->is_open || slots_node_epoch(node) != stream->epoch || node->server.holds_writes ||
        node->state_of_disk != MEMBER_DISK_WRITES) {
        return;
    }
    for (uint64_t i = below(stream, APPLIED_PER_TURN); i > 0 && stream->waiting.length > 0; i--) {
        struct payload payload;
        memcpy(&payload, stream->waiting.bytes, sizeof(payload));
        buffer_consume(&stream->waiting, sizeof(payload));
        apply(stream, &payload);
        stream->applied_bytes += sizeof(payload);
        note_keep_place(stream);
    }
}

static void target_progress(void *context, struct move_target_progress *progress) {
    const struct stream *stream = context;
    enum member_disk disk = stream->node->state_of_disk;
    progress->applied_bytes = stream->applied_bytes;
    progress->kept_position = stream->keep_place;
    progress->is_kept =
        stream->keep_place != SIZE_MAX && server_heirs_hold(stream->node, stream->keep_place);
    progress->has_digest = stream->has_digest;
    progress->digest = stream->digest;
    if (disk != MEMBER_DISK_WRITES) {
        progress->failure = (struct move_failure){.error = "The target's disk takes no writes",
                                                  .is_final = disk == MEMBER_DISK_FULL};
    }
}

const struct move_target_data stream_target_data = {
    .begin = target_begin, .take = take, .keep = keep, .progress = target_progress, .end = end};
