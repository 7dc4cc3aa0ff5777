#include "core/search/commands/named_index.h"

#include "base/logger.h"
#include "base/memory.h"
#include "base/protocol/error_code.h"
#include "core/commands/command.h"

static void release_definition(void *definition) {
    index_definition_release(definition);
}

/* Returns the entry's definition, or NULL if its source does not parse. */
static struct index_definition *parsed_definition(struct catalog_entry *entry) {
    if (!entry->is_parsed) {
        const struct catalog_item *item = &entry->item;
        struct buffer error = BUFFER_EMPTY;
        entry->parsed = index_definition_parse(item->name, item->source, &error);
        entry->release = release_definition;
        entry->is_parsed = true;
        if (entry->parsed == NULL) {
            log_warning("A search index of database %u is unusable, because its stored definition "
                        "is invalid. Drop it with FT.DROPINDEX and create it again",
                        item->database);
        }
        buffer_free(&error);
    }
    return entry->parsed;
}

void search_follow_store(struct keyspace *keyspace, uint32_t store_index) {
    if (!search_store_is_behind(keyspace, store_index)) {
        return;
    }
    struct store *store = keyspace->stores[store_index];
    struct index_catalog *catalog = store->catalog;
    size_t count = 0;
    mutex_lock(&catalog->mutex);
    struct index_wanted *wanted = memory_alloc((catalog->count + 1) * sizeof(*wanted));
    for (uint32_t i = 0; i < catalog->count; i++) {
        const uint32_t database = catalog->entries[i]->item.database;
        struct index_definition *definition = parsed_definition(catalog->entries[i]);
        if (definition != NULL && database < store->database_count) {
            wanted[count++] = (struct index_wanted){
                .database = database, .definition = index_definition_hold(definition)};
        }
    }
    catalog->followed[store_index] = atomic_load(&catalog->version);
    mutex_unlock(&catalog->mutex);
    search_indexes_adopt(store, wanted, count);
    for (size_t i = 0; i < count; i++) {
        index_definition_release(wanted[i].definition);
    }
    memory_free(wanted);
}

void search_follow_catalog(struct keyspace *keyspace) {
    for (uint32_t i = 0; i < keyspace->store_count; i++) {
        search_follow_store(keyspace, i);
    }
}

void search_reply_unknown_index(struct call *call, struct span name) {
    if (strcmp(call->command->name, "ft.dropindex") == 0) {
        reply_error(call->reply, "Unknown Index name");
    } else if (strcmp(call->command->name, "ft.info") == 0) {
        reply_error(call->reply, "Unknown index name");
    } else {
        const size_t shown =
            name.length < CATALOG_NAME_BYTES_MAX ? name.length : CATALOG_NAME_BYTES_MAX;
        reply_error_format(call->reply, "%.*s" ERROR_NO_SUCH_INDEX, (int)shown, name.bytes);
    }
}

struct index_definition *search_named_definition(struct call *call, struct span name) {
    struct keyspace *keyspace = call->environment->keyspace;
    search_follow_catalog(keyspace);
    if (index_catalog_find(keyspace_catalog(keyspace), call->database, name) == NULL) {
        search_reply_unknown_index(call, name);
        return NULL;
    }
    const struct search_index *index = search_index_find(keyspace->stores[0], call->database, name);
    if (index == NULL) {
        reply_error(call->reply, "ERR The stored definition of this index is invalid. Drop it with "
                                 "FT.DROPINDEX, without DD, and create it again");
        return NULL;
    }
    return search_index_definition(index);
}
