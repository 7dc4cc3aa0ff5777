#include "core/undo/log_offsets.h"

#include "base/hex.h"
#include "base/numbers.h"

#include <inttypes.h>
#include <stdio.h>

#define ID_DIGITS 8

/* Removes the first number from "1+2+3", and adds it to the sum. Returns false if it is invalid. */
static bool add_number(struct span *rest, uint64_t *sum) {
    struct span text = *rest;
    uint64_t number;
    if (!span_take_until(rest, '+', &text)) {
        rest->length = 0;
    } else if (rest->length == 0) {
        return false;
    }
    if (!number_parse_unsigned(text, &number) || number > INT64_MAX - *sum) {
        return false;
    }
    *sum += number;
    return true;
}

bool late_commits_next(struct late_commits *late) {
    return late->distances.length > 0 && add_number(&late->distances, &late->position) &&
           late->position < late->end;
}

/* Removes the first item from a list. Returns false if there is no valid one. */
static bool take_item(struct span *rest, struct span *id, struct late_commits *late) {
    struct span item = *rest;
    if (rest->length == 0) {
        return false;
    }
    if (!span_take_until(rest, ',', &item)) {
        rest->length = 0;
    }
    uint64_t offset = 0;
    bool is_valid =
        span_take_until(&item, ':', id) && id->length == ID_DIGITS && add_number(&item, &offset);
    *late = (struct late_commits){.distances = item, .position = offset, .end = offset};
    while (is_valid && item.length > 0) {
        is_valid = add_number(&item, &late->end);
    }
    return is_valid;
}

bool log_offsets_split(struct span *time, struct span *offsets) {
    struct span rest = *time;
    struct span id;
    struct late_commits late;
    *offsets = span_of("", 0);
    if (!span_take_until(&rest, '/', time)) {
        return true;
    }
    *offsets = rest;
    while (take_item(&rest, &id, &late)) {
        if (rest.length == 0) {
            return true;
        }
    }
    return false;
}

const char *log_offset_format(char text[LOG_OFFSET_TEXT_BYTES], const struct history *history,
                              uint64_t position) {
    hex_write(text, history->id, ID_DIGITS / 2);
    snprintf(text + ID_DIGITS, LOG_OFFSET_TEXT_BYTES - ID_DIGITS, ":%" PRIu64, position);
    return text;
}

const char *log_offset_format_in(char text[LOG_OFFSET_TEXT_BYTES], const struct segments *segments,
                                 uint64_t position) {
    struct history history = {.epoch = 0};
    for (size_t i = 0; i < segments->count && segments->found[i].name.first <= position; i++) {
        if (segments->found[i].problem == NULL) {
            history = segments->found[i].header.history;
        }
    }
    return log_offset_format(text, &history, position);
}

/* Whether the history's ID begins with these digits. */
static bool has_id(const struct history *history, struct span id) {
    char digits[ID_DIGITS];
    hex_write(digits, history->id, ID_DIGITS / 2);
    return span_equal(span_of(digits, ID_DIGITS), id);
}

/* Looks for a history in the segments, and limits the position to the end of that history. */
static enum log_offset_match find_item(const struct segments *segments, struct span id,
                                       uint64_t *position) {
    enum log_offset_match match = LOG_OFFSET_ABSENT;
    for (size_t i = 0; i < segments->count; i++) {
        const struct segment_header *header = &segments->found[i].header;
        if (segments->found[i].problem != NULL) {
            continue;
        }
        if (has_id(&header->history, id)) {
            match = LOG_OFFSET_FOUND;
        } else if (match == LOG_OFFSET_FOUND || has_id(&header->parent, id)) {
            match = header->is_unrelated ? LOG_OFFSET_REPLACED : LOG_OFFSET_FOUND;
            *position = header->begin < *position ? header->begin : *position;
        }
    }
    return match;
}

enum log_offset_match log_offsets_find(struct span offsets, const struct segments *segments,
                                       uint64_t *position, struct late_commits *late) {
    enum log_offset_match match = LOG_OFFSET_ABSENT;
    struct span id;
    while (match == LOG_OFFSET_ABSENT && take_item(&offsets, &id, late)) {
        match = find_item(segments, id, &late->end);
        *position = late->position < late->end ? late->position : late->end;
    }
    return match;
}
