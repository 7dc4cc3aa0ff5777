/* Pattern traffic: the recent requests, hits and misses of each key pattern, in fixed memory.
 *
 * Keys with user names have countless patterns until they are folded, so the table must be right
 * about sums of rare patterns too. In a full bucket, a new pattern competes with the least used
 * row. One of the two is drawn by weight, and stands for both from then on. Every sum over patterns
 * is therefore unbiased. Source: D. Ting, Data Sketches for Disaggregated Subset Sum and Frequent
 * Item Estimation, SIGMOD 2018.
 *
 * A zeroed table is empty. One thread at a time.
 */
#ifndef TARN_STORE_PATTERN_TRAFFIC_H
#define TARN_STORE_PATTERN_TRAFFIC_H

#include "base/random.h"
#include "core/store/usage/key_pattern.h"

#define PATTERN_TRAFFIC_ROWS 2048
#define PATTERN_TRAFFIC_SECONDS 300

struct traffic_row {
    double requests; /* 0: the row is unused */
    double hits;
    double misses;
    float own_requests; /* without those of the patterns that it stands for */
    uint32_t hash;      /* of the database and the pattern */
    uint32_t database;
    uint16_t last_key; /* a part of its hash */
    uint16_t samples;  /* with another key than the sample before */
};

struct pattern_traffic {
    double seconds; /* that the counts cover */
    struct traffic_row rows[PATTERN_TRAFFIC_ROWS];
    struct key_pattern patterns[PATTERN_TRAFFIC_ROWS];
};

enum traffic_outcome { TRAFFIC_OTHER, TRAFFIC_HIT, TRAFFIC_MISS };

struct traffic_sample {
    struct key_pattern pattern;
    uint64_t key_hash;
    uint64_t requests; /* that the sample stands for; at least 1 */
    uint32_t database;
    enum traffic_outcome outcome;
};

void pattern_traffic_add(struct pattern_traffic *traffic, const struct traffic_sample *sample,
                         struct random *random);
/* Call it each second. Counts decay with a time constant of PATTERN_TRAFFIC_SECONDS. */
void pattern_traffic_age(struct pattern_traffic *traffic);
void pattern_traffic_clear(struct pattern_traffic *traffic);
/* Describes a row as a group without keys. Returns false if the row is unused. */
bool pattern_traffic_read(const struct pattern_traffic *traffic, size_t index,
                          struct key_group *group);

#endif
