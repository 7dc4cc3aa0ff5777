#include "core/store/json/json_location.h"

#include "core/store/json/json_parser.h"

void json_location_append(struct buffer *location, const struct json_step *step) {
    const size_t head = json_step_is_name(step) ? 2 * step->name.length + 1 : 2 * step->index;
    ASSERT(head <= UINT32_MAX);
    bytes_store_u32(buffer_reserve(location, JSON_STEP_HEAD_BYTES),
                    __builtin_bswap32((uint32_t)head));
    buffer_commit(location, JSON_STEP_HEAD_BYTES);
    buffer_append_span(location, step->name);
}

bool json_location_take(struct span *location, struct json_step *step) {
    if (location->length < JSON_STEP_HEAD_BYTES) {
        return false;
    }
    const uint32_t head = __builtin_bswap32(bytes_load_u32(location->bytes));
    *step =
        head % 2 == 0
            ? (struct json_step){.index = head / 2}
            : (struct json_step){.name = span_of(location->bytes + JSON_STEP_HEAD_BYTES, head / 2)};
    const size_t length = JSON_STEP_HEAD_BYTES + step->name.length;
    if (length > location->length) {
        return false;
    }
    *location = span_of(location->bytes + length, location->length - length);
    return true;
}

struct json_step json_location_take_last(struct span *location) {
    ASSERT(location->length > 0);
    struct json_step step = {.index = 0};
    for (struct span rest = *location; json_location_take(&rest, &step);) {
    }
    location->length -= JSON_STEP_HEAD_BYTES + step.name.length;
    return step;
}

bool json_location_is_valid(struct span location, size_t *depth) {
    struct buffer name = BUFFER_EMPTY;
    struct json_step step;
    bool is_valid = true;
    for (*depth = 0; is_valid && json_location_take(&location, &step); ++*depth) {
        buffer_clear(&name);
        json_pack_append(&name, JSON_STRING, step.name);
        is_valid = *depth < JSON_DEPTH_MAX && json_pack_is_valid(buffer_span(&name), 0);
    }
    buffer_free(&name);
    return is_valid && location.length == 0;
}

bool json_location_follow(struct span location, struct json_value *value) {
    struct json_step step;
    while (json_location_take(&location, &step)) {
        if (!json_child(value, &step, value)) {
            return false;
        }
    }
    return true;
}
