#include "core/commands/replay.h"

#include "core/commands/effect_codec.h"
#include "core/store/change_journal.h"

/* Effects whose tables and entries are fetched into the cache together. */
#define LOOK_AHEAD_ENTRY_BYTES 192
#define LOOK_AHEAD_EFFECTS 16

/* The image of this slot is from after the frame: it holds what the frame does. */
static bool is_in_image(const struct replay *replay, uint16_t slot, uint64_t position) {
    return UNLIKELY(position < replay->images_end) &&
           position < replay->image_position(replay->context, slot);
}

/* The first slot, from this slot on, that a flush or swap of the two databases concerns. A cut must
 * also hear of empty slots, because the cut may be in a table that has lost its last key. */
static uint32_t next_concerned(const struct store *store, const uint32_t databases[2],
                               uint32_t slot) {
    if (store->open_cut != NULL) {
        return slot;
    }
    uint32_t one = store_next_slot(store, databases[0], slot);
    uint32_t other = one == slot ? slot : store_next_slot(store, databases[1], slot);
    return one < other ? one : other;
}

/* A flush or swap, slot by slot, for those whose image is older. */
static enum effect_replay_status
apply_to_slots(struct replay *replay, const struct effect_record *record, uint64_t position) {
    struct store *store = replay->store;
    uint64_t number = (uint64_t)record->effect.number;
    bool is_flush = record->effect.kind == EFFECT_DATABASE_FLUSH;
    uint64_t first = is_flush ? number : number >> 32;
    uint64_t second = is_flush ? number : number & UINT32_MAX;
    if (first >= store->database_count || second >= store->database_count) {
        return EFFECT_REPLAY_WRONG_DATABASE;
    }
    const uint32_t databases[2] = {(uint32_t)first, (uint32_t)second};
    const uint32_t end = store->slot_first + store->slot_count;
    change_journal_add_all(store->journal);
    for (uint32_t i = store->slot_first; (i = next_concerned(store, databases, i)) < end; i++) {
        uint16_t slot = (uint16_t)i;
        if (is_in_image(replay, slot, position)) {
            continue;
        }
        if (is_flush) {
            store_flush_slot(store, databases[0], slot);
        } else {
            store_swap_slot(store, databases[0], databases[1], slot);
        }
    }
    return EFFECT_REPLAY_DONE;
}

/* Applies a value_restore, with its value if that was decoded ahead. */
static enum effect_replay_status apply_decoded(const struct replay *replay,
                                               struct effect_record record) {
    record.effect.content = replay->decoded(replay->decoded_context, &record);
    return effect_replay_to_store(replay->store, &record);
}

/* Applies the effect, unless it is for another store, or an image has it already. */
static enum effect_replay_status apply(struct replay *replay, const struct effect_record *record,
                                       uint64_t position) {
    enum effect_replay_status status;
    if (record->slot == EFFECT_NODE_SLOT) {
        bool is_in_some = position < replay->images_end &&
                          effect_changes_data(record->effect.kind) &&
                          !effect_is_of_definition(record->effect.kind);
        status = is_in_some ? apply_to_slots(replay, record, position)
                            : effect_replay_to_store(replay->store, record);
    } else if (!store_owns(replay->store, record->slot) ||
               is_in_image(replay, record->slot, position)) {
        return EFFECT_REPLAY_DONE;
    } else {
        if (UNLIKELY(replay->prepare != NULL)) {
            replay->prepare(replay->prepare_context, record);
        }
        status = UNLIKELY(record->effect.kind == EFFECT_VALUE_RESTORE) && replay->decoded != NULL
                     ? apply_decoded(replay, *record)
                     : effect_replay_to_store(replay->store, record);
    }
    if (status == EFFECT_REPLAY_DONE && replay->applied != NULL) {
        replay->applied(replay->applied_context, record);
    }
    return status;
}

/* The replays that a frame goes to: one, or with `owners` one for each store. */
struct targets {
    struct replay *const *replays;
    uint32_t count;
    const uint8_t *owners;
};

static struct replay *target_of(struct targets targets, uint16_t slot) {
    return targets.replays[targets.owners == NULL || slot >= SLOTS ? 0 : targets.owners[slot]];
}

/* What the next effects will touch, if it is there: their slots' tables. */
static uint32_t look_at_effects(struct targets targets, struct span content,
                                struct table_prospect *prospects) {
    struct effect_record record;
    uint32_t count = 0;
    for (int i = 0; i < LOOK_AHEAD_EFFECTS; i++) {
        if (effect_read(&content, &record) != EFFECT_READ_DONE) {
            break;
        }
        const struct replay *replay = target_of(targets, record.slot);
        if (record.slot == EFFECT_NODE_SLOT || !store_owns(replay->store, record.slot) ||
            record.database >= replay->store->database_count) {
            continue;
        }
        const struct table *table = store_table(replay->store, record.database, record.slot);
        if (table != NULL) {
            __builtin_prefetch(table);
            prospects[count++] = (struct table_prospect){
                .table = table,
                .hash = store_hash(replay->store, record.key),
            };
        }
    }
    return count;
}

static void look_ahead(struct targets targets, struct span content) {
    struct table_prospect prospects[LOOK_AHEAD_EFFECTS];
    table_prefetch(prospects, look_at_effects(targets, content, prospects), LOOK_AHEAD_ENTRY_BYTES);
}

/* Applies each effect of the content to the replay of its slot. An effect of node scope goes to
 * all replays. */
static bool apply_frame(struct targets targets, uint64_t position, struct span content,
                        struct buffer *report) {
    const char *start = content.bytes;
    const char *at = start;
    const char *found = "an invalid log record";
    struct effect_record record;
    enum effect_read_status status;
    look_ahead(targets, content);
    for (uint32_t i = 1; (status = effect_read(&content, &record)) == EFFECT_READ_DONE; i++) {
        struct replay *replay = target_of(targets, record.slot);
        enum effect_replay_status replayed = apply(replay, &record, position);
        const uint32_t stores = record.slot == EFFECT_NODE_SLOT ? targets.count : 1;
        for (uint32_t j = 1; j < stores && replayed == EFFECT_REPLAY_DONE; j++) {
            replayed = apply(targets.replays[j], &record, position);
        }
        if (replayed != EFFECT_REPLAY_DONE) {
            found = effect_replay_reason(replayed);
            break;
        }
        replay->effects++;
        at = content.bytes;
        if (i % LOOK_AHEAD_EFFECTS == 0) {
            look_ahead(targets, content);
        }
    }
    if (status == EFFECT_READ_END) {
        return true;
    }
    buffer_format(report, "cannot replay the record batch at WAL offset %llu, byte %zu: %s",
                  (unsigned long long)position, (size_t)(at - start), found);
    return false;
}

bool replay_frame(struct replay *replay, uint64_t position, struct span content,
                  struct buffer *report) {
    return apply_frame((struct targets){.replays = &replay, .count = 1}, position, content, report);
}

bool replay_frame_to_stores(struct replay *const *replays, uint32_t count, const uint8_t *owners,
                            uint64_t position, struct span content, struct buffer *report) {
    return apply_frame((struct targets){replays, count, owners}, position, content, report);
}
