/* HOTKEYS START, STOP, GET and RESET, with the replies of Redis 8.6: hot_tracking.h. */
#ifndef TARN_WORKER_HOT_COMMANDS_H
#define TARN_WORKER_HOT_COMMANDS_H

#include "core/commands/command.h"

extern const struct command hot_key_commands[];

#endif
