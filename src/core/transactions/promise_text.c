#include "core/transactions/promise_text.h"

#include "base/bytes.h"
#include "base/option.h"

#include <inttypes.h>

/* The start of a part's commands that is shown. */
#define SHOWN_COMMAND_BYTES 120

void promise_slots_format(struct span slots, struct buffer *text) {
    for (size_t at = 0; at < slots.length;) {
        const unsigned first = bytes_load_u16(slots.bytes + at);
        unsigned last = first;
        buffer_format(text, "%s%u", at == 0 ? "" : ",", first);
        for (at += sizeof(uint16_t);
             at < slots.length && bytes_load_u16(slots.bytes + at) == last + 1;
             at += sizeof(uint16_t)) {
            last++;
        }
        if (last != first) {
            buffer_format(text, "-%u", last);
        }
    }
}

/* Appends the fields of a part. */
static void format_part(const struct promise_part *part, struct buffer *text) {
    const size_t length = part->commands.length;
    buffer_format(text, " time_ms=%" PRId64 " database=%" PRIu32 " slots=", part->time_ms,
                  part->database);
    promise_slots_format(part->slots, text);
    buffer_append_string(text, " commands=");
    option_quote(
        span_of(part->commands.bytes, length < SHOWN_COMMAND_BYTES ? length : SHOWN_COMMAND_BYTES),
        text);
    if (length > SHOWN_COMMAND_BYTES) {
        buffer_format(text, "...(%zu bytes)", length);
    }
}

/* Appends the fields of a decision. */
static void format_decision(const struct promise_decision *decision, struct buffer *text) {
    buffer_format(text, " time_ms=%" PRId64 " shards=", decision->time_ms);
    for (size_t at = 0; at < decision->shards.length; at++) {
        buffer_format(text, "%s%02x", at != 0 && at % PROMISE_SHARD_BYTES == 0 ? "," : "",
                      (unsigned char)decision->shards.bytes[at]);
    }
}

bool promise_record_format(struct span name, const struct span *value, struct buffer *text) {
    enum record_kind kind;
    struct promise_id id;
    struct promise_part part;
    struct promise_decision decision = {0};
    if (!promise_name_read(name, &kind, &id)) {
        return false;
    }
    const bool has_part = value != NULL && kind == RECORD_PART;
    const bool has_decision = value != NULL && kind == RECORD_DECISION;
    if ((has_part && !promise_part_read(*value, &part)) ||
        (has_decision && !promise_decision_read(*value, &decision))) {
        return false;
    }
    buffer_format(text, " kind=%s transaction=",
                  kind == RECORD_PART  ? "part"
                  : kind == RECORD_PIN ? "pin"
                                       : "decision");
    promise_id_format(&id, text);
    if (has_part) {
        format_part(&part, text);
    } else if (has_decision) {
        format_decision(&decision, text);
    }
    return true;
}
