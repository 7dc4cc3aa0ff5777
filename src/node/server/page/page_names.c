#include "node/server/page/page_names.h"

#include "base/memory.h"
#include "core/cluster/member/formats/peer_address.h"

struct row {
    uint64_t hash; /* as in struct map_listing */
    char *name;
};

static struct row *rows_of(const struct page_names *names, size_t *count) {
    *count = names->rows.length / sizeof(struct row);
    return (void *)names->rows.bytes;
}

/* Returns an entry without its bus port, and with the default port if it has none. The caller frees
 * the result. */
static char *name_of_entry(const char *entry) {
    struct buffer name = BUFFER_EMPTY;
    const size_t length = strcspn(entry, "@");
    buffer_append(&name, entry, length);
    if (entry[length - 1] == ']' || memchr(entry, ':', length) == NULL) {
        buffer_format(&name, ":%d", PEER_DEFAULT_PORT);
    }
    buffer_append_byte(&name, '\0');
    char *copy = memory_copy_string(name.bytes);
    buffer_free(&name);
    return copy;
}

void page_names_add(struct page_names *names, const struct option_list *peers) {
    for (size_t i = 0; i < peers->count; i++) {
        struct peer_address address;
        const char *error = peer_address_parse(span_of_string(peers->items[i]), &address);
        ASSERT(error == NULL);
        const struct row row = {.hash = address.name, .name = name_of_entry(peers->items[i])};
        buffer_append(&names->rows, &row, sizeof(row));
    }
}

const char *page_name_of(const struct page_names *names, const struct map_node *node) {
    size_t count = 0;
    const struct row *rows = rows_of(names, &count);
    for (size_t i = 0; i < count; i++) {
        if (rows[i].hash == node->listing.name) {
            return rows[i].name;
        }
    }
    return "";
}

void page_names_free(struct page_names *names) {
    size_t count = 0;
    struct row *rows = rows_of(names, &count);
    for (size_t i = 0; i < count; i++) {
        memory_free(rows[i].name);
    }
    buffer_free(&names->rows);
}
