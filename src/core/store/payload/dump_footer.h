/* Dump footer: what stands behind the payload (value_codec.h) that DUMP answers and RESTORE takes.
 *
 *   OFFSET  SIZE  MEANING
 *   0       2     version of the RDB format, little endian: rdb_version_is_read()
 *   2       8     CRC-64 of the payload and the version, little endian
 */
#ifndef TARN_STORE_DUMP_FOOTER_H
#define TARN_STORE_DUMP_FOOTER_H

#include "base/buffer.h"

#define DUMP_FOOTER_BYTES ((size_t)10)

/* Appends the footer of what the buffer holds. */
void dump_footer_append(struct buffer *payload, uint16_t version);
/* The same for a payload that is sent in parts: crc is crc64_add() of them all. */
void dump_footer_write(char footer[DUMP_FOOTER_BYTES], uint16_t version, uint64_t crc);
/* Checks a footer behind a payload with this crc64_add(), and tells its version. False: it is not
 * right. */
bool dump_footer_read(const char footer[DUMP_FOOTER_BYTES], uint64_t crc, unsigned *version);
/* Tells whether the version is readable and the checksum is zero. Redis 8 writes such a footer when
 * it replicates a write as RESTORE, for example HIMPORT SET. */
bool dump_footer_lacks_checksum(const char footer[DUMP_FOOTER_BYTES]);
/* Takes the footer off, and tells its version. False: it is not there, or not right. */
bool dump_footer_take(struct span *dumped, unsigned *version);

#endif
