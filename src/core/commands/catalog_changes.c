#include "core/commands/catalog_changes.h"

static struct index_catalog *catalog_of(const struct call *call) {
    return keyspace_catalog(call->environment->keyspace);
}

bool catalog_is_decided_here(const struct keyspace *keyspace) {
    return keyspace->whole_slots == NULL || slot_set_has(keyspace->whole_slots, SLOT_ANCHOR);
}

void catalog_emit(struct call *call, const struct catalog_item *item) {
    ASSERT(item->name.length > 0);
    const struct effect effect = {
        .kind = EFFECT_INDEX_CHANGE,
        .field = item->name,
        .value = item->source,
        .number = item->database,
        .expiry_ms = ENTRY_NO_EXPIRY,
    };
    call_emit_to_database(call, &effect);
}

/* Removes the entry at this index. Its name is copied, because the effect frees the entry before
 * the observers see the effect. */
static void emit_removal(struct call *call, uint32_t index) {
    const struct catalog_item *item = &catalog_of(call)->entries[index]->item;
    struct buffer name = BUFFER_EMPTY;
    buffer_append_span(&name, item->name);
    catalog_emit(call,
                 &(struct catalog_item){.database = item->database, .name = buffer_span(&name)});
    buffer_free(&name);
}

void catalog_emit_flush(struct call *call, uint32_t database) {
    const struct index_catalog *catalog = catalog_of(call);
    if (!catalog_is_decided_here(call->environment->keyspace)) {
        return;
    }
    for (uint32_t i = catalog->count; i-- > 0;) {
        if (catalog->entries[i]->item.database == database) {
            emit_removal(call, i);
        }
    }
}

/* The definitions are removed before the swap and added after it. Exported commands then give the
 * same result on a server whose SWAPDB moves indexes, and on one whose SWAPDB does not. */
void catalog_emit_swap(struct call *call, const struct effect *swap) {
    const uint32_t first = (uint32_t)((uint64_t)swap->number >> 32);
    const uint32_t second = (uint32_t)swap->number;
    struct buffer before = BUFFER_EMPTY;
    if (catalog_is_decided_here(call->environment->keyspace)) {
        index_catalog_write(catalog_of(call), &before);
    }
    catalog_emit_flush(call, first);
    catalog_emit_flush(call, second);
    call_emit_to_database(call, swap);
    struct span rest = buffer_span(&before);
    for (struct catalog_item item; catalog_read(&rest, &item);) {
        if (item.database == first || item.database == second) {
            item.database = item.database == first ? second : first;
            catalog_emit(call, &item);
        }
    }
    buffer_free(&before);
}

/* Whether the bytes are a catalog whose databases this node has. */
static bool fits(const struct call *call, struct span serialized) {
    struct span rest = serialized;
    for (struct catalog_item item; catalog_read(&rest, &item);) {
        if (item.database >= call->environment->keyspace->database_count) {
            return false;
        }
    }
    return catalog_is_valid(serialized);
}

/* Removes the entries from `index` on that are sorted before the wanted definition, or are another
 * form of it. Returns whether the wanted definition is then at that index. */
static bool remove_up_to(struct call *call, uint32_t index, const struct catalog_item *wanted) {
    const struct index_catalog *catalog = catalog_of(call);
    while (index < catalog->count) {
        const struct catalog_item *own = &catalog->entries[index]->item;
        const int order = catalog_item_compare(own, wanted);
        if (order > 0 || (order == 0 && span_equal(own->source, wanted->source))) {
            return order == 0;
        }
        emit_removal(call, index);
    }
    return false;
}

bool catalog_emit_adoption(struct call *call, struct span serialized) {
    if (!fits(call, serialized)) {
        return false;
    }
    uint32_t index = 0;
    for (struct catalog_item wanted; catalog_read(&serialized, &wanted); index++) {
        if (!remove_up_to(call, index, &wanted)) {
            catalog_emit(call, &wanted);
        }
    }
    while (catalog_of(call)->count > index) {
        emit_removal(call, index);
    }
    return true;
}
