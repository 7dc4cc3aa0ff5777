#include "core/commands/long_read/long_read.h"

#include "base/memory.h"
#include "core/commands/long_read/read_part.h"
#include "core/store/slot_memory.h"

struct long_read {
    const struct read_limits *limits;
    struct read_waker waker;
    struct read_part *first;
    struct read_part *last;
    struct buffer frame; /* the command's reply without the output of the parts */
    size_t expected_bytes;
    size_t frame_at; /* where it began in the text of the command's reply */

    atomic_uint references; /* the caller's, and one for each open part */
    atomic_uint open_parts;
    atomic_size_t bytes;
    atomic_int_least64_t duration_us;
    atomic_bool is_cut;
    atomic_bool is_released;
    atomic_bool is_admitted; /* the waker's last answer */
};

/* Drops one reference, and frees the read with the last one. */
static void unreference(struct long_read *read) {
    if (atomic_fetch_sub(&read->references, 1) != 1) {
        return;
    }
    while (read->first != NULL) {
        struct read_part *part = read->first;
        read->first = part->next;
        reply_free(&part->output);
        memory_free(part);
    }
    buffer_free(&read->frame);
    if (read->waker.release != NULL) {
        read->waker.release(read->waker.context);
    }
    memory_free(read);
}

/* ---- parts ---- */

/* Publishes the growth of the part's output, and applies the client's limits to all parts. */
static void account(struct read_part *part) {
    const struct reply *output = &part->output;
    const size_t growth = reply_own_bytes(output) - part->counted_bytes;
    const size_t total = atomic_fetch_add(&part->read->bytes, growth) + growth;
    part->counted_bytes += growth;
    if (output->is_cut || (output->bytes_max != 0 && total > output->bytes_max) ||
        (output->memory_max != 0 && total > output->memory_max)) {
        atomic_store(&part->read->is_cut, true);
    }
}

/* Tells the waker of the read's memory, and returns whether the read may take another step. */
static bool ask_waker(struct long_read *read) {
    const bool is_admitted =
        read->waker.admit == NULL || read->waker.admit(read->waker.context, long_read_bytes(read));
    atomic_store(&read->is_admitted, is_admitted);
    return is_admitted;
}

void read_part_seal(struct read_part *part) {
    if (part->output.buffer.length >= part->read->limits->step.bytes) {
        reply_seal(&part->output, 0, part->read->limits->step.bytes);
        account(part);
        ask_waker(part->read);
    }
}

/* Writes the part's next elements. Returns true if they were the last ones. */
static bool write_step(struct read_part *part, size_t elements) {
    const struct read_limits *limits = part->read->limits;
    const struct read_budget budget = {
        .elements = elements < limits->step.elements ? elements : limits->step.elements,
        .text_end = part->output.buffer.length + limits->step.bytes,
    };
    const int64_t began_us = limits->clock_us();
    const bool is_done = part->kind->write(part, budget);
    reply_seal(&part->output, 0, limits->step.bytes);
    account(part);
    long_read_add_time(part->read, limits->clock_us() - began_us);
    return is_done;
}

/* A part that is only going to end needs no memory. */
static bool may_step(struct open_read *open) {
    struct long_read *read = LIST_ENTRY(open, struct read_part, open)->read;
    return atomic_load(&read->is_released) || atomic_load(&read->is_cut) ||
           atomic_load(&read->is_admitted) || ask_waker(read);
}

/* Advances a part, and ends it if it is complete or no longer wanted. */
static void step(struct open_read *open, size_t elements) {
    struct read_part *part = LIST_ENTRY(open, struct read_part, open);
    struct long_read *read = part->read;
    const bool is_wanted = !atomic_load(&read->is_released);
    const bool ends = !is_wanted || atomic_load(&read->is_cut) || write_step(part, elements);
    if (!ends) {
        ask_waker(read);
        return;
    }
    open_read_remove(open);
    store_charge(open->store, part->slot);
    part->kind->end(part);
    if (atomic_fetch_sub(&read->open_parts, 1) == 1 && is_wanted && read->waker.wake != NULL) {
        read->waker.wake(read->waker.context);
    }
    unreference(read);
}

void *read_part_new(const struct call *call, const struct read_part_kind *kind, uint16_t slot,
                    size_t size_bytes) {
    ASSERT(call->environment->read_limits != NULL);
    struct read_part *part = memory_alloc_zeroed(size_bytes);
    part->open = (struct open_read){
        .store = call_store(call, slot), .hooks = &kind->hooks, .step = step, .may_step = may_step};
    part->kind = kind;
    part->slot = slot;
    reply_init(&part->output, call->reply->protocol);
    part->output.bytes_max = call->reply->bytes_max;
    part->output.memory_max = call->reply->memory_max;
    store_charge(part->open.store, slot);
    return part;
}

void read_part_begin(struct read_part *part, struct call *call, struct reply_mark first) {
    struct long_read *read = call->environment->long_read;
    if (read == NULL) {
        read = memory_alloc_zeroed(sizeof(*read));
        read->limits = call->environment->read_limits;
        read->first = part;
        atomic_init(&read->references, 1);
        call->environment->long_read = read;
    } else {
        read->last->next = part;
    }
    read->last = part;
    atomic_fetch_add(&read->references, 1);
    atomic_fetch_add(&read->open_parts, 1);
    part->read = read;
    part->at = first.at;

    struct reply *reply = call->reply;
    const size_t private_bytes = reply->private_bytes;
    reply_seal(reply, first.at, BLOCK_BYTES_MIN);
    reply_append_part(&part->output, reply, first, reply_mark_here(reply));
    part->output.private_bytes = reply->private_bytes - private_bytes;
    reply->private_bytes = private_bytes;
    reply_rewind(reply, first);
    account(part);
    open_read_add(&part->open);
}

void read_part_predict(const struct read_part *part, uint64_t written, uint64_t total) {
    if (written != 0) {
        part->read->expected_bytes +=
            (size_t)((double)part->counted_bytes * (double)total / (double)written);
    }
}

void read_parts_shift(const struct call *call, size_t bytes) {
    const struct long_read *read = call->environment->long_read;
    for (struct read_part *part = read == NULL ? NULL : read->first; part != NULL;
         part = part->next) {
        part->at += bytes;
    }
}

struct entry *read_part_hold(const struct read_part *part, const struct entry *entry) {
    const struct type *type = type_of(entry);
    const void *held = type->hold == NULL ? NULL : type->hold(part->open.store, entry);
    if (held == NULL) {
        return NULL;
    }
    struct entry_plan plan = entry_plan_of(entry);
    plan.key = span_of("", 0);
    plan.fixed = (uint64_t)(uintptr_t)held;
    return entry_new(&part->open.store->heap, &plan);
}

void read_part_drop(const struct read_part *part, const struct type *type, void *large) {
    size_t elements = STORE_FREE_AT_ONCE_MAX;
    if (!type->free(part->open.store, large, &elements)) {
        store_bury_large(part->open.store, type, large);
    }
}

void read_part_drop_entry(const struct read_part *part, struct entry *held) {
    if (held != NULL) {
        read_part_drop(part, type_of(held), entry_large(held));
        entry_free(&part->open.store->heap, held);
    }
}

/* ---- the whole read ---- */

void long_read_detach(struct long_read *read, struct reply *reply, struct reply_mark mark,
                      struct read_waker waker) {
    ASSERT(mark.blocks_count == reply->blocks_count);
    ASSERT(mark.at <= read->first->at && read->last->at <= reply->buffer.length);
    read->waker = waker;
    read->frame_at = mark.at;
    if (reply->buffer.length > mark.at) {
        buffer_append(&read->frame, reply->buffer.bytes + mark.at, reply->buffer.length - mark.at);
    }
    if (reply->is_cut) {
        atomic_store(&read->is_cut, true);
    }
    reply_rewind(reply, mark);
    /* The first elements were written to this buffer and then copied to the read's parts. Release
     * their space, so that a waiting client does not hold that memory twice. */
    if (reply->buffer.length < reply->buffer.capacity / 4) {
        buffer_shrink(&reply->buffer);
    }
}

bool long_read_is_done(const struct long_read *read) {
    return atomic_load(&read->open_parts) == 0;
}

size_t long_read_bytes(const struct long_read *read) {
    return atomic_load(&read->bytes);
}

size_t long_read_expected_bytes(const struct long_read *read) {
    return read->expected_bytes;
}

int64_t long_read_add_time(struct long_read *read, int64_t duration_us) {
    return atomic_fetch_add(&read->duration_us, duration_us) + duration_us;
}

/* Returns the number of elements in the array that begins with this part. */
static uint64_t array_count(const struct read_part *part) {
    uint64_t count = 0;
    do {
        count += part->count;
        part = part->next;
    } while (part != NULL && part->header == PART_HEADER_SHARED);
    return count;
}

/* Appends the frame from *at up to `end`, and advances *at. */
static void append_frame(const struct long_read *read, struct reply *reply, size_t *at,
                         size_t end) {
    if (end > *at) {
        buffer_append(&reply->buffer, read->frame.bytes + *at, end - *at);
    }
    *at = end;
}

void long_read_answer(const struct long_read *read, struct reply *reply) {
    ASSERT(long_read_is_done(read));
    size_t at = 0;
    for (const struct read_part *part = read->first; part != NULL; part = part->next) {
        append_frame(read, reply, &at, part->at - read->frame_at);
        if (part->header == PART_HEADER_COUNTED) {
            reply_array(reply, array_count(part));
        }
        reply_append(reply, &part->output);
        reply->private_bytes += part->output.private_bytes;
        reply->checked_bytes += part->output.private_bytes;
    }
    append_frame(read, reply, &at, read->frame.length);
    if (atomic_load(&read->is_cut)) {
        reply_cut(reply);
    }
}

void long_read_release(struct long_read *read) {
    atomic_store(&read->is_released, true);
    unreference(read);
}
