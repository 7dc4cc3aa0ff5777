/* A growing array whose first items need no allocation. Most paths have a few steps and one match,
 * so most commands allocate nothing. A list must not be copied.
 */
#ifndef TARN_COMMANDS_JSON_LIST_H
#define TARN_COMMANDS_JSON_LIST_H

#include "base/memory.h"

#include <string.h>

#define JSON_LIST_OWN_BYTES 384

struct json_list {
    void *items;
    size_t count;
    size_t capacity_bytes;
    alignas(max_align_t) char own[JSON_LIST_OWN_BYTES];
};

static inline void json_list_init(struct json_list *list) {
    list->items = list->own;
    list->count = 0;
    list->capacity_bytes = sizeof(list->own);
}

/* Adds an item, and returns it unwritten. The other items may move. */
static inline void *json_list_push(struct json_list *list, size_t item_bytes) {
    if ((list->count + 1) * item_bytes > list->capacity_bytes) {
        void *allocated =
            list->items == list->own ? memory_copy(list->own, sizeof(list->own)) : list->items;
        list->capacity_bytes *= 2;
        list->items = memory_realloc(allocated, list->capacity_bytes);
    }
    return (char *)list->items + list->count++ * item_bytes;
}

static inline void json_list_free(struct json_list *list) {
    if (list->items != list->own) {
        memory_free(list->items);
    }
}

#endif
