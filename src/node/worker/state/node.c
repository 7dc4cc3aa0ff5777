#include "node/worker/state/node.h"

#include "base/hash/crc64.h"
#include "base/io/files.h"
#include "base/io/memory_disk.h"
#include "core/store/compression/compression.h"
#include "node/worker/state/worker.h"

#include <errno.h>

void node_set_flag(struct node *node, enum node_flag flag, bool is_set) {
    if (node_has_flag(node, flag) == is_set) {
        return; /* All workers read this cache line. */
    }
    if (is_set) {
        atomic_fetch_or(&node->private_flags, (unsigned)flag);
    } else {
        atomic_fetch_and(&node->private_flags, ~(unsigned)flag);
    }
}

uint64_t node_constants_checksum(const struct node *node) {
    return crc64_add(0, span_of((const char *)node, offsetof(struct node, constants_checksum)));
}

bool node_constants_are_unchanged(const struct node *node) {
    return atomic_load_explicit(&node->stop.started_workers, memory_order_relaxed) == 0 ||
           node->constants_checksum == node_constants_checksum(node);
}

int node_disk_error(const struct node *node) {
    const struct node_state *state = node_state(node);
    int error = state->log == NULL || !state->log_gates ? 0 : oplog_error(state->log);
    if (node_log_is_at_max(node) || file_lacks_room(error)) {
        return ENOSPC;
    }
    if (error == 0 && node_has_flag(node, NODE_REFUSES_WRITES)) {
        return node_has_flag(node, NODE_REFUSES_FOR_ROOM) ? ENOSPC : EIO;
    }
    return error;
}

uint64_t node_heap_bytes(const struct node *node) {
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        bytes += atomic_load_explicit(&node->workers[i]->usage.heap_bytes, memory_order_relaxed);
    }
    return bytes;
}

uint64_t node_heap_held_bytes(const struct node *node) {
    uint64_t held = 0;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        held +=
            atomic_load_explicit(&node->workers[i]->usage.heap_held_bytes, memory_order_relaxed);
    }
    return held;
}

uint64_t node_used_memory(const struct node *node) {
    return node_heap_bytes(node) +
           atomic_load_explicit(&node->counters.memory_other_bytes, memory_order_relaxed);
}

uint64_t node_counted_memory(const struct node *node) {
    const uint64_t heap_bytes = node_heap_bytes(node);
    const uint64_t clone_bytes =
        atomic_load_explicit(&node->counters.copy_clone_bytes, memory_order_relaxed);
    return (heap_bytes > clone_bytes ? heap_bytes - clone_bytes : 0) +
           atomic_load_explicit(&node->counters.memory_counted_bytes, memory_order_relaxed);
}

bool node_is_over_memory_by(const struct node *node, int64_t bytes) {
    int64_t limit = node->store_options->maxmemory;
    return limit != 0 && (int64_t)node_counted_memory(node) > limit + bytes;
}

uint64_t node_log_memory(const struct node *node) {
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        bytes += atomic_load_explicit(&node->workers[i]->usage.batch_bytes, memory_order_relaxed);
    }
    if (node_state(node)->log != NULL) {
        struct oplog_figures figures;
        oplog_figures_read(node_state(node)->log, &figures);
        bytes += figures.pending_bytes + figures.unsynced_bytes + figures.spare_bytes;
    }
    return bytes;
}

uint64_t node_log_memory_all(const struct node *node) {
    uint64_t bytes = node_log_memory(node);
    return node_state(node)->log_memory == NULL
               ? bytes
               : bytes + memory_disk_bytes(node_state(node)->log_memory);
}

int64_t node_thread_bytes(const struct node *node) {
    int64_t bytes = 0;
    for (uint32_t i = 0; i < node->worker_count; i++) {
        bytes += atomic_load_explicit(&node->workers[i]->usage.thread_bytes, memory_order_relaxed);
    }
    return bytes;
}

int64_t node_unmeasured_bytes(const struct node *node) {
    return node_thread_bytes(node) - atomic_load(&node->counters.memory_measured_thread);
}

uint64_t node_hidden_bytes(const struct node *node) {
    uint64_t bytes = 0;
    for (uint32_t i = 0; node_compresses(node) && i < node->worker_count; i++) {
        bytes += atomic_load(&node->keyspace->stores[i]->compression->hidden_bytes);
    }
    return bytes;
}

atomic_uint *node_keys_pattern(struct node *node, struct span pattern) {
    return &node->counters.keys_patterns[crc64_add(CRC64_EMPTY, pattern) % NODE_KEYS_PATTERNS];
}
