#include "node/scripts/sha_table.h"

#include "base/assertion.h"
#include "base/memory.h"

#include <stdint.h>

#define CAPACITY_MIN 16

static size_t home_of(const struct sha_table *table, const unsigned char *sha) {
    uint64_t head;
    memcpy(&head, sha, sizeof(head));
    return head & (table->capacity - 1);
}

static size_t cell_behind(const struct sha_table *table, size_t cell) {
    return (cell + 1) & (table->capacity - 1);
}

void sha_table_free(struct sha_table *table) {
    memory_free(table->cells);
    *table = (struct sha_table){0};
}

void *sha_table_find(const struct sha_table *table, const unsigned char sha[SHA1_BYTES]) {
    if (table->count == 0) {
        return NULL;
    }
    size_t cell = home_of(table, sha);
    while (table->cells[cell] != NULL && memcmp(table->cells[cell], sha, SHA1_BYTES) != 0) {
        cell = cell_behind(table, cell);
    }
    return table->cells[cell];
}

static void put(struct sha_table *table, unsigned char *added) {
    size_t cell = home_of(table, added);
    while (table->cells[cell] != NULL) {
        cell = cell_behind(table, cell);
    }
    table->cells[cell] = added;
}

void sha_table_add(struct sha_table *table, void *added) {
    if (table->count + 1 > table->capacity - table->capacity / 4) {
        struct sha_table grown = {
            .capacity = table->capacity == 0 ? CAPACITY_MIN : table->capacity * 2,
            .count = table->count,
        };
        grown.cells = memory_alloc_zeroed(grown.capacity * sizeof(*grown.cells));
        for (size_t cell = 0; cell < table->capacity; cell++) {
            if (table->cells[cell] != NULL) {
                put(&grown, table->cells[cell]);
            }
        }
        memory_free(table->cells);
        *table = grown;
    }
    put(table, added);
    table->count++;
}

/* Elements behind it in the same run move up, so that no search ends too early. */
void sha_table_remove(struct sha_table *table, const void *removed) {
    size_t cell = home_of(table, removed);
    while (table->cells[cell] != removed) {
        ASSERT(table->cells[cell] != NULL);
        cell = cell_behind(table, cell);
    }
    table->cells[cell] = NULL;
    table->count--;
    for (cell = cell_behind(table, cell); table->cells[cell] != NULL;
         cell = cell_behind(table, cell)) {
        unsigned char *moved = table->cells[cell];
        table->cells[cell] = NULL;
        put(table, moved);
    }
}

void *sha_table_next(const struct sha_table *table, size_t *at) {
    while (*at < table->capacity) {
        void *found = table->cells[(*at)++];
        if (found != NULL) {
            return found;
        }
    }
    return NULL;
}
