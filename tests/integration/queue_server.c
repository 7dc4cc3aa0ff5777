/* tarn-server with the commands of queue_commands.h, for tests. This list of families takes the
 * place of the library's. */
#include "core/commands/families.h"
#include "tests/unit/node/worker/queue_commands.h"

#define string_commands queue_commands, string_commands
#include "src/node/server/families.c"
