/* Old value: a value of the past, copied for the live store in steps. One effect then puts it, so
 * no client, replica or crash sees half of it.
 *
 *   small string   nothing to do
 *   large string   copy
 *   collection     encode -> decode. A large one is encoded twice: to measure, and into its block
 *
 * Lifecycle: old_value_begin(), old_value_step() until it is ready, old_value_put(),
 * old_value_end(); or the end at any time. Thread: any that has the live store.
 */
#ifndef TARN_PAST_OLD_VALUE_H
#define TARN_PAST_OLD_VALUE_H

#include "core/commands/call.h"
#include "core/store/payload/decoding.h"

enum old_value_stage {
    OLD_VALUE_MEASURES,
    OLD_VALUE_COPIES,
    OLD_VALUE_DECODES,
    OLD_VALUE_READY,
    OLD_VALUE_NO_MEMORY,
};

/* All zero before the first use. */
struct old_value {
    const struct entry *past;
    enum old_value_stage stage;
    uint64_t position; /* of the encoding */
    size_t size_bytes; /* of the pieces so far */
    struct buffer
        piece; /* of the payload; all of it, if there is no block. Kept for the next value */
    struct block *block; /* a large string or payload */
    struct decoding decoding;
    struct value_content content;
};

void old_value_begin(struct old_value *value, const struct entry *past);
/* Copies the next piece of the value. Subtracts the copied bytes from *work_left, and returns when
 * that is used up. */
void old_value_step(struct old_value *value, const struct place *live, int64_t *work_left);
/* The value is ready. It replaces whatever the key has. */
void old_value_put(struct old_value *value, struct call *call, struct place *live);
void old_value_end(struct old_value *value, const struct place *live);
/* After the end of the last value. */
void old_value_free(struct old_value *value);

/* Returns the most memory that the payload of a collection takes, if the collection itself takes
 * value_bytes in this store. Near maxmemory, a larger payload goes to a temporary file. */
size_t old_value_payload_bytes_max(const struct store *store, size_t value_bytes);

#endif
