/* The product's tables, each with one more line for the roll. A macro extends a name that the table
 * has once. The linker takes these copies in place of the library's. */
#include "core/commands/stream/stream_effects.h"
#include "core/store/list/list_codec.h"
#include "core/store/stream/stream_type.h"

#include "tests/unit/core/store/roll.h"

/* clang-format off */
#define stream_type stream_type, [VALUE_ROLL] = &roll_type
#include "src/core/store/types.c"
#undef stream_type

#define list_codec_begin_strings list_codec_begin_strings},                                        \
    [RDB_TYPE_ROLL] = {"roll", VALUE_ROLL, "(s)", .begin = roll_codec_begin
#include "src/core/store/payload/value_codec.c"

#define EFFECT_KINDS (EFFECT_ROLL_PUSH + 1)
#define stream_element_commands stream_element_commands},                                          \
    [EFFECT_ROLL_PUSH] = {.name = "roll_push",                                                     \
                          .features = FEATURES_ROLL,                                               \
                          .parts = EFFECT_PART_KEY | EFFECT_PART_VALUE,                            \
                          .loads_type = VALUE_ROLL,                                                \
                          .types = 1 << VALUE_ROLL,                                                \
                          .is_value = roll_is_number,                                              \
                          .apply = roll_effect_push
#include "src/core/commands/effect.c"
/* clang-format on */
