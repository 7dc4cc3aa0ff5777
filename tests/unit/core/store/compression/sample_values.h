/* Distinct, reproducible values for tests of compression. Needs no Check. */
#ifndef TARN_TESTS_UNIT_STORE_SAMPLE_VALUES_H
#define TARN_TESTS_UNIT_STORE_SAMPLE_VALUES_H

#include "base/buffer.h"
#include "base/random.h"

#include <string.h>

#define SAMPLE_VALUE_BYTES_MIN 600
#define SAMPLE_VALUE_BYTES_MAX 1400
#define SAMPLE_PHRASE_WORDS 4
#define SAMPLE_PHRASE_CHOICES 8

/* Each kind from SAMPLE_TEXT on is text with its own phrases. A value repeats none of them, so it
 * compresses well only with a dictionary of its kind. */
enum { SAMPLE_RANDOM, SAMPLE_BASE64, SAMPLE_TEXT };

struct sample {
    size_t length;
    char bytes[SAMPLE_VALUE_BYTES_MAX + (SAMPLE_PHRASE_WORDS + 1) * sizeof(uint64_t)];
};

static inline struct span sample_span(const struct sample *sample) {
    return span_of(sample->bytes, sample->length);
}

/* Writes the letters of a phrase, and returns their number. */
static inline size_t sample_write_phrase(char *target, uint64_t phrase) {
    struct random random;
    random_seed(&random, phrase);
    for (size_t i = 0; i < SAMPLE_PHRASE_WORDS; i++) {
        const uint64_t word = (random_next(&random) & 0x0f0f0f0f0f0f0f0f) + 0x6161616161616161;
        memcpy(target + i * sizeof(word), &word, sizeof(word));
    }
    return SAMPLE_PHRASE_WORDS * sizeof(uint64_t);
}

/* Returns the value with this number. */
static inline struct sample sample_value(unsigned kind, uint64_t number) {
    static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    struct random random;
    random_seed(&random, ~((uint64_t)kind << 32 | number));
    struct sample sample = {
        .length = SAMPLE_VALUE_BYTES_MIN +
                  random_below(&random, SAMPLE_VALUE_BYTES_MAX - SAMPLE_VALUE_BYTES_MIN)};
    for (size_t at = 0; at < sample.length;) {
        const uint64_t dice = random_next(&random);
        if (kind == SAMPLE_RANDOM) {
            memcpy(sample.bytes + at, &dice, sizeof(dice));
            at += sizeof(dice);
            continue;
        }
        sample.bytes[at++] = digits[dice % 64];
        if (kind >= SAMPLE_TEXT) {
            sample.bytes[at++] = digits[(dice >> 8) % 64];
            at += sample_write_phrase(sample.bytes + at, ((uint64_t)kind << 32) + at +
                                                             (dice >> 32) % SAMPLE_PHRASE_CHOICES);
        }
    }
    return sample;
}

#endif
