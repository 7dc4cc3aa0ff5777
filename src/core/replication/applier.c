#include "core/replication/applier.h"

#include "base/memory.h"
#include "core/commands/effect_codec.h"
#include "core/commands/replay.h"
#include "core/store/change_journal.h"
#include "core/store/cold/cold_arrivals.h"
#include "core/store/image/image.h"
#include "core/store/index_catalog.h"
#include "core/store/payload/decoding.h"
#include "core/store/slot_memory.h"

#include <string.h>

#define BURY_ELEMENTS 1024

/* A value that is decoded ahead of its record batch. */
struct decoded {
    struct list link;
    const char *payload; /* its address identifies the log record */
    uint16_t slot;
    bool is_decoding;
    struct decoding decoding;
    struct value_content content; /* empty if the payload is invalid */
};

struct applier {
    struct replay replay;
    uint64_t *positions; /* of images, by slot - store.slot_first */
    bool has_incoming;   /* images have come since the last frame */
    bool goes_to_disk;
    struct slot_set outdated; /* of the last applier_await(), and still with their old keys */
    struct list decoded;      /* in the order of their records */
};

/* Frees a decoded value, and whatever no key has taken of it. */
static void decoded_free(struct store *store, struct decoded *decoded) {
    store_charge(store, decoded->slot);
    if (decoded->is_decoding) {
        decoding_drop(&decoded->decoding);
    }
    value_content_free(store, &decoded->content);
    list_remove(&decoded->link);
    memory_free(decoded);
}

/* Returns the record's value if it was decoded ahead. Frees the values of earlier records. */
static struct value_content *find_decoded(void *context, const struct effect_record *record) {
    struct applier *applier = context;
    if (!applier_has_large_value(record)) {
        return NULL;
    }
    while (!list_is_empty(&applier->decoded)) {
        struct decoded *decoded = LIST_ENTRY(applier->decoded.next, struct decoded, link);
        if (decoded->payload == record->effect.value.bytes) {
            return decoded->content.kind == ENTRY_KINDS ? NULL : &decoded->content;
        }
        decoded_free(applier->replay.store, decoded);
    }
    return NULL;
}

static uint64_t image_position(const void *context, uint16_t slot) {
    const struct applier *applier = context;
    return applier->positions[slot - applier->replay.store->slot_first];
}

struct applier *applier_new(struct store *store) {
    struct applier *applier = memory_alloc_zeroed(sizeof(*applier));
    applier->positions = memory_alloc_zeroed(store->slot_count * sizeof(applier->positions[0]));
    applier->replay = (struct replay){
        .store = store,
        .image_position = image_position,
        .context = applier,
        .decoded = find_decoded,
        .decoded_context = applier,
    };
    list_init(&applier->decoded);
    return applier;
}

void applier_free(struct applier *applier) {
    if (applier != NULL) {
        applier_drop_decoded(applier);
        memory_free(applier->positions);
        memory_free(applier);
    }
}

void applier_observe(struct applier *applier,
                     void (*applied)(void *context, const struct effect_record *record),
                     void *context) {
    applier->replay.applied = applied;
    applier->replay.applied_context = context;
}

/* No image is half done: what gathered them takes no memory any more. */
static void end_incoming(struct applier *applier) {
    if (UNLIKELY(applier->has_incoming)) {
        applier->has_incoming = false;
        store_drop_all_incoming(applier->replay.store);
    }
}

void applier_forget_images(struct applier *applier) {
    end_incoming(applier);
    applier->replay.images_end = 0;
    memset(applier->positions, 0,
           applier->replay.store->slot_count * sizeof(applier->positions[0]));
}

void applier_await(struct applier *applier, const struct slot_set *slots) {
    struct store *store = applier->replay.store;
    slot_set_clear(&applier->outdated);
    for (uint32_t i = 0; i < store->slot_count; i++) {
        uint16_t slot = (uint16_t)(store->slot_first + i);
        if (slot_set_has(slots, slot)) {
            applier->positions[i] = 0;
            slot_set_add(&applier->outdated, slot);
            store_drop_incoming(store, slot);
        }
    }
}

void applier_send_to_disk(struct applier *applier, bool goes_to_disk) {
    applier->goes_to_disk = goes_to_disk;
}

bool applier_image(struct applier *applier, struct span chunk, struct buffer *report) {
    struct store *store = applier->replay.store;
    struct cold_arrivals arrivals = {.go_to_disk = applier->goes_to_disk, .is_incoming = true};
    struct image_reader images;
    struct image_record record;
    enum image_status status;
    image_reader_init(&images, chunk);
    images.libraries = store_owns(store, 0) ? &store->incoming_libraries : NULL;
    images.visit_record = image_load_incoming_transaction_record;
    images.visit_context = store;
    applier->has_incoming = true;
    const char *at = chunk.bytes;
    while ((status = image_read(&images, &record)) == IMAGE_DONE) {
        if (store_owns(store, record.slot)) {
            status = image_load_incoming(store, &record);
            if (status != IMAGE_DONE) {
                break;
            }
            cold_arrivals_note(&arrivals, store, &record);
        }
        at = images.rest.bytes;
    }
    if (images.catalog.length > 0 && store_owns(store, 0) && store->catalog != NULL) {
        buffer_clear(&store->catalog->incoming);
        buffer_append_span(&store->catalog->incoming, images.catalog);
    }
    if (status == IMAGE_NO_MEMORY) {
        buffer_append_string(
            report, "cannot load a slot snapshot from the primary: not enough memory for a value");
    } else if (status != IMAGE_END) {
        buffer_append_string(report, "cannot load a slot snapshot from the primary: ");
        if (!image_report_escape(&images, report)) {
            buffer_format(report, "invalid record at byte %zu", (size_t)(at - chunk.bytes));
        }
    }
    return status == IMAGE_END;
}

static bool is_in_slot(uint32_t database, struct span key, void *slot) {
    (void)database;
    return slot_of_key(key) == *(const uint16_t *)slot;
}

/* Deletes the slot's old keys, and returns whether it had any. The node may be promoted before the
 * new ones are complete. */
static bool empty_slot(struct store *store, uint16_t slot) {
    bool had_keys = false;
    store_raise_version(store, slot);
    change_journal_add_all(store->journal);
    for (uint32_t i = 0; i < store->database_count; i++) {
        if (store_flush_slot(store, i, slot) > 0) {
            watch_touch_database(&store->watches, i, is_in_slot, &slot);
            had_keys = true;
        }
    }
    return had_keys;
}

void applier_discard_outdated(struct applier *applier, const struct applier_discard *discard) {
    struct store *store = applier->replay.store;
    struct slot_set slots = applier->outdated;
    slot_set_remove_all(&slots, discard->kept);
    const size_t before = store->heap.used_bytes;
    uint32_t slot = slot_set_next(&slots, 0);
    while (store->heap.used_bytes + discard->bytes > before) {
        if (!store_bury_step(store, BURY_ELEMENTS)) {
            continue;
        }
        /* An open snapshot would keep the deleted keys in memory. */
        if (slot >= SLOTS || store->open_cut != NULL) {
            break;
        }
        slot_set_remove(&applier->outdated, (uint16_t)slot);
        if (empty_slot(store, (uint16_t)slot)) {
            discard->discarded(discard->context, (uint16_t)slot);
        }
        slot = slot_set_next(&slots, slot + 1);
    }
}

void applier_slot(struct applier *applier, uint16_t slot, uint64_t position) {
    struct store *store = applier->replay.store;
    if (!store_owns(store, slot)) {
        return;
    }
    store_take_incoming(store, slot);
    slot_set_remove(&applier->outdated, slot);
    applier->positions[slot - store->slot_first] = position;
    if (applier->replay.images_end < position) {
        applier->replay.images_end = position;
    }
}

bool applier_has_large_value(const struct effect_record *record) {
    const struct effect *effect = &record->effect;
    return effect->kind == EFFECT_VALUE_RESTORE && effect->value.length >= DECODING_STEP_WORK &&
           value_decode_has_steps(effect->value);
}

bool applier_decode_step(struct applier *applier, const struct effect_record *record) {
    struct store *store = applier->replay.store;
    const struct effect *effect = &record->effect;
    ASSERT(store_owns(store, record->slot));
    store_charge(store, record->slot);
    struct decoded *decoded = list_is_empty(&applier->decoded)
                                  ? NULL
                                  : LIST_ENTRY(applier->decoded.previous, struct decoded, link);
    if (decoded == NULL || decoded->payload != effect->value.bytes) {
        decoded = memory_alloc(sizeof(*decoded));
        *decoded = (struct decoded){.payload = effect->value.bytes,
                                    .slot = record->slot,
                                    .is_decoding = true,
                                    .content = VALUE_CONTENT_EMPTY};
        list_push_back(&applier->decoded, &decoded->link);
        value_decode_begin_as(store, effect->value, effect->is_table, &decoded->decoding);
    }
    if (decoded->is_decoding && decoding_step(&decoded->decoding)) {
        decoded->is_decoding = false;
        decoding_finish(&decoded->decoding, &decoded->content);
    }
    return !decoded->is_decoding;
}

void applier_drop_decoded(struct applier *applier) {
    while (!list_is_empty(&applier->decoded)) {
        decoded_free(applier->replay.store,
                     LIST_ENTRY(applier->decoded.next, struct decoded, link));
    }
}

struct replay *applier_replay(struct applier *applier) {
    end_incoming(applier);
    return &applier->replay;
}

bool applier_frame(struct applier *applier, uint64_t position, struct span content,
                   struct buffer *report) {
    return replay_frame(applier_replay(applier), position, content, report);
}
