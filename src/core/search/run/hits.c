#include "core/search/run/hits.h"

#include "base/compare.h"
#include "base/hash/hash.h"
#include "base/memory.h"

#define ITEMS_MIN 16
/* The work of moving a hit by one level of the heap. */
#define LEVEL_WORK 3

/* Compares two sort values. The caller reverses the result for a descending order. */
static int compare_values(const struct rank *one, const struct rank *other, bool is_descending) {
    const int missing =
        COMPARE(one->value.type == PROPERTY_NULL, other->value.type == PROPERTY_NULL);
    if (missing != 0) {
        return is_descending ? -missing : missing;
    }
    return property_compare(&one->value, &other->value);
}

int rank_compare(struct hit_order order, const struct rank *one, const struct rank *other) {
    int result = 0;
    if (order.criterion == HITS_BY_VALUE) {
        result = compare_values(one, other, order.is_descending);
    } else if (order.criterion == HITS_BY_SCORE && one->score != other->score) {
        result = COMPARE(other->score, one->score);
    } else {
        result = COMPARE(one->distance, other->distance);
    }
    if (result == 0) {
        result = span_compare(one->key, other->key);
    }
    return order.is_descending ? COMPARE(0, result) : result;
}

/* ---- lifecycle ---- */

void hits_init(struct hits *hits, struct hit_order order, size_t capacity) {
    *hits = (struct hits){.order = order, .capacity = capacity};
}

void hits_keep_unique(struct hits *hits, uint64_t secret) {
    ASSERT(hits->allocated_count == 0);
    hits->has_unique_keys = true;
    hits->secret = secret;
}

static size_t content_block_bytes(const struct hit *hit) {
    return hit->content.length == 0 ? 0 : memory_block_bytes(hit->content.bytes);
}

void hits_discard(struct hits *hits, size_t index) {
    struct hit *hit = hits->items[index];
    if (hit != NULL) {
        hits->bytes -= memory_block_bytes(hit) + content_block_bytes(hit);
        hits->content_bytes -= hit->content.length;
        memory_free((void *)(uintptr_t)hit->content.bytes);
        memory_free(hit);
        hits->items[index] = NULL;
    }
}

void hits_free(struct hits *hits) {
    for (size_t i = 0; i < hits->count; i++) {
        hits_discard(hits, i);
    }
    ASSERT(hits->bytes == 0);
    memory_free(hits->items);
    memory_free(hits->buckets);
}

/* ---- unique keys ---- */

/* Returns the link that points to the key's hit, or the empty link at the end of its bucket. */
static struct hit **find_link(const struct hits *hits, struct span key) {
    struct hit **link = &hits->buckets[hash_bytes(key, hits->secret) & (hits->allocated_count - 1)];
    while (*link != NULL && !span_equal((*link)->rank.key, key)) {
        link = &(*link)->next;
    }
    return link;
}

struct hit *hits_find(const struct hits *hits, struct span key) {
    return hits->buckets == nullptr ? nullptr : *find_link(hits, key);
}

static void link_hit(struct hits *hits, struct hit *hit) {
    hit->next = NULL;
    *find_link(hits, hit->rank.key) = hit;
}

static void grow(struct hits *hits) {
    hits->allocated_count = hits->allocated_count == 0 ? ITEMS_MIN : 2 * hits->allocated_count;
    hits->items = memory_realloc(hits->items, hits->allocated_count * sizeof(struct hit *));
    if (hits->has_unique_keys) {
        memory_free(hits->buckets);
        hits->buckets = memory_alloc_zeroed(hits->allocated_count * sizeof(struct hit *));
        for (size_t i = 0; i < hits->count; i++) {
            link_hit(hits, hits->items[i]);
        }
    }
}

/* ---- the heap ---- */

static bool is_better(const struct hits *hits, const struct hit *one, const struct hit *other) {
    return rank_compare(hits->order, &one->rank, &other->rank) < 0;
}

/* Makes the first item after the heap a part of it. */
static void extend_heap(struct hits *hits) {
    size_t at = hits->heap_count++;
    struct hit *hit = hits->items[at];
    for (; at != 0 && is_better(hits, hits->items[(at - 1) / 2], hit); at = (at - 1) / 2) {
        hits->items[at] = hits->items[(at - 1) / 2];
    }
    hits->items[at] = hit;
}

/* Puts a hit into the heap, in place of its first item. */
static void replace_first(struct hits *hits, struct hit *hit) {
    size_t at = 0;
    for (size_t child = 1; child < hits->heap_count; at = child, child = 2 * at + 1) {
        if (child + 1 < hits->heap_count &&
            is_better(hits, hits->items[child], hits->items[child + 1])) {
            child++;
        }
        if (!is_better(hits, hit, hits->items[child])) {
            break;
        }
        hits->items[at] = hits->items[child];
    }
    hits->items[at] = hit;
}

bool hits_would_take(const struct hits *hits, const struct rank *rank) {
    const struct hit *worst = hits_worst(hits);
    return hits->capacity != 0 &&
           (worst == NULL || rank_compare(hits->order, rank, &worst->rank) < 0) &&
           hits_find(hits, rank->key) == nullptr;
}

/* Copies a text to `place`, and returns the copy. */
static struct span copy_text(char *place, struct span text) {
    if (text.length != 0) {
        memcpy(place, text.bytes, text.length);
    }
    return span_of(place, text.length);
}

struct hit *hits_add(struct hits *hits, const struct rank *rank) {
    ASSERT(!hits->is_sorting && hits->capacity != 0);
    struct hit *hit = memory_alloc(sizeof(*hit) + rank->key.length + rank->value.text.length);
    *hit = (struct hit){.rank = *rank};
    hit->rank.key = copy_text(hit->bytes, rank->key);
    hit->rank.value.text = copy_text(hit->bytes + rank->key.length, rank->value.text);
    hits->bytes += memory_block_bytes(hit);
    if (hits->count == hits->capacity) {
        if (hits->has_unique_keys) {
            *find_link(hits, hits->items[0]->rank.key) = hits->items[0]->next;
        }
        hits_discard(hits, 0);
        replace_first(hits, hit);
    } else {
        if (hits->count == hits->allocated_count) {
            grow(hits);
        }
        hits->items[hits->count++] = hit;
        extend_heap(hits);
    }
    if (hits->has_unique_keys) {
        link_hit(hits, hit);
    }
    return hit;
}

void hits_load(struct hits *hits, struct hit *hit, struct span content) {
    ASSERT(!hit->is_loaded);
    hit->is_loaded = true;
    if (content.length != 0) {
        hit->content = span_of(memory_copy(content.bytes, content.length), content.length);
        hits->bytes += content_block_bytes(hit);
        hits->content_bytes += content.length;
    }
}

bool hits_sort(struct hits *hits, struct hit_order order, int64_t *work_left) {
    if (order.criterion != hits->order.criterion ||
        order.is_descending != hits->order.is_descending) {
        hits->order = order;
        hits->heap_count = 0;
    }
    const int64_t hit_work = (int64_t)LEVEL_WORK * (64 - __builtin_clzll(hits->count | 1));
    do {
        if (!hits->is_sorting && hits->heap_count < hits->count) {
            extend_heap(hits);
        } else if (hits->heap_count > 1) {
            hits->is_sorting = true;
            struct hit *last = hits->items[--hits->heap_count];
            hits->items[hits->heap_count] = hits->items[0];
            replace_first(hits, last);
        } else {
            return true;
        }
        *work_left -= hit_work;
    } while (*work_left > 0);
    return false;
}

/* ---- between nodes ---- */

void hit_write(struct buffer *part, const struct rank *rank, const struct span *content) {
    const struct property values[] = {
        property_of_text(rank->key),
        property_of_number(rank->score),
        property_of_number(rank->distance),
        content == nullptr ? (struct property){} : property_of_text(*content),
        rank->value,
    };
    for (size_t i = 0; i < sizeof(values) / sizeof(values[0]); i++) {
        property_write(part, &values[i]);
    }
}

static bool read_typed(struct span *rest, enum property_type type, struct property *property) {
    return property_read(rest, property) && property->type == type;
}

bool hit_read(struct span *rest, struct rank *rank, struct property *content) {
    struct property key, score, distance, value;
    if (!read_typed(rest, PROPERTY_TEXT, &key) || !read_typed(rest, PROPERTY_NUMBER, &score) ||
        !read_typed(rest, PROPERTY_NUMBER, &distance) || !property_read(rest, content) ||
        content->type == PROPERTY_NUMBER || !property_read(rest, &value)) {
        return false;
    }
    *rank = (struct rank){
        .key = key.text, .score = score.number, .distance = distance.number, .value = value};
    return true;
}
