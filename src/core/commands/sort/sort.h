/* SORT and SORT_RO: lists, sets and sorted sets in an order.
 *
 *     sort.c           the commands: options, weights, the result
 *     sort_items.c     elements, and how they are put in order
 *     sort_pattern.c   the keys that BY and GET name
 */
#ifndef TARN_COMMANDS_SORT_H
#define TARN_COMMANDS_SORT_H

#include "core/commands/command.h"

extern const struct command sort_commands[];

#endif
