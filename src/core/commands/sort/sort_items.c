#include "core/commands/sort/sort_items.h"

#include "base/compare.h"
#include "base/memory.h"
#include "core/commands/result_size.h"
#include "core/store/list/list_value.h"
#include "core/store/sorted_set/sorted_value.h"
#include "core/store/value.h"

#include <stdlib.h>

/* ---- loading ---- */

struct load {
    struct sort_items *items;
    const struct sort_range *range;
    uint64_t seen;
    struct working_memory memory;
};

/* Whether the range has more elements, and there is memory for them. */
static bool wants_more(const struct load *load) {
    return load->items->count < load->range->count && !load->memory.is_exhausted;
}

/* Copies an element. The buffer may still move, so the item gets only its length. */
static void add(struct load *load, struct span element) {
    struct sort_items *items = load->items;
    if (!working_memory_add(&load->memory, element.length)) {
        return;
    }
    items->items[items->count] =
        (struct sort_item){.element.length = element.length, .place = items->count};
    items->count++;
    buffer_append_span(&items->elements, element);
}

static void load_list(struct load *load, const struct entry *entry) {
    const struct sort_range *range = load->range;
    struct list_reader reader;
    struct sequence_element element;
    uint64_t first = range->goes_back ? list_value_length(entry) - 1 - range->first : range->first;
    list_reader_open(&reader, entry, first, range->goes_back);
    while (wants_more(load) && list_reader_next(&reader, &element)) {
        add(load, element.bytes);
    }
}

static void load_sorted_set(struct load *load, const struct entry *entry) {
    const struct sort_range *range = load->range;
    struct sorted_reader reader;
    struct sorted_member member;
    uint64_t first = range->goes_back ? sorted_value_count(entry) - 1 - range->first : range->first;
    sorted_reader_open(&reader, entry, first, range->goes_back);
    while (wants_more(load) && sorted_reader_next(&reader, &member)) {
        add(load, member.name);
    }
}

static void set_visit(struct span member, struct span value, void *context) {
    struct load *load = context;
    (void)value;
    if (load->seen++ >= load->range->first && wants_more(load)) {
        add(load, member);
    }
}

bool sort_items_load(struct sort_items *items, struct call *call, const struct entry *entry,
                     const struct sort_range *range) {
    struct load load = {.items = items, .range = range, .memory.call = call};
    *items = (struct sort_items){.elements = BUFFER_EMPTY};
    if (range->count == 0) {
        return true;
    }
    if (!working_memory_check(call, range->count * sizeof(*items->items))) {
        return false;
    }
    items->items = memory_alloc(range->count * sizeof(*items->items));
    switch (value_type_of(entry)) {
    case VALUE_LIST:
        load_list(&load, entry);
        break;
    case VALUE_SORTED_SET:
        load_sorted_set(&load, entry);
        break;
    default:
        value_each(entry, set_visit, &load);
    }
    const char *bytes = items->elements.bytes;
    for (size_t i = 0; i < items->count; i++) {
        items->items[i].element.bytes = bytes;
        bytes += items->items[i].element.length;
    }
    return !load.memory.is_exhausted;
}

void sort_items_free(struct sort_items *items) {
    memory_free(items->items);
    buffer_free(&items->elements);
}

/* ---- the order: no two items are equal ---- */

/* Orders items by their original position. */
static int compare_places(const struct sort_item *one, const struct sort_item *other) {
    return COMPARE(one->place, other->place);
}

/* Orders items by their numeric weight. */
static int compare_weights(const struct sort_item *one, const struct sort_item *other) {
    return COMPARE(one->weight.number, other->weight.number);
}

static int compare_distances(const void *left, const void *right) {
    int order = compare_weights(left, right);
    return order != 0 ? order : compare_places(left, right);
}

static int compare_numbers(const void *left, const void *right) {
    const struct sort_item *one = left;
    const struct sort_item *other = right;
    int order = compare_weights(one, other);
    order = order != 0 ? order : span_compare(one->element, other->element);
    return order != 0 ? order : compare_places(one, other);
}

static int compare_texts(const void *left, const void *right) {
    const struct sort_item *one = left;
    const struct sort_item *other = right;
    struct span a = one->weight.text;
    struct span b = other->weight.text;
    int order = a.bytes == NULL || b.bytes == NULL ? (a.bytes != NULL) - (b.bytes != NULL)
                                                   : span_compare(a, b);
    return order != 0 ? order : compare_places(one, other);
}

typedef int compare_items(const void *left, const void *right);

static void swap(struct sort_item *one, struct sort_item *other) {
    struct sort_item kept = *one;
    *one = *other;
    *other = kept;
}

/* Puts the item there that belongs at the index, those before it below, the others above.
 * Source: C. A. R. Hoare, Algorithm 65: Find, 1961. */
static void select_item(struct sort_item *items, size_t count, size_t index, compare_items *compare,
                        struct random *random) {
    size_t low = 0;
    size_t high = count;
    while (high - low > 1) {
        struct sort_item *last = &items[high - 1];
        size_t border = low;
        swap(&items[low + random_below(random, high - low)], last);
        for (size_t i = low; i < high - 1; i++) {
            if (compare(&items[i], last) < 0) {
                swap(&items[i], &items[border++]);
            }
        }
        swap(&items[border], last);
        if (border == index) {
            return;
        }
        if (border < index) {
            low = border + 1;
        } else {
            high = border;
        }
    }
}

void sort_items_order(struct sort_items *items, enum sort_by by, const struct sort_range *wanted,
                      struct random *random) {
    static compare_items *const comparisons[] = {[SORT_BY_NUMBER] = compare_numbers,
                                                 [SORT_BY_TEXT] = compare_texts,
                                                 [SORT_BY_DISTANCE] = compare_distances};
    compare_items *compare = comparisons[by];
    if (wanted->count == 0) {
        return;
    }
    struct sort_item *first = items->items + wanted->first;
    if (wanted->first != 0) {
        select_item(items->items, items->count, wanted->first, compare, random);
    }
    if (wanted->first + wanted->count < items->count) {
        select_item(first, items->count - wanted->first, wanted->count, compare, random);
    }
    qsort(first, wanted->count, sizeof(*first), compare);
}
