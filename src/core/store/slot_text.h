/* Slot text: a set of slots as ranges, such as "1,5,10-20". */
#ifndef TARN_STORE_SLOT_TEXT_H
#define TARN_STORE_SLOT_TEXT_H

#include "base/buffer.h"
#include "base/protocol/reply.h"
#include "core/store/slot_set.h"

/* An empty set appends nothing. */
void slot_text_append(struct buffer *text, const struct slot_set *slots);
/* Writes the same text as a bulk string. */
void slot_text_reply(struct reply *reply, const struct slot_set *slots);

#endif
