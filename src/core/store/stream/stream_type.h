/* The row of streams, and what the elements of one are: for images, digests and copies.
 *
 *   NAME                        VALUE
 *   0                           last id, largest deleted id, entries added
 *   1, id                       the entry's fields, as in stream_entries.h
 *   2, group                    last id, entries read (zigzag)
 *   3, length, group, consumer  when seen, when active (zigzag): not compared between nodes
 *   4, length, group, id        time and count of deliveries, consumer
 *   5, length, group, id        released: count of deliveries, place in the order of releases,
 *                               which is not compared between nodes
 *   6                           duration, most messages, messages added, duplicates
 *   7, length, producer, name   id of the message's entry
 *   8                           empty: marks an extended stream (stream_index.h)
 *
 * The first number is a byte, all others are varints; an id is two of them. They come in this
 * order, group by group; 4 and 5 together by their ids, a producer's messages oldest first. 5 to 7
 * need Redis 8.8. Permanent: images hold them.
 *
 * Element 8 follows element 0, and changes nothing. It is written because it enters the digest,
 * which must equal that of 0.5.0.
 */
#ifndef TARN_STORE_STREAM_TYPE_H
#define TARN_STORE_STREAM_TYPE_H

#include "core/store/type.h"

/* The first byte of an element's name. */
enum {
    STREAM_ELEMENT_NUMBERS = 0,
    STREAM_ELEMENT_ENTRY = 1,
    STREAM_ELEMENT_GROUP = 2,
    STREAM_ELEMENT_CONSUMER = 3,
    STREAM_ELEMENT_PENDING = 4,
    STREAM_ELEMENT_RELEASED = 5,
    STREAM_ELEMENT_PRODUCERS = 6,
    STREAM_ELEMENT_MESSAGE = 7,
    STREAM_ELEMENT_EXTENDED = 8,
};

extern const struct type stream_type;

/* Whether the element of this name is one of those that stream_needs_8_8() is about. */
bool stream_type_is_of_8_8(struct span name);

#endif
