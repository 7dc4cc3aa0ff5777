/* The code of xxHash, from its header. A call costs less here than in the shared library. */
#pragma GCC diagnostic ignored "-Wconversion"
#pragma GCC diagnostic ignored "-Wshadow"
/* Large values are rarely in the CPU cache, and the default distance is too short for DRAM. */
#define XXH_PREFETCH_DIST 2048
#define XXH_IMPLEMENTATION
#include "base/hash/hash.h"
