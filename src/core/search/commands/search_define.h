/* The commands that create, drop and list search indexes. They change only the catalog; the
 * indexes follow it (named_index.h). */
#ifndef TARN_SEARCH_DEFINE_H
#define TARN_SEARCH_DEFINE_H

#include "core/commands/command.h"

extern const struct command search_define_commands[];

#endif
