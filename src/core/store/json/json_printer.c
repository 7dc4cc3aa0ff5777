#include "core/store/json/json_printer.h"

/* Short content is copied as a block of this size, which needs no call and no loop. */
#define BLOCK_BYTES 32

/* Copies content from a pack that ends at `end`. Returns the end of the copy. */
static inline char *copy(char *out, struct span content, const char *end) {
    if (LIKELY(content.length <= BLOCK_BYTES && end - content.bytes >= BLOCK_BYTES)) {
        memcpy(out, content.bytes, BLOCK_BYTES);
    } else {
        memmove(out, content.bytes, content.length);
    }
    return out + content.length;
}

/* Writes a scalar or an empty container. */
static inline char *write_childless(char *out, const struct json_value *item, const char *end) {
    if (LIKELY(item->kind == JSON_STRING)) {
        *out = '"';
        out = copy(out + 1, item->content, end);
        *out = '"';
        return out + 1;
    }
    if (item->kind == JSON_NUMBER) {
        return copy(out, item->content, end);
    }
    if (json_is_container(item->kind)) {
        out[0] = json_opener(item->kind);
        out[1] = json_closer(item->kind);
        return out + 2;
    }
    memcpy(out, json_word(item->kind).bytes, JSON_TEXT_PER_BYTE_MAX);
    return out + json_word(item->kind).length;
}

/* Prints a packed value as JSON, and returns the text's end. `out` needs BLOCK_BYTES to spare. */
static char *write_pack(char *out, struct span pack) {
    struct level {
        const char *end;
        char toggle; /* turns one separator into the next: objects alternate colon and comma */
    } outer[JSON_DEPTH_MAX];
    const char *const end = pack.bytes + pack.length;
    struct level level = {.end = end};
    size_t depth = 0;
    char separator = ',';
    for (const char *at = pack.bytes;;) {
        struct json_value item;
        at = json_pack_read(at, &item);
        if (json_is_container(item.kind) && item.content.length > 0) {
            *out++ = json_opener(item.kind);
            outer[depth++] = level;
            separator = item.kind == JSON_OBJECT ? ':' : ',';
            level = (struct level){.end = at, .toggle = separator ^ ','};
            at = item.content.bytes;
            continue;
        }
        out = write_childless(out, &item, end);
        for (; at == level.end; level = outer[--depth]) {
            if (depth == 0) {
                return out;
            }
            *out++ = level.toggle != 0 ? '}' : ']';
            separator = ',';
        }
        *out++ = separator;
        separator ^= level.toggle;
    }
}

static void print_pack(const struct json_value *value, struct buffer *text) {
    const struct span pack = json_pack_of(value);
    const size_t bytes_max = value->content.length <= JSON_PACK_BYTES_MAX
                                 ? JSON_TEXT_PER_BYTE_MAX * pack.length
                                 : json_text_bytes(value);
    char *place = buffer_reserve(text, bytes_max + BLOCK_BYTES);
    buffer_commit(text, (size_t)(write_pack(place, pack) - place));
}

void json_print_line(const struct json_style *style, size_t depth, struct buffer *text) {
    buffer_append_span(text, style->newline);
    for (size_t i = 0; style->indent.length > 0 && i < style->level + depth; i++) {
        buffer_append_span(text, style->indent);
    }
}

void json_print_step(const struct json_step *step, const struct json_style *style, size_t depth,
                     struct buffer *text) {
    if (step->index > 0) {
        buffer_append_byte(text, ',');
    }
    json_print_line(style, depth, text);
    if (json_step_is_name(step)) {
        buffer_append_byte(text, '"');
        buffer_append_span(text, step->name);
        buffer_append(text, "\":", 2);
        buffer_append_span(text, style->space);
    }
}

/* Prints the tour's value, or opens the value if its children need printing one by one. */
static void print_or_enter(struct json_tour *tour, const struct json_style *style,
                           struct buffer *text) {
    const struct json_value *value = &tour->value;
    if (value->tree == NULL && (!json_is_container(value->kind) || json_style_is_plain(style))) {
        print_pack(value, text);
        return;
    }
    buffer_append_byte(text, json_opener(value->kind));
    if (value->kind == JSON_STRING) {
        json_string_append(value, text);
        buffer_append_byte(text, '"');
    } else {
        json_tour_enter(tour);
    }
}

void json_print_styled(const struct json_value *value, const struct json_style *style,
                       struct buffer *text) {
    struct json_tour tour;
    json_tour_begin(&tour, value);
    print_or_enter(&tour, style, text);
    while (json_tour_next(&tour)) {
        if (!tour.is_end) {
            json_print_step(&tour.step, style, tour.depth, text);
            print_or_enter(&tour, style, text);
            continue;
        }
        if (tour.step.index > 0) {
            json_print_line(style, tour.depth, text);
        }
        buffer_append_byte(text, json_closer(tour.value.kind));
    }
}

void json_print(const struct json_value *value, struct buffer *text) {
    if (value->tree == NULL) {
        print_pack(value, text);
    } else {
        buffer_reserve(text, json_text_bytes(value));
        json_print_styled(value, &(struct json_style){.level = 0}, text);
    }
}

size_t json_styled_bytes(const struct json_value *value, const struct json_style *style,
                         size_t enough) {
    size_t bytes = json_text_bytes(value);
    if (json_style_is_plain(style)) {
        return bytes;
    }
    struct json_tour tour;
    json_tour_begin(&tour, value);
    do {
        if (tour.is_end ? tour.step.index > 0 : tour.depth > 0) {
            bytes += style->newline.length + (style->level + tour.depth) * style->indent.length;
            bytes += json_step_is_name(&tour.step) ? style->space.length : 0;
        }
        if (!tour.is_end && json_is_container(tour.value.kind)) {
            json_tour_enter(&tour);
        }
    } while (bytes <= enough && json_tour_next(&tour));
    return bytes;
}
