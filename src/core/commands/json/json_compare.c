#include "core/commands/json/json_compare.h"

#include "core/store/json/json_number.h"

static enum json_relation relation_of(bool is_less, bool is_greater) {
    return is_less ? JSON_LESS : is_greater ? JSON_GREATER : JSON_EQUAL;
}

static enum json_relation relate_strings(const struct json_value *left,
                                         const struct json_value *right) {
    struct buffer scratches[] = {BUFFER_EMPTY, BUFFER_EMPTY};
    const int order = span_compare(json_string_bytes(left, &scratches[0]),
                                   json_string_bytes(right, &scratches[1]));
    buffer_free(&scratches[0]);
    buffer_free(&scratches[1]);
    return relation_of(order < 0, 0 < order);
}

static enum json_relation relate_numbers(struct json_number left, struct json_number right) {
    return left.is_integer && right.is_integer
               ? relation_of(left.integer < right.integer, right.integer < left.integer)
               : relation_of(left.real < right.real, right.real < left.real);
}

static bool are_equal_scalars(const struct json_value *a, const struct json_value *b) {
    return a->tree == NULL && b->tree == NULL ? span_equal(a->content, b->content)
                                              : relate_strings(a, b) == JSON_EQUAL;
}

/* A container of the stored value, while the tour is in the other value's container. */
struct counterpart {
    struct json_value value;
    struct json_children children;
};

/* Members mostly have the same order, so the next child is tried before a search. */
static bool find_counterpart(struct counterpart *parent, const struct json_step *step,
                             struct json_value *child) {
    struct json_step next;
    return json_children_next(&parent->children, &next, child) &&
           (span_equal(next.name, step->name) || json_child(&parent->value, step, child));
}

bool json_is_contained(const struct json_value *value, const struct json_value *stored) {
    struct counterpart open[JSON_DEPTH_MAX];
    struct json_value other = *stored;
    struct json_tour tour;
    json_tour_begin(&tour, value);
    do {
        if (tour.is_end) {
            continue;
        }
        if ((tour.depth > 0 && !find_counterpart(&open[tour.depth - 1], &tour.step, &other)) ||
            other.kind != tour.value.kind) {
            return false;
        }
        if (json_is_container(other.kind)) {
            open[tour.depth] =
                (struct counterpart){.value = other, .children = json_children_from(&other, 0)};
            json_tour_enter(&tour);
        } else if (!are_equal_scalars(&tour.value, &other)) {
            return false;
        }
    } while (json_tour_next(&tour));
    return true;
}

static bool is_boolean(const struct json_value *value) {
    return value->kind == JSON_FALSE || value->kind == JSON_TRUE;
}

enum json_relation json_relate(const struct json_value *left, const struct json_value *right,
                               int64_t *work_left) {
    if (is_boolean(left) && is_boolean(right)) {
        return relation_of(left->kind < right->kind, right->kind < left->kind);
    }
    if (left->kind != right->kind) {
        return JSON_UNRELATED;
    }
    if (left->kind == JSON_NUMBER) {
        return relate_numbers(json_number_read(left->content), json_number_read(right->content));
    }
    const size_t left_bytes = json_text_bytes(left);
    const size_t right_bytes = json_text_bytes(right);
    if (left->kind == JSON_STRING) {
        *work_left -= (int64_t)((left_bytes + right_bytes) / JSON_BYTES_PER_WORK);
        return relate_strings(left, right);
    }
    *work_left -=
        (int64_t)(left_bytes == right_bytes
                      ? left_bytes
                      : (left->content.length + right->content.length) / JSON_BYTES_PER_WORK);
    return left_bytes == right_bytes && json_is_contained(left, right) ? JSON_EQUAL
                                                                       : JSON_UNRELATED;
}
