/* SipHash-1-3 (Aumasson and Bernstein, "SipHash: a fast short-input PRF"). The stored form of
 * Valkey's Bloom filters depends on this hash. No state, any thread.
 */
#ifndef TARN_BASE_SIPHASH_H
#define TARN_BASE_SIPHASH_H

#include "base/span.h"

#include <stdint.h>

#define SIPHASH_KEY_BYTES 16

/* Hashes as Rust hashes a slice: first the length as 8 bytes, then the bytes. */
uint64_t siphash_slice(struct span bytes, const char key[SIPHASH_KEY_BYTES]);

#endif
