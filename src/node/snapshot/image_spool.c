#include "node/snapshot/image_spool.h"

#include "base/io/clock.h"
#include "base/io/disk_watch.h"
#include "base/io/offload.h"
#include "base/memory.h"
#include "base/paging.h"
#include "base/units.h"
#include "node/snapshot/saving.h"
#include "node/snapshot/spool_file.h"

#include <errno.h>

/* A disk without progress for this long takes no more chunks ... */
#define STALL_US ((int64_t)DISK_WATCH_HUNG_MS * US_PER_MS)
/* ... and after this long, the chunks that it has count as lost. */
#define LOSS_US (DISK_WATCH_BACKGROUND_FACTOR * STALL_US)
/* An idle spool checks this often whether other files need its disk space. */
#define SPACE_CHECK_US (US_PER_SECOND / 10)

/* One chunk, in any of its three forms. */
struct piece {
    struct list link;
    struct image_chunk *chunk; /* until it is stored */
    struct spool_extent extent;
    struct buffer content; /* once it is loaded */
};

struct image_spool {
    struct list link;
    struct image_spooler *spooler;
    /* The pieces, oldest first. The lists of a running job belong between these. */
    struct list loaded;
    struct list stored;
    struct list pending;
    size_t loaded_bytes;
    size_t pending_bytes;
    size_t away_count;      /* of the pieces that are stored, or in a job */
    struct spool_file file; /* a running job owns it */
    uint64_t file_bytes;    /* as of the last job */
    int64_t checked_us;
    int write_error;
    int fatal_error;
    bool is_released;
};

/* The helper thread owns the job until it sets is_done. */
struct job {
    struct spool_file *file;
    bool closes;
    uint64_t total_bytes;  /* of all spools, after the writes */
    uint64_t budget_bytes; /* the unused part of log-size-max */
    struct list reads;
    struct list writes;
    int write_error;
    int fatal_error;
};

struct image_spooler {
    struct node *node;
    void (*ready)(void *context);
    void *context;
    struct offload *offload;
    struct list spools;       /* the next to be served comes first */
    struct image_spool *busy; /* whose job is running, or NULL */
    struct job job;
    atomic_bool is_done;
    atomic_int_least64_t progress_us;
    uint64_t total_bytes; /* of all files */
    char name[DISK_NAME_BYTES_MAX];
};

static struct piece *piece_of(struct list *link) {
    return LIST_ENTRY(link, struct piece, link);
}

/* Unlinks and frees the piece. */
static void piece_free(struct node *node, struct piece *piece) {
    list_remove(&piece->link);
    if (piece->chunk != NULL) {
        cutting_chunk_free(node, piece->chunk);
    }
    buffer_free(&piece->content);
    memory_free(piece);
}

static void pieces_free(struct node *node, struct list *pieces) {
    for (struct list *link; (link = list_pop_front(pieces)) != NULL;) {
        piece_free(node, piece_of(link));
    }
}

/* ---- the helper thread ---- */

/* Writes the job's chunks, if there is space for them. */
static int write_pieces(struct job *job) {
    if (job->total_bytes > job->budget_bytes / 2) {
        return -EFBIG;
    }
    int error = spool_file_check_space(job->total_bytes + PAGING_SPARE_BYTES);
    struct buffer joined = BUFFER_EMPTY;
    for (struct list *at = job->writes.next; error == 0 && at != &job->writes; at = at->next) {
        struct piece *piece = piece_of(at);
        const struct buffer *content = &piece->chunk->bytes;
        if (piece->chunk->blocks_count > 0) {
            buffer_clear(&joined);
            image_chunk_join(piece->chunk, &joined);
            content = &joined;
        }
        error = spool_file_append(job->file, buffer_span(content), &piece->extent);
    }
    buffer_free(&joined);
    return error;
}

/* Loads the job's pieces, unless the file must give up its space. */
static int read_pieces(struct job *job) {
    int error = job->file->size_bytes > job->budget_bytes
                    ? -EFBIG
                    : spool_file_check_space(PAGING_SPARE_BYTES / 2);
    for (struct list *at = job->reads.next; error == 0 && at != &job->reads; at = at->next) {
        error = spool_file_read(job->file, &piece_of(at)->extent, &piece_of(at)->content);
    }
    return error;
}

/* Runs the spooler's job, and wakes the replicator. */
static void job_run(void *context) {
    struct image_spooler *spooler = context;
    struct job *job = &spooler->job;
    struct paging paging = PAGING_OF_BUFFERS;
    paging_begin(&paging);
    if (job->closes) {
        spool_file_close(job->file);
    } else {
        job->fatal_error = job->file->size_bytes == 0 ? 0 : read_pieces(job);
        job->write_error = list_is_empty(&job->writes) ? 0 : write_pieces(job);
    }
    paging_end(&paging);
    atomic_store(&spooler->is_done, true);
    spooler->ready(spooler->context);
}

/* ---- jobs ---- */

static bool wants_write(const struct image_spool *spool) {
    return spool->write_error == 0 && !list_is_empty(&spool->pending);
}

static bool wants_read(const struct image_spool *spool) {
    return spool->loaded_bytes < IMAGE_SPOOL_BATCH_BYTES && !list_is_empty(&spool->stored);
}

static bool wants_job(const struct image_spool *spool) {
    const bool is_check_due =
        spool->file_bytes > 0 && clock_monotonic_us() - spool->checked_us >= SPACE_CHECK_US;
    return spool->is_released ||
           (spool->fatal_error == 0 && (wants_write(spool) || wants_read(spool) || is_check_due));
}

/* Passes the spool's next reads and writes to the helper thread. */
static void job_start(struct image_spooler *spooler, struct image_spool *spool) {
    struct job *job = &spooler->job;
    *job = (struct job){
        .file = &spool->file,
        .closes = spool->is_released,
        .total_bytes = spooler->total_bytes + spool->pending_bytes,
        .budget_bytes = saving_disk_unused(atomic_load(&spooler->node->server->saving)),
    };
    list_init(&job->reads);
    list_init(&job->writes);
    while (wants_read(spool)) {
        struct list *link = list_pop_front(&spool->stored);
        spool->loaded_bytes += piece_of(link)->extent.length;
        list_push_back(&job->reads, link);
    }
    while (wants_write(spool)) {
        struct list *link = list_pop_front(&spool->pending);
        spool->pending_bytes -= image_chunk_bytes(piece_of(link)->chunk);
        spool->away_count++;
        list_push_back(&job->writes, link);
    }
    list_remove(&spool->link);
    list_push_back(&spooler->spools, &spool->link);
    spool->checked_us = clock_monotonic_us();
    spooler->busy = spool;
    atomic_store(&spooler->progress_us, spool->checked_us);
    atomic_store(&spooler->is_done, false);
    offload_start(spooler->offload, job_run, spooler);
}

/* Returns the job's pieces to their spool. After a failed write, they are pending again. */
static void return_pieces(struct image_spool *spool, struct job *job) {
    for (struct list *link; (link = list_pop_front(&job->reads)) != NULL;) {
        spool->away_count--;
        list_push_back(&spool->loaded, link);
    }
    struct list *later = spool->pending.next;
    for (struct list *link; (link = list_pop_front(&job->writes)) != NULL;) {
        struct piece *piece = piece_of(link);
        if (job->write_error == 0) {
            cutting_chunk_free(spool->spooler->node, piece->chunk);
            piece->chunk = NULL;
            list_push_back(&spool->stored, link);
        } else {
            spool->write_error = job->write_error;
            spool->away_count--;
            spool->pending_bytes += image_chunk_bytes(piece->chunk);
            list_insert_before(later, link);
        }
    }
}

/* Waits for the running job, and applies its result. */
static void job_finish(struct image_spooler *spooler) {
    struct image_spool *spool = spooler->busy;
    struct job *job = &spooler->job;
    offload_wait(spooler->offload, UINT64_MAX);
    spooler->busy = NULL;
    spooler->total_bytes = spooler->total_bytes - spool->file_bytes + spool->file.size_bytes;
    spool->file_bytes = spool->file.size_bytes;
    spool->fatal_error = job->fatal_error;
    if (job->closes) {
        list_remove(&spool->link);
        memory_free(spool);
    } else if (spool->is_released || spool->fatal_error != 0) {
        pieces_free(spooler->node, &job->reads);
        pieces_free(spooler->node, &job->writes);
    } else {
        return_pieces(spool, job);
    }
}

/* Returns how long the helper thread has been waiting for the disk. */
static int64_t stall_us(const struct image_spooler *spooler) {
    return spooler->busy == NULL || atomic_load(&spooler->is_done)
               ? 0
               : clock_monotonic_us() - atomic_load(&spooler->progress_us);
}

/* ---- the spooler ---- */

struct image_spooler *image_spooler_new(struct node *node, void (*ready)(void *context),
                                        void *context) {
    struct image_spooler *spooler = memory_alloc_zeroed(sizeof(*spooler));
    spooler->node = node;
    spooler->ready = ready;
    spooler->context = context;
    spooler->offload = offload_new(THREAD_SYNC_SPOOL);
    list_init(&spooler->spools);
    return spooler;
}

void image_spooler_step(struct image_spooler *spooler) {
    if (spooler->busy != NULL) {
        if (!atomic_load(&spooler->is_done)) {
            return;
        }
        job_finish(spooler);
        spooler->ready(spooler->context); /* The receivers may have had their turn already. */
    }
    LIST_FOR_EACH(link, &spooler->spools) {
        struct image_spool *spool = LIST_ENTRY(link, struct image_spool, link);
        if (wants_job(spool)) {
            job_start(spooler, spool);
            return;
        }
    }
}

bool image_spooler_is_idle(const struct image_spooler *spooler) {
    return list_is_empty(&spooler->spools);
}

void image_spooler_free(struct image_spooler *spooler) {
    if (spooler->busy != NULL) {
        job_finish(spooler);
    }
    for (struct list *link; (link = list_pop_front(&spooler->spools)) != NULL;) {
        struct image_spool *spool = LIST_ENTRY(link, struct image_spool, link);
        ASSERT(spool->is_released);
        spool_file_close(&spool->file);
        memory_free(spool);
    }
    offload_free(spooler->offload);
    memory_free(spooler);
}

/* ---- a spool ---- */

struct image_spool *image_spool_new(struct image_spooler *spooler) {
    if (image_spooler_is_idle(spooler)) {
        saving_temporary_name(spooler->node->server, SAVING_TEMPORARY_SYNC, spooler->name);
    }
    struct image_spool *spool = memory_alloc_zeroed(sizeof(*spool));
    spool->spooler = spooler;
    spool->file = (struct spool_file){.name = spooler->name, .progress_us = &spooler->progress_us};
    list_init(&spool->link);
    list_init(&spool->loaded);
    list_init(&spool->stored);
    list_init(&spool->pending);
    list_push_back(&spooler->spools, &spool->link);
    return spool;
}

void image_spool_release(struct image_spool *spool) {
    struct image_spooler *spooler = spool->spooler;
    pieces_free(spooler->node, &spool->loaded);
    pieces_free(spooler->node, &spool->stored);
    pieces_free(spooler->node, &spool->pending);
    spool->is_released = true;
    /* Retries must not accumulate spools while the disk hangs. */
    if (spooler->busy != spool && spool->file.file == NULL) {
        list_remove(&spool->link);
        memory_free(spool);
    }
}

bool image_spool_accepts(const struct image_spool *spool) {
    return spool->pending_bytes < IMAGE_SPOOL_BATCH_BYTES && image_spool_write_error(spool) == 0;
}

void image_spool_put(struct image_spool *spool, struct image_chunk *chunk) {
    ASSERT(spool->pending_bytes < IMAGE_SPOOL_BATCH_BYTES);
    struct piece *piece = memory_alloc_zeroed(sizeof(*piece));
    piece->chunk = chunk;
    list_init(&piece->link);
    spool->pending_bytes += image_chunk_bytes(chunk);
    list_push_back(&spool->pending, &piece->link);
}

bool image_spool_take(struct image_spool *spool, struct buffer *content) {
    struct piece *piece;
    if (!list_is_empty(&spool->loaded)) {
        piece = piece_of(spool->loaded.next);
        spool->loaded_bytes -= piece->extent.length;
        buffer_append_span(content, buffer_span(&piece->content));
    } else if (spool->away_count == 0) {
        ASSERT(!list_is_empty(&spool->pending));
        piece = piece_of(spool->pending.next);
        spool->pending_bytes -= image_chunk_bytes(piece->chunk);
        image_chunk_join(piece->chunk, content);
    } else {
        return false;
    }
    piece_free(spool->spooler->node, piece);
    return true;
}

int image_spool_write_error(const struct image_spool *spool) {
    return stall_us(spool->spooler) > STALL_US ? -ETIMEDOUT : spool->write_error;
}

int image_spool_fatal_error(const struct image_spool *spool) {
    return spool->away_count > 0 && stall_us(spool->spooler) > LOSS_US ? -ETIMEDOUT
                                                                       : spool->fatal_error;
}

const char *image_spool_error_text(int error) {
    switch (error) {
    case -ETIMEDOUT:
        return "the disk is not responding";
    case -EFBIG:
        return "log-size-max is too low";
    case -ENOSPC:
        return "not enough free disk space";
    default:
        return strerror(-error);
    }
}
