#include "core/store/usage/pattern_traffic.h"

#include "base/hash/hash.h"

#define WAYS 8
#define REQUESTS_MIN 0.5

static void scale(struct traffic_row *row, double factor) {
    row->requests *= factor;
    row->hits *= factor;
    row->misses *= factor;
}

static void count_sample(struct traffic_row *row, const struct traffic_sample *sample) {
    const double requests = (double)sample->requests;
    row->requests += requests;
    row->own_requests += (float)requests;
    row->hits += sample->outcome == TRAFFIC_HIT ? requests : 0;
    row->misses += sample->outcome == TRAFFIC_MISS ? requests : 0;
    if (row->last_key != (uint16_t)sample->key_hash && row->samples < UINT16_MAX) {
        row->last_key = (uint16_t)sample->key_hash;
        row->samples++;
    }
}

void pattern_traffic_add(struct pattern_traffic *traffic, const struct traffic_sample *sample,
                         struct random *random) {
    const struct span text = key_pattern_text(&sample->pattern);
    const uint32_t hash = (uint32_t)hash_bytes(text, sample->database);
    const size_t first = (size_t)hash * WAYS % PATTERN_TRAFFIC_ROWS;
    size_t least = first;
    for (size_t i = first; i < first + WAYS; i++) {
        struct traffic_row *row = &traffic->rows[i];
        if (row->hash == hash && row->database == sample->database &&
            span_equal(text, key_pattern_text(&traffic->patterns[i]))) {
            count_sample(row, sample);
            return;
        }
        least = row->requests < traffic->rows[least].requests ? i : least;
    }
    struct traffic_row *row = &traffic->rows[least];
    const double both = row->requests + (double)sample->requests;
    if (random_fraction(random) * both >= row->requests) {
        *row = (struct traffic_row){.hash = hash, .database = sample->database};
        traffic->patterns[least] = sample->pattern;
        count_sample(row, sample);
    }
    scale(row, both / row->requests);
}

void pattern_traffic_age(struct pattern_traffic *traffic) {
    const double factor = 1 - 1.0 / PATTERN_TRAFFIC_SECONDS;
    if (traffic->seconds < PATTERN_TRAFFIC_SECONDS) {
        traffic->seconds++; /* The counts are exact until they cover the whole period. */
        return;
    }
    for (size_t i = 0; i < PATTERN_TRAFFIC_ROWS; i++) {
        struct traffic_row *row = &traffic->rows[i];
        if (row->requests * factor >= REQUESTS_MIN) {
            scale(row, factor);
            row->own_requests *= (float)factor;
        } else if (row->requests > 0) {
            *row = (struct traffic_row){0};
        }
    }
}

void pattern_traffic_clear(struct pattern_traffic *traffic) {
    traffic->seconds = 0;
    memset(traffic->rows, 0, sizeof(traffic->rows));
}

bool pattern_traffic_read(const struct pattern_traffic *traffic, size_t index,
                          struct key_group *group) {
    const struct traffic_row *row = &traffic->rows[index];
    if (row->requests <= 0) {
        return false;
    }
    *group = (struct key_group){
        .requests = row->requests,
        .hits = row->hits,
        .misses = row->misses,
        .samples = row->samples,
        .weight = (float)row->requests / (row->own_requests > 1 ? row->own_requests : 1),
        .database = row->database,
        .pattern = traffic->patterns[index],
    };
    return true;
}
