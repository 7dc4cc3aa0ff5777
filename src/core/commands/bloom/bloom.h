/* The commands of Bloom filters. Where Redis and Valkey differ, the replies are those of Redis.
 *
 *   bloom.c           BF.RESERVE, BF.ADD, BF.MADD, BF.INSERT, BF.EXISTS, BF.MEXISTS
 *   bloom_request.c   the options of a new filter, and the limit of its size
 *   bloom_info.c      BF.INFO, BF.CARD, BF.DEBUG
 *   bloom_transfer.c  BF.SCANDUMP, BF.LOADCHUNK, BF.LOAD
 *   bloom_effects.c   the effects
 */
#ifndef TARN_COMMANDS_BLOOM_H
#define TARN_COMMANDS_BLOOM_H

#include "core/commands/command.h"

extern const struct command bloom_commands[];
extern const struct command bloom_info_commands[];
extern const struct command bloom_transfer_commands[];

#endif
