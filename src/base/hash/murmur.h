/* Austin Appleby's MurmurHash2, of 32 bits and in the variant 64A. The stored forms of Redis'
 * HyperLogLogs and Bloom filters depend on these hashes. They are not for tables: anybody can make
 * collisions. No state, any thread.
 */
#ifndef TARN_BASE_MURMUR_H
#define TARN_BASE_MURMUR_H

#include "base/span.h"

#include <stdint.h>

uint32_t murmur_32(struct span bytes, uint32_t seed);
uint64_t murmur_64(struct span bytes, uint64_t seed);

#endif
