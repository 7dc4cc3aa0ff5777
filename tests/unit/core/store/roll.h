/* Roll: the example for "Adding a type" in src/core/store/README.md. A roll is a run of numbers in
 * their order. A large one stands in leaves with reference counts. A leaf is copied when it changes
 * while a cut holds it too.
 *
 *   roll.c          the structure, its row and its payload
 *   roll_commands.c its effect, and the command ROLL.PUSH key count
 *   roll_tables.c   its lines in the product's tables
 */
#ifndef TARN_TESTS_ROLL_H
#define TARN_TESTS_ROLL_H

#include "core/commands/command.h"
#include "core/commands/effect_codec.h"
#include "core/store/features.h"
#include "core/store/payload/decoding.h"

/* A type of the product has these three in their enums. The roll takes numbers that stay free. */
#define VALUE_ROLL ((enum value_type)(VALUE_TYPES - 2))
#define RDB_TYPE_ROLL 8
enum { EFFECT_ROLL_PUSH = EFFECT_KINDS };
/* A type of the product takes a new level. */
#define FEATURES_ROLL FEATURES_KNOWN

#define ROLL_LEAF_NUMBERS 8
#define ROLL_LEAVES_MAX 400
#define ROLL_PACK_NUMBERS_MAX 8
#define ROLL_NUMBERS_MAX (ROLL_LEAF_NUMBERS * ROLL_LEAVES_MAX)

struct roll_leaf {
    uint32_t references;
    uint32_t count;
    uint32_t numbers[ROLL_LEAF_NUMBERS];
};

extern const struct type roll_type;
extern const struct command roll_commands[];

/* Changes a number of a large roll. */
void roll_set(struct store *store, const struct entry *entry, uint32_t place, uint32_t number);
void roll_codec_begin(struct decoding *decoding);

/* An element's value is a uint32_t. */
bool roll_is_number(struct span value);
int64_t roll_effect_push(struct place *place, const struct effect *effect);

#endif
