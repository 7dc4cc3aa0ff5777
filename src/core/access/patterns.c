#include "core/access/patterns.h"

#include "base/glob.h"
#include "base/memory.h"

#include <stdlib.h>

#define WORD_BYTES sizeof(uint64_t)

/* The first eight bytes of TEXT as a number. A shorter text is filled up with zeros. */
static uint64_t first_word(struct span text) {
    uint64_t word = 0;
    if (text.length >= WORD_BYTES) {
        memcpy(&word, text.bytes, WORD_BYTES);
    } else if (text.length != 0) {
        memcpy(&word, text.bytes, text.length);
    }
    return word;
}

void patterns_add(struct patterns *patterns, struct span glob, unsigned rights) {
    if (patterns->count == patterns->capacity) {
        patterns->capacity = 2 * patterns->capacity + 1;
        patterns->items =
            memory_realloc(patterns->items, patterns->capacity * sizeof(*patterns->items));
    }
    size_t plain = 0;
    while (plain < glob.length && strchr("*?[\\", glob.bytes[plain]) == NULL) {
        plain++;
    }
    size_t end_at = plain > WORD_BYTES ? plain - WORD_BYTES : 0;
    patterns->items[patterns->count++] = (struct pattern){
        .plain_length = plain,
        .end_at = end_at,
        .plain_end = first_word(span_of(glob.bytes + end_at, plain - end_at)),
        .plain_mask = first_word(span_of("\xff\xff\xff\xff\xff\xff\xff\xff", plain)),
        .rights = rights,
        .is_prefix = plain != 0 && plain + 1 == glob.length && glob.bytes[plain] == '*',
        .at = patterns->text.length,
        .length = glob.length,
    };
    buffer_append_span(&patterns->text, glob);
}

struct sorted_pattern {
    struct span text;
    size_t index;
};

static int compare_patterns(const void *a, const void *b) {
    const struct sorted_pattern *one = a;
    const struct sorted_pattern *other = b;
    int order = span_compare(one->text, other->text);
    return order != 0 ? order : one->index < other->index ? -1 : one->index > other->index;
}

/* Sorts in order to find equal texts, so that a long list does not take quadratic time. */
void patterns_settle(struct patterns *patterns) {
    if (patterns->count < 2) {
        return;
    }
    struct sorted_pattern *sorted = memory_alloc(patterns->count * sizeof(*sorted));
    for (size_t i = 0; i < patterns->count; i++) {
        sorted[i] = (struct sorted_pattern){.text = patterns_text(patterns, i), .index = i};
    }
    qsort(sorted, patterns->count, sizeof(*sorted), compare_patterns);
    for (size_t i = patterns->count - 1; i > 0; i--) {
        if (span_equal(sorted[i].text, sorted[i - 1].text)) {
            patterns->items[sorted[i - 1].index].rights |= patterns->items[sorted[i].index].rights;
            patterns->items[sorted[i].index].rights = 0;
        }
    }
    memory_free(sorted);
    struct patterns merged = patterns_copy(patterns);
    patterns_free(patterns);
    *patterns = merged;
}

/* Leaves out patterns without rights: patterns_settle() has merged them into others. */
struct patterns patterns_copy(const struct patterns *patterns) {
    struct patterns copy = {.is_all = patterns->is_all};
    for (size_t i = 0; i < patterns->count; i++) {
        if (patterns->items[i].rights != 0) {
            patterns_add(&copy, patterns_text(patterns, i), patterns->items[i].rights);
        }
    }
    return copy;
}

void patterns_free(struct patterns *patterns) {
    memory_free(patterns->items);
    buffer_free(&patterns->text);
    *patterns = (struct patterns){.is_all = false};
}

/* Whether PATTERN matches NAME, which is known to have the end of its plain bytes. */
static bool matches_whole(const struct patterns *patterns, const struct pattern *pattern,
                          struct span name) {
    struct span glob = patterns_text(patterns, (size_t)(pattern - patterns->items));
    if (!pattern->is_prefix) {
        return glob_match(glob, name);
    }
    return pattern->end_at == 0 || memcmp(glob.bytes, name.bytes, pattern->end_at) == 0;
}

bool patterns_match(const struct patterns *patterns, struct span name, unsigned rights) {
    /* A short name is read from a copy, so that the loop can always load eight bytes. */
    uint64_t padded = first_word(name);
    const char *bytes = name.length < WORD_BYTES ? (const char *)&padded : name.bytes;
    const struct pattern *pattern = patterns->items;
    for (size_t left = patterns->count; left != 0; left--, pattern++) {
        if (UNLIKELY(pattern->plain_length > name.length)) {
            continue;
        }
        uint64_t word = first_word(span_of(bytes + pattern->end_at, WORD_BYTES));
        if (UNLIKELY((word & pattern->plain_mask) == pattern->plain_end) &&
            (pattern->rights & rights) == rights && matches_whole(patterns, pattern, name)) {
            return true;
        }
    }
    return patterns->is_all;
}

/* A glob that ends with a star also matches every extension of a name that it matches. A glob with
 * a backslash or a bracket is left out, because its last star may be a plain byte. */
bool patterns_cover(const struct patterns *patterns, struct span prefix, unsigned rights) {
    for (size_t i = 0; i < patterns->count; i++) {
        const struct span glob = patterns_text(patterns, i);
        if ((patterns->items[i].rights & rights) == rights && glob.length > 0 &&
            glob.bytes[glob.length - 1] == '*' && memchr(glob.bytes, '\\', glob.length) == NULL &&
            memchr(glob.bytes, '[', glob.length) == NULL &&
            (glob.length == 1 || glob_match(glob, prefix))) {
            return true;
        }
    }
    return patterns->is_all;
}

bool patterns_have(const struct patterns *patterns, struct span glob, unsigned rights) {
    for (size_t i = 0; i < patterns->count; i++) {
        if ((patterns->items[i].rights & rights) == rights &&
            span_equal(patterns_text(patterns, i), glob)) {
            return true;
        }
    }
    return patterns->is_all;
}
