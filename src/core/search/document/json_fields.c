#include "core/search/document/json_fields.h"

#include "core/commands/json/json_selection.h"
#include "core/store/json/json_number.h"
#include "core/store/json/json_printer.h"

#include <math.h>

/* The steps of one path, in addition to those that the document's size grants. The option
 * json-path-work-limit does not apply, because an index must not depend on when it was built. */
#define PATH_WORK_LIMIT 100000
/* The largest power of ten that a double holds exactly. */
#define EXACT_POWER_MAX 22
/* A double has so many more significant bits than a float. */
#define DROPPED_BITS 29

/* Returns false if the path needs too much work. The caller frees the selection in both cases. */
static bool select_matches(struct json_selection *selection, const struct json_value *root,
                           const struct json_path *path) {
    json_selection_init(selection, false, PATH_WORK_LIMIT);
    json_selection_open(selection, root);
    bool is_affordable = json_selection_run(selection, path);
    /* A short path such as $[0,0,0] can repeat a large value, which the caller would copy. */
    for (size_t i = 0; is_affordable && i < selection->matches.count; i++) {
        is_affordable = json_selection_spend(
            selection, json_text_bytes(&json_selection_at(selection, i)->value));
    }
    return is_affordable;
}

/* ---- vectors ---- */

/* Returns the same as (float)json_number_read(stored).real, several times faster. The quotient of
 * the digits and a power of ten is within two units in the last place of that double. So both round
 * to the same float, unless they are close to halfway between two floats. */
static float read_float(struct span stored) {
    static const double powers[EXACT_POWER_MAX + 1] = {
        1e0,  1e1,  1e2,  1e3,  1e4,  1e5,  1e6,  1e7,  1e8,  1e9,  1e10, 1e11,
        1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18, 1e19, 1e20, 1e21, 1e22};
    const bool is_negative = stored.bytes[0] == '-';
    uint64_t digits = 0; /* The significant digits of every stored form fit. */
    size_t decimals = 0;
    for (size_t i = is_negative; i < stored.length; i++) {
        const unsigned digit = (unsigned)(stored.bytes[i] - '0');
        if (LIKELY(digit < 10)) {
            digits = digits * 10 + digit;
        } else if (stored.bytes[i] == '.') {
            decimals = stored.length - i - 1;
        } else {
            return (float)json_number_read(stored).real;
        }
    }
    ASSERT(decimals <= EXACT_POWER_MAX);
    const double quotient = (double)digits / powers[decimals];
    const uint64_t half = UINT64_C(1) << (DROPPED_BITS - 1);
    const uint64_t margin = 4;
    if (UNLIKELY((bytes_load_u64(&quotient) + half + margin) % (2 * half) <= 2 * margin)) {
        return (float)json_number_read(stored).real;
    }
    return copysignf((float)quotient, 0.5F - (float)is_negative);
}

static bool add_vector(struct value_list *list, const struct json_value *array,
                       uint32_t dimensions) {
    if (array->kind != JSON_ARRAY) {
        return array->kind == JSON_NULL;
    }
    float *vector = (void *)buffer_reserve(&list->items, dimensions * sizeof(float));
    struct json_children elements = json_children_from(array, 0);
    struct json_step step;
    struct json_value element;
    while (json_children_next(&elements, &step, &element)) {
        if (element.kind != JSON_NUMBER) {
            return false;
        }
        if (step.index >= dimensions) {
            continue;
        }
        vector[step.index] = read_float(element.content);
        if (!isfinite(vector[step.index])) {
            return false;
        }
    }
    buffer_commit(&list->items, dimensions * sizeof(float));
    list->count++;
    list->wrong_elements = elements.index == dimensions ? 0 : elements.index;
    return elements.index == dimensions;
}

/* ---- strings and numbers ---- */

/* `decoded` may still move, so a decoded string has no address until place_decoded(). */
static struct span take_string(struct value_list *list, const struct json_value *string) {
    struct buffer scratch = BUFFER_EMPTY;
    struct span text = json_string_bytes(string, &scratch);
    if (text.bytes == scratch.bytes) {
        buffer_append_span(&list->decoded, text);
        text.bytes = NULL;
    }
    buffer_free(&scratch);
    return text;
}

static void place_decoded(struct value_list *list) {
    struct span *texts = (void *)list->items.bytes;
    for (size_t i = 0, offset = 0; offset < list->decoded.length; i++) {
        if (texts[i].bytes == NULL) {
            texts[i].bytes = list->decoded.bytes + offset;
            offset += texts[i].length;
        }
    }
}

static bool add_scalar(struct value_list *list, const struct json_value *value,
                       enum index_field_type type) {
    const bool is_boolean = value->kind == JSON_TRUE || value->kind == JSON_FALSE;
    if (value->kind == JSON_NUMBER && type == INDEX_NUMERIC) {
        const double number = json_number_read(value->content).real;
        buffer_append(&list->items, &number, sizeof(number));
        list->first_number = list->count == 0 ? value->content : list->first_number;
    } else if (is_boolean ? type == INDEX_TAG
                          : value->kind == JSON_STRING && type != INDEX_NUMERIC) {
        const struct span text = is_boolean ? json_word(value->kind) : take_string(list, value);
        buffer_append(&list->items, &text, sizeof(text));
    } else {
        return value->kind == JSON_NULL;
    }
    list->count++;
    return true;
}

static bool add_match(struct value_list *list, const struct json_value *match,
                      const struct index_field *field) {
    if (field->type == INDEX_VECTOR) {
        return add_vector(list, match, field->vector.dimensions);
    }
    if (match->kind != JSON_ARRAY) {
        return add_scalar(list, match, field->type);
    }
    struct json_children elements = json_children_from(match, 0);
    struct json_step step;
    struct json_value element;
    while (json_children_next(&elements, &step, &element)) {
        if (!add_scalar(list, &element, field->type)) {
            return false;
        }
    }
    return true;
}

bool json_fields_read(const struct json_value *root, const struct index_field *field,
                      struct value_list *list) {
    ASSERT(list->count == 0 && list->items.length == 0 && list->decoded.length == 0);
    struct json_selection selection;
    bool suits = select_matches(&selection, root, field->path);
    list->is_too_costly = !suits;
    list->wrong_elements = 0;
    for (size_t i = 0; suits && i < selection.matches.count; i++) {
        suits = add_match(list, &json_selection_at(&selection, i)->value, field);
    }
    json_selection_free(&selection);
    place_decoded(list);
    return suits;
}

/* ---- results ---- */

static void show_match(const struct json_value *match, struct buffer *text) {
    const struct span content = match->content;
    if (match->kind == JSON_STRING) {
        struct buffer scratch = BUFFER_EMPTY;
        buffer_append_span(text, json_string_bytes(match, &scratch));
        buffer_free(&scratch);
    } else if (match->kind == JSON_TRUE || match->kind == JSON_FALSE) {
        buffer_append_byte(text, match->kind == JSON_TRUE ? '1' : '0');
    } else if (match->kind == JSON_NUMBER && content.length > 2 &&
               memcmp(content.bytes + content.length - 2, ".0", 2) == 0) {
        /* Redis shows whole numbers without a fraction. */
        buffer_append(text, content.bytes, content.length - 2);
    } else {
        json_print(match, text);
    }
}

bool json_fields_show(const struct json_value *root, const struct json_path *path,
                      bool shows_all_matches, struct buffer *text) {
    struct json_selection selection;
    const bool is_shown =
        select_matches(&selection, root, path) && selection.matches.count > 0 &&
        (shows_all_matches || json_selection_at(&selection, 0)->value.kind != JSON_NULL);
    if (is_shown && shows_all_matches) {
        for (size_t i = 0; i < selection.matches.count; i++) {
            buffer_append_byte(text, i == 0 ? '[' : ',');
            json_print(&json_selection_at(&selection, i)->value, text);
        }
        buffer_append_byte(text, ']');
    } else if (is_shown) {
        show_match(&json_selection_at(&selection, 0)->value, text);
    }
    json_selection_free(&selection);
    return is_shown;
}
