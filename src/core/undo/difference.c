/* For each database and slot, scans collect names bucket by bucket, and each name is settled:
 *
 *   compare -> ask -> copy the old value -> ask again -> write
 *
 * The live table is scanned first, for keys that the past lacks: their removal makes room. The
 * table of the past follows. A choice with names scans only these.
 */
#include "core/undo/difference.h"

#include "base/memory.h"
#include "core/store/cold/cold.h"
#include "core/store/hash/expiring_value.h"
#include "core/undo/key_comparison.h"
#include "core/undo/key_marks.h"
#include "core/undo/old_value.h"

/* Work beyond the bytes of names and values. */
#define BUCKET_WORK 16
#define LOOK_WORK 64
#define WRITE_WORK 128
#define MEMORY_SAMPLES 5
/* The memory that a smaller value takes only during its copy is not counted. */
#define LARGE_BYTES ((size_t)256 * 1024)
/* One fetch of cold values ends at so many bytes, or after so many names and buckets. */
#define FETCH_BYTES ((size_t)2 * 1024 * 1024)
#define FETCH_LOOKS 4096

enum scan { SCAN_LIVE, SCAN_PAST, SCAN_NAMES };
enum stage { STAGE_LOOK, STAGE_COMPARE, STAGE_ASK, STAGE_COPY, STAGE_WRITE };

/* A name to settle. */
struct name {
    const struct entry *entry; /* that was scanned. A live one is good only during the scan */
    const struct entry *past;  /* or NULL */
    uint64_t hash;
    size_t offset; /* in difference.live_names */
    size_t length;
};

struct difference {
    struct difference_plan plan;
    uint32_t slot_first; /* of both stores */
    uint32_t slot_end;

    uint32_t database;
    uint32_t slot;
    bool is_inside; /* of the slot */
    enum scan scan;
    uint64_t position; /* where the scan goes on */
    bool is_scanned;

    struct buffer names; /* struct name: of the last bucket */
    struct buffer live_names;
    size_t name_index;
    uint64_t same_count;

    /* Of that name. */
    enum stage stage;
    enum difference_kind kind;
    struct place live;
    const struct entry *past; /* NULL: the key is to be gone */
    struct key_comparison comparison;
    struct old_value value;

    /* Of the step that runs. */
    struct call *call;
    int64_t work_left;
};

/* ---- cold values ---- */

/* A look at the names that the scans will come to next. */
struct preview {
    const struct difference *difference;
    uint32_t slot;
    struct buffer records;
    size_t value_bytes;
    size_t looks;
};

/* The store's entry with this name, or NULL. */
static const struct entry *preview_find(const struct preview *preview, const struct store *store,
                                        struct span key) {
    const struct table_cell *cell = store_find(
        store, preview->difference->database, (uint16_t)preview->slot, store_hash(store, key), key);
    return cell == NULL ? NULL : table_cell_element(*cell);
}

/* Lists the record that the comparison of this key will need, if any. */
static void preview_key(struct preview *preview, struct span key) {
    const struct difference_plan *plan = &preview->difference->plan;
    const struct entry *live = preview_find(preview, plan->store, key);
    const struct entry *past = preview_find(preview, plan->part->store, key);
    preview->looks++;
    if (live != NULL && past != NULL && preview->value_bytes < FETCH_BYTES &&
        key_comparison_reads(past, live)) {
        const struct cold_record record = cold_record_of(plan->store, live);
        buffer_append(&preview->records, &record, sizeof(record));
        preview->value_bytes += record.length;
    }
}

static void preview_visit(void *entry, void *preview) {
    preview_key(preview, entry_key(entry));
}

static struct name *names_of(const struct difference *difference, size_t *count) {
    *count = difference->names.length / sizeof(struct name);
    return (struct name *)(void *)difference->names.bytes;
}

/* Has the cold values of the current name and of the following ones read together. */
static void fetch(const struct difference *difference) {
    const struct difference_plan *plan = &difference->plan;
    struct preview preview = {.difference = difference, .slot = difference->slot};
    size_t count;
    const struct name *names = names_of(difference, &count);
    ASSERT(difference->scan != SCAN_LIVE);
    for (size_t i = difference->name_index; i < count; i++) {
        preview_key(&preview, entry_key(names[i].entry));
    }
    uint64_t position = difference->position;
    while (preview.value_bytes < FETCH_BYTES && preview.looks++ < FETCH_LOOKS &&
           (position != 0 || ++preview.slot < difference->slot_end)) {
        const struct table *table =
            difference->scan == SCAN_NAMES
                ? store_table(plan->choice->names, 0, (uint16_t)preview.slot)
                : store_table(plan->part->store, difference->database, (uint16_t)preview.slot);
        position = table == NULL ? 0 : table_scan(table, position, preview_visit, &preview);
    }
    plan->caller.fetch(plan->caller.context, (const void *)preview.records.bytes,
                       preview.records.length / sizeof(struct cold_record));
    buffer_free(&preview.records);
}

/* Gives the comparison the live key's cold value, if it needs one. False: a fetch has begun. */
static bool provide_value(struct difference *difference) {
    const struct difference_caller *caller = &difference->plan.caller;
    const struct entry *live = place_entry(&difference->live);
    if (live == NULL || caller->fetch == NULL || !key_comparison_reads(difference->past, live)) {
        return true;
    }
    const struct cold_record record = cold_record_of(difference->plan.store, live);
    difference->comparison.cold_value = caller->fetched(caller->context, &record);
    if (difference->comparison.cold_value == NULL) {
        fetch(difference);
    }
    return difference->comparison.cold_value != NULL;
}

/* ---- one name ---- */

static bool has_expired(const struct entry *entry, int64_t time_ms) {
    return (entry_has(entry, ENTRY_FLAG_EXPIRY) && entry_expiry(entry) <= time_ms) ||
           (entry_is_expiring_hash(entry) && expiring_value_is_past(entry, time_ms));
}

/* The live key as a client would find it, or NULL. */
static const struct entry *live_entry(struct difference *difference) {
    const struct entry *entry = place_entry(&difference->live);
    return entry == NULL || has_expired(entry, difference->call->now_ms) ? NULL : entry;
}

static void tell(const struct difference *difference, enum difference_kind kind) {
    const struct difference_caller *caller = &difference->plan.caller;
    if (caller->found != NULL) {
        caller->found(caller->context, kind, difference->database, difference->live.key);
    }
}

/* Frees what the stage holds, and goes on to the next name. */
static void leave_name(struct difference *difference) {
    if (difference->stage == STAGE_COMPARE) {
        key_comparison_end(&difference->comparison, &difference->live);
    } else if (difference->stage >= STAGE_COPY && difference->past != NULL) {
        old_value_end(&difference->value, &difference->live);
    }
    difference->stage = STAGE_LOOK;
    difference->name_index++;
}

/* Leaves the key as it is if a client has written it after the damage, and returns true then. A key
 * that was deleted in a move and is still there was deleted by MIGRATE. */
static bool keep_if_newer(struct difference *difference) {
    const struct difference_caller *caller = &difference->plan.caller;
    const unsigned marks =
        caller->marks == NULL ? 0 : caller->marks(caller->context, &difference->live);
    const bool is_deleted =
        (marks & KEY_MARK_DELETED_IN_MOVE) != 0 && place_entry(&difference->live) == NULL;
    if ((marks & KEY_MARK_NEWER) == 0 && !is_deleted) {
        return false;
    }
    const bool is_lost = (marks & KEY_MARK_DAMAGED) != 0 && difference->past != NULL;
    tell(difference, is_lost ? DIFFERENCE_LOST : DIFFERENCE_KEPT);
    leave_name(difference);
    return true;
}

/* Schedules the write of a key that differs from its past. UNDO DIFF only reports the key. */
static void found_difference(struct difference *difference, enum difference_kind kind) {
    difference->kind = kind;
    difference->stage = STAGE_ASK;
    if (!difference->plan.writes && !keep_if_newer(difference)) {
        tell(difference, kind);
        leave_name(difference);
    }
}

/* Finds the live key of a name, and decides whether there are two values to compare. */
static void look(struct difference *difference, const struct name *name) {
    difference->live = (struct place){
        .store = difference->plan.store,
        .key = difference->scan == SCAN_LIVE
                   ? span_of(difference->live_names.bytes + name->offset, name->length)
                   : entry_key(name->entry),
        .hash = name->hash,
        .database = difference->database,
        .slot = (uint16_t)difference->slot,
    };
    place_find(&difference->live);
    difference->work_left -= LOOK_WORK;
    const int64_t now_ms = difference->call->now_ms;
    const bool is_expired = name->past != NULL && has_expired(name->past, now_ms);
    const bool is_live = live_entry(difference) != NULL;
    const bool was_live =
        name->past != NULL && !has_expired(name->past, difference->plan.moment_ms);
    const struct difference_caller *caller = &difference->plan.caller;
    if (difference->scan == SCAN_NAMES && (is_live || was_live) && caller->name_exists != NULL) {
        caller->name_exists(caller->context, name->entry);
    }
    difference->past = is_expired ? NULL : name->past;
    if (difference->past != NULL && is_live) {
        key_comparison_begin(&difference->comparison, difference->past, now_ms);
        difference->stage = STAGE_COMPARE;
    } else if (difference->past != NULL || is_live) {
        found_difference(difference, is_live ? DIFFERENCE_ADDED : DIFFERENCE_MISSING);
    } else {
        if (was_live) {
            tell(difference, DIFFERENCE_EXPIRED);
        }
        leave_name(difference);
    }
}

static void compare(struct difference *difference) {
    const bool is_live = live_entry(difference) != NULL;
    const enum key_comparison_answer answer =
        is_live ? key_comparison_step(&difference->comparison, &difference->live,
                                      &difference->work_left)
                : KEY_DIFFERS;
    if (answer == KEY_IS_SAME) {
        difference->same_count++;
        leave_name(difference);
    } else if (answer == KEY_DIFFERS) {
        key_comparison_end(&difference->comparison, &difference->live);
        found_difference(difference, is_live ? DIFFERENCE_CHANGED : DIFFERENCE_MISSING);
    }
}

/* Returns the memory that must be free below maxmemory before the key is written. */
static size_t growth_bytes(struct difference *difference) {
    if (difference->past == NULL || difference->plan.store->options->maxmemory == 0) {
        return 0;
    }
    const struct entry *live = place_entry(&difference->live);
    const size_t before =
        live == NULL ? 0 : value_memory_bytes(difference->plan.store, live, MEMORY_SAMPLES);
    const size_t after =
        value_memory_bytes(difference->plan.part->store, difference->past, MEMORY_SAMPLES);
    if (after >= LARGE_BYTES) {
        /* The live value stays until its successor is whole, and a collection has a payload. */
        return value_type_of(difference->past) == VALUE_STRING
                   ? after
                   : after + old_value_payload_bytes_max(difference->plan.store, after);
    }
    return after > before ? after - before : 0;
}

static enum difference_permit ask(struct difference *difference, size_t growth) {
    const struct difference_caller *caller = &difference->plan.caller;
    const struct difference_write write = {.database = difference->database,
                                           .slot = difference->live.slot,
                                           .key = difference->live.key,
                                           .value = difference->past,
                                           .growth_bytes = growth};
    return caller->write == NULL ? DIFFERENCE_GO : caller->write(caller->context, &write);
}

static void leave_for_room(struct difference *difference) {
    tell(difference, DIFFERENCE_NO_ROOM);
    leave_name(difference);
}

/* A key that has expired is removed first, with its event, as by any command. */
static void write_key(struct difference *difference) {
    struct call *call = difference->call;
    struct place *live = &difference->live;
    call->database = live->database;
    if (place_entry(live) != NULL && live_entry(difference) == NULL) {
        call_place(call, live->key, live);
    }
    if (difference->past != NULL) {
        old_value_put(&difference->value, call, live);
        difference->work_left -= (int64_t)entry_bytes(difference->past);
    } else if (place_entry(live) != NULL) {
        call_emit(call, live, &(struct effect){.kind = EFFECT_KEY_DELETE, .event = EVENT_DEL_ID});
    }
    difference->work_left -= WRITE_WORK;
    tell(difference, difference->kind);
    leave_name(difference);
}

static void copy_value(struct difference *difference) {
    old_value_step(&difference->value, &difference->live, &difference->work_left);
    if (difference->value.stage == OLD_VALUE_READY) {
        difference->stage = STAGE_WRITE;
    } else if (difference->value.stage == OLD_VALUE_NO_MEMORY) {
        leave_for_room(difference);
    }
}

/* Writes at once if the old value needs no copy. False: the write must wait. */
static bool begin_write(struct difference *difference) {
    if (keep_if_newer(difference)) {
        return true;
    }
    const bool is_first = difference->stage == STAGE_ASK;
    const enum difference_permit permit = ask(difference, is_first ? growth_bytes(difference) : 0);
    if (permit == DIFFERENCE_REFUSE) {
        leave_for_room(difference);
    }
    if (permit != DIFFERENCE_GO) {
        return permit != DIFFERENCE_WAIT;
    }
    if (is_first && difference->past != NULL) {
        old_value_begin(&difference->value, difference->past);
        difference->stage = STAGE_COPY;
    }
    if (difference->past == NULL || difference->value.stage == OLD_VALUE_READY) {
        write_key(difference);
    }
    return true;
}

/* Takes the name one stage further. False: it must wait. */
static bool settle(struct difference *difference, const struct name *name) {
    switch (difference->stage) {
    case STAGE_LOOK:
        look(difference, name);
        return true;
    case STAGE_COMPARE:
        if (!provide_value(difference)) {
            return false;
        }
        compare(difference);
        return true;
    case STAGE_COPY:
        copy_value(difference);
        return true;
    default:
        return begin_write(difference);
    }
}

/* ---- scans ---- */

static void collect(void *element, void *context) {
    __builtin_prefetch(element);
    buffer_append(context, &(struct name){.entry = element}, sizeof(struct name));
}

/* Completes a name that was collected. False: this scan has nothing to settle for it. */
static bool take_name(struct difference *difference, struct name *name) {
    const struct past_part *part = difference->plan.part;
    const uint16_t slot = (uint16_t)difference->slot;
    const struct span key = entry_key(name->entry);
    name->hash = store_hash(difference->plan.store, key);
    difference->work_left -= LOOK_WORK + (int64_t)key.length;
    /* A table that has shrunk shows keys of earlier positions again. */
    if ((difference->scan != SCAN_PAST && table_scan_position(name->hash) < difference->position) ||
        !past_part_covers(part, slot, key, name->hash)) {
        return false;
    }
    if (difference->scan == SCAN_PAST) {
        name->past = name->entry;
        return true;
    }
    const struct table_cell *cell =
        store_find(part->store, difference->database, slot, store_hash(part->store, key), key);
    name->past = cell == NULL ? NULL : table_cell_element(*cell);
    if (difference->scan == SCAN_LIVE && cell == NULL) {
        name->offset = difference->live_names.length;
        name->length = key.length;
        buffer_append_span(&difference->live_names, key);
        buffer_append_byte(&difference->live_names, '\0'); /* An empty name has an address, too. */
    }
    return difference->scan == SCAN_NAMES || cell == NULL;
}

static const struct table *scanned_table(const struct difference *difference) {
    const struct difference_plan *plan = &difference->plan;
    const uint16_t slot = (uint16_t)difference->slot;
    if (difference->scan == SCAN_NAMES) {
        return store_table(plan->choice->names, 0, slot);
    }
    return store_table(difference->scan == SCAN_LIVE ? plan->store : plan->part->store,
                       difference->database, slot);
}

static void scan_bucket(struct difference *difference) {
    const struct table *table = scanned_table(difference);
    const uint64_t end = difference->scan == SCAN_PAST ? 0 : difference->plan.part->scan_end;
    buffer_clear(&difference->names);
    buffer_clear(&difference->live_names);
    difference->name_index = 0;
    difference->work_left -= BUCKET_WORK;
    const uint64_t next =
        table == NULL ? 0 : table_scan(table, difference->position, collect, &difference->names);
    size_t count;
    size_t taken = 0;
    struct name *names = names_of(difference, &count);
    for (size_t i = 0; i < count; i++) {
        if (take_name(difference, &names[i])) {
            names[taken++] = names[i];
        }
    }
    difference->names.length = taken * sizeof(*names);
    difference->position = next;
    difference->is_scanned = next == 0 || (end != 0 && next >= end);
}

/* The part's own table is scanned as a whole: its store may have another secret. */
static void begin_scan(struct difference *difference, enum scan scan) {
    difference->scan = scan;
    difference->position = scan == SCAN_PAST ? 0 : difference->plan.part->scan_first;
    difference->is_scanned = false;
}

/* ---- slots ---- */

static void leave_slot(struct difference *difference) {
    if (difference->stage != STAGE_LOOK) {
        leave_name(difference);
    }
    buffer_clear(&difference->names);
    difference->is_inside = false;
    difference->slot++;
}

static bool has_chosen_keys(const struct difference *difference, uint32_t database) {
    const struct difference_plan *plan = &difference->plan;
    return key_choice_has_database(plan->choice, database) &&
           (store_keys(plan->store, database) > 0 || store_keys(plan->part->store, database) > 0);
}

/* Goes to the next chosen slot, in this database or a later one. False: there is none. */
static bool find_slot(struct difference *difference) {
    const struct difference_plan *plan = &difference->plan;
    for (; difference->database < plan->store->database_count; difference->database++) {
        if (has_chosen_keys(difference, difference->database)) {
            difference->slot = slot_set_next(&plan->choice->slots, difference->slot);
            while (
                difference->slot < difference->slot_end &&
                !key_choice_owns(plan->choice, difference->database, (uint16_t)difference->slot)) {
                difference->slot = slot_set_next(&plan->choice->slots, difference->slot + 1);
            }
            if (difference->slot < difference->slot_end) {
                difference->is_inside = true;
                begin_scan(difference, plan->choice->names != NULL ? SCAN_NAMES : SCAN_LIVE);
                return true;
            }
        }
        difference->slot = difference->slot_first;
    }
    return false;
}

/* Works until the slot is done or the step is. False: a name must wait. */
static bool work_on_slot(struct difference *difference) {
    while (difference->is_inside && difference->work_left > 0) {
        size_t count;
        const struct name *names = names_of(difference, &count);
        if (difference->name_index < count) {
            if (!settle(difference, &names[difference->name_index])) {
                return false;
            }
        } else if (!difference->is_scanned) {
            scan_bucket(difference);
        } else if (difference->scan == SCAN_LIVE) {
            begin_scan(difference, SCAN_PAST);
        } else {
            leave_slot(difference);
        }
    }
    return true;
}

enum difference_status difference_step(struct difference *difference, struct call *call) {
    const struct difference_plan *plan = &difference->plan;
    difference->call = call;
    difference->work_left =
        (int64_t)(plan->step_work != 0 ? plan->step_work : DIFFERENCE_STEP_WORK);
    if (difference->stage != STAGE_LOOK) {
        place_find(&difference->live);
    }
    while (difference->work_left > 0) {
        if (!difference->is_inside && !find_slot(difference)) {
            return DIFFERENCE_DONE;
        }
        const enum difference_permit permit =
            plan->caller.enter == NULL
                ? DIFFERENCE_GO
                : plan->caller.enter(plan->caller.context,
                                     key_choice_owning_slot(plan->choice, difference->database,
                                                            (uint16_t)difference->slot));
        if (permit == DIFFERENCE_REFUSE) {
            leave_slot(difference);
        } else if (permit == DIFFERENCE_WAIT || !work_on_slot(difference)) {
            return DIFFERENCE_WAITS;
        }
    }
    return DIFFERENCE_GOES_ON;
}

/* ---- lifecycle ---- */

struct difference *difference_new(const struct difference_plan *plan) {
    const struct store *live = plan->store;
    const struct store *past = plan->part->store;
    ASSERT(live->database_count == past->database_count);
    const uint32_t live_end = live->slot_first + live->slot_count;
    const uint32_t past_end = past->slot_first + past->slot_count;
    struct difference *difference = memory_alloc_zeroed(sizeof(*difference));
    difference->plan = *plan;
    difference->slot_first =
        live->slot_first > past->slot_first ? live->slot_first : past->slot_first;
    difference->slot_end = live_end < past_end ? live_end : past_end;
    difference->slot = difference->slot_first;
    return difference;
}

uint64_t difference_same_count(const struct difference *difference) {
    return difference->same_count;
}

void difference_free(struct difference *difference) {
    leave_slot(difference);
    old_value_free(&difference->value);
    buffer_free(&difference->names);
    buffer_free(&difference->live_names);
    memory_free(difference);
}
