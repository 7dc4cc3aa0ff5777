#include "core/store/json/json_pack.h"

struct span json_pack_skip(struct span *items, size_t count) {
    const struct span all = *items;
    struct span rest = all;
    for (; count > 0 && rest.length > 0; count--) {
        json_pack_take(&rest);
    }
    *items = rest;
    return span_of(all.bytes, all.length - rest.length);
}

/* Names often differ only at their end, so the last byte is compared first. */
static bool is_same_name(struct span a, struct span b) {
    return a.length == b.length &&
           (a.length == 0 || (a.bytes[a.length - 1] == b.bytes[a.length - 1] && span_equal(a, b)));
}

struct span json_pack_find(struct span members, struct span name, size_t *index) {
    const char *at = members.bytes;
    const char *end = at + members.length;
    size_t passed = 0;
    for (; at < end; passed++) {
        struct json_value item;
        const char *value = json_pack_read(at, &item);
        if (is_same_name(item.content, name)) {
            break;
        }
        at = json_pack_read(value, &item);
    }
    *index += passed;
    return span_of(at, (size_t)(end - at));
}

char *json_header_write(char *place, enum json_kind kind, size_t length) {
    const size_t header = json_header_bytes(kind, length);
    if (kind < JSON_NUMBER) {
        place[0] = (char)(JSON_TAG_WORD + kind);
    } else if (header == 1) {
        place[0] = (char)(kind == JSON_NUMBER ? JSON_TAG_NUMBER + length : length);
    } else if (header == 2) {
        place[0] = (char)(JSON_TAG_NARROW + kind);
        place[1] = (char)length;
    } else {
        ASSERT(length <= UINT32_MAX);
        place[0] = (char)(JSON_TAG_WIDE + kind);
        bytes_store_u32(place + 1, (uint32_t)length);
    }
    return place + header;
}

void json_pack_append(struct buffer *pack, enum json_kind kind, struct span content) {
    char *place = buffer_reserve(pack, JSON_HEADER_BYTES_MAX + content.length);
    buffer_commit(pack, (size_t)(json_header_write(place, kind, content.length) - place));
    buffer_append_span(pack, content);
}

size_t json_pack_open(struct buffer *pack) {
    buffer_reserve(pack, JSON_HEADER_BYTES_MAX);
    buffer_commit(pack, JSON_HEADER_BYTES_MAX);
    return pack->length - JSON_HEADER_BYTES_MAX;
}

/* Only short content moves, so deep nesting does not copy a large value again and again. */
void json_pack_close(struct buffer *pack, size_t start, enum json_kind kind) {
    const char *content = pack->bytes + start + JSON_HEADER_BYTES_MAX;
    const size_t length = pack->length - start - JSON_HEADER_BYTES_MAX;
    char *target = json_header_write(pack->bytes + start, kind, length);
    if (target != content) {
        memmove(target, content, length);
        pack->length -= (size_t)(content - target);
    }
}
