#include "node/undo/undo_run.h"

#include "base/io/clock.h"
#include "base/io/files.h"
#include "base/paging.h"
#include "core/commands/effect.h"
#include "core/undo/commit_steps.h"
#include "core/undo/past_export.h"
#include "node/snapshot/saving.h"
#include "node/undo/undo_lanes.h"
#include "node/undo/undo_status.h"
#include "node/undo/undo_transfer.h"

#include <sched.h>
#include <time.h>

/* How often, and with which pause, a job checks that the log has written all earlier changes. */
#define LOG_TRIES 2500
#define LOG_TRY_NS 2000000
/* The job fails if its temporary file leaves the log less free disk space than this. On a fuller
 * disk the bound is half of the space that was free before. */
#define DISK_SPARE_BYTES (2 * OPLOG_SEGMENT_BYTES)
#define DISK_LOOK_US 5000
/* Rebuilding may use this much memory, and a share of maxmemory or of the data. The rest is
 * paged. */
#define BUDGET_BYTES_MIN ((size_t)16 * 1024 * 1024)
#define BUDGET_SHARE 16
/* The budget holds two parts, the log records that are sorted aside, and buffers. */
#define BUDGET_PARTS 4

struct run {
    struct undo_job *job;
    struct saving *saving;
    struct past_pace pace;
    struct buffer report;
    struct saving_past files;
    bool has_files;
    struct disk folder; /* `dir`, for temporary files */
    char file_name[DISK_NAME_BYTES_MAX];
    char scratch_name[DISK_NAME_BYTES_MAX];
    uint64_t free_bytes_min; /* while a temporary file grows; else 0 */
    int64_t looked_us;       /* at the free room */
    struct moment moment;
    struct store *names;
    struct undo_newer *newer;
};

/* Fails the job with what the report says. Answers false. */
static bool fail(struct run *run) {
    undo_job_fail(run->job, "%.*s", (int)run->report.length, run->report.bytes);
    return false;
}

/* Called between pieces of work. Yields the processor to the workers, and checks the free disk
 * space. False: the job has failed or was cancelled. */
static bool goes_on(void *context) {
    struct run *run = context;
    sched_yield();
    if (run->free_bytes_min != 0 && clock_monotonic_us() - run->looked_us >= DISK_LOOK_US) {
        run->looked_us = clock_monotonic_us();
        if (file_system_free(".") < run->free_bytes_min) {
            undo_job_fail(run->job, "not enough disk space for a temporary file");
        }
    }
    return undo_job_goes_on(run->job);
}

static void spare_disk(struct run *run) {
    const uint64_t half = file_system_free(".") / 2;
    run->free_bytes_min = half < DISK_SPARE_BYTES ? half : DISK_SPARE_BYTES;
}

/* ---- the moment ---- */

/* The files must have all that the log had when the job began. Otherwise the slots that the shard
 * had at that time would not be those at the end of the files. */
static bool open_past(struct run *run, struct saving_past *past) {
    const struct timespec pause = {.tv_nsec = LOG_TRY_NS};
    for (int tries = 0; tries < LOG_TRIES && undo_job_goes_on(run->job); tries++) {
        if (!saving_past_open(run->saving, run->job->request.former_id, past, &run->report)) {
            return fail(run);
        }
        if (run->job->request.kind == UNDO_HISTORY || past->files.log_end >= run->job->log_end) {
            return true;
        }
        saving_past_close(run->saving, past);
        nanosleep(&pause, NULL);
    }
    undo_job_fail(run->job, "the latest changes cannot be written to the append-only log");
    return false;
}

/* Opens the files for the rest of the job. */
static bool open_files(struct run *run) {
    run->has_files = open_past(run, &run->files);
    return run->has_files;
}

static void show_moment(struct run *run, const struct slot_set *slots) {
    mutex_lock(&run->job->mutex);
    run->job->position = (int64_t)run->moment.position;
    memcpy(run->job->offset, run->moment.offset, sizeof(run->job->offset));
    run->job->slots_then = *slots;
    mutex_unlock(&run->job->mutex);
}

/* Fails the job if the databases were spread otherwise at the moment. Their keys were then with
 * other slots than now, which does not matter only if this shard had all slots. */
static bool check_spread(struct run *run) {
    const struct moment *moment = &run->moment;
    if (!moment->has_slots || database_set_equal(&moment->sharded, &run->job->sharded) ||
        slot_set_is_empty(&moment->slots) || slot_set_count(&moment->slots) == SLOTS) {
        return true;
    }
    struct buffer text = BUFFER_EMPTY;
    database_set_format(&moment->sharded, &text);
    buffer_append_string(&text, " at that point in time, but is now ");
    database_set_format(&run->job->sharded, &text);
    undo_job_fail(run->job, "the set of sharded databases was %.*s", (int)text.length, text.bytes);
    buffer_free(&text);
    return false;
}

static bool find_moment(struct run *run) {
    struct undo_job *job = run->job;
    if (!open_files(run)) {
        return false;
    }
    if (moment_find(&run->files.files, &job->request.wish, &run->pace, &run->moment,
                    &run->report) != MOMENT_FOUND) {
        return fail(run);
    }
    show_moment(run, run->moment.has_slots ? &run->moment.slots : &job->whole);
    return check_spread(run);
}

static bool receive_file(struct run *run) {
    int error = 0;
    struct disk_file *file = run->folder.open(run->folder.context, run->file_name, true, &error);
    if (file == NULL) {
        undo_job_fail(run->job, "cannot create a temporary file: %s", strerror(-error));
        return false;
    }
    spare_disk(run);
    const bool is_whole = undo_transfer_receive(run->job, &run->folder, file, &run->pace);
    run->free_bytes_min = 0;
    run->folder.close(file);
    return is_whole;
}

/* The moment is the end of the snapshot that the client sends. */
static bool receive_moment(struct run *run) {
    const struct undo_job *job = run->job;
    struct snapshot_reader *reader = NULL;
    if (!receive_file(run)) {
        return false;
    }
    if (snapshot_reader_open(&run->folder, run->file_name, &reader, &run->report) !=
        SNAPSHOT_READ_DONE) {
        return fail(run);
    }
    const uint64_t end = reader->end.end;
    run->moment = (struct moment){.base = {.place = BASE_KEPT, .end = end},
                                  .reader = reader,
                                  .position = end,
                                  .frame = end,
                                  .time_ms = job->request.wish.time_ms};
    struct slot_set slots = {.bits = {0}};
    for (uint32_t i = 0; i < reader->slots_count; i++) {
        slot_set_add(&slots, reader->slots[i].slot);
    }
    /* A file with the anchor also lists the slots of the whole databases' keys. */
    if (job->has_whole_databases && !job->request.has_slots && slot_set_has(&slots, SLOT_ANCHOR)) {
        undo_job_fail(
            run->job,
            "the SUPPLIED option requires SLOTS in a cluster that uses unsharded databases");
        moment_close(&run->moment);
        return false;
    }
    show_moment(run, &slots);
    return true;
}

/* ---- the choice ---- */

/* Puts the chosen names into a store, with their indexes as values, and finds their slots. */
static void choose_names(struct run *run, struct slot_set *slots) {
    struct undo_request *request = &run->job->request;
    slot_set_clear(slots);
    run->names = store_new(&(struct store_plan){.options = &run->job->options,
                                                .secret = run->job->server->node.keyspace->secret,
                                                .slot_count = SLOTS,
                                                .database_count = 1});
    for (uint32_t i = 0; i < request->keys_count; i++) {
        const struct span key = request->keys[i];
        struct place place = {.store = run->names,
                              .key = key,
                              .hash = store_hash(run->names, key),
                              .slot = slot_of_key(key)};
        place_find(&place);
        buffer_append_byte(&run->job->existing, '0');
        if (key.length <= ENTRY_KEY_BYTES_MAX) {
            effect_apply(&place, &(struct effect){.kind = EFFECT_INTEGER_PUT, .number = i});
            slot_set_add(slots, place.slot);
        }
    }
    request->choice.names = run->names;
}

/* Whether the job may be about keys of whole databases. */
static bool wants_whole_databases(const struct undo_job *job) {
    return job->server->node.cluster != NULL &&
           !database_set_has(&job->sharded, job->request.choice.database);
}

/* Returns the sharded databases for the job's key choice, or NULL without a cluster. */
static const struct database_set *sharded_of(const struct undo_job *job) {
    return job->server->node.cluster == NULL ? NULL : &job->sharded;
}

/* Takes the slots out of the choice whose past is not known here, or that are not here now. The
 * anchor stands for the whole databases, whose keys are rebuilt from all slots. */
static void choose(struct run *run) {
    struct undo_job *job = run->job;
    struct slot_set *chosen = &job->request.choice.slots;
    if (!job->request.has_slots) {
        *chosen = job->request.kind == UNDO_EXPORT ? job->slots_then : job->owned;
    }
    struct slot_set named;
    slot_set_fill(&named);
    if (job->request.keys_count > 0) {
        choose_names(run, &named);
    }
    const bool wants_anchor = wants_whole_databases(job) && slot_set_has(chosen, SLOT_ANCHOR);
    slot_set_keep(chosen, &named);
    if (wants_anchor) {
        slot_set_add(chosen, SLOT_ANCHOR);
    }
    mutex_lock(&job->mutex);
    job->left = *chosen;
    slot_set_keep(chosen, &job->slots_then);
    if (job->request.kind != UNDO_EXPORT) {
        slot_set_keep(chosen, &job->whole);
    }
    slot_set_remove_all(&job->left, chosen);
    job->slots_total = slot_set_count(chosen);
    job->request.choice.sharded = sharded_of(job);
    job->request.choice.owning_slots = *chosen;
    if (wants_anchor && slot_set_has(chosen, SLOT_ANCHOR)) {
        slot_set_add_all(chosen, &named);
    }
    mutex_unlock(&job->mutex);
}

/* All slots before slot_end are done. */
static void show_progress(void *context, uint32_t slot_end) {
    struct undo_job *job = context;
    uint32_t count = 0;
    for (uint32_t slot = 0; slot < slot_end; slot++) {
        count += slot_set_has(key_choice_owning_slots(&job->request.choice), (uint16_t)slot);
    }
    mutex_lock(&job->mutex);
    job->slots_done = count;
    mutex_unlock(&job->mutex);
}

/* ---- newer keys ---- */

/* Finds the chosen keys that were written since the moment. The log has grown since the job opened
 * its files, so they are opened once more. */
static bool find_newer(struct run *run) {
    struct saving_past past;
    run->newer = undo_newer_new(run->job);
    if (!open_past(run, &past)) {
        return false;
    }
    const bool is_read = undo_newer_read(run->newer, &past.files, &run->pace);
    saving_past_close(run->saving, &past);
    return is_read;
}

/* Runs UNDO MARKS. The job is about all chosen slots, whichever shard has them now. */
static void send_marks(struct run *run) {
    struct undo_request *request = &run->job->request;
    struct slot_set named;
    if (!request->has_slots) {
        slot_set_fill(&request->choice.slots);
    }
    if (request->keys_count > 0) {
        choose_names(run, &named);
    }
    request->choice.sharded = sharded_of(run->job);
    request->choice.owning_slots = request->choice.slots;
    if (find_newer(run)) {
        undo_newer_send(run->newer);
    }
}

/* ---- the parts ---- */

static void compare_parts(struct run *run, struct past *past) {
    struct undo_job *job = run->job;
    struct undo_lanes *lanes = undo_lanes_new(job, run->newer);
    struct past_part *last = NULL;
    do {
        struct past_part *next = NULL;
        if (undo_job_goes_on(job) && past_next(past, &next) == PAST_FAILED) {
            fail(run);
        }
        undo_lanes_wait(lanes);
        if (last != NULL && last->is_last && undo_job_goes_on(job)) {
            show_progress(job, last->store->slot_first + last->store->slot_count);
        }
        if (next != NULL) {
            undo_lanes_begin(lanes, next);
        }
        past_part_free(last);
        last = next;
    } while (last != NULL);
    if (job->request.kind == UNDO_APPLY) {
        undo_lanes_confirm(lanes);
    }
    undo_lanes_free(lanes);
}

static void send_file(struct run *run, uint64_t keys) {
    struct undo_job *job = run->job;
    int error = 0;
    struct disk_file *file = run->folder.open(run->folder.context, run->file_name, false, &error);
    if (file == NULL) {
        undo_job_fail(job, "cannot open the exported file: %s", strerror(-error));
        return;
    }
    const int64_t size = run->folder.size(file);
    mutex_lock(&job->mutex);
    job->file_keys = keys;
    job->file_bytes = size < 0 ? 0 : (uint64_t)size;
    job->state = UNDO_SENDING;
    mutex_unlock(&job->mutex);
    undo_transfer_send(job, &run->folder, file);
    run->folder.close(file);
}

static bool export_parts(struct run *run, struct past *past, const struct past_plan *plan,
                         uint64_t *keys) {
    char temporary_name[DISK_NAME_BYTES_MAX];
    saving_temporary_name(run->job->server, SAVING_TEMPORARY_UNDO_EXPORT, temporary_name);
    const struct past_export wanted = {.target = &run->folder,
                                       .name = run->file_name,
                                       .temporary_name = temporary_name,
                                       .is_rdb = run->job->request.is_rdb,
                                       .compresses = run->job->compresses,
                                       .progress = show_progress,
                                       .context = run->job};
    spare_disk(run);
    return past_export(past, plan, &wanted, keys) || fail(run);
}

/* Returns the memory that rebuilding may use before it is paged. */
static size_t budget_bytes(const struct undo_job *job) {
    const uint64_t size = job->options.maxmemory != 0 ? (uint64_t)job->options.maxmemory
                                                      : node_counted_memory(&job->server->node);
    const size_t budget = BUDGET_BYTES_MIN + size / BUDGET_SHARE;
    const size_t usual_max = BUDGET_PARTS * PAST_PART_BYTES_MAX;
    const size_t usual = budget < usual_max ? budget : usual_max;
    const size_t free_bytes = paging_free_bytes();
    return usual > free_bytes ? usual : free_bytes;
}

/* Rebuilds the chosen keys of the moment, and exports or compares them. */
static void rebuild(struct run *run) {
    struct undo_job *job = run->job;
    const struct keyspace *keyspace = job->server->node.keyspace;
    choose(run);
    if (job->request.keeps_newer && !find_newer(run)) {
        return;
    }
    struct paging paging = {
        .directory = ".", .budget_bytes = budget_bytes(job), .spare_bytes = DISK_SPARE_BYTES};
    const size_t part_bytes = paging.budget_bytes / BUDGET_PARTS;
    const struct past_plan plan = {.moment = &run->moment,
                                   .log = run->has_files ? run->files.files.log : NULL,
                                   .choice = &job->request.choice,
                                   .options = &job->options,
                                   .secret = keyspace->secret,
                                   .databases = keyspace->database_count,
                                   .scratch = &run->folder,
                                   .scratch_name = run->scratch_name,
                                   .scratch_bytes_max = file_system_free(".") / 2 + 1,
                                   .part_bytes_max =
                                       part_bytes < PAST_PART_BYTES_MAX ? part_bytes : 0,
                                   .pace = run->pace,
                                   .report = &run->report};
    paging_begin(&paging);
    struct past *past = past_new(&plan);
    if (past == NULL) {
        paging_end(&paging);
        fail(run);
        return;
    }
    if (run->has_files && !past_needs_log(past)) {
        saving_past_release(run->saving, &run->files);
    }
    uint64_t keys = 0;
    bool has_file = false;
    if (job->request.kind == UNDO_EXPORT) {
        has_file = export_parts(run, past, &plan, &keys);
    } else {
        compare_parts(run, past);
    }
    paging_end(&paging);
    struct buffer open_parts = BUFFER_EMPTY;
    past_format_open_parts(past, &open_parts);
    mutex_lock(&job->mutex);
    job->open_parts = open_parts;
    past_write_catalog(past, &job->catalog);
    mutex_unlock(&job->mutex);
    past_free(past);
    if (undo_job_goes_on(job)) {
        show_progress(job, SLOTS);
    }
    if (has_file) {
        send_file(run, keys);
    }
}

/* ---- the job ---- */

/* Gives the job the libraries of functions that the node had at the moment. No key is rebuilt. */
static void read_libraries(struct run *run) {
    struct undo_job *job = run->job;
    struct past *past = past_new(&(struct past_plan){.moment = &run->moment,
                                                     .log = run->files.files.log,
                                                     .choice = &job->request.choice,
                                                     .options = &job->options,
                                                     .pace = run->pace,
                                                     .report = &run->report});
    if (past == NULL) {
        fail(run);
        return;
    }
    mutex_lock(&job->mutex);
    LIST_FOR_EACH(link, &past_libraries(past)->list) {
        const struct library *library = LIST_ENTRY(link, const struct library, link);
        libraries_put(&job->libraries, library->name, library->source);
    }
    mutex_unlock(&job->mutex);
    past_free(past);
}

/* Gives the job the notes and the sums of the log, and the changes of the chosen keys. */
static void read_history(struct run *run) {
    struct undo_job *job = run->job;
    struct changes changes;
    struct changes_wish wish = {.since_ms = job->request.wish.time_ms,
                                .transactions = job->request.transactions,
                                .keys = job->request.key_changes};
    wish.keys.choice = job->request.wants_key_changes ? &job->request.choice : NULL;
    if (job->request.keys_count > 0) {
        choose_names(run, &job->request.choice.slots);
    }
    if (!changes_read(&run->files.files, &wish, &run->pace, &changes, &run->report)) {
        fail(run);
        return;
    }
    mutex_lock(&job->mutex);
    job->changes = changes;
    mutex_unlock(&job->mutex);
}

/* Gives the job the steps of two-phase commit that follow the moment. */
static void read_steps(struct run *run) {
    const struct log_cursor_plan plan = {.log = run->files.files.log,
                                         .from = run->moment.frame,
                                         .to = run->files.files.log_end,
                                         .pace = &run->pace,
                                         .report = &run->report};
    struct buffer steps = BUFFER_EMPTY;
    if (!commit_steps_read(&plan, &steps)) {
        buffer_free(&steps);
        fail(run);
        return;
    }
    mutex_lock(&run->job->mutex);
    run->job->steps = steps;
    mutex_unlock(&run->job->mutex);
}

/* Finds or receives the moment, and does the job's work with it. */
static void use_moment(struct run *run) {
    struct undo_job *job = run->job;
    const int error = disk_open(&run->folder, ".");
    if (error != 0) {
        undo_job_fail(job, "cannot open the data directory: %s", strerror(-error));
        return;
    }
    saving_temporary_name(job->server, SAVING_TEMPORARY_UNDO, run->file_name);
    saving_temporary_name(job->server, SAVING_TEMPORARY_UNDO_PART, run->scratch_name);
    const bool is_found = job->request.is_supplied ? receive_moment(run) : find_moment(run);
    if (is_found && job->request.kind != UNDO_FIND) {
        rebuild(run);
    } else if (is_found && job->request.wants_libraries) {
        read_libraries(run);
    }
    if (is_found && job->request.wants_steps) {
        read_steps(run);
    }
    if (is_found) {
        moment_close(&run->moment);
    }
    run->folder.remove(run->folder.context, run->file_name);
    disk_close(&run->folder);
}

void undo_run(void *context) {
    struct undo_job *job = context;
    struct run run = {.job = job, .saving = atomic_load(&job->server->saving)};
    run.pace = (struct past_pace){.goes_on = goes_on, .context = &run};
    if (job->request.kind == UNDO_APPLY) {
        undo_status_log_begin(job);
    }
    if (job->request.kind == UNDO_MARKS) {
        send_marks(&run);
    } else if (job->request.kind != UNDO_HISTORY) {
        use_moment(&run);
    } else if (open_files(&run)) {
        read_history(&run);
    }
    undo_newer_free(run.newer);
    if (run.names != NULL) {
        store_free(run.names);
    }
    if (run.has_files) {
        saving_past_close(run.saving, &run.files);
    }
    buffer_free(&run.report);
    if (job->request.kind == UNDO_APPLY) {
        undo_status_log_end(job);
    }
    undo_job_finish(job);
}
