#include "core/commands/catalog_changes.h"

#include "base/varint.h"

static struct index_catalog *catalog_of(const struct call *call) {
    return keyspace_catalog(call->environment->keyspace);
}

bool catalog_is_decided_here(const struct keyspace *keyspace) {
    return keyspace->whole_slots == NULL || slot_set_has(keyspace->whole_slots, SLOT_ANCHOR);
}

static uint64_t next_version(const struct call *call) {
    return call->environment->keyspace->is_in_cluster ? catalog_of(call)->stamp.version + 1 : 0;
}

/* Emits one index_change. The item is copied, because the effect may free the entry that has it. */
static void emit(struct call *call, const struct catalog_item *item, uint64_t version) {
    struct buffer bytes = BUFFER_EMPTY;
    const size_t name_length = item->name.length;
    buffer_append_span(&bytes, item->name);
    varint_append(&bytes, version);
    buffer_append_span(&bytes, item->source);
    const struct effect effect = {
        .kind = EFFECT_INDEX_CHANGE,
        .field = span_of(bytes.bytes, name_length),
        .value = span_of(bytes.bytes + name_length, bytes.length - name_length),
        .number = item->database,
        .expiry_ms = ENTRY_NO_EXPIRY,
    };
    call_emit_to_database(call, &effect);
    buffer_free(&bytes);
}

static void emit_removal(struct call *call, const struct catalog_item *item, uint64_t version) {
    emit(call, &(struct catalog_item){.database = item->database, .name = item->name}, version);
}

void catalog_emit(struct call *call, const struct catalog_item *item) {
    ASSERT(item->name.length > 0);
    emit(call, item, next_version(call));
}

void catalog_emit_flush(struct call *call, uint32_t database) {
    const struct index_catalog *catalog = catalog_of(call);
    if (!catalog_is_decided_here(call->environment->keyspace)) {
        return;
    }
    for (uint32_t i = catalog->count; i-- > 0;) {
        if (catalog->entries[i]->item.database == database) {
            emit_removal(call, &catalog->entries[i]->item, next_version(call));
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
    struct catalog_reader reader = catalog_reader_of(buffer_span(&before));
    for (struct catalog_item item; catalog_read(&reader, &item);) {
        if (item.database == first || item.database == second) {
            item.database = item.database == first ? second : first;
            catalog_emit(call, &item);
        }
    }
    buffer_free(&before);
}

/* Whether the bytes are a catalog whose databases this node has. */
static bool fits(const struct call *call, struct span serialized) {
    struct catalog_reader reader = catalog_reader_of(serialized);
    for (struct catalog_item item; catalog_read(&reader, &item);) {
        if (item.database >= call->environment->keyspace->database_count) {
            return false;
        }
    }
    return catalog_is_valid(serialized);
}

/* Removes and adds definitions until the catalog has those of the reader. Both are sorted, and the
 * entries before `index` are already the wanted ones. */
static void emit_differences(struct call *call, struct catalog_reader reader, uint64_t version) {
    const struct index_catalog *catalog = catalog_of(call);
    uint32_t index = 0;
    for (struct catalog_item wanted; catalog_read(&reader, &wanted); index++) {
        bool is_there = false;
        while (!is_there && index < catalog->count) {
            const struct catalog_item *own = &catalog->entries[index]->item;
            const int order = catalog_item_compare(own, &wanted);
            if (order > 0) {
                break;
            }
            is_there = order == 0 && span_equal(own->source, wanted.source);
            if (!is_there) {
                emit_removal(call, own, version);
            }
        }
        if (!is_there) {
            emit(call, &wanted, version);
        }
    }
    while (catalog->count > index) {
        emit_removal(call, &catalog->entries[index]->item, version);
    }
}

bool catalog_emit_adoption(struct call *call, struct span serialized) {
    const struct catalog_reader reader = catalog_reader_of(serialized);
    if (!fits(call, serialized)) {
        return false;
    }
    emit_differences(call, reader, reader.version);
    if (catalog_of(call)->stamp.version != reader.version) {
        emit(call, &(struct catalog_item){.database = 0}, reader.version);
    }
    return true;
}

bool catalog_emit_replacement(struct call *call, struct span serialized) {
    if (!fits(call, serialized)) {
        return false;
    }
    emit_differences(call, catalog_reader_of(serialized), next_version(call));
    return true;
}
