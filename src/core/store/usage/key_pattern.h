/* Key pattern: a key's name with a `*` for each part that looks like an identifier, such as a
 * number, a hash, a UUID, a random token or an e-mail address.
 *
 * A name consists of segments, and a segment consists of words:
 *
 *   key: app_cache:user.17:cart     segments: app_cache, user.17, cart
 *
 * A `*` also stands for binary data. Readable text after it stays, as in `*login:*` for a key that
 * Java has serialized.
 *
 * The bytes before a pattern's first `*` are always a prefix of the key. Access checks rely on
 * this. User names and slugs cannot be recognized in a single key: see pattern_folding.h.
 */
#ifndef TARN_STORE_KEY_PATTERN_H
#define TARN_STORE_KEY_PATTERN_H

#include "base/span.h"

#include <stdint.h>

/* A longer pattern is truncated, and ends with `*`. */
#define KEY_PATTERN_BYTES_MAX 119

struct key_pattern {
    uint8_t length;
    char bytes[KEY_PATTERN_BYTES_MAX];
};

/* The keys of one database that have one pattern. All amounts can be estimates. */
struct key_group {
    double keys;
    double keys_without_ttl;
    double bytes;         /* in memory */
    double disk_bytes;    /* in tiered storage */
    double saved_bytes;   /* by values that are compressed now */
    double savable_bytes; /* by compressing the others: value_sample.h */
    float tried_bytes;    /* the weighted memory of the keys in that sample */
    float tried_saving_bytes;
    double requests;
    double hits;
    double misses;
    uint32_t types;   /* a bit for each enum value_type */
    uint32_t samples; /* about how many different keys were seen */
    float weight;     /* how many similar groups this one stands for in a sample */
    float shards;     /* over which similar keys are spread; 0 means 1 */
    uint32_t database;
    struct key_pattern pattern;
};

static inline struct span key_pattern_text(const struct key_pattern *pattern) {
    return span_of(pattern->bytes, pattern->length);
}

/* Takes a bounded time, whatever the key's length. */
void key_pattern_of(struct span key, struct key_pattern *pattern);
/* Replaces the bytes from `begin` to before `end`, at least one, with a `*`. */
void key_pattern_replace(struct key_pattern *pattern, size_t begin, size_t end);
/* Joins the neighboring stars of a segment: `*-*` becomes `*`. */
void key_pattern_join_stars(struct key_pattern *pattern);

bool key_pattern_ends_segment(char byte);
/* Also true for the bytes that end a segment. */
bool key_pattern_ends_word(char byte);

/* Orders groups by database and pattern. */
int key_group_compare(const struct key_group *a, const struct key_group *b);
/* Adds the amounts, types and samples of `source`. */
void key_group_add(struct key_group *target, const struct key_group *source);
/* Multiplies the amounts that describe keys. */
void key_group_scale_keys(struct key_group *group, double factor);

#endif
