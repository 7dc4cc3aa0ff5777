#include "core/store/compression/dictionaries.h"

#include "base/assertion.h"
#include "base/memory.h"

#include <lz4hc.h>

/* Ratios are compared over windows of at least this many values and bytes. */
#define WINDOW_VALUES 64
#define WINDOW_BYTES ((uint64_t)64 * 1024)
#define RESTLESS_VALUES 4
/* The number of windows between two regular tests. A test compresses its window several times. */
#define WATCHED_WINDOWS 64
/* A regular test also begins when the compressed values have grown by this factor. */
#define WORSE_FACTOR 1.25
/* A candidate must shrink the window by this factor. Smaller gains are mostly chance. */
#define BETTER_FACTOR 0.94
/* An existing dictionary is good enough if its output is within this factor of the candidate's. */
#define RIVAL_FACTOR 1.25
/* With dictionaries.is_frugal, a candidate must beat the existing dictionaries by this factor. */
#define FRUGAL_FACTOR 2
/* That does not apply if the window keeps this share of its size, because most of its values would
 * stay plain. */
#define FAILING_SHARE 0.9
#define PREFIX_BYTES_MAX 32
#define SIGNATURE_BYTES 8
#define HASH_FACTOR 2654435761U
#define THOROUGH_LEVEL 6

enum stage { STAGE_SAMPLING, STAGE_TESTING, STAGE_WATCHING };

struct window {
    uint64_t values;
    uint64_t original_bytes;
    uint64_t current_bytes;   /* compressed with the current dictionary */
    uint64_t candidate_bytes; /* compressed with the candidate */
    uint64_t rival_bytes;     /* compressed with the rival */
};

struct dictionary_class {
    enum stage stage;
    uint32_t current;
    struct dictionary_index *index; /* of the current dictionary */
    struct dictionary candidate;
    struct dictionary_index *candidate_index; /* while testing */
    /* While testing: the existing dictionary that suits the data best, which the class holds. */
    uint32_t rival;
    struct dictionary_index *rival_index; /* NULL if there is no rival */
    struct window window;
    uint32_t windows_left;  /* until the next regular test; any other test is early */
    uint64_t watched_bytes; /* since the last test */
    double usual_share;     /* compressed bytes per original byte in the last test; 0 at first */
    /* The last test was the first, or did much worse than the previous one. The data may have
     * changed during it, so that usual_share describes a dictionary that does not suit the data. */
    bool is_in_doubt;
};

struct thorough_encoder {
    uint32_t number;
    LZ4_streamHC_t index;
    LZ4_streamHC_t work;
};
/* The encoder is mapped, so that it does not count toward the limit that it helps to keep. */
#define ENCODER_BYTES ((size_t)1024 * 1024)
static_assert(sizeof(struct thorough_encoder) <= ENCODER_BYTES, "the encoder fits its mapping");

/* ---- references ---- */

uint32_t dictionaries_adopt(struct dictionaries *dictionaries, struct dictionary *draft) {
    ASSERT(dictionaries->count + 1 < DICTIONARIES_MAX);
    uint32_t number = DICTIONARY_EMPTY + 1;
    while (dictionaries->rows[number].bytes != NULL) {
        number++;
    }
    dictionaries->rows[number] = *draft;
    dictionaries->count++;
    *draft = (struct dictionary){0};
    return number;
}

void dictionaries_hold(struct dictionaries *dictionaries, uint32_t number) {
    ASSERT(number == DICTIONARY_EMPTY || dictionaries->rows[number].bytes != NULL);
    dictionaries->rows[number].references++;
}

void dictionaries_release(struct dictionaries *dictionaries, uint32_t number) {
    struct dictionary *dictionary = &dictionaries->rows[number];
    ASSERT(dictionary->references > 0);
    if (--dictionary->references == 0 && number != DICTIONARY_EMPTY) {
        dictionaries_trim(dictionaries); /* The encoder may refer to these bytes. */
        dictionary_clear(dictionary);
        dictionaries->count--;
    }
}

bool dictionaries_is_current(const struct dictionaries *dictionaries, uint32_t number) {
    for (uint32_t i = 0; i < DICTIONARY_CLASSES_MAX; i++) {
        if (dictionaries->classes[i] != NULL && dictionaries->classes[i]->current == number) {
            return true;
        }
    }
    return false;
}

uint32_t dictionaries_find_best(const struct dictionaries *dictionaries, struct span value,
                                size_t limit, struct buffer *scratch) {
    uint32_t best = DICTIONARY_EMPTY;
    for (uint32_t number = DICTIONARY_EMPTY + 1; number < DICTIONARIES_MAX; number++) {
        if (dictionaries->rows[number].bytes == NULL) {
            continue;
        }
        struct dictionary_index *index = dictionary_index_new(&dictionaries->rows[number]);
        const size_t bytes = dictionary_compress(index, value, scratch);
        memory_free(index);
        if (bytes < limit) {
            best = number;
            limit = bytes;
        }
    }
    return best;
}

/* ---- thorough compression ---- */

void dictionaries_compress_thoroughly(struct dictionaries *dictionaries, uint32_t number,
                                      struct span value, struct buffer *target) {
    struct thorough_encoder *encoder = dictionaries->thorough;
    if (encoder == NULL || encoder->number != number) {
        encoder = dictionaries->thorough = encoder != NULL ? encoder : memory_map(ENCODER_BYTES);
        encoder->number = number;
        LZ4_initStreamHC(&encoder->index, sizeof(encoder->index));
        LZ4_resetStreamHC_fast(&encoder->index, THOROUGH_LEVEL);
        if (number != DICTIONARY_EMPTY) {
            const struct dictionary *dictionary = &dictionaries->rows[number];
            LZ4_loadDictHC(&encoder->index, dictionary->bytes, (int)dictionary->length);
        }
    }
    memcpy(&encoder->work, &encoder->index, sizeof(encoder->work));
    const int bound = LZ4_compressBound((int)value.length);
    const int length =
        LZ4_compress_HC_continue(&encoder->work, value.bytes, buffer_reserve(target, (size_t)bound),
                                 (int)value.length, bound);
    ASSERT(length > 0);
    target->length += (size_t)length;
}

void dictionaries_trim(struct dictionaries *dictionaries) {
    if (dictionaries->thorough != NULL) {
        memory_unmap(dictionaries->thorough, ENCODER_BYTES);
    }
    dictionaries->thorough = NULL;
}

/* ---- classes ---- */

static bool is_digit(char byte) {
    return byte >= '0' && byte <= '9';
}

/* The prefix ends at the last colon before the first digit, which usually begins an ID. At most
 * two parts count, as in "app:session:". */
uint32_t dictionaries_classify(uint32_t database, struct span key) {
    uint32_t hash = 0;
    uint32_t prefix_hash = 0;
    for (size_t i = 0, parts = 0; i < key.length && i < PREFIX_BYTES_MAX && parts < 2; i++) {
        const unsigned char byte = (unsigned char)key.bytes[i];
        if (is_digit(key.bytes[i])) {
            break;
        }
        hash = (hash + byte) * HASH_FACTOR;
        if (byte == ':') {
            prefix_hash = hash;
            parts++;
        }
    }
    return (prefix_hash >> 16) + database;
}

/* Documents of one kind share their first bytes, such as {"name":. The first bytes of other values
 * are ignored, because they would spread over all classes. */
uint32_t dictionaries_route(struct dictionaries *dictionaries, uint32_t key_hash, struct span value,
                            uint64_t classes_max) {
    const bool is_document =
        value.length >= SIGNATURE_BYTES && (value.bytes[0] == '{' || value.bytes[0] == '<' ||
                                            value.bytes[1] == '{' || value.bytes[1] == ':');
    const size_t length = is_document && value.bytes[0] != '<' ? SIGNATURE_BYTES : is_document;
    uint32_t hash = key_hash * HASH_FACTOR;
    for (size_t i = 0; i < length && value.bytes[i] != ':' && !is_digit(value.bytes[i]); i++) {
        hash = (hash + (uint8_t)value.bytes[i]) * HASH_FACTOR;
    }
    uint8_t *route = &dictionaries->routes[(hash >> 24) % DICTIONARY_ROUTES];
    if (*route == 0) {
        *route = (uint8_t)(dictionaries->routes_count++ % classes_max % DICTIONARY_CLASSES_MAX + 1);
    }
    return *route - 1U;
}

/* Gives up the candidate and the rival. */
static void test_drop(struct dictionaries *dictionaries, struct dictionary_class *class) {
    dictionary_clear(&class->candidate);
    memory_free(class->candidate_index);
    class->candidate_index = NULL;
    if (class->rival_index != NULL) {
        dictionaries_release(dictionaries, class->rival);
        memory_free(class->rival_index);
        class->rival_index = NULL;
    }
}

/* Measures a value that the current dictionary has compressed to current_bytes. The first value on
 * which the candidate does much better selects the rival. For earlier values, the rival counts like
 * the current dictionary. */
static void test_value(struct dictionaries *dictionaries, struct dictionary_class *class,
                       struct span value, size_t current_bytes, struct buffer *scratch) {
    const size_t bytes = dictionary_compress(class->candidate_index, value, scratch);
    if (class->rival_index == NULL && dictionaries->count > 0 &&
        (double)current_bytes > RIVAL_FACTOR * (double)bytes) {
        class->rival =
            dictionaries_find_best(dictionaries, dictionary_sample_of(value), SIZE_MAX, scratch);
        dictionaries_hold(dictionaries, class->rival);
        class->rival_index = dictionary_index_new(&dictionaries->rows[class->rival]);
    }
    class->window.candidate_bytes += bytes;
    class->window.rival_bytes += class->rival_index == NULL
                                     ? current_bytes
                                     : dictionary_compress(class->rival_index, value, scratch);
}

/* Makes this dictionary the current one. It has compressed the test window to window_bytes. */
static void class_switch(struct dictionaries *dictionaries, struct dictionary_class *class,
                         uint32_t number, uint64_t window_bytes) {
    dictionaries_hold(dictionaries, number);
    dictionaries_release(dictionaries, class->current);
    class->current = number;
    memory_free(class->index);
    class->index = dictionary_index_new(&dictionaries->rows[number]);
    class->window.current_bytes = window_bytes;
    dictionaries->adoptions++;
}

static double window_share(const struct window *window) {
    return (double)window->current_bytes / (double)window->original_bytes;
}

/* Whether the window has compressed much worse than that of the last test. True before any test. */
static bool is_worse_than_usual(const struct dictionary_class *class) {
    return window_share(&class->window) > WORSE_FACTOR * class->usual_share;
}

/* Whether the candidate has gained enough to justify its memory. An early test only looks for a
 * change of data, and so requires a larger gain. */
static bool is_candidate_needed(const struct dictionaries *dictionaries,
                                const struct dictionary_class *class) {
    const struct window *window = &class->window;
    if (dictionaries->is_frugal && window_share(window) < FAILING_SHARE) {
        return window->current_bytes > FRUGAL_FACTOR * window->candidate_bytes &&
               window->rival_bytes > FRUGAL_FACTOR * window->candidate_bytes;
    }
    const double factor = class->windows_left == 0 ? BETTER_FACTOR : 1 / RIVAL_FACTOR;
    return (double)window->candidate_bytes < factor * (double)window->current_bytes;
}

/* Makes the winner of the test current. The rival needs no additional memory, so it wins unless it
 * is much worse than the candidate. A later test can replace the rival. */
static void test_judge(struct dictionaries *dictionaries, struct dictionary_class *class) {
    const struct window *window = &class->window;
    const double better_bytes = BETTER_FACTOR * (double)window->current_bytes;
    const bool may_adopt = dictionaries->count + 1 < DICTIONARIES_MAX &&
                           (dictionaries->is_restless || is_candidate_needed(dictionaries, class));
    if ((double)window->rival_bytes < better_bytes &&
        (!may_adopt ||
         (double)window->rival_bytes < RIVAL_FACTOR * (double)window->candidate_bytes)) {
        class_switch(dictionaries, class, class->rival, window->rival_bytes);
    } else if (may_adopt) {
        class_switch(dictionaries, class, dictionaries_adopt(dictionaries, &class->candidate),
                     window->candidate_bytes);
    }
}

static bool window_is_complete(const struct dictionaries *dictionaries,
                               const struct dictionary_class *class) {
    if (dictionaries->is_restless) {
        return class->window.values >= RESTLESS_VALUES;
    }
    return class->stage == STAGE_SAMPLING ? dictionary_is_full(&class->candidate)
                                          : class->window.values >= WINDOW_VALUES &&
                                                class->window.original_bytes >= WINDOW_BYTES;
}

/* Counts a watched window, and starts sampling if a regular or an early test is due. A doubtful
 * test is repeated, unless watched_bytes_max limits the wait for the next one. */
static void watch_judge(const struct dictionaries *dictionaries, struct dictionary_class *class) {
    const bool must_repeat = class->is_in_doubt && dictionaries->watched_bytes_max == 0;
    class->windows_left = must_repeat || is_worse_than_usual(class) ? 0 : class->windows_left - 1;
    class->watched_bytes += class->window.original_bytes;
    if (class->windows_left == 0 || (dictionaries->watched_bytes_max != 0 &&
                                     class->watched_bytes > dictionaries->watched_bytes_max)) {
        class->stage = STAGE_SAMPLING;
    }
}

/* Judges a complete window, and starts the next one. */
static void window_end(struct dictionaries *dictionaries, struct dictionary_class *class) {
    const struct window *window = &class->window;
    switch (class->stage) {
    case STAGE_SAMPLING:
        class->candidate_index = dictionary_index_new(&class->candidate);
        class->stage = STAGE_TESTING;
        break;
    case STAGE_TESTING:
        test_judge(dictionaries, class);
        test_drop(dictionaries, class);
        class->is_in_doubt = is_worse_than_usual(class);
        class->usual_share = window_share(window);
        if (class->windows_left == 0) {
            class->windows_left = dictionaries->is_restless ? 1 : WATCHED_WINDOWS;
        }
        class->watched_bytes = 0;
        class->stage = STAGE_WATCHING;
        break;
    case STAGE_WATCHING:
        watch_judge(dictionaries, class);
        break;
    }
    class->window = (struct window){0};
}

uint32_t dictionaries_compress(struct dictionaries *dictionaries, uint32_t class_number,
                               struct span value, struct buffer *target) {
    ASSERT(class_number < DICTIONARY_CLASSES_MAX);
    struct dictionary_class *class = dictionaries->classes[class_number];
    if (class == NULL) {
        class = dictionaries->classes[class_number] = memory_alloc_zeroed(sizeof(*class));
        class->index = dictionary_index_new(&dictionaries->rows[DICTIONARY_EMPTY]);
        dictionaries_hold(dictionaries, DICTIONARY_EMPTY);
    }
    if (window_is_complete(dictionaries, class)) {
        window_end(dictionaries, class);
    }
    const size_t length = dictionary_compress(class->index, value, target);
    target->length += length;
    if (class->stage == STAGE_SAMPLING) {
        dictionary_add(&class->candidate, value);
    } else if (class->stage == STAGE_TESTING) {
        test_value(dictionaries, class, value, length, target);
    }
    class->window.values++;
    class->window.original_bytes += value.length;
    class->window.current_bytes += length;
    return class->current;
}

void dictionaries_reset(struct dictionaries *dictionaries) {
    for (uint32_t i = 0; i < DICTIONARY_CLASSES_MAX; i++) {
        struct dictionary_class *class = dictionaries->classes[i];
        if (class != NULL) {
            test_drop(dictionaries, class);
            dictionaries_release(dictionaries, class->current);
            memory_free(class->index);
            memory_free(class);
            dictionaries->classes[i] = NULL;
        }
    }
    memset(dictionaries->routes, 0, sizeof(dictionaries->routes));
    dictionaries->routes_count = 0;
    dictionaries_trim(dictionaries);
}
