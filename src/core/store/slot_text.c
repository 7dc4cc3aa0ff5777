#include "core/store/slot_text.h"

void slot_text_append(struct buffer *text, const struct slot_set *slots) {
    const char *separator = "";
    for (uint32_t first = 0, end = 0; (first = slot_set_next(slots, end)) < SLOTS;) {
        end = slot_set_next_missing(slots, first);
        buffer_format(text, "%s%u", separator, first);
        if (end - first > 1) {
            buffer_format(text, "-%u", end - 1);
        }
        separator = ",";
    }
}

void slot_text_reply(struct reply *reply, const struct slot_set *slots) {
    struct buffer text = BUFFER_EMPTY;
    slot_text_append(&text, slots);
    reply_bulk(reply, buffer_span(&text));
    buffer_free(&text);
}
