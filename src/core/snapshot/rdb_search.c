#include "core/snapshot/rdb_search.h"

/* A name, the flags, and the number of fields. */
#define HEAD_ITEMS 3

enum rdb_search_module rdb_search_module_of(struct span name) {
    if (span_equal(name, span_of_string("ft_index0"))) {
        return RDB_SEARCH_REDIS;
    }
    return span_equal(name, span_of_string("Vk-Search")) ? RDB_SEARCH_VALKEY : RDB_SEARCH_NONE;
}

/* Takes a name, without its zero byte. */
static void take_name(struct rdb_search_scan *scan, struct span name, struct source_indexes *list) {
    if (scan->is_in_fields) {
        scan->is_in_fields =
            !span_equal(name, span_of_string("HASH")) && !span_equal(name, span_of_string("JSON"));
    } else if (scan->matched == HEAD_ITEMS && scan->names_left > 0) {
        source_indexes_add(list, &scan->candidate);
        scan->names_left--;
        scan->is_in_fields = true;
        scan->matched = 0;
    } else {
        scan->candidate = source_index_named(name);
        scan->matched = 1;
    }
}

void rdb_search_scan_take(struct rdb_search_scan *scan, const struct rdb_module_item *item,
                          struct source_indexes *list) {
    const struct span text = item->text;
    if (item->kind == RDB_ITEM_END) {
        list->has_unnamed |= scan->names_left > 0;
    } else if (!scan->has_count) {
        scan->has_count = true;
        scan->names_left = item->kind == RDB_ITEM_UNSIGNED ? item->number : UINT64_MAX;
    } else if (text.length > 0 && text.bytes[text.length - 1] == '\0') {
        take_name(scan, span_of(text.bytes, text.length - 1), list);
    } else {
        /* The last synonym is followed by a negative timeout and the number of aliases. */
        const bool fits = item->kind == RDB_ITEM_UNSIGNED && item->number > 0 &&
                          item->number <= UINT32_MAX && scan->matched > 0 &&
                          scan->matched < HEAD_ITEMS;
        scan->matched = fits ? scan->matched + 1 : 0;
    }
}
