#include "node/moves/batch_feed.h"

#include "base/compare.h"
#include "base/memory.h"
#include "base/random.h"
#include "node/moves/batch_log.h"
#include "node/replication/feeding/replica_links.h"
#include "node/snapshot/image_cutter.h"
#include "node/worker/slots/move_payload.h"

#include <stdio.h>
#include <stdlib.h>

enum stage { STAGE_EMPTYING, STAGE_IMAGES, STAGE_EFFECTS, STAGE_DIGESTING, STAGE_FAILED };

/* The log position at which a slot's digest was computed. */
struct mark {
    uint64_t position;
    uint16_t slot;
};

struct batch_feed {
    struct moves *moves;
    struct slot_set batch;
    struct slot_set stored; /* the slots under which its keys are stored */
    bool has_whole_databases;
    uint64_t memory_bytes; /* that the batch takes here */
    enum stage stage;
    uint64_t began_position; /* no image is older */
    struct image_queue images;
    struct batch_log log;
    char error[MAP_MOVE_ERROR_BYTES];

    struct move_work *digesting;
    uint64_t seed;
    uint64_t digest;
    struct mark *marks; /* by position; NULL until the digest is there */
    uint32_t marks_count;
    uint32_t marks_sent;
};

/* Lets go of the cutter, the log and the workers. */
static void stop(struct batch_feed *feed) {
    image_queue_end(&feed->images);
    batch_log_destroy(&feed->log);
    moves_end_work(feed->moves, feed->digesting);
    feed->digesting = NULL;
    feed->stage = STAGE_FAILED;
}

static void fail(struct batch_feed *feed, const char *what, struct span detail) {
    snprintf(feed->error, sizeof(feed->error), "The source %s%.*s", what, (int)detail.length,
             detail.bytes);
    stop(feed);
    feed->moves->has_more = true;
}

/* ---- images ---- */

static bool next_image(struct batch_feed *feed, struct buffer *payload) {
    struct message_slot slots[MESSAGE_SLOTS_MAX];
    enum feed_image kind;
    size_t count = 0;
    move_payload_begin(payload, MOVE_PAYLOAD_IMAGE);
    while ((kind = image_queue_next(&feed->images, payload, slots, &count)) == FEED_IMAGE_SLOTS) {
        for (size_t i = 0; i < count; i++) {
            batch_log_add_image(&feed->log, slots[i].slot, slots[i].position);
        }
    }
    if (kind == FEED_IMAGE_END) {
        feed->stage = STAGE_EFFECTS;
        feed->moves->has_more = true;
    }
    feed->moves->has_more |= kind == FEED_IMAGE_CHUNK; /* The cutter has room again. */
    return kind == FEED_IMAGE_CHUNK;
}

/* ---- digests ---- */

void batch_feed_digest(struct batch_feed *feed) {
    if (feed->stage != STAGE_EFFECTS) {
        return;
    }
    struct buffer payload = BUFFER_EMPTY;
    feed->seed = random_seed_draw();
    move_payload_begin_with(&payload, MOVE_PAYLOAD_DIGEST, feed->seed);
    for (uint32_t slot = 0; (slot = slot_set_next(&feed->stored, slot)) < SLOTS; slot++) {
        move_payload_add_slot(&payload, (uint16_t)slot);
    }
    feed->digesting = moves_begin_work(feed->moves, &feed->batch);
    move_work_pace_digests(feed->digesting);
    if (feed->has_whole_databases) {
        move_work_expect_all_digests(feed->digesting);
    }
    move_work_add(feed->digesting, buffer_span(&payload), false);
    buffer_free(&payload);
    feed->stage = STAGE_DIGESTING;
}

/* Orders marks by position. */
static int mark_compare(const void *first, const void *second) {
    const struct mark *one = first;
    const struct mark *other = second;
    return COMPARE(one->position, other->position);
}

/* Takes the workers' digests once all are there. */
static void collect_digests(struct batch_feed *feed) {
    struct move_work_progress progress;
    move_work_read(feed->digesting, &progress);
    if (progress.has_failed) {
        fail(feed, "", span_of_string(progress.error));
        return;
    }
    if (!progress.has_digest) {
        if (feed->moves->is_waking) {
            move_work_wake(feed->digesting);
        }
        return;
    }
    feed->digest = progress.digest;
    feed->marks = memory_alloc(slot_set_count(&feed->stored) * sizeof(*feed->marks));
    for (uint32_t slot = 0; (slot = slot_set_next(&feed->stored, slot)) < SLOTS; slot++) {
        feed->marks[feed->marks_count++] = (struct mark){
            .position = move_work_digest_position(feed->digesting, (uint16_t)slot),
            .slot = (uint16_t)slot,
        };
    }
    qsort(feed->marks, feed->marks_count, sizeof(*feed->marks), mark_compare);
    moves_end_work(feed->moves, feed->digesting);
    feed->digesting = NULL;
    feed->stage = STAGE_EFFECTS;
}

/* The position up to which effects may go before the next digest is named. */
static uint64_t next_mark(const struct batch_feed *feed) {
    return feed->marks_sent < feed->marks_count ? feed->marks[feed->marks_sent].position
                                                : UINT64_MAX;
}

static void name_due_digests(struct batch_feed *feed, struct buffer *payload) {
    move_payload_begin_with(payload, MOVE_PAYLOAD_DIGEST, feed->seed);
    while (next_mark(feed) <= feed->log.position) {
        move_payload_add_slot(payload, feed->marks[feed->marks_sent++].slot);
    }
}

/* ---- effects ---- */

static bool next_effects(struct batch_feed *feed, struct buffer *payload) {
    struct moves *moves = feed->moves;
    if (next_mark(feed) <= feed->log.position) {
        name_due_digests(feed, payload);
        return true;
    }
    atomic_store(&moves->node->log_is_awaited, true);
    const uint64_t written = oplog_written_position(moves->log.log);
    const bool is_at_mark = next_mark(feed) <= written;
    move_payload_begin(payload, MOVE_PAYLOAD_EFFECTS);
    const enum batch_log_status status =
        batch_log_read(&feed->log, is_at_mark ? next_mark(feed) : written, payload);
    if (status == BATCH_LOG_FLUSHED) {
        fail(feed, "was flushed", span_of_string(""));
    } else if (status == BATCH_LOG_FAILED) {
        fail(feed, "cannot read its append-only log: ", buffer_span(&feed->log.report));
    }
    moves->has_more |= status == BATCH_LOG_HAS_MORE || is_at_mark;
    return feed->stage != STAGE_FAILED && payload->length > 1;
}

/* ---- the stream ---- */

bool batch_feed_next(struct batch_feed *feed, struct buffer *payload) {
    bool has_payload = false;
    if (feed->stage == STAGE_DIGESTING) {
        collect_digests(feed);
    }
    if (feed->stage == STAGE_EMPTYING) {
        move_payload_begin_with(
            payload, feed->has_whole_databases ? MOVE_PAYLOAD_ANCHOR : MOVE_PAYLOAD_EMPTY,
            feed->memory_bytes);
        feed->stage = STAGE_IMAGES;
        has_payload = true;
    } else if (feed->stage == STAGE_IMAGES) {
        has_payload = next_image(feed, payload);
    } else if (feed->stage == STAGE_EFFECTS) {
        has_payload = next_effects(feed, payload);
    }
    if (!has_payload) {
        buffer_clear(payload);
    }
    return has_payload;
}

bool batch_feed_has_sent_images(const struct batch_feed *feed) {
    return feed->stage == STAGE_EFFECTS || feed->stage == STAGE_DIGESTING;
}

void batch_feed_progress(struct batch_feed *feed, uint64_t held_position,
                         struct move_source_progress *progress) {
    if (feed->stage == STAGE_DIGESTING) {
        collect_digests(feed);
        feed->moves->has_more |= feed->stage != STAGE_DIGESTING;
    }
    if (feed->stage == STAGE_IMAGES && feed->images.error[0] != '\0') {
        fail(feed, "", span_of_string(feed->images.error));
    }
    const uint64_t needed = batch_feed_needs_log(feed);
    if (!feed->moves->log.is_memory &&
        needed < replica_links_log_from(feed->moves->replicator->replica_links, needed)) {
        fail(
            feed,
            "no longer has the WAL for this slow migration. Raise log-size-max, or free disk space",
            span_of_string(""));
    }
    if (feed->stage == STAGE_FAILED) {
        progress->failure.error = feed->error;
        return;
    }
    progress->has_sent_images = batch_feed_has_sent_images(feed);
    progress->lag_bytes = oplog_end_position(feed->moves->log.log) - needed;
    progress->is_drained = feed->stage == STAGE_EFFECTS && feed->log.position >= held_position &&
                           feed->marks_sent == feed->marks_count;
    progress->has_digest = feed->marks != NULL;
    progress->digest = feed->digest;
}

uint64_t batch_feed_needs_log(const struct batch_feed *feed) {
    if (feed->stage == STAGE_FAILED) {
        return RETENTION_NOBODY;
    }
    return batch_feed_has_sent_images(feed) ? feed->log.position : feed->began_position;
}

void batch_feed_leave_log(struct batch_feed *feed) {
    if (feed->stage != STAGE_FAILED) {
        fail(feed, "has switched to a new append-only log", span_of_string(""));
    }
}

struct batch_feed *batch_feed_new(struct moves *moves, const struct slot_set *batch,
                                  uint64_t memory_bytes, bool has_whole_databases) {
    struct replicator *replicator = moves->replicator;
    struct batch_feed *feed = memory_alloc_zeroed(sizeof(*feed));
    feed->moves = moves;
    feed->batch = *batch;
    feed->stored = *batch;
    if (has_whole_databases) {
        slot_set_fill(&feed->stored);
    }
    feed->has_whole_databases = has_whole_databases;
    feed->memory_bytes = memory_bytes;
    /* This keeps the log until the replicator next tells what it needs. */
    replication_log_start(replicator->server->replication, moves->log.log);
    feed->began_position = oplog_end_position(moves->log.log);
    batch_log_init(&feed->log, moves->log.folder, &feed->batch, &moves->view.map->sharded);
    image_queue_init(&feed->images, replica_links_cutter(replicator->replica_links));
    feed->images.batch = &feed->batch;
    image_queue_begin(&feed->images, &feed->stored);
    moves->has_more = true;
    return feed;
}

void batch_feed_keep_writes_whole(struct batch_feed *feed) {
    feed->log.reads_whole_frames = true;
}

void batch_feed_free(struct batch_feed *feed) {
    stop(feed);
    memory_free(feed->marks);
    memory_free(feed);
}
