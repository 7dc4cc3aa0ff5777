#include "core/store/compression/compression_visits.h"

#include "base/memory.h"
#include "base/units.h"
#include "core/store/access.h"
#include "core/store/cold/cold_codec.h"
#include "core/store/cold/cold_drill.h"
#include "core/store/cold/cold_store.h"
#include "core/store/compression/compression.h"
#include "core/store/slot_memory.h"
#include "core/store/value.h"

#include <stdlib.h>

/* Checking a value is about this many times as fast as compressing it. */
#define CHECK_SPEEDUP 8
#define READS_PER_VISIT 16

struct visit {
    struct list link;
    uint64_t hash;     /* of the key */
    uint64_t checksum; /* of the value */
    int64_t began_ms;
    uint32_t added_bytes;
    uint32_t database;
    uint32_t content_length;
    uint16_t slot;
    uint16_t extensions;
    char content[]; /* of the compressed entry */
};

static size_t visit_bytes(const struct visit *visit) {
    return memory_class_bytes(sizeof(*visit) + visit->content_length);
}

/* A visit without a copy has a head that matches no plain value. */
static struct compressed_head visit_head(const struct visit *visit) {
    struct compressed_head head = {.kind = ENTRY_COLD, .dictionary = DICTIONARY_EMPTY};
    if (visit->content_length > 0) {
        memcpy(&head, visit->content, sizeof(head));
    }
    return head;
}

static void set_mark(const struct place *place, bool is_marked) {
    struct entry *entry = table_cell_element(*place->cell);
    table_cell_move(place->cell, entry_with_mark(&place->store->heap, entry, is_marked));
}

/* Returns a visit with a copy of `content`, which may be empty. */
static struct visit *visit_new(const struct place *place, struct span content) {
    struct visit *visit = memory_alloc(sizeof(*visit) + content.length);
    *visit = (struct visit){
        .hash = place->hash,
        .began_ms = place->store->now_ms,
        .database = place->database,
        .content_length = (uint32_t)content.length,
        .slot = place->slot,
    };
    memcpy(visit->content, content.bytes, content.length);
    dictionaries_hold(&place->store->compression->dictionaries, visit_head(visit).dictionary);
    return visit;
}

/* Queues a visit whose value is plain now. The heap had this size before the visit. */
static void visit_enqueue(struct store *store, struct visit *visit, size_t heap_bytes) {
    struct compression_visits *visits = &store->compression->visits;
    heap_account(&store->heap, visit_bytes(visit));
    if (store->heap.used_bytes > heap_bytes) {
        visit->added_bytes = (uint32_t)(store->heap.used_bytes - heap_bytes);
    }
    list_push_back(&visits->queue, &visit->link);
    visits->count++;
    visits->own_bytes += visit_bytes(visit);
    visits->bytes += visit->added_bytes;
    visits->added_bytes += visit->added_bytes;
    compression_sweep_ignore(store, heap_bytes);
    compression_sweep_review(store);
}

bool compression_visit_try_skip(const struct place *place) {
    struct compression *compression = place->store->compression;
    const struct entry *entry = table_cell_element(*place->cell);
    if (!entry_is_compressed(entry) || entry_compressed_head(entry).kind != ENTRY_BYTES ||
        ++compression->visits.copying_reads % READS_PER_VISIT == 0) {
        return false;
    }
    compression->statistics.decompressions++;
    return true;
}

void compression_visit_begin(const struct place *place) {
    struct store *store = place->store;
    const size_t heap_bytes = store->heap.used_bytes;
    struct visit *visit = visit_new(place, entry_value(table_cell_element(*place->cell)));
    visit->checksum = compression_expand(place);
    set_mark(place, true);
    visit_enqueue(store, visit, heap_bytes);
    store->compression->statistics.decompressions++;
    cold_drill_note(store, place->database, place->slot, place->hash);
}

void compression_visit_written(const struct place *place, size_t heap_bytes_before) {
    struct store *store = place->store;
    if (!store->options->value_compression || !compression_sweep_is_full_cache(store)) {
        return;
    }
    char digits[NUMBER_TEXT_BYTES_MAX];
    const struct span value = value_string(table_cell_element(*place->cell), digits);
    if (value.length < COMPRESSION_VALUE_BYTES_MIN || value.length > COMPRESSION_VALUE_BYTES_MAX ||
        compression_take_skip(store, value)) {
        compression_sweep_ignore(store, heap_bytes_before);
    } else {
        visit_enqueue(store, visit_new(place, span_of("", 0)), heap_bytes_before);
    }
}

/* Whether a candidate for compression has the value of the visit's copy. */
static bool is_unchanged(const struct store *store, const struct visit *visit,
                         const struct entry *entry) {
    const struct compressed_head head = visit_head(visit);
    if (entry_kind(entry) != head.kind) {
        return false;
    }
    struct buffer scratch = BUFFER_EMPTY;
    const struct span value = cold_codec_encode(entry, &scratch);
    const bool is_equal =
        value.length == head.last_offset + 1U && store_hash(store, value) == visit->checksum;
    buffer_free(&scratch);
    return is_equal;
}

/* Compresses the visiting value again, spares it, or leaves it to the sweep. Returns the work. A
 * changed value is compressed even while the option is off, or else small changes would cause
 * evictions. */
static size_t settle(const struct place *place, const struct visit *visit, bool returns) {
    struct store *store = place->store;
    const struct entry *entry = table_cell_element(*place->cell);
    const size_t bytes = returns ? compression_candidate_bytes(store, place->database, entry) : 0;
    if (bytes == 0) {
        set_mark(place, false);
        store->compression->sweep.pending_bytes += visit->added_bytes;
        return 0;
    }
    if (store->compression->costly.may_spare && costly_is(entry, bytes)) {
        set_mark(place, false);
        compression_sweep_note_spared(store, bytes);
        costly_note_mistake(store, bytes);
        return bytes / CHECK_SPEEDUP;
    }
    if (!is_unchanged(store, visit, entry)) {
        return compression_try(place, bytes);
    }
    const size_t work = entry_kind_is_large(entry_kind(entry)) ? bytes : bytes / CHECK_SPEEDUP;
    compression_put(place, span_of(visit->content, visit->content_length));
    return work;
}

size_t compression_visit_end(struct store *store, bool returns) {
    struct compression *compression = store->compression;
    ASSERT(compression->visits.count > 0);
    const size_t heap_bytes = store->heap.used_bytes;
    struct visit *visit =
        LIST_ENTRY(list_pop_front(&compression->visits.queue), struct visit, link);
    compression->visits.count--;
    compression->visits.own_bytes -= visit_bytes(visit);
    compression->visits.bytes -= visit->added_bytes;
    /* Another key with the same hash does no harm: a value returns only to equal bytes. */
    const struct place place = {
        .store = store,
        .cell = cold_find_hash(store, visit->database, visit->slot, visit->hash),
        .database = visit->database,
        .slot = visit->slot,
    };
    size_t work = COMPRESSION_VALUE_WORK;
    store_charge(store, visit->slot);
    if (place.cell == NULL) {
        compression->sweep.pending_bytes += visit->added_bytes; /* The key may have moved. */
    } else if (!place_is_cold(&place)) {
        work += settle(&place, visit, returns);
    }
    heap_unaccount(&store->heap, visit_bytes(visit));
    dictionaries_release(&compression->dictionaries, visit_head(visit).dictionary);
    memory_free(visit);
    compression_sweep_ignore(store, heap_bytes);
    return work;
}

bool compression_visit_try_extend(struct store *store) {
    struct compression_visits *visits = &store->compression->visits;
    ASSERT(visits->count > 0);
    struct visit *visit = LIST_ENTRY(visits->queue.next, struct visit, link);
    if (visit_head(visit).kind <= ENTRY_BLOCK || visit->content_length == 0 ||
        visit->extensions == COMPRESSION_VISIT_EXTENSIONS_MAX ||
        store->compression->costly.may_spare || !cold_has_idle_times(store)) {
        return false;
    }
    const struct table_cell *cell =
        cold_find_hash(store, visit->database, visit->slot, visit->hash);
    const struct entry *entry = cell == NULL ? NULL : table_cell_element(*cell);
    if (entry == NULL || entry_is_cold(entry) || costly_estimate_bytes(store, entry) == 0 ||
        store_idle_seconds(store, entry) >= COMPRESSION_VISIT_MS / MS_PER_SECOND) {
        return false;
    }
    visit->extensions++;
    visit->began_ms = store->now_ms;
    list_push_back(&visits->queue, list_pop_front(&visits->queue));
    return true;
}

void compression_visits_repay(struct store *store) {
    struct compression_visits *visits = &store->compression->visits;
    const size_t before = visits->bytes;
    while (before - visits->bytes < visits->added_bytes &&
           compression_visits_are_excessive(store)) {
        compression_visit_end(store, true);
    }
    visits->added_bytes = 0;
    compression_sweep_review(store);
}

bool compression_visit_is_due(const struct store *store) {
    const struct compression_visits *visits = &store->compression->visits;
    /* The clock may have been set back. */
    return visits->count > 0 &&
           llabs(store->now_ms - LIST_ENTRY(visits->queue.next, struct visit, link)->began_ms) >=
               COMPRESSION_VISIT_MS;
}

/* The last visit stays, or a small store would decode one large hot value for each command. */
bool compression_visits_are_excessive(const struct store *store) {
    const struct compression_visits *visits = &store->compression->visits;
    return store->options->value_compression
               ? visits->count > 1 &&
                     visits->bytes > store->heap.used_bytes / COMPRESSION_VISITS_PART
               : visits->count > 0;
}
