#include "node/undo/undo_newer.h"

#include "base/memory.h"
#include "core/undo/later_writes.h"
#include "node/undo/undo_transfer.h"
#include "node/worker/connection/gate.h"
#include "node/worker/state/progress.h"
#include "node/worker/state/stop.h"
#include "node/worker/store/notes.h"
#include "node/worker/store/recording.h"

struct undo_newer {
    struct undo_job *job;
    struct later_writes logged;  /* constant once the lanes run */
    struct slot_set always;      /* likewise: the slots for which the log has all writes */
    struct later_writes watched; /* the marks of a slot are guarded by its store's lock */
    struct write_watch watch;
    atomic_bool has_moved[SLOTS];         /* during the watch */
    bool is_writing[OPTIONS_WORKERS_MAX]; /* each worker's own */
};

static void fail_for_overflow(struct undo_job *job) {
    undo_job_fail(job,
                  "too many keys were written since the requested point in time (more than %d, or "
                  "more than fit in memory). Undo fewer keys at a time, by pattern or by database",
                  KEY_MARKS_MAX);
}

/* ---- the watch ---- */

static void watch_write(void *context, const struct worker *worker, const struct place *place,
                        const struct effect *effect) {
    struct undo_newer *newer = context;
    if (newer->is_writing[worker->index]) {
        return;
    }
    struct effect_record record = {.effect = *effect, .slot = EFFECT_NODE_SLOT};
    if (place != NULL) {
        const uint16_t slot =
            key_choice_owning_slot(newer->watched.choice, place->database, place->slot);
        if (!notes_is_whole_slot(worker->node, slot)) {
            atomic_store(&newer->has_moved[slot], true);
            return;
        }
        record.key = place->key;
        record.database = place->database;
        record.slot = place->slot;
    }
    later_writes_mark(&newer->watched, &record);
}

/* Begins the watch, and seals the log's open frame, which may hold earlier writes. Under a stop. */
static void begin_watch(void *context) {
    struct undo_newer *newer = context;
    struct node *node = &newer->job->server->node;
    struct oplog *log = node_state(node)->log;
    recording_set_watch(node, &newer->watch);
    if (log != NULL) {
        oplog_seal(log, OPLOG_NOW);
        newer->job->log_end = oplog_end_position(log);
        progress_of_log(node);
    }
}

static void end_watch(void *node) {
    recording_set_watch(node, NULL);
}

struct undo_newer *undo_newer_new(struct undo_job *job) {
    struct node *node = &job->server->node;
    struct undo_newer *newer = memory_alloc_zeroed(sizeof(*newer));
    /* An earlier job's marks come in the order of its tables, and would crowd tables with the same
     * secret while these grow. */
    const uint64_t secret = node->keyspace->secret + job->id;
    newer->job = job;
    newer->logged.choice = &job->request.choice;
    newer->logged.marks = key_marks_new(secret, KEY_MARKS_MAX);
    newer->watched.choice = &job->request.choice;
    newer->watched.marks = key_marks_new(secret, KEY_MARKS_MAX);
    slot_set_fill(&newer->watched.whole);
    newer->watch = (struct write_watch){.written = watch_write, .context = newer};
    if (job->request.kind != UNDO_MARKS) {
        stop_visit(node, begin_watch, newer);
    }
    return newer;
}

void undo_newer_free(struct undo_newer *newer) {
    if (newer == NULL) {
        return;
    }
    struct node *node = &newer->job->server->node;
    if (newer->job->request.kind != UNDO_MARKS) {
        stop_visit(node, end_watch, node);
    }
    key_marks_free(newer->logged.marks);
    key_marks_free(newer->watched.marks);
    memory_free(newer);
}

/* ---- the log ---- */

/* Returns the wish for the end of the damage. */
static struct moment_wish until_of(const struct undo_request *request) {
    struct moment_wish wish = request->wish;
    wish.time_ms = request->until_ms;
    wish.offsets = request->until_offsets;
    wish.position = MOMENT_BY_TIME;
    return wish;
}

/* Finds the place from which the log is read. UNDO MARKS also takes a log that begins after the
 * moment, because the client puts several logs together. */
static bool find_start(const struct undo_request *request, struct later_writes_plan *plan,
                       struct moment *start) {
    struct moment_wish wish = request->has_marks ? until_of(request) : request->wish;
    enum moment_status status = moment_find(plan->files, &wish, plan->pace, start, plan->report);
    plan->begins_with_damage = status == MOMENT_FOUND && wish.position != MOMENT_BY_TIME;
    if (status == MOMENT_TOO_EARLY && request->kind == UNDO_MARKS) {
        wish.position = MOMENT_EARLIEST;
        buffer_clear(plan->report);
        status = moment_find(plan->files, &wish, plan->pace, start, plan->report);
    }
    return status == MOMENT_FOUND;
}

/* Finds the end of the damage. Returns false if its time is ambiguous. */
static bool find_until(const struct undo_request *request, struct later_writes_plan *plan) {
    const struct moment_wish wish = until_of(request);
    struct moment end = {.frame = plan->moment->frame};
    const bool is_found = request->has_marks || request->until_ms == 0 ||
                          moment_advance(plan->files, &wish, plan->pace, &end, plan->report);
    plan->until = end.frame;
    return is_found;
}

bool undo_newer_read(struct undo_newer *newer, const struct past_files *files,
                     const struct past_pace *pace) {
    struct undo_job *job = newer->job;
    if (!key_marks_decode(newer->logged.marks, job->request.marks)) {
        undo_job_fail(job, "the MARKS argument is not valid output of UNDO MARKS");
        return false;
    }
    struct buffer report = BUFFER_EMPTY;
    struct moment start;
    struct later_writes_cover cover = {.lines = BUFFER_EMPTY};
    struct later_writes_plan plan = {
        .files = files, .moment = &start, .pace = pace, .report = &report};
    bool is_read = find_start(&job->request, &plan, &start);
    if (is_read) {
        newer->logged.whole = start.has_slots ? start.slots : job->whole;
        is_read =
            find_until(&job->request, &plan) && later_writes_read(&newer->logged, &plan, &cover);
        moment_close(&start);
    }
    if (!is_read) {
        undo_job_fail(job, "%.*s", (int)report.length, report.bytes);
    } else if (key_marks_have_overflowed(newer->logged.marks)) {
        fail_for_overflow(job);
    }
    buffer_free(&report);
    newer->always = cover.always;
    mutex_lock(&job->mutex);
    job->cover = cover.lines;
    mutex_unlock(&job->mutex);
    return undo_job_goes_on(job);
}

void undo_newer_send(const struct undo_newer *newer) {
    struct buffer piece = BUFFER_EMPTY;
    uint16_t slot = 0;
    bool is_end = false;
    mutex_lock(&newer->job->mutex);
    newer->job->state = UNDO_SENDING;
    mutex_unlock(&newer->job->mutex);
    do {
        buffer_clear(&piece);
        for (; slot < SLOTS && piece.length < UNDO_PIECE_BYTES_MAX; slot++) {
            key_marks_encode(newer->logged.marks, slot, &piece);
        }
        is_end = piece.length == 0;
    } while (undo_transfer_send_piece(newer->job, &piece) && !is_end);
    buffer_free(&piece);
}

/* ---- the lanes ---- */

bool undo_newer_knows_slot(const struct undo_newer *newer, uint16_t slot) {
    if (key_marks_have_overflowed(newer->watched.marks)) {
        fail_for_overflow(newer->job);
        return false;
    }
    return slot_set_has(&newer->always, slot) && !atomic_load(&newer->has_moved[slot]);
}

unsigned undo_newer_marks(const struct undo_newer *newer, const struct place *place) {
    const struct marked_key key = {
        .database = place->database, .slot = place->slot, .name = place->key};
    const unsigned marks =
        key_marks_find(newer->logged.marks, &key) | key_marks_find(newer->watched.marks, &key);
    const bool is_spared = newer->job->request.is_only_damaged && (marks & KEY_MARK_DAMAGED) == 0;
    return is_spared ? marks | KEY_MARK_NEWER : marks;
}

void undo_newer_set_writing(struct undo_newer *newer, const struct worker *worker,
                            bool is_writing) {
    newer->is_writing[worker->index] = is_writing;
}
