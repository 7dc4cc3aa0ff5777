#include "core/commands/sorted_set/sorted_result.h"

#include "base/memory.h"
#include "core/commands/collection.h"
#include "core/commands/sorted_set/sorted.h"

#include <stdlib.h>

#define MEMBERS_MIN 64
/* A member's record, and its share of what callers need to index and sort the members. */
#define MEMBER_BYTES (2 * sizeof(struct sorted_member))
/* The first piece of names, and the largest, unless one name is longer. */
#define NAMES_BYTES_MIN ((size_t)1024)
#define NAMES_BYTES_MAX ((size_t)64 * 1024)

/* A piece of memory for names, which never moves. */
struct sorted_names {
    struct sorted_names *before;
    size_t used;
    size_t capacity;
    char bytes[];
};

static struct span copy_name(struct sorted_result *result, struct span name) {
    struct sorted_names *names = result->names;
    if (names == NULL || names->capacity - names->used < name.length) {
        size_t capacity = names == NULL ? NAMES_BYTES_MIN : 2 * names->capacity;
        capacity = capacity < NAMES_BYTES_MAX ? capacity : NAMES_BYTES_MAX;
        capacity = capacity > name.length ? capacity : name.length;
        names = memory_alloc(sizeof(*names) + capacity);
        *names = (struct sorted_names){.before = result->names, .capacity = capacity};
        result->names = names;
    }
    char *place = names->bytes + names->used;
    memcpy(place, name.bytes, name.length);
    names->used += name.length;
    return span_of(place, name.length);
}

bool sorted_result_add(struct sorted_result *result, struct span name, double score) {
    if (!working_memory_add(&result->memory, MEMBER_BYTES + name.length)) {
        return false;
    }
    if (result->count == result->capacity) {
        result->capacity = result->capacity == 0 ? MEMBERS_MIN : 2 * result->capacity;
        result->members =
            memory_realloc(result->members, result->capacity * sizeof(*result->members));
    }
    result->members[result->count++] =
        (struct sorted_member){.name = copy_name(result, name), .score = score};
    return true;
}

void sorted_result_free(struct sorted_result *result) {
    while (result->names != NULL) {
        struct sorted_names *before = result->names->before;
        memory_free(result->names);
        result->names = before;
    }
    memory_free(result->members);
    *result = SORTED_RESULT_EMPTY(NULL);
}

static int compare(const void *one, const void *other) {
    const struct sorted_member *a = one;
    const struct sorted_member *b = other;
    if (a->score != b->score) {
        return a->score < b->score ? -1 : 1;
    }
    return span_compare(a->name, b->name);
}

/* The members of a range are usually in order already. */
void sorted_result_order(struct sorted_result *result) {
    size_t ordered = 1;
    while (ordered < result->count &&
           compare(&result->members[ordered - 1], &result->members[ordered]) < 0) {
        ordered++;
    }
    if (ordered < result->count && !result->memory.is_exhausted) {
        qsort(result->members, result->count, sizeof(*result->members), compare);
    }
}

/* Pairs are nested in RESP3 and flat in RESP2. */
void sorted_result_reply(const struct sorted_result *result, struct reply *reply, bool has_scores) {
    if (result->memory.is_exhausted) {
        return;
    }
    bool is_nested = reply->protocol != 2;
    reply_array(reply, has_scores && !is_nested ? 2 * result->count : result->count);
    for (size_t i = 0; i < result->count && !reply_is_full(reply); i++) {
        if (has_scores) {
            sorted_reply_pair(reply, &result->members[i], is_nested);
        } else {
            reply_bulk(reply, result->members[i].name);
        }
    }
}

/* ---- storing ---- */

static bool fits_pack(const struct sorted_result *result, const struct builder *builder) {
    struct pack_size size = {.count = result->count};
    for (size_t i = 0; i < result->count; i++) {
        size_t length = result->members[i].name.length;
        size.longest_bytes = length > size.longest_bytes ? length : size.longest_bytes;
    }
    return builder->type->fits_pack(builder->store->options, &size);
}

/* Adds the members, which are in order, to an empty builder. */
static void build(const struct sorted_result *result, struct builder *builder) {
    if (!fits_pack(result, builder)) {
        builder->type->unpack(builder->store, &builder->cell);
    }
    for (size_t i = 0; i < result->count; i++) {
        const struct sorted_member *member = &result->members[i];
        sorted_value_append(builder->store, &builder->cell, member->name, member->score);
    }
}

void sorted_result_store(const struct sorted_result *result, struct call *call, struct span key,
                         enum event event) {
    if (result->memory.is_exhausted) {
        return;
    }
    struct result_size size = {0};
    for (size_t i = 0; i < result->count; i++) {
        if (!result_size_add(&size, call, result->members[i].name, sizeof(double))) {
            return;
        }
    }
    struct builder builder;
    collection_build(call, key, VALUE_SORTED_SET, &builder);
    build(result, &builder);
    reply_integer(call->reply, (int64_t)collection_put(call, key, &builder, event));
}
