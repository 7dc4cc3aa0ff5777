/* The code of xxHash, from its header. A call costs less here than in the shared library. */
#pragma GCC diagnostic ignored "-Wconversion"
#pragma GCC diagnostic ignored "-Wshadow"
#define XXH_IMPLEMENTATION
#include "base/hash/hash.h"
