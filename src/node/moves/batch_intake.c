#include "node/moves/batch_intake.h"

#include "base/memory.h"
#include "base/random.h"
#include "core/commands/effect_codec.h"
#include "node/moves/move_catalog.h"
#include "node/moves/move_libraries.h"
#include "node/worker/connection/gate.h"
#include "node/worker/slots/move_payload.h"
#include "node/worker/state/progress.h"
#include "node/worker/state/read_leases.h"

#include <stdio.h>

struct batch_intake {
    struct moves *moves;
    struct move_work *work;
    struct buffer libraries;  /* the source's, until they are loaded */
    struct buffer catalog;    /* likewise, the last payload with its search indexes */
    uint64_t libraries_bytes; /* of payloads that the workers do not get */
    int64_t disk_wrote_ms;    /* when the disk last took writes */
    char error[MAP_MOVE_ERROR_BYTES];
    bool is_final;
    bool needs_save; /* a connected node relied on snapshots when they were requested */
    bool is_saved;   /* or needs no snapshot */

    /* Since the last batch_intake_keep(). */
    bool is_keeping; /* the answer is not there yet: the replicas' links are asked to hurry */
    bool is_kept;
    bool has_position;
    uint64_t position;    /* of the log, behind the payloads' effects */
    uint64_t log_changes; /* of moves, when that was read */
    bool lacks_sync;      /* images or split writes have come since the last sync for them */
    bool has_split_write; /* see may_split_write() */
};

static void fail(struct batch_intake *intake, bool is_final, const char *what, const char *detail) {
    if (intake->error[0] == '\0') {
        snprintf(intake->error, sizeof(intake->error), "%s%s", what, detail);
        intake->is_final = is_final;
    }
}

/* Loads the source's libraries. They stay for later while writes are paused. */
static void take_libraries(struct batch_intake *intake) {
    struct buffer error = BUFFER_EMPTY;
    const enum move_libraries_status status =
        move_libraries_take(intake->moves->node, buffer_span(&intake->libraries), &error);
    if (status == MOVE_LIBRARIES_REFUSED) {
        buffer_append_byte(&error, '\0');
        fail(intake, true, "The target cannot load the source's function libraries: ", error.bytes);
    }
    if (status != MOVE_LIBRARIES_LATER) {
        buffer_free(&intake->libraries);
    }
    buffer_free(&error);
}

/* Takes the source's definitions of search indexes. They also stay for later during a pause. */
static void take_catalog(struct batch_intake *intake) {
    const enum move_catalog_status status =
        move_catalog_take(intake->moves->node, buffer_span(&intake->catalog));
    if (status == MOVE_CATALOG_REFUSED) {
        fail(intake, true, "The target cannot load the source's search index definitions: ",
             "they are corrupt, or name a database that it lacks");
    }
    if (status != MOVE_CATALOG_LATER) {
        buffer_free(&intake->catalog);
    }
}

/* Whether a write in these log records began in an earlier payload, or spans slots. Such a write
 * can take several record batches of this node's WAL, and a power failure must not keep only
 * some. */
static bool may_split_write(struct span records) {
    struct effect_record record;
    for (uint32_t slot = SLOTS; effect_read(&records, &record) == EFFECT_READ_DONE;
         slot = record.slot) {
        if (record.is_joined && record.slot != slot) {
            return true;
        }
    }
    return false;
}

void batch_intake_take(struct batch_intake *intake, struct span payload) {
    const int kind = payload.length == 0 ? 0 : (unsigned char)payload.bytes[0];
    /* A snapshot can store half of a write that is split among workers. If durability relies on
     * snapshots, each payload with such a write therefore goes to a single worker. With a WAL, the
     * first such write forces a sync, so later payloads need not be checked. */
    const bool needs_snapshots = moves_need_snapshots(intake->moves);
    const bool may_split = kind == MOVE_PAYLOAD_EFFECTS &&
                           (needs_snapshots || !intake->has_split_write) &&
                           may_split_write(span_of(payload.bytes + 1, payload.length - 1));
    intake->has_split_write |= may_split;
    if (kind == MOVE_PAYLOAD_CATALOG) {
        buffer_clear(&intake->catalog);
        buffer_append_span(&intake->catalog, payload);
        take_catalog(intake);
        intake->libraries_bytes += payload.length;
        return;
    }
    if (kind != MOVE_PAYLOAD_LIBRARIES) {
        intake->lacks_sync |= kind != MOVE_PAYLOAD_EFFECTS && kind != MOVE_PAYLOAD_DIGEST;
        move_work_add(intake->work, payload, may_split && needs_snapshots);
        return;
    }
    buffer_clear(&intake->libraries);
    buffer_append(&intake->libraries, payload.bytes + 1, payload.length - 1);
    take_libraries(intake);
    intake->libraries_bytes += payload.length;
}

/* ---- keeping ---- */

static void set_keeping(struct batch_intake *intake, bool is_keeping) {
    if (is_keeping && !intake->is_keeping) {
        progress_await_begin(intake->moves->node);
    } else if (!is_keeping && intake->is_keeping) {
        progress_await_end(intake->moves->node);
    }
    intake->is_keeping = is_keeping;
}

void batch_intake_keep(struct batch_intake *intake) {
    move_work_check(intake->work);
    intake->is_kept = false;
    intake->has_position = false;
    intake->lacks_sync |= intake->has_split_write;
    intake->has_split_write = false;
    set_keeping(intake, true);
}

/* Whether the log and the replicas have what the workers have applied. Replicas with a read lease
 * must have applied it, too. */
static bool is_durable(struct batch_intake *intake) {
    const struct moves *moves = intake->moves;
    struct oplog *log = moves->log.log;
    if (log == NULL) {
        return quorum_kept(&moves->node->quorum, false) == UINT64_MAX &&
               read_leases_have(moves->node, 0);
    }
    const bool has_disk = atomic_load(&node_state(moves->node)->log_gates);
    const bool needs_sync = has_disk && intake->lacks_sync;
    if (!intake->has_position || intake->log_changes != moves->log_changes) {
        intake->has_position = true;
        intake->log_changes = moves->log_changes;
        intake->position = oplog_end_position(log);
        if (needs_sync) {
            oplog_sync_soon(log);
        }
    }
    atomic_store(&moves->node->log_is_awaited, true);
    const uint64_t safe = needs_sync ? oplog_synced_position(log) : oplog_safe_position(log);
    return safe >= intake->position && read_leases_have(moves->node, intake->position) &&
           quorum_kept(&moves->node->quorum, has_disk && oplog_syncs_always(log)) >=
               intake->position;
}

/* Requests the shard's snapshots. If a connected node relies on them, later calls check the result.
 * Otherwise the request is only for replicas that connect later. The copy must be complete. */
static void save(struct batch_intake *intake) {
    struct replicator *replicator = intake->moves->replicator;
    if (!intake->needs_save) {
        intake->needs_save = moves_need_snapshots(intake->moves);
        intake->is_saved = !intake->needs_save;
        shard_save_request(replicator, random_seed_draw() | 1);
    } else {
        const enum quorum_save state = shard_save_state(replicator);
        intake->is_saved = state == QUORUM_SAVE_DONE;
        if (state == QUORUM_SAVE_FAILED) {
            fail(intake, false,
                 replicator->save.result.has_failed ? "The target" : "A replica of the target",
                 " cannot save a snapshot. Check its server log and its disk");
        }
    }
}

/* Whether the batch did not wait for snapshots, but a node of the shard now relies on them. */
static bool has_missed_save(const struct batch_intake *intake) {
    return intake->is_saved && !intake->needs_save && moves_need_snapshots(intake->moves);
}

/* ---- progress ---- */

static void check_disk(struct batch_intake *intake) {
    const int64_t now_ms = intake->moves->replicator->now_ms;
    const int error =
        atomic_load_explicit(&intake->moves->node->counters.disk_error, memory_order_relaxed);
    if (error == 0) {
        intake->disk_wrote_ms = now_ms;
    } else if (now_ms - intake->disk_wrote_ms >= BATCH_INTAKE_DISK_MS) {
        fail(intake, true, "The target cannot write its append-only log: ", strerror(error));
    }
}

void batch_intake_progress(struct batch_intake *intake, struct move_target_progress *progress) {
    struct move_work_progress work;
    move_work_read(intake->work, &work);
    if (work.has_failed) {
        fail(intake, work.is_final, "The target ", work.error);
    } else if (!work.is_done && intake->moves->is_waking) {
        move_work_wake(intake->work);
    }
    check_disk(intake);
    /* Check this before save() can set is_saved, so that the same step always sends the digest. A
     * missed snapshot then fails the attempt in a later step. If it were reported before the
     * digest, the target could wait for a snapshot whose result nothing checks. */
    const bool has_missed = has_missed_save(intake);
    if (intake->libraries.length > 0 && intake->moves->is_waking) {
        take_libraries(intake);
    }
    if (intake->catalog.length > 0 && intake->moves->is_waking) {
        take_catalog(intake);
    }
    const bool has_loaded = intake->libraries.length == 0 && intake->catalog.length == 0;
    if (work.has_digest && has_loaded && !intake->is_saved) {
        save(intake);
    }
    if (intake->is_keeping && has_loaded && work.has_checked && !work.has_failed &&
        is_durable(intake)) {
        intake->is_kept = true;
        intake->lacks_sync = false;
        set_keeping(intake, false);
    }
    *progress = (struct move_target_progress){
        .applied_bytes = work.done_bytes + intake->libraries_bytes,
        .is_kept = intake->is_kept,
        .kept_position = intake->position,
        .awaits_snapshot = !intake->is_saved || has_missed,
        .has_digest = work.has_digest,
        .digest = work.digest,
        .failure = {.error = intake->error[0] == '\0' ? NULL : intake->error,
                    .is_final = intake->is_final},
    };
}

struct batch_intake *batch_intake_new(struct moves *moves, const struct slot_set *batch) {
    struct batch_intake *intake = memory_alloc_zeroed(sizeof(*intake));
    intake->moves = moves;
    intake->work = moves_begin_work(moves, batch);
    intake->disk_wrote_ms = moves->replicator->now_ms;
    return intake;
}

void batch_intake_free(struct batch_intake *intake) {
    set_keeping(intake, false);
    moves_end_work(intake->moves, intake->work);
    buffer_free(&intake->libraries);
    buffer_free(&intake->catalog);
    memory_free(intake);
}
