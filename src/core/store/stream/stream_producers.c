#include "core/store/stream/stream_producers.h"

#include "base/hash/hash.h"
#include "core/store/image/cut.h"

#define CAPACITY_MIN 4

bool producers_numbers_are_valid(const struct producers_numbers *numbers) {
    return numbers->duration_s >= 1 && numbers->duration_s <= PRODUCERS_DURATION_MAX_S &&
           numbers->messages_max >= 1 && numbers->messages_max <= PRODUCERS_MESSAGES_MAX;
}

bool producers_are_used(const struct producers *producers) {
    return producers != NULL && (producers->count != 0 || producers->numbers.added != 0 ||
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

static void producer_release(struct heap *heap, struct producer *producer) {
    if (--producer->references != 0) {
        return;
    }
    while (producer->oldest != NULL) {
        free_oldest(heap, producer);
    }
    table_free(&producer->messages, heap);
    heap_free(heap, producer, sizeof(*producer) + producer->name_length);
}

/* The producer at that place, ready to be changed: a copy, if a cut shares it. */
static struct producer *unshare(struct store *store, struct producer **place) {
    struct producer *shared = *place;
    if (shared->references > 1) {
        size_t used_bytes = store->heap.used_bytes;
        *place = producer_new(&store->heap, producer_name(shared));
        for (const struct producer_message *at = shared->oldest; at != NULL; at = at->next) {
            add_newest(store, *place, producer_message_name(at), at->id);
        }
        shared->references--;
        cut_after_copy(store, store->heap.used_bytes - used_bytes);
    }
    return *place;
}

/* ---- all producers ---- */

static size_t items_bytes(const struct producers *producers) {
    return producers->capacity * sizeof(struct producer *);
}

static struct producers *producers_of_capacity(struct heap *heap, uint32_t capacity) {
    struct producers *producers = heap_alloc(heap, sizeof(*producers));
    *producers = (struct producers){.numbers = PRODUCERS_NUMBERS_DEFAULT, .capacity = capacity};
    producers->items = (struct producer **)heap_alloc(heap, items_bytes(producers));
    return producers;
}

struct producers *producers_new(struct heap *heap) {
    return producers_of_capacity(heap, CAPACITY_MIN);
}

struct producers *producers_hold(const struct producers *producers, struct heap *heap) {
    struct producers *held = producers_of_capacity(heap, producers->capacity);
    held->numbers = producers->numbers;
    for (; held->count < producers->count; held->count++) {
        held->items[held->count] = producers->items[held->count];
        held->items[held->count]->references++;
    }
    return held;
}

bool producers_free(struct producers *producers, struct heap *heap, size_t *left) {
    while (producers->count > 0) {
        if (*left == 0) {
            return false;
        }
        struct producer *producer = producers->items[--producers->count];
        size_t count = producer->messages.element_count;
        *left -= count < *left ? count : *left;
        producer_release(heap, producer);
    }
    heap_free(heap, (void *)producers->items, items_bytes(producers));
    heap_free(heap, producers, sizeof(*producers));
    return true;
}

/* The index of the first producer whose name is not before that one. True: it has that name. */
static bool find_index(const struct producers *producers, struct span name, uint32_t *index) {
    uint32_t end = producers->count;
    for (*index = 0; *index < end;) {
        uint32_t middle = (*index + end) / 2;
        if (span_compare(producer_name(producers->items[middle]), name) < 0) {
            *index = middle + 1;
        } else {
            end = middle;
        }
    }
    return end < producers->count && span_equal(producer_name(producers->items[end]), name);
}

const struct producer *producers_find(const struct producers *producers, struct span name) {
    uint32_t index;
    return producers != NULL && find_index(producers, name, &index) ? producers->items[index]
                                                                    : NULL;
}

bool producers_have_room(const struct producers *producers, struct span name) {
    return producers == NULL || producers->count < STREAM_PRODUCERS_MAX ||
           producers_find(producers, name) != NULL;
}

static void insert(struct heap *heap, struct producers *producers, uint32_t index,
                   struct span name) {
    ASSERT(producers->count < STREAM_PRODUCERS_MAX);
    if (producers->count == producers->capacity) {
        size_t before = items_bytes(producers);
        producers->capacity *= 2;
        producers->items =
            (struct producer **)heap_realloc(heap, (void *)producers->items, before, 2 * before);
    }
    memmove((void *)(producers->items + index + 1), (void *)(producers->items + index),
            (producers->count++ - index) * sizeof(struct producer *));
    producers->items[index] = producer_new(heap, name);
}

void producers_put(struct store *store, struct producers *producers,
                   const struct produced *produced) {
    uint32_t index;
    if (!find_index(producers, produced->producer, &index)) {
        insert(&store->heap, producers, index, produced->producer);
    }
    struct producer *producer = unshare(store, &producers->items[index]);
    const struct table_cell *cell = find_cell(store, producer, produced->name);
    if (cell != NULL) {
        ((struct producer_message *)table_cell_element(*cell))->id = produced->id;
        return;
    }
    add_newest(store, producer, produced->name, produced->id);
    if (producer->messages.element_count > producers->numbers.messages_max) {
        remove_oldest(store, producer);
    }
}

void producers_forget(struct store *store, struct producers *producers, struct span name,
                      uint64_t count) {
    uint32_t index;
    bool is_there = find_index(producers, name, &index);
    ASSERT(is_there);
    if (count == producers->items[index]->messages.element_count) {
        producer_release(&store->heap, producers->items[index]);
        memmove((void *)(producers->items + index), (void *)(producers->items + index + 1),
                (--producers->count - index) * sizeof(struct producer *));
        return;
    }
    for (struct producer *producer = unshare(store, &producers->items[index]); count > 0; count--) {
        remove_oldest(store, producer);
    }
}

size_t producers_messages_count(const struct producers *producers) {
    size_t count = 0;
    for (uint32_t i = 0; i < producers->count; i++) {
        count += producers->items[i]->messages.element_count;
    }
    return count;
}

/* The oldest message of a producer stands for all of them. */
size_t producers_memory_bytes(const struct producers *producers) {
    size_t bytes = heap_class_bytes(sizeof(*producers)) + heap_class_bytes(items_bytes(producers));
    for (uint32_t i = 0; i < producers->count; i++) {
        const struct producer *producer = producers->items[i];
        size_t message_bytes = sizeof(*producer->oldest) + producer->oldest->name_length;
        bytes += heap_class_bytes(sizeof(*producer) + producer->name_length) +
                 table_bytes(&producer->messages) +
                 producer->messages.element_count * heap_class_bytes(message_bytes);
    }
    return bytes;
}
