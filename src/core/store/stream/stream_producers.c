#include "core/store/stream/stream_producers.h"

#include "base/hash/hash.h"
#include "base/relocation.h"
#include "base/units.h"
#include "core/store/image/cut.h"

bool producers_numbers_are_valid(const struct producers_numbers *numbers) {
    return numbers->duration_s >= 1 && numbers->duration_s <= PRODUCERS_DURATION_MAX_S &&
           numbers->messages_max >= 1 && numbers->messages_max <= PRODUCERS_MESSAGES_MAX;
}

bool producers_are_used(const struct producers *producers) {
    return producers != NULL && (producers_count(producers) != 0 || producers->numbers.added != 0 ||
                                 producers->numbers.duplicates != 0 ||
                                 producers->numbers.duration_s != PRODUCERS_DURATION_DEFAULT_S ||
                                 producers->numbers.messages_max != PRODUCERS_MESSAGES_DEFAULT);
}

/* ---- the messages of one producer ---- */

static uint64_t message_hash(const void *message, const void *store) {
    return hash_bytes(producer_message_name(message), ((const struct store *)store)->secret);
}

static bool message_has_name(const void *message, const void *name) {
    return span_equal(producer_message_name(message), *(const struct span *)name);
}

static struct table_cell *find_cell(const struct store *store, const struct producer *producer,
                                    struct span name) {
    return table_find(&producer->messages, hash_bytes(name, store->secret), message_has_name,
                      &name);
}

const struct producer_message *producer_find(const struct store *store,
                                             const struct producer *producer, struct span name) {
    const struct table_cell *cell = find_cell(store, producer, name);
    return cell == NULL ? NULL : table_cell_element(*cell);
}

static void take_steps(struct store *store, struct table *table) {
    const struct table_elements elements = {.hash = message_hash, .context = store};
    for (int i = 0; i < TABLE_STEPS_MAX && table_wants_step(table); i++) {
        table_step(table, &store->heap, &elements);
    }
}

static void add_newest(struct store *store, struct producer *producer, struct span name,
                       struct stream_id id) {
    struct producer_message *message = heap_alloc(&store->heap, sizeof(*message) + name.length);
    *message = (struct producer_message){.id = id, .name_length = name.length};
    memcpy(message->name, name.bytes, name.length);
    *(producer->oldest == NULL ? &producer->oldest : &producer->newest->next) = message;
    producer->newest = message;
    table_insert(&producer->messages, &store->heap, message_hash(message, store), message);
    take_steps(store, &producer->messages);
}

/* Leaves the table as it is. */
static void free_oldest(struct heap *heap, struct producer *producer) {
    struct producer_message *message = producer->oldest;
    producer->oldest = message->next;
    heap_free(heap, message, sizeof(*message) + message->name_length);
}

static void remove_oldest(struct store *store, struct producer *producer) {
    ASSERT(producer->oldest != NULL);
    table_remove(&producer->messages, &store->heap, message_hash(producer->oldest, store),
                 find_cell(store, producer, producer_message_name(producer->oldest)));
    free_oldest(&store->heap, producer);
    take_steps(store, &producer->messages);
}

static struct producer *producer_new(struct heap *heap, struct span name) {
    struct producer *producer = heap_alloc(heap, sizeof(*producer) + name.length);
    *producer = (struct producer){.references = 1, .name_length = name.length};
    memcpy(producer->name, name.bytes, name.length);
    return producer;
}

static void hold_producer(struct span element) {
    struct producer *producer = stream_index_object(element);
    producer->references++;
}

/* Frees the producer and its messages with the last reference. */
static void release_producer(struct span element, struct heap *heap) {
    struct producer *producer = stream_index_object(element);
    if (--producer->references != 0) {
        return;
    }
    while (producer->oldest != NULL) {
        free_oldest(heap, producer);
    }
    table_free(&producer->messages, heap);
    heap_free(heap, producer, sizeof(*producer) + producer->name_length);
}

/* ---- all producers ---- */

static const struct sequence_kind producers_kind = {STREAM_INDEX_LAYOUT, .hold = hold_producer,
                                                    .release = release_producer};

/* Returns the producer at that position for a change. Copies it first if a snapshot shares it. */
static struct producer *unshare(struct store *store, struct producers *producers,
                                uint64_t position) {
    struct sequence_context context = {.kind = &producers_kind, .heap = &store->heap};
    struct producer *shared = stream_index_at(&producers->items, position);
    struct producer *own = shared;
    stream_index_replace(&producers->items, &context, position, shared);
    if (shared->references > 1) {
        size_t used_bytes = store->heap.used_bytes;
        own = producer_new(&store->heap, producer_name(shared));
        for (const struct producer_message *at = shared->oldest; at != NULL; at = at->next) {
            add_newest(store, own, producer_message_name(at), at->id);
        }
        context.copied_bytes += store->heap.used_bytes - used_bytes;
        shared->references--;
        stream_index_replace(&producers->items, &context, position, own);
    }
    cut_after_copy(store, context.copied_bytes);
    return own;
}

struct producers *producers_new(struct heap *heap) {
    struct producers *producers = heap_alloc(heap, sizeof(*producers));
    *producers = (struct producers){.numbers = PRODUCERS_NUMBERS_DEFAULT};
    return producers;
}

struct producers *producers_hold(const struct producers *producers, struct heap *heap) {
    struct producers *held = heap_alloc(heap, sizeof(*held));
    *held = *producers;
    held->items = sequence_hold(&producers->items);
    return held;
}

/* Frees one producer at a time, because a leaf of the index can lead to a million messages. */
bool producers_free(struct producers *producers, struct heap *heap, size_t *left) {
    struct sequence_context context = {.kind = &producers_kind, .heap = heap};
    while (producers_count(producers) > 0) {
        if (*left == 0) {
            return false;
        }
        const uint32_t last = producers_count(producers) - 1;
        size_t count = producers_at(producers, last)->messages.element_count;
        *left -= count < *left ? count : *left;
        sequence_remove(&producers->items, &context, last, 1, NULL);
    }
    heap_free(heap, producers, sizeof(*producers));
    return true;
}

static int compare_name(const void *name, struct span element) {
    return span_compare(*(const struct span *)name, producer_name(stream_index_object(element)));
}

const struct producer *producers_find(const struct producers *producers, struct span name) {
    uint64_t position;
    return producers == NULL ? NULL
                             : stream_index_find(&producers->items, compare_name, &name, &position);
}

bool producers_have_room(const struct producers *producers, struct span name) {
    return producers_count(producers) < STREAM_NAMES_MAX || producers_find(producers, name) != NULL;
}

/* Makes the next pass of active expiry due no later than the expiration of a new message. */
static void schedule_pass(struct producers *producers, struct stream_id id) {
    const int64_t sent_ms = id.ms < INT64_MAX / 2 ? (int64_t)id.ms : INT64_MAX / 2;
    const int64_t expiry_ms = sent_ms + (int64_t)producers->numbers.duration_s * MS_PER_SECOND;
    if (producers_count(producers) == 0 || expiry_ms < producers->pass_ms) {
        producers->pass_ms = expiry_ms;
    }
}

/* A new producer shifts the later positions, so the sweep's cursor shifts with them. */
void producers_put(struct store *store, struct producers *producers,
                   const struct produced *produced) {
    struct sequence_context context = {.kind = &producers_kind, .heap = &store->heap};
    uint64_t position;
    schedule_pass(producers, produced->id);
    if (stream_index_find(&producers->items, compare_name, &produced->producer, &position) ==
        NULL) {
        ASSERT(producers_count(producers) < STREAM_NAMES_MAX);
        stream_index_insert(&producers->items, &context, position,
                            producer_new(&store->heap, produced->producer));
        producers->swept += position < producers->swept;
        cut_after_copy(store, context.copied_bytes);
    }
    struct producer *producer = unshare(store, producers, position);
    const struct table_cell *cell = find_cell(store, producer, produced->name);
    if (cell != NULL) {
        ((struct producer_message *)table_cell_element(*cell))->id = produced->id;
        return;
    }
    add_newest(store, producer, produced->name, produced->id);
    if (producer->messages.element_count > producers->numbers.messages_max) {
        remove_oldest(store, producer);
    } else {
        producers->message_count++;
    }
}

/* Removes the producer with its last message. The sweep's cursor then shifts, and skips no other
 * producer. */
void producers_forget(struct store *store, struct producers *producers, struct span name,
                      uint64_t count) {
    struct sequence_context context = {.kind = &producers_kind, .heap = &store->heap};
    uint64_t position;
    const struct producer *found =
        stream_index_find(&producers->items, compare_name, &name, &position);
    ASSERT(found != NULL);
    producers->message_count -= count;
    if (count == found->messages.element_count) {
        sequence_remove(&producers->items, &context, position, 1, NULL);
        producers->swept -= position < producers->swept;
        cut_after_copy(store, context.copied_bytes);
        return;
    }
    for (struct producer *producer = unshare(store, producers, position); count > 0; count--) {
        remove_oldest(store, producer);
    }
}

/* The oldest message of a producer stands for all of them. */
static size_t producer_bytes(const void *object, size_t samples) {
    (void)samples;
    const struct producer *producer = object;
    size_t message_bytes = sizeof(*producer->oldest) + producer->oldest->name_length;
    return heap_class_bytes(sizeof(*producer) + producer->name_length) +
           table_bytes(&producer->messages) +
           producer->messages.element_count * heap_class_bytes(message_bytes);
}

size_t producers_memory_bytes(const struct producers *producers, size_t samples) {
    return heap_class_bytes(sizeof(*producers)) +
           stream_index_memory_bytes(&producers->items, samples, producer_bytes);
}

/* ---- compaction ---- */

struct message_owner {
    const struct store *store;
    struct producer *producer;
};

/* Relocates the message that *link points to, if any, and updates all pointers to it. */
static void link_relocate(const struct message_owner *owner, struct producer_message **link,
                          struct relocation *relocation) {
    struct producer_message *message = *link;
    const size_t size_bytes = message == NULL ? 0 : sizeof(*message) + message->name_length;
    if (message != NULL && relocation_visit(relocation, message, size_bytes)) {
        struct table_cell *cell =
            find_cell(owner->store, owner->producer, producer_message_name(message));
        *link = relocation_move(relocation, message, size_bytes);
        table_cell_move(cell, *link);
        if ((*link)->next == NULL) {
            owner->producer->newest = *link;
        }
    }
}

/* Messages are singly linked, so each one relocates its successor. */
static bool successor_relocate(struct table_cell *cell, struct relocation *relocation,
                               void *owner) {
    struct producer_message *message = table_cell_element(*cell);
    link_relocate(owner, &message->next, relocation);
    return true;
}

static bool producer_relocate(char *element, struct relocation *relocation, void *store) {
    struct producer *producer = stream_index_object(span_of(element, sizeof(void *)));
    struct message_owner owner = {.store = store, .producer = producer};
    if (!table_relocate(&producer->messages, relocation, successor_relocate, &owner)) {
        return false;
    }
    link_relocate(&owner, &producer->oldest, relocation);
    stream_index_store(element, relocate_counted(relocation, producer,
                                                 sizeof(*producer) + producer->name_length,
                                                 producer->references));
    return true;
}

bool producers_relocate(struct store *store, struct producers **producers,
                        struct relocation *relocation) {
    const struct sequence_pointers items = {sizeof(void *), producer_relocate, store};
    if (!sequence_relocate(&(*producers)->items, &items, relocation)) {
        return false;
    }
    *producers = relocate(relocation, *producers, sizeof(**producers));
    return true;
}
