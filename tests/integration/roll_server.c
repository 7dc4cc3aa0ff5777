/* tarn-server with the example type of roll.h, for tests. This list of families takes the place of
 * the library's. */
#include "core/commands/families.h"
#include "tests/unit/core/store/roll.h"

#define string_commands roll_commands, string_commands
#include "src/node/server/families.c"
