/* Commands on databases and on the key space as a whole: KEYS, RANDOMKEY, DBSIZE, FLUSHDB,
 * FLUSHALL, SWAPDB. SCAN is in keyspace_scan.h.
 */
#ifndef TARN_COMMANDS_KEYSPACE_COMMANDS_H
#define TARN_COMMANDS_KEYSPACE_COMMANDS_H

#include "core/commands/command.h"

extern const struct command keyspace_commands[];

#endif
