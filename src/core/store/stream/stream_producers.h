/* Producers: what a stream remembers for XADD IDMP. A producer gives each message a name (Redis:
 * "iid"). The stream keeps the last names of each producer with the ids of their entries, and so
 * recognises a message that is sent again.
 *
 *   producers -> producer, by name -> messages: oldest first, and in a table by name
 *
 * Invariants
 *  1. A producer has at least one message, and at most messages_max.
 *  2. Nothing here knows the time. A command decides which messages are too old.
 *  3. A cut shares producers with the stream. A shared producer is copied before it changes.
 *
 * Thread: the store's.
 */
#ifndef TARN_STORE_STREAM_PRODUCERS_H
#define TARN_STORE_STREAM_PRODUCERS_H

#include "core/store/store.h"
#include "core/store/stream/stream_id.h"
#include "core/store/stream/stream_index.h"

/* Redis' limits and defaults. */
#define PRODUCERS_DURATION_MAX_S 86400
#define PRODUCERS_MESSAGES_MAX 10000
#define PRODUCERS_DURATION_DEFAULT_S 100
#define PRODUCERS_MESSAGES_DEFAULT 100

struct producer_message {
    struct producer_message *next; /* a newer one */
    struct stream_id id;
    size_t name_length;
    char name[];
};

struct producer {
    struct table messages;
    struct producer_message *oldest;
    struct producer_message *newest;
    uint32_t references;
    size_t name_length;
    char name[];
};

struct producers_numbers {
    uint64_t duration_s;   /* IDMP-DURATION */
    uint64_t messages_max; /* IDMP-MAXSIZE */
    uint64_t added;        /* messages ever */
    uint64_t duplicates;   /* likewise */
};

#define PRODUCERS_NUMBERS_DEFAULT                                                                  \
    ((struct producers_numbers){.duration_s = PRODUCERS_DURATION_DEFAULT_S,                        \
                                .messages_max = PRODUCERS_MESSAGES_DEFAULT})

struct producers {
    struct producers_numbers numbers;
    struct sequence items;  /* an index by name, which owns them */
    uint64_t message_count; /* of all producers */
    uint32_t swept;         /* of this process: where commands look for old messages next */
    /* Of this process, for active expiry. A pass visits every producer once. */
    uint32_t pass_left; /* producers that the current pass has yet to visit */
    int64_t pass_ms;    /* the time at which that pass is due */
};

/* A message as effects and files have it. */
struct produced {
    struct span producer;
    struct span name;
    struct stream_id id;
};

static inline struct span producer_name(const struct producer *producer) {
    return span_of(producer->name, producer->name_length);
}

static inline struct span producer_message_name(const struct producer_message *message) {
    return span_of(message->name, message->name_length);
}

/* producers may be NULL. */
static inline uint32_t producers_count(const struct producers *producers) {
    return producers == NULL ? 0 : (uint32_t)producers->items.count;
}

/* Returns when active expiry should visit the producers (may be NULL), or ENTRY_NO_EXPIRY. */
static inline int64_t producers_due_ms(const struct producers *producers) {
    return producers_count(producers) == 0 ? ENTRY_NO_EXPIRY : producers->pass_ms;
}

/* Returns the producer at this position in the order of names. */
static inline const struct producer *producers_at(const struct producers *producers,
                                                  uint64_t position) {
    return stream_index_at(&producers->items, position);
}

/* Duration and most messages are within their limits. */
bool producers_numbers_are_valid(const struct producers_numbers *numbers);
/* False: NULL, or nothing differs from a new stream. Then images and files leave all of it out. */
bool producers_are_used(const struct producers *producers);

struct producers *producers_new(struct heap *heap);
/* Returns a snapshot, for producers_free(). Takes constant time. */
struct producers *producers_hold(const struct producers *producers, struct heap *heap);
/* Frees about so many messages, which it counts down. True: all has gone. */
bool producers_free(struct producers *producers, struct heap *heap, size_t *left);

/* NULL: there is none. producers may be NULL. */
const struct producer *producers_find(const struct producers *producers, struct span name);
const struct producer_message *producer_find(const struct store *store,
                                             const struct producer *producer, struct span name);
/* False: the producer would be a new one beyond STREAM_NAMES_MAX. producers may be NULL. */
bool producers_have_room(const struct producers *producers, struct span name);
/* Remembers the message; the producer's oldest one may go for it. A message of the same name only
 * gets the new id. There is room. */
void producers_put(struct store *store, struct producers *producers,
                   const struct produced *produced);
/* Forgets so many of the oldest messages of a producer, which it has. */
void producers_forget(struct store *store, struct producers *producers, struct span name,
                      uint64_t count);

size_t producers_memory_bytes(const struct producers *producers, size_t samples);

/* Relocates *producers and all their messages (base/relocation.h). */
bool producers_relocate(struct store *store, struct producers **producers,
                        struct relocation *relocation);

#endif
