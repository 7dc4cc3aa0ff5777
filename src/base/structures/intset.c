#include "base/structures/intset.h"

#include "base/assertion.h"
#include "base/bytes.h"
#include "base/structures/sorted_search.h"

#define COUNT_PLACE 4

static size_t width_of(const unsigned char *set) {
    return bytes_load_u32(set);
}

static size_t width_for(int64_t number) {
    if (number >= INT16_MIN && number <= INT16_MAX) {
        return sizeof(int16_t);
    }
    return number >= INT32_MIN && number <= INT32_MAX ? sizeof(int32_t) : sizeof(int64_t);
}

static int64_t load(const unsigned char *set, size_t width, size_t index) {
    const unsigned char *place = set + INTSET_HEAD_BYTES + index * width;
    switch (width) {
    case sizeof(int16_t):
        return (int16_t)bytes_load_u16(place);
    case sizeof(int32_t):
        return (int32_t)bytes_load_u32(place);
    default:
        return (int64_t)bytes_load_u64(place);
    }
}

static void store(unsigned char *set, size_t width, size_t index, int64_t number) {
    unsigned char *place = set + INTSET_HEAD_BYTES + index * width;
    switch (width) {
    case sizeof(int16_t):
        bytes_store_u16(place, (uint16_t)number);
        break;
    case sizeof(int32_t):
        bytes_store_u32(place, (uint32_t)number);
        break;
    default:
        bytes_store_u64(place, (uint64_t)number);
    }
}

size_t intset_count(const unsigned char *set) {
    return bytes_load_u32(set + COUNT_PLACE);
}

size_t intset_bytes(const unsigned char *set) {
    return INTSET_HEAD_BYTES + intset_count(set) * width_of(set);
}

int64_t intset_get(const unsigned char *set, size_t index) {
    ASSERT(index < intset_count(set));
    return load(set, width_of(set), index);
}

/* Maps numbers to unsigned keys in the same order. */
static uint64_t key_of(int64_t number) {
    return (uint64_t)number ^ UINT64_C(1) << 63;
}

static uint64_t key_of_16(const void *place) {
    return key_of((int16_t)bytes_load_u16(place));
}

static uint64_t key_of_32(const void *place) {
    return key_of((int32_t)bytes_load_u32(place));
}

static uint64_t key_of_64(const void *place) {
    return key_of((int64_t)bytes_load_u64(place));
}

/* Numbers often arrive in rising order, so the last one is tried first. */
bool intset_find(const unsigned char *set, int64_t number, size_t *index) {
    const size_t width = width_of(set);
    const struct sorted_records records = {
        .first = set + INTSET_HEAD_BYTES, .count = intset_count(set), .record_bytes = width};
    if (records.count == 0 || load(set, width, records.count - 1) < number) {
        *index = records.count;
        return false;
    }
    switch (width) {
    case sizeof(int16_t):
        *index = sorted_search(records, key_of_16, key_of(number));
        break;
    case sizeof(int32_t):
        *index = sorted_search(records, key_of_32, key_of(number));
        break;
    default:
        *index = sorted_search(records, key_of_64, key_of(number));
    }
    return load(set, width, *index) == number;
}

size_t intset_bytes_with(const unsigned char *set, int64_t number) {
    size_t width = width_of(set);
    size_t needed = width_for(number);
    return INTSET_HEAD_BYTES + (intset_count(set) + 1) * (needed > width ? needed : width);
}

void intset_insert(unsigned char *set, size_t index, int64_t number) {
    size_t count = intset_count(set);
    size_t width = width_of(set);
    size_t needed = width_for(number);
    ASSERT(index <= count);
    if (needed > width) {
        /* From the end: no number is overwritten before it has moved. */
        for (size_t i = count; i-- != 0;) {
            store(set, needed, i, load(set, width, i));
        }
        width = needed;
        bytes_store_u32(set, (uint32_t)width);
    }
    unsigned char *place = set + INTSET_HEAD_BYTES + index * width;
    memmove(place + width, place, (count - index) * width);
    store(set, width, index, number);
    bytes_store_u32(set + COUNT_PLACE, (uint32_t)count + 1);
}

void intset_delete(unsigned char *set, size_t index) {
    size_t count = intset_count(set);
    size_t width = width_of(set);
    ASSERT(index < count);
    unsigned char *place = set + INTSET_HEAD_BYTES + index * width;
    memmove(place, place + width, (count - index - 1) * width);
    bytes_store_u32(set + COUNT_PLACE, (uint32_t)count - 1);
}

bool intset_is_valid(const unsigned char *bytes, size_t size) {
    if (size < INTSET_HEAD_BYTES) {
        return false;
    }
    size_t width = width_of(bytes);
    if ((width != sizeof(int16_t) && width != sizeof(int32_t) && width != sizeof(int64_t)) ||
        intset_bytes(bytes) != size) {
        return false;
    }
    for (size_t i = 1; i < intset_count(bytes); i++) {
        if (load(bytes, width, i - 1) >= load(bytes, width, i)) {
            return false;
        }
    }
    return true;
}
