#include "core/transactions/participation.h"

#include "base/bytes.h"

#include <limits.h>
#include <stdlib.h>

/* The remaining bits keep the counter of holders from wrapping around to 0. */
#define FIRST_HOLDER_BITS 48

/* A running step. */
struct stepping {
    struct participation *self;
    const struct participation_input *input;
};

/* ---- slots and records ---- */

static size_t slots_count(const struct participation *self) {
    return self->slots.length / sizeof(uint16_t);
}

static uint16_t slot_at(const struct participation *self, size_t index) {
    ASSERT(index < slots_count(self));
    return bytes_load_u16(self->slots.bytes + index * sizeof(uint16_t));
}

/* Returns the shard's epoch in this node's topology, or 0 if the shard is unknown. */
static uint64_t epoch_of(const struct participation_input *input, const void *shard) {
    return input->topology.epoch_of(input->topology.context, shard);
}

/* Writes the transaction's decision, or deletes it if the value is NULL. */
static void change_decision(const struct participation_input *input, const struct promise_id *id,
                            const struct span *value) {
    char name[PROMISE_NAME_BYTES];
    input->host->change_record(input->host_context, id->slot,
                               promise_name(RECORD_DECISION, id, name), value);
}

static bool has_decision(const struct participation_input *input, const struct promise_id *id) {
    char name[PROMISE_NAME_BYTES];
    struct span value;
    return input->host->find_record(input->host_context, id->slot,
                                    promise_name(RECORD_DECISION, id, name), &value);
}

/* Writes or deletes the part's record in the slot with this index. */
static void change_part(const struct stepping *step, const struct promise_id *id, size_t index,
                        const struct span *value) {
    char name[PROMISE_NAME_BYTES];
    const enum record_kind kind = index == 0 ? RECORD_PART : RECORD_PIN;
    step->input->host->change_record(step->input->host_context, slot_at(step->self, index),
                                     promise_name(kind, id, name), value);
}

/* ---- slot locks ---- */

uint64_t participation_first_holder(uint64_t random) {
    return random & ((UINT64_C(1) << FIRST_HOLDER_BITS) - 1);
}

/* Unlocks the slot, unless it has another holder by now. */
static void unlock_slot(struct pins *pins, uint16_t slot, uint_least64_t holder) {
    ASSERT(slot < SLOTS);
    atomic_compare_exchange_strong(&pins->holders[slot], &holder, 0);
}

/* Locks a slot, and adds it to the tunnel's slots once. */
static void lock_slot(void *context, uint16_t slot) {
    const struct stepping *step = context;
    struct participation *self = step->self;
    ASSERT(slot < SLOTS);
    const uint64_t before = atomic_exchange(&step->input->pins->holders[slot], self->holder);
    ASSERT(before == 0 || before == self->holder);
    if (before == 0) {
        bytes_store_u16(buffer_reserve(&self->slots, sizeof(slot)), slot);
        buffer_commit(&self->slots, sizeof(slot));
    }
}

/* Whether every lock that PIN took is still held, and in the same tenure. */
static bool holds_locks(const struct stepping *step) {
    const struct participation *self = step->self;
    bool holds_all =
        self->state == PARTICIPATION_LOCKED && tenure_equal(&self->pin_tenure, &self->tenure);
    for (size_t i = 0; holds_all && i < slots_count(self); i++) {
        holds_all = atomic_load(&step->input->pins->holders[slot_at(self, i)]) == self->holder;
    }
    return holds_all;
}

bool participation_has_expired(const struct participation *participation,
                               struct participation_wait wait) {
    /* A prepared part stays locked until the deciding shard answers in any case. Other locks get
     * the grace only after a late step has shown that waiting helps. */
    const bool has_grace = participation->state == PARTICIPATION_PREPARED || wait.has_slow_shards;
    const int64_t timeout_ms = wait.timeout_ms + (has_grace ? wait.grace_ms : 0);
    /* The coordinator is not at fault while the shard is slow to keep a record. */
    return participation->state != PARTICIPATION_IDLE && !participation->is_keeping &&
           (wait.has_silent_coordinator || wait.idle_ms > timeout_ms);
}

enum participation_state participation_release(struct participation *participation,
                                               struct pins *pins) {
    const enum participation_state before = participation->state;
    if (before == PARTICIPATION_IDLE) {
        return before;
    }
    ASSERT(participation->holder != 0);
    for (size_t i = 0; i < slots_count(participation); i++) {
        unlock_slot(pins, slot_at(participation, i), participation->holder);
    }
    if (before == PARTICIPATION_PREPARED) {
        atomic_fetch_sub(&pins->attended_parts, 1);
    }
    if (participation->reserves_shard) {
        atomic_fetch_sub(&pins->reservations, 1);
    }
    const unsigned count = atomic_fetch_sub(&pins->count, 1);
    ASSERT(count > 0);
    participation->holder = 0;
    participation->state = PARTICIPATION_IDLE;
    return before;
}

void participation_free(struct participation *participation) {
    ASSERT(participation->state == PARTICIPATION_IDLE);
    buffer_free(&participation->slots);
}

/* ---- a coordinator's steps ---- */

static bool step_read(struct stepping *step) {
    step->input->host->read_queue(step->input->host_context);
    return true;
}

static bool step_check(struct stepping *step) {
    return step->input->host->watches(step->input->host_context) == WATCHES_UNCHANGED;
}

static int compare_slots(const void *one, const void *other) {
    return (int)bytes_load_u16(one) - (int)bytes_load_u16(other);
}

/* Locks the slots of the queue and of the watched keys. Answers with the id that the transaction
 * has if this shard decides it, and with the number of slots. */
static bool step_pin(struct stepping *step) {
    struct participation *self = step->self;
    const struct participation_input *input = step->input;
    if (self->state != PARTICIPATION_IDLE || input->has_silent_coordinator ||
        input->host->watches(input->host_context) == WATCHES_CHANGED) {
        return false;
    }
    if (input->reserves_shard ? pins_any(input->pins) : pins_is_reserved(input->pins)) {
        return false;
    }
    self->reserves_shard = input->reserves_shard;
    if (self->reserves_shard) {
        atomic_fetch_add(&input->pins->reservations, 1);
    }
    buffer_clear(&self->slots);
    self->state = PARTICIPATION_LOCKED;
    self->holder = atomic_fetch_add(input->last_holder, 1) + 1;
    self->pin_tenure = self->tenure;
    self->time_ms = input->now_ms;
    atomic_fetch_add(&input->pins->count, 1);
    input->host->each_slot(input->host_context, lock_slot, step);
    if (slots_count(self) == 0) {
        return false;
    }
    qsort(self->slots.bytes, slots_count(self), sizeof(uint16_t), compare_slots);
    struct promise_id id = {
        .epoch = input->epoch, .holder = self->holder, .slot = slot_at(self, 0)};
    memcpy(id.shard, input->shard, PROMISE_SHARD_BYTES);
    char *answer = buffer_reserve(input->answer, STEP_PIN_BYTES);
    promise_id_write(&id, answer);
    bytes_store_u16(answer + PROMISE_ID_BYTES, (uint16_t)slots_count(self));
    buffer_commit(input->answer, STEP_PIN_BYTES);
    return true;
}

static bool step_run(struct stepping *step) {
    step->input->host->run_queue(step->input->host_context);
    return true;
}

/* Logs the part: its commands in the first slot, and a locking record in each other slot. Refused
 * while this node and the deciding shard disagree about that shard's epoch (invariant 3). */
static bool step_prepare(struct stepping *step) {
    struct participation *self = step->self;
    const struct participation_input *input = step->input;
    struct promise_id id;
    if (!promise_id_read(input->first, &id) || epoch_of(input, id.shard) != id.epoch) {
        return false;
    }
    ASSERT_IN_TESTS(promise_slots_are_valid(buffer_span(&self->slots)));
    struct buffer part = BUFFER_EMPTY;
    promise_part_write(&(struct promise_part){.time_ms = self->time_ms,
                                              .database = input->database,
                                              .slots = buffer_span(&self->slots)},
                       &part);
    input->host->append_queue(input->host_context, &part);
    if (self->reserves_shard) {
        buffer_append_string(&part, RECORD_RESERVES);
    }
    atomic_fetch_add(&input->pins->attended_parts, 1);
    for (size_t i = 0; i < slots_count(self); i++) {
        const struct span value = i == 0 ? buffer_span(&part) : span_of("", 0);
        change_part(step, &id, i, &value);
    }
    buffer_free(&part);
    self->state = PARTICIPATION_PREPARED;
    return true;
}

/* Whether the bytes are ids of shards in this node's topology. The resolver assumes that any other
 * shard has left, and would delete a decision that a new shard still needs. */
static bool knows_shards(const struct participation_input *input, struct span ids) {
    bool knows_all = ids.length % PROMISE_SHARD_BYTES == 0;
    for (size_t at = 0; knows_all && at < ids.length; at += PROMISE_SHARD_BYTES) {
        knows_all = epoch_of(input, ids.bytes + at) != 0;
    }
    return knows_all;
}

/* Logs the decision to commit, and runs the queue. The locks stay until the decision is kept. */
static bool step_decide(struct stepping *step) {
    struct participation *self = step->self;
    const struct participation_input *input = step->input;
    struct promise_id id;
    if (!promise_id_read(input->first, &id) || id.holder != self->holder ||
        id.slot != slot_at(self, 0) || !knows_shards(input, input->second)) {
        return false;
    }
    struct buffer decision = BUFFER_EMPTY;
    promise_decision_write(
        &(struct promise_decision){.time_ms = input->now_ms, .shards = input->second}, &decision);
    const struct span value = buffer_span(&decision);
    change_decision(input, &id, &value);
    buffer_free(&decision);
    input->host->run_queue(input->host_context);
    self->state = PARTICIPATION_DECIDED;
    return true;
}

/* Finds the part that COMMIT or ABORT names, and adopts its slots and time. A resolver names the
 * record's slot, and a coordinator does not. Returns false if the part has ended already. */
static bool adopt_part(const struct stepping *step, const struct promise_id *id) {
    struct participation *self = step->self;
    const struct participation_input *input = step->input;
    const bool is_named = input->second.length != 0;
    const struct span slots = is_named ? input->second : buffer_span(&self->slots);
    if (!promise_slots_are_valid(slots) || (is_named && self->state != PARTICIPATION_IDLE)) {
        return false;
    }
    char name[PROMISE_NAME_BYTES];
    struct span value;
    struct promise_part part;
    if (!input->host->find_record(input->host_context, bytes_load_u16(slots.bytes),
                                  promise_name(RECORD_PART, id, name), &value) ||
        !promise_part_read(value, &part) || (!is_named && !span_equal(part.slots, slots))) {
        return false;
    }
    buffer_clear(&self->slots);
    buffer_append_span(&self->slots, part.slots);
    self->time_ms = part.time_ms;
    return true;
}

/* Deletes the records of a prepared part. COMMIT runs the queue first, and ABORT does not. */
static bool step_end_part(struct stepping *step) {
    struct participation *self = step->self;
    const struct participation_input *input = step->input;
    struct promise_id id;
    if (!promise_id_read(input->first, &id) || !adopt_part(step, &id)) {
        return false;
    }
    if (input->step == STEP_COMMIT) {
        input->host->run_queue(input->host_context);
    }
    for (size_t i = slots_count(self); i-- > 0;) {
        change_part(step, &id, i, NULL);
    }
    if (self->state == PARTICIPATION_PREPARED) {
        self->state = PARTICIPATION_LOCKED; /* Nothing is left for the resolver. */
        atomic_fetch_sub(&input->pins->attended_parts, 1);
    }
    return true;
}

/* ---- a resolver's steps ---- */

static bool is_kind(const struct record *record, enum record_kind kind) {
    return record->name.length == PROMISE_NAME_BYTES && record->name.bytes[0] == (char)kind;
}

/* Appends the entry of a decision, or of a part that no tunnel holds. */
static void list_record(void *context, const struct record *record) {
    const struct participation_input *input = ((const struct stepping *)context)->input;
    const bool is_held = atomic_load(&input->pins->holders[record->slot]) != 0;
    if (is_kind(record, RECORD_DECISION) || (is_kind(record, RECORD_PART) && !is_held)) {
        char *entry = buffer_reserve(input->answer, STEP_ENTRY_BYTES);
        memcpy(entry, record->name.bytes, PROMISE_NAME_BYTES);
        bytes_store_u16(entry + PROMISE_NAME_BYTES, record->slot);
        bytes_store_u64(entry + PROMISE_NAME_BYTES + sizeof(uint16_t), record->value.length);
        buffer_commit(input->answer, STEP_ENTRY_BYTES);
        buffer_append_span(input->answer, record->value);
    }
}

static bool step_list(struct stepping *step) {
    step->input->host->each_record(step->input->host_context, list_record, step);
    return true;
}

int64_t participation_withhold_until(int64_t until_ms, int64_t now_ms) {
    const bool is_too_soon = until_ms != 0 && now_ms < until_ms + PARTICIPATION_WITHHOLD_MS;
    return is_too_soon ? until_ms : now_ms + PARTICIPATION_WITHHOLD_MS;
}

/* Returns the outcome of a transaction that this shard decides. A transaction without a decision
 * loses a lock here, so it can never get one. A resolver that gets no verdict asks again.
 *
 * An epoch above the shard's own either belongs to a successor that this node has not heard of, or
 * dates from before the epochs were renumbered. `is_confirmed` rules out the successor. */
static enum verdict give_verdict(const struct participation_input *input, struct span bytes,
                                 bool is_confirmed) {
    struct promise_id id;
    if (!promise_id_read(bytes, &id) || memcmp(id.shard, input->shard, PROMISE_SHARD_BYTES) != 0) {
        return VERDICT_NONE;
    }
    if (id.epoch > input->epoch && !is_confirmed) {
        return VERDICT_NONE;
    }
    if (has_decision(input, &id)) {
        return input->withholds_commits ? VERDICT_NONE : VERDICT_COMMIT;
    }
    unlock_slot(input->pins, id.slot, id.holder);
    return VERDICT_ABORT;
}

static void append_part_id(void *answer, const struct record *record) {
    if (is_kind(record, RECORD_PART)) {
        buffer_append(answer, record->name.bytes + 1, PROMISE_ID_BYTES);
    }
}

/* Answers another shard's resolver with a verdict for each id, and with the ids of this shard's
 * parts. Refused if the question is meant for another shard.
 *
 * After the ids, the resolver names this shard's tenure in its own topology, which is no older than
 * the ids (invariant 3). */
static bool step_ask(struct stepping *step) {
    const struct participation_input *input = step->input;
    if (!span_equal(input->second, span_of((const char *)input->shard, PROMISE_SHARD_BYTES))) {
        return false;
    }
    const struct span ids = input->first;
    const size_t end = ids.length - ids.length % PROMISE_ID_BYTES;
    const bool is_confirmed =
        ids.length - end == STEP_TENURE_BYTES &&
        memcmp(ids.bytes + end, step->self->tenure.bytes, STEP_TENURE_BYTES) == 0;
    for (size_t at = 0; at < end; at += PROMISE_ID_BYTES) {
        const struct span id = span_of(ids.bytes + at, PROMISE_ID_BYTES);
        buffer_append_byte(input->answer, (char)give_verdict(input, id, is_confirmed));
    }
    input->host->each_record(input->host_context, append_part_id, input->answer);
    return true;
}

static bool step_forget(struct stepping *step) {
    const struct span ids = step->input->first;
    for (size_t at = 0; at + PROMISE_ID_BYTES <= ids.length; at += PROMISE_ID_BYTES) {
        struct promise_id id;
        if (promise_id_read(span_of(ids.bytes + at, PROMISE_ID_BYTES), &id) &&
            has_decision(step->input, &id)) {
            change_decision(step->input, &id, NULL);
        }
    }
    return true;
}

/* ---- all steps ---- */

static const struct step_row {
    bool (*run)(struct stepping *step); /* returns false to refuse the step */
    bool needs_locks;
    bool continues;
} steps[CHAR_MAX + 1] = {
    [STEP_READ] = {.run = step_read, .continues = true},
    [STEP_CHECK] = {.run = step_check},
    [STEP_PIN] = {.run = step_pin, .continues = true},
    [STEP_LOOK] = {.run = step_run, .needs_locks = true, .continues = true},
    [STEP_RUN] = {.run = step_run, .needs_locks = true},
    [STEP_PREPARE] = {.run = step_prepare, .needs_locks = true, .continues = true},
    [STEP_DECIDE] = {.run = step_decide, .needs_locks = true, .continues = true},
    [STEP_COMMIT] = {.run = step_end_part},
    [STEP_ABORT] = {.run = step_end_part},
    [STEP_LIST] = {.run = step_list},
    [STEP_ASK] = {.run = step_ask},
    [STEP_FORGET] = {.run = step_forget},
};

bool participation_knows_step(enum step step) {
    return (unsigned)step <= CHAR_MAX && steps[step].run != NULL;
}

enum participation_result participation_step(struct participation *participation,
                                             const struct participation_input *input) {
    ASSERT(participation_knows_step(input->step));
    ASSERT((participation->state == PARTICIPATION_IDLE) == (participation->holder == 0));
    const struct step_row *row = &steps[input->step];
    struct stepping step = {.self = participation, .input = input};
    participation->last_step = input->step;
    participation->tenure = tenure_of(input->topology.group, input->epoch);
    if (input->has_invalid_queue || (row->needs_locks && !holds_locks(&step)) || !row->run(&step)) {
        return PARTICIPATION_REFUSED;
    }
    return row->continues ? PARTICIPATION_CONTINUES : PARTICIPATION_ENDS;
}

/* ---- keeping ---- */

enum participation_durability participation_durability(const struct participation_wal *wal,
                                                       uint64_t position) {
    if (wal->at_heirs == UINT64_MAX && wal->has_disk && wal->synced < position) {
        return DURABILITY_NEEDS_SYNC;
    }
    const bool is_written = !wal->has_disk || wal->safe >= position;
    return is_written && wal->at_heirs >= position ? DURABILITY_KEPT : DURABILITY_PENDING;
}

enum participation_result participation_keep(struct participation *participation,
                                             const struct tenure *tenure, bool is_kept) {
    const bool is_primary = tenure != NULL && tenure_equal(tenure, &participation->tenure);
    participation->is_keeping = is_primary && !is_kept;
    if (!is_primary) {
        return PARTICIPATION_REFUSED;
    }
    /* No step follows DECIDE, so the transaction must end here even if its locks have expired. */
    const bool ends = is_kept && participation->last_step == STEP_DECIDE;
    return ends ? PARTICIPATION_ENDS : PARTICIPATION_CONTINUES;
}
