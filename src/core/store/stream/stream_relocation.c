/* Moves the parts of a stream, for compaction. */
#include "base/relocation.h"
#include "core/store/stream/stream_value.h"

static bool pending_relocate(struct pending_list *list, struct relocation *relocation) {
    if (relocation_resume(relocation) == 0 && !runs_relocate(&list->runs, relocation)) {
        return relocation_suspend(relocation, 0);
    }
    return sequence_relocate(&list->idle, NULL, relocation) || relocation_suspend(relocation, 1);
}

struct consumer_owner {
    struct store *store;
    struct stream_group *group;
};

/* Relocates a consumer and its pending list. A snapshot's index by number has no references to
 * count, so the consumer itself stays in place while any snapshot is inside a slot. */
static bool consumer_relocate(char *element, struct relocation *relocation, void *context) {
    const struct consumer_owner *owner = context;
    struct stream_consumer *consumer = stream_index_object(span_of(element, sizeof(void *)));
    if (!pending_relocate(&consumer->pending, relocation)) {
        return false;
    }
    const size_t size_bytes = sizeof(*consumer) + consumer->name_length;
    if (relocation_visit(relocation, consumer, size_bytes) && consumer->references == 1 &&
        owner->store->open_cut == NULL) {
        struct sequence_context plain = {.kind = &stream_index_plain_kind,
                                         .heap = relocation->heap};
        const uint64_t position = group_numbered_position(owner->group, consumer);
        void *moved = relocation_move(relocation, consumer, size_bytes);
        stream_index_store(element, moved);
        stream_index_replace(&owner->group->numbered, &plain, position, moved);
        relocation_spend(relocation, RELOCATION_SEARCH_WORK);
    }
    return true;
}

static bool group_relocate(char *element, struct relocation *relocation, void *store) {
    struct stream_group *group = stream_index_object(span_of(element, sizeof(void *)));
    struct consumer_owner owner = {.store = store, .group = group};
    const struct sequence_pointers consumers = {sizeof(void *), consumer_relocate, &owner};
    const uint64_t part = relocation_resume(relocation);
    if (part == 0 && !pending_relocate(&group->pending, relocation)) {
        return relocation_suspend(relocation, 0);
    }
    if (part <= 1 && !sequence_relocate(&group->consumers, &consumers, relocation)) {
        return relocation_suspend(relocation, 1);
    }
    if (!sequence_relocate(&group->numbered, NULL, relocation)) {
        return relocation_suspend(relocation, 2);
    }
    stream_index_store(element, relocate(relocation, group, sizeof(*group) + group->name_length));
    return true;
}

bool stream_value_relocate(struct store *store, void **large, struct relocation *relocation) {
    struct stream_value *stream = *large;
    const struct sequence_pointers groups = {sizeof(void *), group_relocate, store};
    const uint64_t part = relocation_resume(relocation);
    if (part == 0 && !runs_relocate(&stream->entries, relocation)) {
        return relocation_suspend(relocation, 0);
    }
    if (part <= 1 && !sequence_relocate(&stream->groups, &groups, relocation)) {
        return relocation_suspend(relocation, 1);
    }
    if (stream->producers != NULL && !producers_relocate(store, &stream->producers, relocation)) {
        return relocation_suspend(relocation, 2);
    }
    *large = relocate(relocation, stream, sizeof(*stream));
    return true;
}
