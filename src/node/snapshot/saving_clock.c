#include "node/snapshot/saving_clock.h"

#include "base/hash/hash.h"
#include "base/io/clock.h"
#include "base/io/files.h"
#include "base/io/own_file.h"
#include "base/logger.h"
#include "base/protocol/info_fields.h"
#include "core/undo/time_candidates.h"
#include "node/snapshot/saving_parts.h"
#include "node/worker/store/notes.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/uio.h>

#define FILE_NAME "clock-status"
#define FILE_MAGIC OWN_FILE_MAGIC "CLK1"
#define NAMESPACE_BYTES_MAX 4096

struct clock_file {
    char magic[sizeof(FILE_MAGIC) - 1];
    struct clock_term term;
    uint64_t hash;
};
static_assert(sizeof(struct clock_file) == 48, "the file has no padding");

/* Returns the hash that makes a term valid here and now, or 0 if the boot ID is unknown. */
static uint64_t hash_of(const struct saving *saving, struct disk_file *file,
                        const struct clock_term *term) {
    const uint64_t boot_id = saving->home.cache_id == NULL ? 0 : saving->home.cache_id(file);
    struct buffer input = BUFFER_EMPTY;
    /* A kernel without time namespaces lacks this file. */
    (void)file_read_whole("/proc/self/timens_offsets", NAMESPACE_BYTES_MAX, &input);
    buffer_append(&input, saving->node_id, sizeof(saving->node_id));
    buffer_append(&input, term, sizeof(*term));
    const uint64_t hash = hash_bytes(buffer_span(&input), boot_id);
    buffer_free(&input);
    return boot_id == 0 ? 0 : hash;
}

/* Ends the term at a WAL offset, unless it has ended before. */
static void end_term(struct saving_clock *clock, uint64_t end) {
    if (clock->term.start != 0 && clock->term.end == 0) {
        clock->term.end = end > clock->term.start ? end : clock->term.start;
        clock->term.boot_ms = clock_boot_ms();
        clock->is_changed = true;
    }
}

void saving_clock_load(struct saving *saving) {
    const struct disk *home = &saving->home;
    int error = 0;
    struct disk_file *file =
        saving->log_kind == SAVING_LOG_KEPT
            ? home->open(home->context, disk_name(home, FILE_NAME).text, false, &error)
            : NULL;
    if (file == NULL) {
        return;
    }
    struct clock_file content;
    /* The boot clock goes back if a virtual machine is restored from a memory snapshot. */
    if (home->read(file, &content, sizeof(content), 0) == (int64_t)sizeof(content) &&
        content.hash != 0 && content.hash == hash_of(saving, file, &content.term) &&
        content.term.boot_ms <= clock_boot_ms() && content.term.start <= saving->end) {
        saving->clock.term = content.term;
        end_term(&saving->clock, saving->end);
    }
    home->close(file);
}

/* Appends the note for a step after the term. Returns false if the node cannot write now. */
static bool write_note(struct worker *worker, const struct clock_term *term, int64_t offset_ms) {
    return notes_write_clock(worker,
                             &(struct note_clock){.position = term->end,
                                                  .from_ms = term->boot_ms + term->offset_ms,
                                                  .to_ms = term->boot_ms + offset_ms,
                                                  .since = term->start});
}

void saving_clock_cron(struct saving *saving) {
    struct worker *worker = saving->server->node.workers[0];
    const struct node_state *state = node_state(worker->node);
    const struct clock_check *check = &worker->notes.clock_check;
    struct saving_clock *clock = &saving->clock;
    const bool has_wal = state->log != NULL && state->log_gates;
    const int64_t offset_ms = check->wall_ms - check->boot_ms;
    const int64_t step_ms = offset_ms - clock->term.offset_ms;
    const bool has_step = clock->term.end != 0 && llabs(step_ms) > NOTE_CLOCK_STEP_MS_MIN;
    const bool is_writer = has_wal && check->position != 0 &&
                           (!has_step || write_note(worker, &clock->term, offset_ms));
    const uint64_t end = has_wal ? oplog_end_position(state->log) : 0;
    const uint64_t written = has_wal ? oplog_written_position(state->log) : 0;
    mutex_lock(&saving->mutex);
    clock->step_ms = has_step && !is_writer ? step_ms : 0;
    if (!is_writer) {
        end_term(clock, end);
    } else if (clock->term.start == 0 || clock->term.end != 0 ||
               llabs(step_ms) > TIME_STEP_IGNORED_MS) { /* Small steps must not add up. */
        clock->term =
            (struct clock_term){.start = end, .offset_ms = offset_ms, .boot_ms = check->boot_ms};
        clock->is_changed = true;
        clock->is_due = false;
    }
    if (clock->is_changed && written >= clock->term.start) {
        clock->is_changed = false;
        clock->is_due = true;
        pthread_cond_broadcast(&saving->changed);
    }
    mutex_unlock(&saving->mutex);
}

/* Overwrites the file in place, which needs no free disk space. Returns 0 or a negative errno. */
static int write_file(const struct saving *saving, const struct clock_term *term) {
    const struct disk *home = &saving->home;
    const int is_own = own_file_check(home, disk_name(home, FILE_NAME).text, FILE_MAGIC);
    int error = -EEXIST;
    struct disk_file *file =
        is_own == 0
            ? NULL
            : home->open(home->context, disk_name(home, FILE_NAME).text, is_own < 0, &error);
    if (file == NULL) {
        return error;
    }
    struct clock_file content = {.term = *term, .hash = hash_of(saving, file, term)};
    memcpy(content.magic, FILE_MAGIC, sizeof(content.magic));
    error =
        home->write(file, &(struct iovec){.iov_base = &content, .iov_len = sizeof(content)}, 1, 0);
    home->close(file);
    return error;
}

void saving_clock_flush(struct saving *saving) {
    ASSERT_HELD(&saving->mutex);
    if (!saving->clock.is_due) {
        return;
    }
    saving->clock.is_due = false;
    const struct clock_term term = saving->clock.term;
    mutex_unlock(&saving->mutex);
    const int error = write_file(saving, &term);
    if (error != 0) {
        log_notice("Cannot write %s: %s. Point-in-time recovery may not detect a clock "
                   "change during the next restart.",
                   disk_name(&saving->home, FILE_NAME).text, strerror(-error));
    }
    mutex_lock(&saving->mutex);
}

void saving_clock_append_info(struct saving *saving, struct buffer *info) {
    if (saving == NULL) {
        return;
    }
    mutex_lock(&saving->mutex);
    if (saving->clock.step_ms != 0) {
        info_signed(info, "tarn_undo_clock_step_ms", saving->clock.step_ms);
        info_unsigned(info, "tarn_undo_clock_step_offset", saving->clock.term.end);
    }
    mutex_unlock(&saving->mutex);
}
