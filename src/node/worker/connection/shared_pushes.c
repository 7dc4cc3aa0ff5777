#include "node/worker/connection/shared_pushes.h"

#include "base/hash/hash.h"
#include "base/io/mutex_ranks.h"
#include "node/worker/connection/client_eviction.h"
#include "node/worker/connection/connection_output.h"
#include "node/worker/connection/quorum_gate.h"

#include <string.h>

/* The end of a run's last push stays in the reply's buffer, as it does after any block. */
#define LINE_END "\r\n"
#define LINE_END_BYTES (sizeof(LINE_END) - 1)
#define BUCKETS 2048

struct shared_block {
    struct shared_block *next;
    struct block *block; /* one reference */
    uint64_t hash;
    const struct worker *author;
};

struct shared_blocks {
    struct mutex mutex; /* guards the buckets and `latest` */
    uint64_t secret;
    uint32_t worker_count;
    atomic_size_t bytes; /* of the blocks */
    /* By worker: how much pushes have enlarged the buffers of its connections in this tick. */
    atomic_size_t grown_bytes[KEYSPACE_STORES_MAX];
    struct block *latest[KEYSPACE_STORES_MAX]; /* by worker: one of the table's blocks, or NULL */
    struct shared_block *buckets[BUCKETS];
};

/* ---- the table ---- */

/* Returns a new block with the text, which counts as pushed, or NULL if there is no memory. */
static struct block *block_of(struct worker *worker, struct span text) {
    struct block *block = block_try_new(text.length);
    if (block != NULL) {
        memcpy(block->bytes, text.bytes, text.length);
        block->length = text.length;
        client_eviction_count_pushes(worker, text.length);
    }
    return block;
}

/* Returns a reference to the worker's latest block if it has this text, or else NULL. The receivers
 * of a push ask for the same text in a row, and comparing it costs much less than hashing it. */
static struct block *hold_latest(const struct worker *worker, struct span text) {
    struct shared_blocks *table = worker->node->shared_blocks;
    mutex_lock(&table->mutex);
    struct block *block = table->latest[worker->index];
    block = block != NULL && span_equal(block_span(block), text) ? block_hold(block) : NULL;
    mutex_unlock(&table->mutex);
    return block;
}

struct block *shared_pushes_block(struct worker *worker, struct span text) {
    if (worker->node->store_options->maxmemory == 0) {
        return block_of(worker, text);
    }
    struct block *block = hold_latest(worker, text);
    if (block != NULL) {
        return block;
    }
    struct shared_blocks *table = worker->node->shared_blocks;
    const uint64_t hash = hash_bytes(text, table->secret);
    mutex_lock(&table->mutex);
    struct shared_block **place = &table->buckets[hash % BUCKETS];
    while (*place != NULL &&
           ((*place)->hash != hash || !span_equal(block_span((*place)->block), text))) {
        place = &(*place)->next;
    }
    block = *place != NULL ? (*place)->block : block_of(worker, text);
    if (*place == NULL && block != NULL) {
        *place = memory_alloc(sizeof(**place));
        **place = (struct shared_block){.block = block, .hash = hash, .author = worker};
        atomic_fetch_add(&table->bytes, block_occupied_bytes(block));
    }
    if (block != NULL) {
        table->latest[worker->index] = block_hold(block);
    }
    mutex_unlock(&table->mutex);
    return block;
}

size_t shared_pushes_bytes(const struct worker *worker) {
    size_t bytes = atomic_load(&worker->node->shared_blocks->bytes);
    for (uint32_t i = 0; i < worker->node->worker_count; i++) {
        bytes += atomic_load(&worker->node->shared_blocks->grown_bytes[i]);
    }
    return bytes;
}

/* Records that a buffer of one of the worker's connections has changed its capacity. */
static void note_capacity(const struct worker *worker, size_t old_bytes, size_t new_bytes) {
    atomic_size_t *grown = &worker->node->shared_blocks->grown_bytes[worker->index];
    const size_t sum = atomic_load(grown) + new_bytes;
    atomic_store(grown, sum > old_bytes ? sum - old_bytes : 0);
}

/* Removes the blocks that only the table holds, and those of `author`, which may be NULL. */
static void remove_blocks(struct shared_blocks *table, const struct worker *author) {
    mutex_lock(&table->mutex);
    memset(table->latest, 0, sizeof(table->latest));
    for (size_t i = 0; i < BUCKETS && atomic_load(&table->bytes) != 0; i++) {
        for (struct shared_block **place = &table->buckets[i]; *place != NULL;) {
            struct shared_block *entry = *place;
            if (entry->author != author && block_is_shared(entry->block)) {
                place = &entry->next;
                continue;
            }
            *place = entry->next;
            atomic_fetch_sub(&table->bytes, block_occupied_bytes(entry->block));
            block_release(entry->block);
            memory_free(entry);
        }
    }
    mutex_unlock(&table->mutex);
}

void shared_pushes_sweep(struct worker *worker) {
    remove_blocks(worker->node->shared_blocks, NULL);
}

void shared_pushes_settle(struct worker *worker) {
    atomic_size_t *grown = &worker->node->shared_blocks->grown_bytes[worker->index];
    if (atomic_load(grown) != 0) {
        atomic_store(grown, 0);
    }
    if (atomic_load(&worker->node->shared_blocks->bytes) == 0) {
        return;
    }
    bool is_delivered = true;
    for (uint32_t i = 0; i < worker->node->worker_count; i++) {
        is_delivered &= worker_notice_bytes(worker->node->workers[i]) < SHARED_PUSHES_RUN_BYTES;
    }
    remove_blocks(worker->node->shared_blocks, is_delivered ? worker : NULL);
}

void shared_pushes_join(struct worker *worker) {
    struct node *node = worker->node;
    if (worker->index == 0) {
        node->shared_blocks = memory_alloc_zeroed(sizeof(*node->shared_blocks));
        node->shared_blocks->secret = random_seed_draw();
        mutex_init_spinning(&node->shared_blocks->mutex, MUTEX_SHARED_PUSHES);
    }
    node->shared_blocks->worker_count++;
}

void shared_pushes_leave(struct worker *worker) {
    struct shared_blocks *table = worker->node->shared_blocks;
    remove_blocks(table, worker);
    if (--table->worker_count == 0) {
        ASSERT(atomic_load(&table->bytes) == 0);
        mutex_destroy(&table->mutex);
        memory_free(table);
    }
}

/* ---- runs ---- */

/* Returns the memory of the reply without that of its blocks. */
static size_t capacity_of(const struct reply *reply) {
    return reply->buffer.capacity + reply->blocks_capacity * sizeof(*reply->blocks);
}

void shared_pushes_forget(const struct connection *connection) {
    if (shared_pushes_has_run(connection)) {
        note_capacity(connection->home, capacity_of(connection->push_run.reply), 0);
    }
}

/* Any other output between two pushes ends the run. */
struct reply *shared_pushes_begin(struct connection *connection) {
    struct push_run *run = &connection->push_run;
    struct reply *reply = connection_push_reply(connection);
    if (run->reply != reply || run->end_bytes != reply_bytes(reply)) {
        run->reply = reply;
        run->begin = reply_mark_here(reply);
    }
    run->capacity = capacity_of(reply);
    return reply;
}

/* Replaces the text of the connection's run with a reference to a block, if that is possible. */
static void share_run(struct connection *connection) {
    struct reply *reply = connection->push_run.reply;
    const struct reply_mark begin = connection->push_run.begin;
    const size_t length = reply->buffer.length - begin.at - LINE_END_BYTES;
    if (connection->home->node->store_options->maxmemory == 0 ||
        (reply == &connection->reply &&
         (reply->is_cut || !quorum_gate_unmark_pushes(connection, begin)))) {
        return;
    }
    struct block *block =
        shared_pushes_block(connection->home, span_of(reply->buffer.bytes + begin.at, length));
    if (block == NULL) {
        return;
    }
    char line_end[] = LINE_END;
    const struct reply shared = {.buffer = {.bytes = line_end, .length = LINE_END_BYTES},
                                 .blocks = &(struct reply_block){.block = block, .length = length},
                                 .blocks_count = 1};
    reply_rewind(reply, begin);
    reply_append(reply, &shared);
    block_release(block);
    if (length > REPLY_KEPT_BYTES) {
        buffer_shrink(&reply->buffer);
    }
}

/* A push that refers to a block is shared already, and ends the run. */
void shared_pushes_end(struct connection *connection) {
    struct push_run *run = &connection->push_run;
    const struct reply *reply = run->reply;
    if (reply->blocks_count != run->begin.blocks_count) {
        run->begin = reply_mark_here(reply);
    } else if (reply->buffer.length - run->begin.at >= SHARED_PUSHES_RUN_BYTES) {
        share_run(connection);
        run->begin = reply_mark_here(reply);
    }
    run->end_bytes = reply_bytes(reply);
    const size_t capacity = capacity_of(reply);
    connection_pushed(connection);
    if (capacity != run->capacity) {
        note_capacity(connection->home, run->capacity, capacity);
    }
    client_eviction_note_pushes(connection->home,
                                capacity > run->capacity ? capacity - run->capacity : 0);
}

/* Any other block follows a header, so it cannot begin between two replies. */
bool shared_pushes_expand(const struct reply *reply, struct reply_mark mark, struct reply *pushes) {
    if (mark.blocks_count == reply->blocks_count ||
        reply->blocks[mark.blocks_count].at != mark.at) {
        return false;
    }
    reply_init(pushes, reply->protocol);
    buffer_append_span(&pushes->buffer, block_span(reply->blocks[mark.blocks_count].block));
    buffer_append_string(&pushes->buffer, LINE_END);
    return true;
}
