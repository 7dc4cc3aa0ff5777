/* Fuzzes the records of transactions over shards. The input is a record's name and then its value.
 *
 * Whatever a reader accepts is written back as the same bytes. A record has a text exactly if its
 * name and its value can be read, and that text is one line.
 */
#include "base/assertion.h"
#include "core/transactions/promise_text.h"

#include <stdint.h>

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

/* Whether the value is a part. */
static bool check_part(struct span value) {
    struct promise_part part;
    if (!promise_part_read(value, &part)) {
        return false;
    }
    struct buffer again = BUFFER_EMPTY;
    ASSERT(promise_slots_are_valid(part.slots));
    promise_part_write(&part, &again);
    buffer_append_span(&again, part.commands);
    ASSERT(span_equal(buffer_span(&again), value));
    buffer_free(&again);
    return true;
}

/* Whether the value is a decision. */
static bool check_decision(struct span value) {
    struct promise_decision decision;
    if (!promise_decision_read(value, &decision)) {
        return false;
    }
    struct buffer again = BUFFER_EMPTY;
    ASSERT(decision.shards.length % PROMISE_SHARD_BYTES == 0);
    promise_decision_write(&decision, &again);
    ASSERT(span_equal(buffer_span(&again), value));
    buffer_free(&again);
    return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    const struct span name =
        span_of((const char *)bytes, length < PROMISE_NAME_BYTES ? length : PROMISE_NAME_BYTES);
    const struct span value = span_of(name.bytes + name.length, length - name.length);
    const bool is_part = check_part(value);
    const bool is_decision = check_decision(value);
    enum record_kind kind;
    struct promise_id id;
    char again[PROMISE_NAME_BYTES];
    bool is_valid = promise_name_read(name, &kind, &id);
    if (is_valid) {
        ASSERT(span_equal(promise_name(kind, &id, again), name));
        is_valid = kind == RECORD_PIN || (kind == RECORD_PART ? is_part : is_decision);
    }
    struct buffer text = BUFFER_EMPTY;
    const bool has_text = promise_record_format(name, &value, &text);
    ASSERT(has_text == is_valid);
    ASSERT(has_text == (text.length != 0));
    ASSERT(!has_text || memchr(text.bytes, '\n', text.length) == NULL);
    buffer_free(&text);
    return 0;
}
