/* The commands that read a search index: FT.SEARCH and FT.AGGREGATE (search_read.c), and FT.INFO
 * (search_info.c). They need a search host (core/search/run/search_host.h). */
#ifndef TARN_SEARCH_READ_H
#define TARN_SEARCH_READ_H

#include "core/commands/command.h"

extern const struct command search_read_commands[];
extern const struct command search_info_commands[];

#endif
