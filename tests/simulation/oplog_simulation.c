/* The log on a simulated disk: random appends, syncs, failing calls, ends of the process and losses
 * of power, life after life, all from one seed. After each recovery
 *
 *   - what is there is a prefix of what was appended, frame by frame, and nothing else;
 *   - it holds all that had been written, if only the process ended;
 *   - it holds all that had been synced, if power was lost;
 *   - damage is never reported, except after a bit was flipped.
 *
 * Odd seeds have direct segments, and a tail of a few frames. They also show that
 *
 *   - a reader gets the appended frames while the ring overtakes it, though some contents are
 *     well-formed frames of the lap before or the lap after;
 *   - settling needs no room, and a cut or a removal leaves no tail;
 *   - a synced direct segment has only zeros behind its last frame.
 *
 * When a disk that failed works again, the log goes on by itself and has lost nothing.
 *
 * oplog_simulation [--seed N] [--seeds COUNT]: seeds N to N + COUNT - 1. Prints the seed that
 * failed and how to repeat it. The last line is one that utils/test adds up.
 */
#include "base/assertion.h"
#include "base/hash/hash.h"
#include "base/memory.h"
#include "core/oplog/engine.h"
#include "core/oplog/oplog.h"
#include "core/oplog/recovery.h"
#include "core/oplog/segments.h"
#include "core/oplog/settling.h"
#include "core/oplog/tail.h"
#include "tests/simulation/disk.h"
#include "tests/simulation/seeds.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define SEEDS_DEFAULT (3000 / SEEDS_PART)
#define LIVES_MAX 6
#define STEPS_MAX 120
#define FRAMES_MAX (4 * LIVES_MAX * STEPS_MAX + 1)
#define CONTENT_BYTES_MAX 1500

#define FORGED_BYTES (OPLOG_FRAME_HEADER_BYTES + 1)
#define AIMED_BYTES_MAX 200

/* What a frame's content must be follows from its number and length, see content_make(), and from
 * the frame that is forged at its beginning. */
struct appended {
    bool is_forged;
    unsigned char forged[FORGED_BYTES];
    uint64_t number;
    uint64_t position;
    uint64_t end;
    uint64_t synced; /* what its header says */
};

struct simulation {
    uint64_t seed;
    struct random random;
    struct simulated_disk *simulated;
    struct disk disk;
    struct oplog *oplog;
    struct oplog_batch batch;
    struct appended appended[FRAMES_MAX];
    size_t count;
    uint64_t next_number;
    uint64_t life_begin;
    uint64_t appends_meanwhile; /* that this life may still have */
    uint64_t written;           /* promises of this life */
    uint64_t synced;
    bool is_in_writer;
    bool was_power_lost;
    bool was_bit_flipped;

    bool is_direct;
    /* Forged frames are of the next lap, else of the lap before. The former are harmless only while
     * the zeros behind each write are there, so then the tail never gets old sectors back. */
    bool forges_ahead;
    uint64_t forged_position;      /* of the last frame that was forged ahead */
    struct oplog_reader *follower; /* reads on over many steps */
    struct buffer follower_report;

    /* A snapshot: what the log needs not have any more. */
    uint64_t snapshot_position;
    struct history snapshot_history;

    size_t recovered; /* frames, during a recovery */
    const char *broken;
};

static bool check(struct simulation *simulation, bool fact, const char *sentence) {
    if (!fact && simulation->broken == NULL) {
        simulation->broken = sentence;
    }
    return fact;
}

static uint64_t below(struct simulation *simulation, uint64_t bound) {
    return random_below(&simulation->random, bound);
}

/* ---- content ---- */

/* Makes the frame's content, and answers its length. */
static size_t content_make(uint64_t seed, const struct appended *frame,
                           char content[CONTENT_BYTES_MAX]) {
    struct random random;
    random_seed(&random, seed ^ (frame->number * 0x9e3779b97f4a7c15u));
    size_t length = frame->end - frame->position - OPLOG_FRAME_HEADER_BYTES;
    for (size_t i = 0; i < length; i++) {
        /* Zeros are what room set aside looks like. */
        content[i] = (char)(random_below(&random, 3) == 0 ? 0 : random_next(&random));
    }
    if (frame->is_forged) {
        memcpy(content, frame->forged, FORGED_BYTES);
    }
    return length;
}

/* The size of the ring, or 0 if the current segment is plain. */
static uint64_t ring_bytes(const struct simulation *simulation) {
    struct oplog_figures figures;
    oplog_figures_read(simulation->oplog, &figures);
    return figures.is_direct ? figures.tail_bytes - simulation->disk.block_bytes : 0;
}

/* Lets the frame's content begin with a frame that would be valid at this place of the ring in
 * another lap. */
static void forge(struct simulation *simulation, struct appended *frame, uint64_t position) {
    struct history history = oplog_origin(simulation->oplog).history;
    struct frame_header header = {
        .length = 1, .position = position, .checksum = checksum_bytes(span_of("!", 1))};
    frame_header_write(frame->forged, &header, &history);
    frame->forged[OPLOG_FRAME_HEADER_BYTES] = '!';
    frame->is_forged = true;
}

/* Sizes the frame so that the next one covers the place of a frame of the lap before, or forges
 * such a frame. False: neither is possible here. */
static bool aim_behind(struct simulation *simulation, struct appended *frame, uint64_t ring) {
    const uint64_t content = frame->position + OPLOG_FRAME_HEADER_BYTES;
    for (size_t i = 0; i < simulation->count; i++) {
        uint64_t target = simulation->appended[i].position + ring;
        if (target == content) {
            forge(simulation, frame, target - ring);
            frame->end = content + FORGED_BYTES;
            return true;
        }
        if (target > content + OPLOG_FRAME_HEADER_BYTES) {
            frame->end = target - OPLOG_FRAME_HEADER_BYTES;
            return frame->end - content <= AIMED_BYTES_MAX;
        }
    }
    return false;
}

/* Sizes the frame so that it ends at a frame that was forged a lap ago, or forges one for the next
 * lap. False: neither is possible here. */
static bool aim_ahead(struct simulation *simulation, struct appended *frame, uint64_t ring) {
    const uint64_t content = frame->position + OPLOG_FRAME_HEADER_BYTES;
    if (simulation->forged_position <= content) {
        simulation->forged_position = content + ring;
        forge(simulation, frame, content + ring);
        frame->end = content + FORGED_BYTES;
        return true;
    }
    frame->end = simulation->forged_position;
    return frame->end - content <= AIMED_BYTES_MAX;
}

/* Chooses the next frame. Large frames end a direct segment, so they are rarer there. */
static struct appended frame_choose(struct simulation *simulation) {
    struct appended frame = {.number = simulation->next_number++,
                             .position = oplog_end_position(simulation->oplog),
                             .synced = oplog_synced_position(simulation->oplog)};
    uint64_t ring = ring_bytes(simulation);
    if (ring == 0 ||
        !(simulation->forges_ahead ? aim_ahead : aim_behind)(simulation, &frame, ring)) {
        bool is_large = below(simulation, simulation->is_direct ? 40 : 8) == 0;
        frame.end = frame.position + OPLOG_FRAME_HEADER_BYTES + 1 +
                    below(simulation, is_large ? CONTENT_BYTES_MAX - 1 : 90);
    }
    return frame;
}

/* Appends one frame, and notes it. */
static void append(struct simulation *simulation) {
    char content[CONTENT_BYTES_MAX];
    struct appended frame = frame_choose(simulation);
    size_t length = content_make(simulation->seed, &frame, content);
    struct oplog_batch *batch = &simulation->batch;
    size_t split = below(simulation, 4) == 0 ? below(simulation, length) : length;
    buffer_append(&batch->bytes, content, split);
    if (split < length) {
        struct block *block = block_try_new(length - split);
        ASSERT(block != NULL);
        memcpy(block->bytes, content + split, length - split);
        block->length = length - split;
        oplog_batch_add_block(batch, block);
        block_release(block);
    }
    uint64_t end = oplog_append(simulation->oplog, batch, (int64_t)frame.number);
    ASSERT(simulation->count < FRAMES_MAX);
    simulation->appended[simulation->count++] = frame;
    check(simulation, end == frame.end, "an append moves the end by its frame's size");
}

static bool frame_is(const struct simulation *simulation, const struct oplog_frame *frame,
                     size_t index) {
    if (index >= simulation->count) {
        return false;
    }
    const struct appended *wanted = &simulation->appended[index];
    char content[CONTENT_BYTES_MAX];
    size_t length = content_make(simulation->seed, wanted, content);
    return frame->position == wanted->position && frame->end == wanted->end &&
           frame->time_ms == (int64_t)wanted->number &&
           span_equal(frame->content, span_of(content, length));
}

static size_t index_at(const struct simulation *simulation, uint64_t position) {
    size_t index = 0;
    while (index < simulation->count && simulation->appended[index].position < position) {
        index++;
    }
    return index;
}

/* ---- recovery ---- */

static bool apply(void *context, const struct oplog_frame *frame) {
    struct simulation *simulation = context;
    check(simulation, frame_is(simulation, frame, simulation->recovered),
          "a recovered frame is the one that was appended there");
    simulation->recovered++;
    return true;
}

/* Whether a frame that must be on the disk says that the place had been synced. The bit that was
 * flipped stands at that place, so it is not in that frame. */
static bool is_proven(const struct simulation *simulation, size_t place, uint64_t promised) {
    for (size_t i = place + 1; i < simulation->count; i++) {
        if (simulation->appended[i].end <= promised &&
            simulation->appended[i].synced > simulation->appended[place].position) {
            return true;
        }
    }
    return false;
}

static void check_recovery(struct simulation *simulation, const struct oplog_recovery *recovery) {
    uint64_t promised = simulation->was_power_lost ? simulation->synced : simulation->written;
    if (!simulation->was_bit_flipped) {
        check(simulation, recovery->end >= promised, "nothing that was promised is lost");
        check(simulation,
              strstr(recovery->report.bytes, "\"" TAIL_NAME "\"") == NULL ||
                  simulation->recovered < simulation->count || simulation->forges_ahead ||
                  recovery->end > simulation->written || recovery->is_behind,
              "the tail is reported as damaged only if a frame is lost or a write failed");
        check(simulation, !recovery->is_behind || simulation->was_power_lost,
              "a log ends before its snapshot only after a loss of power");
    } else {
        check(simulation, !is_proven(simulation, simulation->recovered, promised),
              "what a later frame says to be synced is not cut off as torn");
    }
    uint64_t end = simulation->recovered == 0 ? simulation->snapshot_position
                                              : simulation->appended[simulation->recovered - 1].end;
    if (simulation->recovered == 0) {
        end = recovery->is_behind ? simulation->snapshot_position : recovery->end;
    }
    check(simulation, recovery->end == end, "the end is the last frame's");
}

/* Recovers, however often the disk fails. False: the seed ends here. */
static bool recover(struct simulation *simulation, struct history *parent, uint64_t *begin) {
    for (;;) {
        simulation->recovered = index_at(simulation, simulation->snapshot_position);
        size_t before = simulation->recovered;
        struct oplog_recovery_plan plan = {
            .disk = &simulation->disk,
            .from = simulation->snapshot_position,
            .history = &simulation->snapshot_history,
            .apply = apply,
            .context = simulation,
        };
        struct oplog_recovery recovery;
        enum oplog_status status = oplog_recover(&plan, &recovery);
        buffer_append_byte(&recovery.report, '\0');
        bool is_done = status == OPLOG_DONE;
        if (is_done) {
            check_recovery(simulation, &recovery);
            check(simulation, !recovery.is_found || !disk_has(&simulation->disk, TAIL_NAME),
                  "a recovery leaves no tail");
            *parent = recovery.history;
            *begin = recovery.end;
            simulation->count = simulation->recovered > before ? simulation->recovered : before;
        } else if (status != OPLOG_FAILED && !simulation->was_bit_flipped) {
            printf("  %s\n", recovery.report.bytes);
            check(simulation, false, "no damage is found where there is none");
        }
        oplog_recovery_free(&recovery);
        if (is_done || simulation->broken != NULL || simulation->was_bit_flipped) {
            return is_done;
        }
        if (below(simulation, 4) == 0) {
            simulated_disk_lose_power(simulation->simulated);
            simulation->was_power_lost = true;
        }
        simulated_disk_heal(simulation->simulated);
    }
}

static void no_progress(void *context) {
    (void)context;
}

static struct oplog *open_log(struct simulation *simulation, const struct history *parent,
                              uint64_t begin) {
    struct oplog_plan plan = {
        .disk = &simulation->disk,
        .history = {.epoch = parent->epoch + 1},
        .parent = *parent,
        .begin = begin,
        .sync = (enum oplog_sync)below(simulation, 3),
        .direct = simulation->is_direct ? OPLOG_DIRECT_YES : OPLOG_DIRECT_NO,
        .segment_bytes = 200 + below(simulation, 4000),
        .room_bytes_min = 256,
        .progress = no_progress,
        .is_stepwise = true,
    };
    for (size_t i = 0; i < HISTORY_ID_BYTES; i++) {
        plan.history.id[i] = (unsigned char)below(simulation, 256);
    }
    int error = 0;
    return oplog_open(&plan, &error);
}

/* ---- a life ---- */

/* Runs a step of the writer thread, unless the caller has interrupted that same thread. */
static bool step_writer(struct simulation *simulation) {
    if (simulation->is_in_writer) {
        return false;
    }
    simulation->is_in_writer = true;
    const bool has_worked = oplog_step_write(simulation->oplog);
    simulation->is_in_writer = false;
    return has_worked;
}

/* Another thread's work during a sync. */
static void append_meanwhile(void *context) {
    struct simulation *simulation = context;
    if (simulation->oplog != NULL && simulation->appends_meanwhile > 0 &&
        below(simulation, 3) == 0) {
        simulation->appends_meanwhile--;
        append(simulation);
        step_writer(simulation);
        step_writer(simulation); /* This step can offer the next file to the syncer. */
    }
}

static void promises_note(struct simulation *simulation) {
    uint64_t written = oplog_written_position(simulation->oplog);
    uint64_t synced = oplog_synced_position(simulation->oplog);
    check(simulation, synced <= written && written <= oplog_end_position(simulation->oplog),
          "synced <= written <= end");
    check(simulation, synced >= simulation->synced && written >= simulation->written,
          "what was promised stays promised");
    simulation->written = written;
    simulation->synced = synced;
}

/* Other threads' work between two reads of a reader: at times enough to overtake the reader. */
static void overtake(void *context) {
    struct simulation *simulation = context;
    if (below(simulation, 8) != 0 || oplog_error(simulation->oplog) != 0) {
        return;
    }
    simulated_disk_set_before_read(simulation->simulated, NULL, NULL);
    for (uint64_t i = below(simulation, 24); i > 0 && simulation->appends_meanwhile > 0; i--) {
        simulation->appends_meanwhile--;
        append(simulation);
        step_writer(simulation);
        if (below(simulation, 3) == 0) {
            oplog_step_sync(simulation->oplog);
        }
    }
}

/* Ends the follower. A reader may fail once the log has failed or was trimmed, and a server then
 * opens a new one. */
static void follower_close(struct simulation *simulation) {
    oplog_reader_close(simulation->follower);
    simulation->follower = NULL;
    buffer_free(&simulation->follower_report);
}

/* Failed writes and syncs of this life. */
static uint64_t failures_count(const struct simulation *simulation) {
    struct oplog_figures figures;
    oplog_figures_read(simulation->oplog, &figures);
    return figures.failures;
}

/* Lets the follower read a few frames, as the feed of a replica does. */
static void follow(struct simulation *simulation) {
    uint64_t written = oplog_written_position(simulation->oplog);
    struct oplog_reader_plan plan = {.disk = &simulation->disk,
                                     .from = written,
                                     .to = written,
                                     .report = &simulation->follower_report,
                                     .is_live = true};
    if (simulation->follower == NULL) {
        oplog_reader_open(&plan, &simulation->follower);
    }
    struct oplog_reader *reader = simulation->follower;
    if (!check(simulation, reader != NULL, "a follower opens")) {
        return;
    }
    oplog_reader_set_end(reader, written);
    simulated_disk_set_before_read(simulation->simulated, overtake, simulation);
    for (uint64_t i = below(simulation, 12); i > 0 && oplog_reader_position(reader) < written;
         i--) {
        size_t index = index_at(simulation, oplog_reader_position(reader));
        struct oplog_frame frame;
        if (oplog_reader_next(reader, &frame) != OPLOG_READ_FRAME) {
            check(simulation, failures_count(simulation) > 0, "a follower gets what was written");
            follower_close(simulation);
            break;
        }
        if (simulation->forges_ahead && failures_count(simulation) > 0 && frame.is_from_tail &&
            span_equal(frame.content, span_of("!", 1))) {
            follower_close(simulation); /* A failed write can lack its end marker. */
            break;
        }
        check(simulation, frame_is(simulation, &frame, index), "a follower sees what was appended");
    }
    simulated_disk_set_before_read(simulation->simulated, NULL, NULL);
}

/* A new reader reads from some frame up to what is written. */
static void read_along(struct simulation *simulation) {
    uint64_t written = oplog_written_position(simulation->oplog);
    size_t index = index_at(simulation, simulation->snapshot_position);
    size_t count = index_at(simulation, written) - index;
    index += count == 0 ? 0 : below(simulation, count);
    struct buffer report = BUFFER_EMPTY;
    struct oplog_reader_plan plan = {
        .disk = &simulation->disk,
        .from = count == 0 ? written : simulation->appended[index].position,
        .to = written,
        .report = &report,
        .is_live = below(simulation, 2) == 0,
    };
    struct oplog_reader *reader = NULL;
    oplog_reader_open(&plan, &reader);
    struct oplog_frame frame;
    while (reader != NULL && oplog_reader_next(reader, &frame) == OPLOG_READ_FRAME) {
        check(simulation, frame_is(simulation, &frame, index), "a reader sees what was appended");
        index++;
    }
    check(simulation, reader != NULL && (count == 0 || oplog_reader_position(reader) == written),
          "a reader comes to what was written");
    if (simulation->broken != NULL) {
        printf("  %.*s\n", (int)report.length, report.bytes);
    }
    oplog_reader_close(reader);
    buffer_free(&report);
}

static void disk_break(struct simulation *simulation) {
    uint64_t count = below(simulation, 3) == 0 ? UINT64_MAX : 1 + below(simulation, 4);
    simulated_disk_fail(simulation->simulated, below(simulation, 12), count,
                        below(simulation, 2) == 0 ? ENOSPC : EIO);
}

/* All is synced: behind the last frame, a direct segment has the zeros of its room. */
static void check_zeros(struct simulation *simulation) {
    const struct disk *disk = &simulation->disk;
    struct segments segments = SEGMENTS_EMPTY;
    if (ring_bytes(simulation) == 0 || segments_read(&segments, disk) != 0) {
        return;
    }
    struct segment_name last = segments.found[segments.count - 1].name;
    char name[SEGMENT_NAME_BYTES];
    segment_name_write(name, last);
    int error = 0;
    struct disk_file *file = disk->open(disk->context, name, false, &error);
    static const char zeros[CONTENT_BYTES_MAX];
    char bytes[CONTENT_BYTES_MAX];
    int64_t count = disk->read(file, bytes, sizeof(bytes),
                               segment_offset(last.first, oplog_end_position(simulation->oplog)));
    check(simulation, count >= 0 && memcmp(bytes, zeros, (size_t)count) == 0,
          "a direct segment has only zeros behind its last frame");
    disk->close(file);
    segments_free(&segments);
}

/* The disk works: the log must come to rest with all that was appended durable. */
static void settle(struct simulation *simulation) {
    simulated_disk_heal(simulation->simulated);
    size_t steps = 0;
    while (step_writer(simulation) || oplog_step_sync(simulation->oplog)) {
        if (!check(simulation, ++steps < 10 * STEPS_MAX, "a log on a working disk comes to rest")) {
            return;
        }
    }
    check(simulation, oplog_error(simulation->oplog) == 0, "the error goes when the disk works");
    check(simulation,
          oplog_synced_position(simulation->oplog) == oplog_end_position(simulation->oplog),
          "all is synced in the end");
    check_zeros(simulation);
}

/* The system writes the tail back. If that fails, the next sync must notice it. */
static void tail_write_back(struct simulation *simulation) {
    struct oplog_figures figures;
    oplog_figures_read(simulation->oplog, &figures);
    bool fails = figures.is_direct && figures.written > figures.synced && below(simulation, 4) == 0;
    simulated_disk_write_back(simulation->simulated, TAIL_NAME, fails);
    if (fails) {
        settle(simulation);
    }
}

/* A step that only seeds with direct segments take. */
static void step_direct(struct simulation *simulation) {
    uint64_t choice = below(simulation, 100);
    if (choice == 0) {
        oplog_set_direct(simulation->oplog, OPLOG_DIRECT_NO);
    } else if (choice < 10) {
        oplog_set_direct(simulation->oplog, OPLOG_DIRECT_YES);
    } else if (choice < 14 && !simulation->forges_ahead) {
        tail_write_back(simulation);
    } else if (choice < 24) {
        follow(simulation);
    }
}

static void snapshot_take(struct simulation *simulation) {
    uint64_t written = oplog_written_position(simulation->oplog);
    size_t index = index_at(simulation, simulation->life_begin);
    size_t count = index_at(simulation, written) - index;
    if (count == 0 || simulation->snapshot_position > simulation->life_begin) {
        return;
    }
    simulation->snapshot_position = simulation->appended[index + below(simulation, count)].end;
    simulation->snapshot_history = oplog_origin(simulation->oplog).history;
    follower_close(simulation);
    oplog_trim(simulation->oplog, simulation->snapshot_position);
}

/* Bytes of frames since the snapshot, which no trim may take. */
static uint64_t disk_bytes_least(const struct simulation *simulation) {
    uint64_t written = oplog_written_position(simulation->oplog);
    uint64_t begin = simulation->snapshot_position;
    return written > begin ? written - begin : 0;
}

static void step(struct simulation *simulation) {
    struct oplog *oplog = simulation->oplog;
    switch (below(simulation, 26)) {
    case 0:
        disk_break(simulation);
        break;
    case 1:
        simulated_disk_heal(simulation->simulated);
        break;
    case 2:
        oplog_set_sync(oplog, (enum oplog_sync)below(simulation, 3));
        break;
    case 3:
        read_along(simulation);
        break;
    case 4:
        if (below(simulation, 4) == 0) {
            settle(simulation);
        }
        break;
    case 5:
        if (below(simulation, 4) == 0) {
            snapshot_take(simulation);
        }
        break;
    case 6:
        (below(simulation, 2) == 0 ? oplog_renew : oplog_end_segment)(oplog);
        oplog_trim(oplog, simulation->snapshot_position);
        break;
    case 7:
        if (below(simulation, 4) == 0) {
            oplog_set_segment_bytes(oplog, 200 + below(simulation, 4000));
        }
        break;
    case 8:
    case 9:
    case 10:
        oplog_step_sync(oplog);
        break;
    case 11:
    case 12:
    case 13:
    case 14:
    case 15:
        step_writer(simulation);
        break;
    default:
        append(simulation);
        break;
    }
    if (simulation->is_direct) {
        step_direct(simulation);
    }
    promises_note(simulation);
    check(simulation, oplog_disk_bytes(oplog) >= disk_bytes_least(simulation),
          "the log counts at least what it holds");
}

/* A clean end, the end of the process, or of power. */
static void end_life(struct simulation *simulation) {
    follower_close(simulation);
    simulation->was_power_lost = false;
    uint64_t end = oplog_end_position(simulation->oplog);
    if (below(simulation, 4) == 0) {
        simulated_disk_heal(simulation->simulated);
        /* A log that has failed to begin its next segment may keep the tail for recovery. */
        const bool lacks_segment = simulation->oplog->file == NULL;
        check(simulation, oplog_close(simulation->oplog) == 0, "a log on a working disk closes");
        check(simulation, lacks_segment || !disk_has(&simulation->disk, TAIL_NAME),
              "a close leaves no tail");
        simulation->written = end;
        simulation->synced = end;
    } else if (simulation->is_direct && below(simulation, 4) == 0) {
        /* A close that fails on a disk that then works again must still leave the tail. */
        simulated_disk_fail(simulation->simulated, below(simulation, 3), 1, EIO);
        oplog_close(simulation->oplog);
        simulated_disk_heal(simulation->simulated);
    } else {
        simulated_disk_stop(simulation->simulated);
        bool is_all = simulation->synced == end;
        check(simulation, (oplog_close(simulation->oplog) == 0) == is_all,
              "a close tells whether something is lost");
        simulated_disk_start(simulation->simulated);
        simulated_disk_heal(simulation->simulated);
    }
    simulation->oplog = NULL;
    if (below(simulation, 2) == 0) {
        simulated_disk_lose_power(simulation->simulated);
        simulation->was_power_lost = true;
    }
}

/* Settles the tail on a disk without room, as a start may have to. */
static void settle_without_room(struct simulation *simulation) {
    simulated_disk_fill(simulation->simulated, true);
    check(simulation, oplog_settle_tail(&simulation->disk) == 0, "settling needs no room");
    simulated_disk_fill(simulation->simulated, false);
}

/* Cuts the log of a process that has ended, at a written frame, however often the disk fails.
 * Nothing behind the cut may be recovered later. */
static void cut(struct simulation *simulation) {
    size_t first = index_at(simulation, simulation->snapshot_position > simulation->life_begin
                                            ? simulation->snapshot_position
                                            : simulation->life_begin);
    size_t count = index_at(simulation, simulation->written) - first;
    if (count == 0) {
        return;
    }
    simulation->count = first + below(simulation, count) + 1;
    simulation->written = simulation->appended[simulation->count - 1].end;
    if (simulation->synced > simulation->written) {
        simulation->synced = simulation->written;
    }
    disk_break(simulation);
    while (oplog_cut(&simulation->disk, simulation->written) != 0) {
        simulated_disk_heal(simulation->simulated);
    }
    simulated_disk_heal(simulation->simulated);
    check(simulation, !disk_has(&simulation->disk, TAIL_NAME), "a cut leaves no tail");
}

/* What may be done to the folder before the next start. */
static void between_lives(struct simulation *simulation) {
    uint64_t choice = below(simulation, 8);
    if (choice == 0) {
        settle_without_room(simulation);
    } else if (choice == 1 && !simulation->was_power_lost) {
        cut(simulation);
    }
    if (choice <= 1 && below(simulation, 2) == 0) {
        simulated_disk_lose_power(simulation->simulated);
        simulation->was_power_lost = true;
    }
}

static void live(struct simulation *simulation) {
    struct history parent = {0};
    uint64_t begin = 0;
    if (below(simulation, 3) == 0) {
        disk_break(simulation);
    }
    do {
        if (!recover(simulation, &parent, &begin)) {
            return;
        }
        if (simulation->broken != NULL) {
            return;
        }
        /* What was found is durable now, so it is promised, whatever comes. */
        simulation->life_begin = begin;
        simulation->written = begin;
        simulation->synced = begin;
        simulation->oplog = open_log(simulation, &parent, begin);
        if (simulation->oplog == NULL) {
            simulated_disk_heal(simulation->simulated);
        }
    } while (simulation->oplog == NULL);
    uint64_t steps = below(simulation, STEPS_MAX);
    simulation->appends_meanwhile = STEPS_MAX - 1;
    for (uint64_t i = 0; i < steps && simulation->broken == NULL; i++) {
        step(simulation);
    }
    simulation->appends_meanwhile = 0;
    end_life(simulation);
    if (simulation->is_direct && simulation->broken == NULL) {
        between_lives(simulation);
    }
}

static bool run(uint64_t seed, void *totals) {
    (void)totals;
    struct simulation *simulation = memory_alloc_zeroed(sizeof(*simulation));
    simulation->seed = seed;
    simulation->batch = OPLOG_BATCH_EMPTY;
    simulation->is_direct = seed % 2 == 1;
    simulation->forges_ahead = seed % 4 == 3;
    random_seed(&simulation->random, seed);
    simulation->simulated = simulated_disk_new(seed);
    simulation->disk = simulated_disk_interface(simulation->simulated);
    simulated_disk_set_meanwhile(simulation->simulated, append_meanwhile, simulation);
    uint64_t lives = 1 + below(simulation, LIVES_MAX);
    for (uint64_t i = 0; i < lives && simulation->broken == NULL; i++) {
        live(simulation);
    }
    if (simulation->broken == NULL && below(simulation, 2) == 0) {
        simulation->was_bit_flipped = simulated_disk_flip_bit(simulation->simulated);
    }
    struct history parent = {0};
    uint64_t begin = 0;
    if (simulation->broken == NULL && !simulation->was_bit_flipped && below(simulation, 8) == 0) {
        check(simulation,
              oplog_remove(&simulation->disk) == 0 && !disk_has(&simulation->disk, TAIL_NAME),
              "a removal leaves no tail");
    } else if (simulation->broken == NULL) {
        recover(simulation, &parent, &begin);
    }
    bool is_whole = simulation->broken == NULL;
    if (!is_whole) {
        printf("FAILED: %s\n", simulation->broken);
    }
    oplog_batch_free(&simulation->batch);
    simulated_disk_free(simulation->simulated);
    memory_free(simulation);
    return is_whole;
}

/* ---- the program ---- */

int main(int count, char **arguments) {
    return seeds_main(count, arguments, &(struct seeds_plan){.count = SEEDS_DEFAULT, .run = run});
}
