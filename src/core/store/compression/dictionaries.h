/* Dictionaries: compresses small values with LZ4, using samples of earlier values as dictionaries.
 *
 * Values are grouped into classes by database, key prefix and first bytes. Each class has a current
 * dictionary, which starts empty, and looks for a better one among the values that it compresses:
 *
 *   SAMPLING --(candidate is full)--> TESTING --(one window; the winner is current)--> WATCHING
 *       ^-------------------(the ratio has fallen, or enough values have passed)-----------'
 *
 * The data may change during a test. So if watched_bytes_max is 0, a class repeats its first test,
 * and any test that ends much worse than the previous one. The ratio of incompressible data cannot
 * fall, so compressible data that follows it waits for the next test.
 *
 * If the candidate does much better on some value, the test also includes a rival: the existing
 * dictionary that suits this value best. So a kind of data that returns needs no new dictionary.
 *
 * Invariants
 *  1. The samples of a numbered dictionary never change.
 *  2. A dictionary is freed with its last reference. A class holds its current dictionary and its
 *     rival, which other classes may share.
 *
 * A zeroed struct dictionaries is ready for use. One thread at a time.
 */
#ifndef TARN_STORE_DICTIONARIES_H
#define TARN_STORE_DICTIONARIES_H

#include "core/store/compression/dictionary.h"

#include <stdint.h>

#define DICTIONARIES_MAX 32U
/* The number of the empty dictionary, which always exists. */
#define DICTIONARY_EMPTY 0U
#define DICTIONARY_CLASSES_MAX 8U
#define DICTIONARY_ROUTES 256U

struct dictionaries {
    struct dictionary rows[DICTIONARIES_MAX];                 /* empty if the number is free */
    struct dictionary_class *classes[DICTIONARY_CLASSES_MAX]; /* NULL until first used */
    struct thorough_encoder *thorough;                        /* likewise */
    uint32_t count;                                           /* without DICTIONARY_EMPTY */
    uint64_t adoptions;                /* changes of current dictionaries, so far */
    uint8_t routes[DICTIONARY_ROUTES]; /* by signature: a class plus 1, or 0 */
    uint32_t routes_count;
    /* The owner sets these fields. */
    uint64_t watched_bytes_max; /* unless 0, a class samples again after so many bytes of values */
    bool is_frugal;             /* only a much better candidate becomes a dictionary */
    bool is_restless;           /* for tests: a new dictionary follows every few values */
};

/* Returns a hash of the database and of the key's prefix. */
uint32_t dictionaries_classify(uint32_t database, struct span key);
/* Returns the class of a value whose key has that hash. New kinds of values get the classes in
 * turn, but only the first classes_max. */
uint32_t dictionaries_route(struct dictionaries *dictionaries, uint32_t key_hash, struct span value,
                            uint64_t classes_max);

/* Appends the compressed value to `target`. Returns the number of its dictionary, which the caller
 * must hold before the next call if it keeps the bytes. */
uint32_t dictionaries_compress(struct dictionaries *dictionaries, uint32_t class_number,
                               struct span value, struct buffer *target);
/* Appends a form that is about a quarter smaller, and takes at least five times as long to find.
 * A change of the dictionary between two calls is expensive. */
void dictionaries_compress_thoroughly(struct dictionaries *dictionaries, uint32_t number,
                                      struct span value, struct buffer *target);
/* Frees the 512 KiB that dictionaries_compress_thoroughly() keeps between calls. */
void dictionaries_trim(struct dictionaries *dictionaries);

/* Gives a draft a number, which must be available, and leaves the draft empty. Returns the number,
 * which the caller must hold. */
uint32_t dictionaries_adopt(struct dictionaries *dictionaries, struct dictionary *draft);
void dictionaries_hold(struct dictionaries *dictionaries, uint32_t number);
void dictionaries_release(struct dictionaries *dictionaries, uint32_t number);
bool dictionaries_is_current(const struct dictionaries *dictionaries, uint32_t number);
/* Returns the dictionary that compresses the value best, or DICTIONARY_EMPTY if none reaches fewer
 * than `limit` bytes. Indexes every dictionary, and uses the free space of `scratch`. */
uint32_t dictionaries_find_best(const struct dictionaries *dictionaries, struct span value,
                                size_t limit, struct buffer *scratch);

/* Forgets all samples and current dictionaries. Only the dictionaries that are held remain. */
void dictionaries_reset(struct dictionaries *dictionaries);

#endif
