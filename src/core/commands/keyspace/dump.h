/* DUMP and RESTORE: a value as bytes that other servers take, too. The bytes are a payload of
 * core/store/payload/value_codec.h with the footer of core/store/payload/dump_footer.h. DUMP writes
 * the oldest version that can hold the value, RESTORE takes those of Redis up to 8.8 and of Valkey
 * up to 9.1.
 */
#ifndef TARN_COMMANDS_DUMP_H
#define TARN_COMMANDS_DUMP_H

#include "core/commands/command.h"

extern const struct command dump_commands[];

#endif
