#include "node/undo/undo_job.h"

#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "base/memory.h"
#include "core/cluster/map/map_databases.h"
#include "core/cluster/map/map_moves.h"
#include "node/worker/state/cluster.h"
#include "node/worker/store/notes.h"

#include <stdarg.h>

#define ERROR_BYTES 1024

static struct span copy_to(struct buffer *room, struct span text) {
    const struct span copy = span_of(room->bytes + room->length, text.length);
    buffer_append_span(room, text);
    return copy;
}

/* One allocation has the spans of the keys, their bytes, and the other strings. */
static bool copy_arguments(struct undo_job *job) {
    struct undo_request *request = &job->request;
    const size_t spans_bytes = request->keys_count * sizeof(struct span);
    size_t size_bytes = spans_bytes + request->marks.length + request->transactions.length +
                        request->wish.offsets.length + request->until_offsets.length + 1;
    for (uint32_t i = 0; i < request->choice.patterns_count; i++) {
        size_bytes += request->choice.patterns[i].length;
    }
    for (uint32_t i = 0; i < request->keys_count; i++) {
        size_bytes += request->keys[i].length;
    }
    struct span *keys = memory_try_alloc(size_bytes);
    if (keys == NULL) {
        return false;
    }
    job->arguments =
        (struct buffer){.bytes = (char *)keys, .length = spans_bytes, .capacity = size_bytes};
    for (uint32_t i = 0; i < request->keys_count; i++) {
        keys[i] = copy_to(&job->arguments, request->keys[i]);
    }
    request->keys = keys;
    for (uint32_t i = 0; i < request->choice.patterns_count; i++) {
        request->choice.patterns[i] = copy_to(&job->arguments, request->choice.patterns[i]);
    }
    request->wish.offsets = copy_to(&job->arguments, request->wish.offsets);
    request->until_offsets = copy_to(&job->arguments, request->until_offsets);
    request->marks = copy_to(&job->arguments, request->marks);
    request->transactions = copy_to(&job->arguments, request->transactions);
    return true;
}

/* Copies what the job needs to know of the node. A former log ends without slots. */
static void read_node(struct undo_job *job) {
    const struct node *node = &job->server->node;
    const struct node_state *state = node_state(node);
    job->options = job->server->options->store; /* Plain numbers. */
    job->compresses = job->server->options->server.rdbcompression;
    job->log_end = state->log == NULL ? 0 : oplog_end_position(state->log);
    job->request.wish.read_clock_ms =
        job->request.former_id == 0 && !node_is_led(node) ? clock_wall_ms : NULL;
    job->demotions = state->demotions;
    job->request.wish.wants_slots = node->cluster != NULL;
    if (job->request.former_id == 0) {
        notes_whole_slots(node, &job->whole);
    }
    if (node->cluster == NULL) {
        slot_set_fill(&job->owned);
    } else {
        const struct map *map = node->cluster->map;
        map_add_slots(map, map->nodes[node->cluster->myself].shard, &job->owned);
        job->sharded = map->sharded;
        job->has_whole_databases = map_uses_unsharded(map);
    }
}

struct undo_job *undo_job_new(const struct session *session, const struct undo_request *request) {
    struct undo_job *job = memory_alloc_zeroed(sizeof(*job));
    job->server = session_server(session);
    job->request = *request;
    job->state = request->is_supplied ? UNDO_RECEIVING : UNDO_RUNNING;
    job->position = -1;
    libraries_init(&job->libraries);
    mutex_init(&job->mutex, MUTEX_UNDO_JOB);
    clock_condition_init(&job->changed);
    if (!copy_arguments(job)) {
        undo_job_free(job);
        return NULL;
    }
    read_node(job);
    notes_describe_client(session->connection, &job->note, &job->note_client);
    note_append_arguments(&job->note_arguments, session->args + 1, session->args_count - 1);
    job->note.command = span_of_string("UNDO");
    job->note.arguments = buffer_span(&job->note_arguments);
    /* A message in paged memory would keep the whole temporary file until the job is freed. */
    buffer_reserve(&job->error, ERROR_BYTES);
    return job;
}

void undo_job_free(struct undo_job *job) {
    if (job == NULL) {
        return;
    }
    buffer_free(&job->arguments);
    buffer_free(&job->note_client);
    buffer_free(&job->note_arguments);
    buffer_free(&job->error);
    buffer_free(&job->open_parts);
    buffer_free(&job->catalog);
    buffer_free(&job->existing);
    buffer_free(&job->lost_keys);
    buffer_free(&job->cover);
    buffer_free(&job->steps);
    libraries_clear(&job->libraries);
    changes_free(&job->changes);
    pthread_cond_destroy(&job->changed);
    mutex_destroy(&job->mutex);
    memory_free(job);
}

void undo_job_fail_locked(struct undo_job *job, struct span error) {
    ASSERT_HELD(&job->mutex);
    if (job->state < UNDO_DONE && !atomic_exchange(&job->has_failed, true)) {
        buffer_append_span(&job->error, error);
        pthread_cond_broadcast(&job->changed);
    }
}

void undo_job_fail(struct undo_job *job, const char *format, ...) {
    struct buffer error = BUFFER_EMPTY;
    va_list arguments;
    va_start(arguments, format);
    buffer_format_arguments(&error, format, arguments);
    va_end(arguments);
    mutex_lock(&job->mutex);
    undo_job_fail_locked(job, buffer_span(&error));
    mutex_unlock(&job->mutex);
    buffer_free(&error);
}

void undo_job_finish(struct undo_job *job) {
    buffer_free(&job->arguments);
    mutex_lock(&job->mutex);
    buffer_free(&job->piece);
    job->has_piece = false;
    job->state = undo_job_goes_on(job) ? UNDO_DONE : UNDO_FAILED;
    mutex_unlock(&job->mutex);
}

bool undo_job_is_finished(struct undo_job *job) {
    mutex_lock(&job->mutex);
    const bool is_finished = job->state >= UNDO_DONE;
    mutex_unlock(&job->mutex);
    return is_finished;
}
