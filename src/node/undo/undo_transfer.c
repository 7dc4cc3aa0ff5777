#include "node/undo/undo_transfer.h"

#include "base/io/clock.h"
#include "base/units.h"

#include <sys/uio.h>

/* ---- the thread ---- */

/* Waits until job->has_piece is as wanted. Then `piece` changes places with the job's. */
static bool swap_piece(struct undo_job *job, bool is_wanted, struct buffer *piece) {
    const int64_t until_us = clock_monotonic_us() + (int64_t)UNDO_CLIENT_SECONDS * US_PER_SECOND;
    mutex_lock(&job->mutex);
    while (job->has_piece != is_wanted && undo_job_goes_on(job)) {
        if (!clock_condition_wait(&job->changed, &job->mutex, until_us)) {
            undo_job_fail_locked(job, span_of_string("the client stopped transferring the file"));
        }
    }
    const struct buffer other = job->piece;
    job->piece = *piece;
    *piece = other;
    job->has_piece = job->piece.length > 0;
    if (is_wanted && piece->length == 0) {
        job->state = UNDO_RUNNING;
    }
    mutex_unlock(&job->mutex);
    return undo_job_goes_on(job);
}

bool undo_transfer_send_piece(struct undo_job *job, struct buffer *piece) {
    return swap_piece(job, false, piece);
}

/* The empty piece at the end is swapped in when the client has taken the last bytes. */
bool undo_transfer_send(struct undo_job *job, const struct disk *disk, struct disk_file *file) {
    struct buffer piece = BUFFER_EMPTY;
    uint64_t offset = 0;
    int64_t count;
    do {
        buffer_clear(&piece);
        count = disk->read(file, buffer_reserve(&piece, UNDO_PIECE_BYTES_MAX), UNDO_PIECE_BYTES_MAX,
                           offset);
        if (count < 0) {
            undo_job_fail(job, "cannot read the exported file: %s", strerror((int)-count));
            break;
        }
        buffer_commit(&piece, (size_t)count);
        offset += (uint64_t)count;
    } while (undo_transfer_send_piece(job, &piece) && count > 0);
    buffer_free(&piece);
    return undo_job_goes_on(job);
}

bool undo_transfer_receive(struct undo_job *job, const struct disk *disk, struct disk_file *file,
                           const struct past_pace *pace) {
    struct buffer piece = BUFFER_EMPTY;
    uint64_t offset = 0;
    while (past_pace_goes_on(pace) && swap_piece(job, true, &piece) && piece.length > 0) {
        const struct iovec part = {.iov_base = piece.bytes, .iov_len = piece.length};
        const int error = disk->write(file, &part, 1, offset);
        if (error != 0) {
            undo_job_fail(job, "cannot write the supplied file: %s", strerror(-error));
        }
        offset += piece.length;
        buffer_clear(&piece);
    }
    buffer_free(&piece);
    return undo_job_goes_on(job);
}

/* ---- the client ---- */

/* True: the job has failed, and the reply says why. */
static bool refuse_failed(const struct undo_job *job, struct reply *reply) {
    const bool has_failed = !undo_job_goes_on(job);
    if (has_failed) {
        reply_error_format(reply, "ERR Undo job %llu has failed: %.*s", (unsigned long long)job->id,
                           (int)job->error.length, job->error.bytes);
    }
    return has_failed;
}

void undo_transfer_read(struct undo_job *job, struct reply *reply) {
    if (job->request.kind != UNDO_EXPORT && job->request.kind != UNDO_MARKS) {
        reply_error(reply, "ERR This undo job is not an export");
    } else if (refuse_failed(job, reply)) {
        return;
    } else if (job->has_piece) {
        reply_bulk(reply, buffer_span(&job->piece));
        job->has_piece = false;
        pthread_cond_broadcast(&job->changed);
    } else if (job->state == UNDO_DONE) {
        reply_bulk_string(reply, "");
    } else {
        reply_null(reply);
    }
}

void undo_transfer_write(struct undo_job *job, struct span bytes, struct reply *reply) {
    if (refuse_failed(job, reply)) {
        return;
    }
    if (job->state != UNDO_RECEIVING) {
        reply_error(reply, "ERR This undo job is not waiting for a file");
    } else if (bytes.length > UNDO_PIECE_BYTES_MAX) {
        reply_error_format(reply, "ERR A file chunk must not exceed %zu bytes",
                           UNDO_PIECE_BYTES_MAX);
    } else if (job->has_piece) {
        reply_integer(reply, 0);
    } else {
        buffer_append_span(&job->piece, bytes);
        job->has_piece = true;
        pthread_cond_broadcast(&job->changed);
        reply_integer(reply, 1);
    }
}
