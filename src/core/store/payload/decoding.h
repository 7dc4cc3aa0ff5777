/* Decoding: a payload of many elements that becomes a collection step by step. So a caller can do
 * other work between the steps, however large the collection is.
 *
 *     value_decode_begin(store, payload, &decoding)          value_codec.h
 *     while (!decoding_step(&decoding)) { other work }
 *     status = decoding_finish(&decoding, &content)          or decoding_drop(&decoding)
 *
 * The payload must stay where it is from the first call to the last. No key has the collection
 * meanwhile, so nothing else reads or changes it. Thread: any that has the store.
 */
#ifndef TARN_STORE_DECODING_H
#define TARN_STORE_DECODING_H

#include "core/store/image/builder.h"

/* The work of one step. A byte of the payload counts 1, and each element so much more. */
#define DECODING_STEP_WORK ((size_t)128 * 1024)
#define DECODING_ELEMENT_WORK ((size_t)96)

/* Takes the next element from decoding->left, and adds it. It may be a pack of several. */
typedef enum value_decode_status decoding_read(struct decoding *decoding);

struct decoding {
    struct builder builder;
    struct span left; /* of the payload */
    enum value_decode_status status;
    bool wants_large; /* of value_decode_large() */
    bool is_rounded;  /* for struct value_content */
    decoding_read *read;
    uint64_t count; /* how often `read` is still to be called */
    /* For `read` to use. The end of the decoding frees them. */
    struct rdb_scratch scratches[2];
    struct buffer joined;
    uint64_t base_ms; /* expiries of fields are counted from this moment */
    void *own;        /* from memory_alloc(), or NULL */
};

/* Whether value_decode_begin() would begin. Any thread. */
bool value_decode_has_steps(struct span payload);
/* Begins to decode such a payload. With `wants_large`, it decodes as value_decode_large(). */
void value_decode_begin_as(struct store *store, struct span payload, bool wants_large,
                           struct decoding *decoding);

/* For codecs: takes a count from decoding->left. So many elements follow. */
void decoding_count(struct decoding *decoding, decoding_read *read);

/* Decodes a bounded part. True: nothing is left to do, or the payload was refused. */
bool decoding_step(struct decoding *decoding);
/* Decodes what is left, and ends the decoding. Answers as value_decode(). */
enum value_decode_status decoding_finish(struct decoding *decoding, struct value_content *content);
/* Ends the decoding without a value. */
void decoding_drop(struct decoding *decoding);

#endif
