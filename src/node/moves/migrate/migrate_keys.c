#include "base/memory.h"
#include "base/numbers.h"
#include "base/protocol/resp_command.h"
#include "core/commands/call.h"
#include "core/store/cold/cold.h"
#include "core/store/cold/cold_codec.h"
#include "core/store/hidden_slots.h"
#include "core/store/payload/dump_footer.h"
#include "core/store/payload/payload_translation.h"
#include "core/store/payload/rdb_form.h"
#include "core/store/payload/value_codec.h"
#include "node/moves/migrate/migrate.h"
#include "node/worker/admission/admission.h"
#include "node/worker/admission/pin_waits.h"
#include "node/worker/connection/gate.h"
#include "node/worker/state/cluster.h"

/* ---- one key ---- */

static struct call call_of(const struct migrate_job *job, struct worker *worker) {
    return (struct call){
        .environment = &worker->executor.environment,
        .database = job->plan.database,
        .now_ms = worker->now_ms,
        .keeps_expired = worker->is_paused || node_is_led(worker->node),
    };
}

static struct place place_of(const struct migrate_job *job, const struct migrate_key *key) {
    struct place place = {
        .store = keyspace_store(job->migrate->node->keyspace, key->slot),
        .key = key->hold.key,
        .database = job->plan.database,
        .slot = key->slot,
    };
    place.hash = store_hash(place.store, place.key);
    place_find(&place);
    return place;
}

/* It is what it was when it was found. */
static bool is_unchanged(const struct migrate_job *job, const struct migrate_key *key,
                         const struct place *place) {
    return place->cell != NULL &&
           watch_version(&place->store->watches, job->plan.database, key->hold.key) == key->version;
}

/* ---- START ---- */

/* Ends the hold and the watch of one key. */
static void let_go(struct migrate_job *job, struct migrate_key *key) {
    struct store *store = keyspace_store(job->migrate->node->keyspace, key->slot);
    if (key->version != WATCH_NO_MEMORY) {
        watch_drop(&store->watches, &store->heap, job->plan.database, key->hold.key);
        key->version = WATCH_NO_MEMORY;
    }
    key_holds_remove(job->migrate->node, &key->hold);
    migrate_cold_drop(key);
}

static void let_all_go(struct migrate_job *job) {
    for (uint32_t i = 0; i < job->plan.keys_count; i++) {
        let_go(job, &job->keys[i]);
    }
}

static enum migrate_result hold_all(struct migrate_job *job) {
    enum migrate_result result = MIGRATE_DONE;
    for (uint32_t i = 0; i < job->plan.keys_count && result == MIGRATE_DONE; i++) {
        if (!key_holds_add(job->migrate->node, &job->keys[i].hold)) {
            result = MIGRATE_CLASH;
        }
    }
    return result;
}

/* Holds and watches the keys that exist, and notes what the target must be asked for them. */
static enum migrate_result start(struct migrate_job *job, struct worker *worker) {
    enum migrate_result result = hold_all(job);
    refusal_refresh(worker); /* Writes to the keys wait from this tick on. */
    struct call call = call_of(job, worker);
    call.command = &migrate_commands[0]; /* So the lookups warm no value. */
    bool has_any = false;
    for (uint32_t i = 0; i < job->plan.keys_count && result == MIGRATE_DONE; i++) {
        struct migrate_key *key = &job->keys[i];
        const struct entry *entry = call_read(&call, key->hold.key);
        if (entry == NULL) {
            key_holds_remove(job->migrate->node, &key->hold);
            continue;
        }
        job->has_two_forms |= valkey_has_other_form(entry);
        job->has_expiry |= entry_expiry(entry) != ENTRY_NO_EXPIRY;
        struct store *store = call_store(&call, key->slot);
        key->version = watch_add(&store->watches, &store->heap, job->plan.database, key->hold.key);
        result = key->version == WATCH_NO_MEMORY ? MIGRATE_NO_MEMORY : MIGRATE_DONE;
        has_any = true;
    }
    if (result == MIGRATE_DONE && !has_any) {
        result = MIGRATE_NO_KEYS;
    }
    if (result != MIGRATE_DONE) {
        let_all_go(job);
    }
    return result;
}

/* ---- COLLECT ---- */

struct collection {
    struct span *keys;
    uint32_t count;
    uint32_t capacity;
};

static void collect_one(void *element, void *context) {
    struct collection *collection = context;
    if (collection->count == collection->capacity) {
        collection->capacity = collection->capacity == 0 ? 64 : collection->capacity * 2;
        collection->keys =
            memory_realloc(collection->keys, collection->capacity * sizeof(*collection->keys));
    }
    collection->keys[collection->count++] = entry_key(element);
}

/* Whether this node owns or imports the slot of the leftovers again, so its keys may be live. */
static bool is_ours_again(const struct migrate_job *job) {
    const struct cluster *cluster = job->migrate->node->cluster;
    return job->is_leftover && (map_slot_owner(cluster->map, job->slot) == cluster->myself ||
                                cluster->map->slots[job->slot].importer == cluster->myself);
}

/* Gives the job the next keys of the lost slot, unless the slot is returning to this node. Only a
 * rescue takes hidden keys. */
static enum migrate_result collect(struct migrate_job *job, struct worker *worker) {
    const struct store *store = keyspace_store(job->migrate->node->keyspace, job->table_slot);
    if (job->is_unsharded && job->collected == 0) {
        /* Skips the store's empty slots, each of which would cost a step. */
        const uint32_t next = store_next_slot(store, job->plan.database, job->table_slot);
        job->table_slot =
            (uint16_t)(next < SLOTS ? next : store->slot_first + store->slot_count - 1U);
    }
    const bool is_excluded =
        is_ours_again(job) ||
        (!job->plan.copies && store_hides(store, job->plan.database, job->slot));
    const struct table *table =
        is_excluded ? NULL : store_table(store, job->plan.database, job->table_slot);
    job->is_collected |= table == NULL;
    struct collection collection = {.keys = NULL};
    uint64_t from = job->collected;
    while (table != NULL && !job->is_collected && collection.count < MIGRATE_ROUND_KEYS) {
        job->collected = table_scan(table, job->collected, collect_one, &collection);
        job->is_collected = job->collected == 0;
    }
    migrate_job_set_keys(job, collection.keys, collection.count);
    memory_free(collection.keys);
    enum migrate_result result = start(job, worker);
    if (result == MIGRATE_CLASH) {
        job->collected = from;
        job->is_collected = false;
    }
    return result;
}

/* ---- PIECE: what is sent ---- */

/* Appends a RESTORE command up to its payload, which has so many bytes. */
static void append_begin(const struct migrate_job *job, const struct migrate_key *key,
                         int64_t ttl_ms, size_t payload_bytes, struct buffer *buffer) {
    char ttl[NUMBER_TEXT_BYTES_MAX];
    bool asks = job->asks && !job->is_leftover;
    resp_command_begin(buffer, 4U + job->plan.replaces + job->sends_moments);
    resp_command_argument(buffer, span_of_string(asks ? "RESTORE-ASKING" : "RESTORE"));
    resp_command_argument(buffer, key->hold.key);
    resp_command_argument(buffer, span_of(ttl, number_format(ttl, ttl_ms)));
    resp_command_argument_head(buffer, payload_bytes);
}

/* Appends the options of RESTORE, which follow its payload. */
static void append_end(const struct migrate_job *job, struct buffer *buffer) {
    buffer_append_string(buffer, "\r\n");
    if (job->plan.replaces) {
        resp_command_argument(buffer, span_of_string("REPLACE"));
    }
    if (job->sends_moments) {
        resp_command_argument(buffer, span_of_string("ABSTTL"));
    }
}

/* What the key's time still is, or when it ends; 0 without one. False: it is over, and the key is
 * as good as gone. */
static bool find_ttl(const struct entry *entry, int64_t now_ms, bool is_absolute, int64_t *ttl_ms) {
    int64_t expiry_ms = entry_expiry(entry);
    if (expiry_ms == ENTRY_NO_EXPIRY) {
        *ttl_ms = 0;
        return true;
    }
    *ttl_ms = expiry_ms > now_ms ? expiry_ms - now_ms : 1;
    if (is_absolute) {
        *ttl_ms = expiry_ms;
    }
    return expiry_ms >= now_ms;
}

/* Serialises the next piece of a value for RESTORE, in Valkey's form if the target is a Valkey. */
static uint64_t encode_piece(const struct migrate_job *job, const struct entry *entry,
                             uint64_t position, bool compresses, struct buffer *payload) {
    return (job->is_for_valkey ? valkey_encode_piece : value_encode_piece)(entry, position,
                                                                           compresses, payload);
}

uint16_t migrate_payload_version(const struct migrate_job *job, struct span payload) {
    return job->is_for_valkey && (uint8_t)payload.bytes[0] == RDB_TYPE_VALKEY_HASH
               ? RDB_VERSION_VALKEY
               : value_payload_version(payload);
}

/* Appends the whole command for a short string or a pack. Between nodes of a cluster it is not
 * compressed: that would take longer than everything else that both do for the key. */
static void append_small(struct migrate_job *job, const struct migrate_key *key,
                         const struct entry *entry, int64_t ttl_ms) {
    struct buffer payload = BUFFER_EMPTY;
    struct buffer *head = &job->piece.head;
    uint64_t position = 0;
    do {
        position = encode_piece(job, entry, position, !job->plan.is_to_node, &payload);
    } while (position != 0);
    dump_footer_append(&payload, migrate_payload_version(job, buffer_span(&payload)));
    append_begin(job, key, ttl_ms, payload.length, head);
    buffer_append_span(head, buffer_span(&payload));
    append_end(job, head);
    buffer_free(&payload);
}

/* The whole payload but its footer: the block goes from where it is. */
static void append_block(struct migrate_job *job, const struct migrate_key *key,
                         struct block *block, int64_t ttl_ms) {
    struct migrate_piece *piece = &job->piece;
    piece->block = block_hold(block);
    buffer_append_byte(&piece->part, RDB_TYPE_STRING);
    rdb_length_append(&piece->part, piece->block->length);
    size_t payload_bytes = piece->part.length + piece->block->length + DUMP_FOOTER_BYTES;
    append_begin(job, key, ttl_ms, payload_bytes, &piece->head);
    append_end(job, &piece->tail);
    piece->ends_payload = true;
}

/* ---- PIECE: a large collection, encoded twice: the first time finds out how long it is ---- */

/* Goes on until the part is full. True: it is at the end. */
static bool encode_part(struct migrate_job *job, const struct entry *entry) {
    const size_t begin = job->piece.part.length;
    do {
        job->position = encode_piece(job, entry, job->position, false, &job->piece.part);
    } while (job->position != 0 && job->piece.part.length < MIGRATE_PIECE_BYTES);
    job->encoded_bytes += job->piece.part.length - begin;
    return job->position == 0;
}

/* A tick's part of the first time. True: it is over. */
static bool measure(struct migrate_job *job, const struct entry *entry) {
    if (!job->is_measuring) {
        job->is_measuring = true;
        job->position = 0;
        job->payload_bytes = 0;
    }
    bool is_over = encode_part(job, entry);
    job->payload_bytes += job->piece.part.length;
    buffer_clear(&job->piece.part);
    job->is_measuring = !is_over;
    return is_over;
}

/* The next piece of the second time. */
static void append_large(struct migrate_job *job, const struct migrate_key *key,
                         const struct entry *entry, int64_t ttl_ms) {
    struct migrate_piece *piece = &job->piece;
    if (!job->is_inside) {
        job->is_inside = true;
        append_begin(job, key, ttl_ms, job->payload_bytes + DUMP_FOOTER_BYTES, &piece->head);
    }
    bool is_over = encode_part(job, entry);
    piece->is_broken = piece->part.length > job->payload_bytes;
    job->payload_bytes -= piece->is_broken ? 0 : piece->part.length;
    if (is_over) {
        piece->is_broken = piece->is_broken || job->payload_bytes != 0;
        append_end(job, &piece->tail);
        piece->ends_payload = true;
        job->is_inside = false;
    }
}

/* ---- PIECE ---- */

static void piece_clear(struct migrate_piece *piece) {
    buffer_clear(&piece->head);
    buffer_clear(&piece->part);
    buffer_clear(&piece->tail);
    block_release(piece->block);
    piece->block = NULL;
    piece->ends_payload = false;
    piece->is_last = false;
    piece->is_broken = false;
}

enum next { NEXT_KEY, NEXT_PIECE, NEXT_TICK, NEXT_READ };

/* Lists the records of the cold keys from next_key on, for migrate_cold_read(). */
static void list_cold(struct migrate_job *job) {
    size_t bytes = 0;
    uint32_t i = job->next_key;
    for (; i < job->plan.keys_count && i - job->next_key < MIGRATE_ROUND_KEYS &&
           bytes < MIGRATE_COLD_BYTES;
         i++) {
        struct migrate_key *key = &job->keys[i];
        struct place place = place_of(job, key);
        migrate_cold_drop(key);
        if (place_is_on_disk(&place)) {
            key->record = cold_record_of(place.store, table_cell_element(*place.cell));
            cold_file_hold(key->record.file);
            bytes += key->record.length;
        }
    }
    job->listed_end = i;
}

/* Appends the whole command for a cold key whose value has been read. */
static enum next append_cold(struct migrate_job *job, struct migrate_key *key,
                             const struct place *place, int64_t ttl_ms) {
    const struct entry *entry = table_cell_element(*place->cell);
    key->is_sent = true;
    if (entry_locator(entry).kind == ENTRY_BLOCK) {
        append_block(job, key, key->cold_value, ttl_ms);
        return NEXT_PIECE;
    }
    const struct entry *copy = cold_codec_decode(place->store, entry, block_span(key->cold_value));
    append_small(job, key, copy, ttl_ms);
    cold_give_back(place->store, entry, copy);
    return NEXT_KEY;
}

/* What the key at next_key adds to the piece. */
static enum next append_key(struct migrate_job *job, struct migrate_key *key, int64_t now_ms) {
    struct place place = place_of(job, key);
    int64_t ttl_ms = 0;
    if (!is_unchanged(job, key, &place)) {
        job->piece.is_broken = job->is_inside;
        job->is_measuring = false;
        return job->is_inside ? NEXT_PIECE : NEXT_KEY;
    }
    const struct entry *entry = table_cell_element(*place.cell);
    if (!job->is_inside && !find_ttl(entry, now_ms, job->sends_moments, &ttl_ms)) {
        return NEXT_KEY;
    }
    if (entry_is_compressed(entry)) {
        const struct entry *copy = cold_borrow(place.store, entry);
        key->is_sent = true;
        append_small(job, key, copy, ttl_ms);
        cold_give_back(place.store, entry, copy);
        return NEXT_KEY;
    }
    if (entry_is_cold(entry)) {
        return key->cold_value == NULL ? NEXT_READ : append_cold(job, key, &place, ttl_ms);
    }
    if (entry_kind_is_large(entry_kind(entry))) {
        watch_keep_warm(&place.store->watches, place.database, place.key);
        if (!job->is_inside && (job->is_measuring || job->payload_bytes == 0) &&
            !measure(job, entry)) {
            return NEXT_TICK;
        }
        append_large(job, key, entry, ttl_ms);
        key->is_sent = true;
        return NEXT_PIECE;
    }
    key->is_sent = true;
    if (entry_kind(entry) == ENTRY_BLOCK) {
        append_block(job, key, entry_block(entry), ttl_ms);
        return NEXT_PIECE;
    }
    append_small(job, key, entry, ttl_ms);
    return NEXT_KEY;
}

/* Writes the next piece. A piece ends before a cold value that has not been read. */
static enum migrate_result next_piece(struct migrate_job *job, struct worker *worker) {
    const uint64_t encoded_bytes = job->encoded_bytes;
    if (!job->is_measuring) {
        piece_clear(&job->piece);
    }
    enum next next = NEXT_KEY;
    while (next == NEXT_KEY && job->next_key < job->plan.keys_count &&
           job->piece.head.length < MIGRATE_PIECE_BYTES) {
        struct migrate_key *key = &job->keys[job->next_key];
        next = key->version == WATCH_NO_MEMORY ? NEXT_KEY : append_key(job, key, worker->now_ms);
        if (next != NEXT_TICK && next != NEXT_READ && !job->is_inside) {
            migrate_cold_drop(key);
            job->next_key++;
            job->payload_bytes = 0;
        }
    }
    job->piece.is_last = job->next_key == job->plan.keys_count;
    worker->work.cut_bytes += job->encoded_bytes - encoded_bytes;
    if (next == NEXT_READ && job->piece.head.length == 0) {
        list_cold(job);
        return MIGRATE_COLD;
    }
    return next == NEXT_TICK ? MIGRATE_UNFINISHED : MIGRATE_DONE;
}

void migrate_keys_rewind(struct migrate_job *job) {
    job->has_piece = false;
    piece_clear(&job->piece);
    job->next_key = 0;
    job->is_measuring = false;
    job->is_inside = false;
    job->position = 0;
    job->payload_bytes = 0;
    for (uint32_t i = 0; i < job->plan.keys_count; i++) {
        job->keys[i].is_sent = false;
    }
}

/* ---- FINISH ---- */

static void delete_taken(struct migrate_job *job, struct worker *worker) {
    struct call call = call_of(job, worker);
    for (uint32_t i = 0; i < job->plan.keys_count; i++) {
        const struct migrate_key *key = &job->keys[i];
        struct place place = place_of(job, key);
        if (!key->is_taken || !is_unchanged(job, key, &place)) {
            continue;
        }
        if (job->worker == NULL) {
            gate_begin_group(worker);
        }
        call_emit(&call, &place,
                  &(struct effect){.kind = EFFECT_KEY_DELETE, .event = EVENT_DEL_ID});
    }
    worker->executor.changes += call.changes;
}

static enum migrate_result finish(struct migrate_job *job, struct worker *worker) {
    job->is_led = node_is_led(worker->node);
    if (worker->is_paused && job->worker == NULL && !job->plan.copies && !job->gives_up) {
        return MIGRATE_PAUSED;
    }
    if (!job->gives_up && !job->plan.copies && !job->is_led && !is_ours_again(job)) {
        delete_taken(job, worker);
    }
    let_all_go(job);
    piece_clear(&job->piece);
    /* Who is told that it is done may be another worker. */
    if (job->worker == NULL) {
        gate_append(worker);
    }
    key_holds_wake(worker->node);
    return MIGRATE_DONE;
}

/* Checks for slot locks that were taken while the job waited for a thread. A job inside EXEC or a
 * script has not waited, and may itself belong to the transaction that holds the locks. */
static enum pin_wait check_slot_locks(const struct migrate_job *job) {
    const struct node *node = job->migrate->node;
    if (node->cluster == NULL || job->worker != NULL) {
        return PIN_WAIT_NONE;
    }
    struct slot_set slots = {{0}};
    for (uint32_t i = 0; i < job->plan.keys_count; i++) {
        slot_set_add(&slots,
                     cluster_owning_slot(node->cluster, job->plan.database, job->keys[i].slot));
    }
    return pin_waits_admit_job(node, &slots, job->ticket_us);
}

/* START, and for a node of this cluster the first piece, if that is there after one go. */
static enum migrate_result start_with_piece(struct migrate_job *job, struct worker *worker) {
    const enum pin_wait wait = check_slot_locks(job);
    if (wait != PIN_WAIT_NONE) {
        return wait == PIN_WAIT_GOES_ON ? MIGRATE_LOCKED : MIGRATE_STUCK;
    }
    enum migrate_result result = start(job, worker);
    if (result == MIGRATE_DONE && job->plan.is_to_node) {
        job->sends_moments = job->has_expiry;
        job->has_piece = next_piece(job, worker) == MIGRATE_DONE;
    }
    return result;
}

enum migrate_result migrate_keys_step(struct migrate_job *job, struct worker *worker) {
    switch (job->step) {
    case MIGRATE_START:
        return start_with_piece(job, worker);
    case MIGRATE_COLLECT:
        return collect(job, worker);
    case MIGRATE_PIECE:
        return next_piece(job, worker);
    case MIGRATE_FINISH:
        break;
    }
    return finish(job, worker);
}
