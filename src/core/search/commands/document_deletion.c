#include "core/search/commands/document_deletion.h"

#include "base/memory.h"
#include "core/commands/keyspace/keys.h"
#include "core/search/commands/named_index.h"
#include "core/search/index/matcher.h"

/* The work of deleting one key and logging that, in the units of search_index.h. */
#define DELETE_WORK 200

struct deletion {
    struct index_definition *definition;
    int64_t began_ms;
    uint32_t store_index;
    uint64_t serial; /* of the index that the cursor belongs to */
    uint32_t cursor;
};

static void release(void *state) {
    struct deletion *deletion = state;
    index_definition_release(deletion->definition);
    memory_free(deletion);
}

/* Deletes a row's key. The key is copied, because it is freed before the observers are told. */
static void delete_key(struct call *call, struct span key) {
    char *copy = memory_copy(key.bytes, key.length);
    struct place place;
    call_place(call, span_of(copy, key.length), &place);
    if (place.cell != NULL) {
        call_emit(call, &place, &(struct effect){.kind = EFFECT_KEY_DELETE, .event = EVENT_DEL_ID});
    }
    memory_free(copy);
}

/* Deletes documents of the current store. Returns false if the work runs out first, or if a
 * cross-shard transaction has locked the slot of the next document. */
static bool delete_in_store(struct call *call, struct deletion *deletion, struct matcher *matcher,
                            struct search_host *host) {
    int64_t *work_left = &host->work_left;
    struct search_index *index =
        search_index_find(call->environment->keyspace->stores[deletion->store_index],
                          call->database, deletion->definition->name);
    if (deletion->serial != search_index_serial(index)) {
        deletion->serial = search_index_serial(index);
        deletion->cursor = 0;
    }
    while (deletion->cursor != MATCHER_END) {
        if (*work_left <= 0 || !search_host_settle(host, index, deletion->began_ms)) {
            return false;
        }
        uint32_t cursor = deletion->cursor;
        uint32_t row;
        matcher_attach(matcher, index);
        if (matcher_next(matcher, &cursor, &row, 1, work_left) == 1) {
            const struct span key = search_row_key(index, row);
            if (keys_is_pinned(call, key)) {
                return false;
            }
            delete_key(call, key);
            *work_left -= DELETE_WORK;
        }
        deletion->cursor = cursor;
    }
    return true;
}

/* Returns whether the documents of all stores are gone. */
static bool delete_in_stores(struct call *call, struct deletion *deletion,
                             struct search_host *host) {
    const uint32_t store_count = call->environment->keyspace->store_count;
    struct query_node all = {.op = QUERY_ALL, .subtree_count = 1};
    const struct query query = {.nodes = &all, .nodes_count = 1};
    struct matcher *matcher = matcher_new(&query, deletion->definition);
    while (deletion->store_index < store_count && delete_in_store(call, deletion, matcher, host)) {
        deletion->store_index++;
        deletion->cursor = 0;
    }
    matcher_free(matcher);
    return deletion->store_index == store_count;
}

void document_deletion_note(const struct call *call, uint64_t keys) {
    const struct call_observer *observer = &call->environment->observer;
    if (observer->large_deletion != NULL) {
        observer->large_deletion(observer->context, keys);
    }
}

/* Counts the documents that are indexed so far. */
static uint64_t count_documents(const struct call *call, struct span name) {
    const struct keyspace *keyspace = call->environment->keyspace;
    struct index_statistics sum = {0};
    for (uint32_t i = 0; i < keyspace->store_count; i++) {
        search_index_count(search_index_find(keyspace->stores[i], call->database, name), &sum);
    }
    return sum.documents;
}

bool document_deletion_run(struct call *call, struct index_definition *definition) {
    struct search_host unlimited = search_host_unlimited();
    struct search_host *host = call->environment->search_host;
    host = host != NULL ? host : &unlimited;
    struct deletion first = {.definition = definition, .began_ms = call->now_ms};
    struct deletion *deletion = host->state != NULL ? host->state : &first;
    if (!span_equal(deletion->definition->source, definition->source)) {
        search_reply_unknown_index(call, definition->name); /* It was dropped and created again. */
        return false;
    }
    if (deletion == &first) {
        document_deletion_note(call, count_documents(call, definition->name));
    }
    if (delete_in_stores(call, deletion, host)) {
        return true;
    }
    if (!host->may_pause && !host->lacks_memory) {
        reply_error(call->reply, "TRYAGAIN A cross-shard transaction has locked a document");
        return false;
    }
    if (deletion == &first) {
        deletion = memory_alloc(sizeof(*deletion));
        *deletion = first;
        index_definition_hold(definition);
    }
    search_host_pause(host, deletion, release);
    return false;
}
