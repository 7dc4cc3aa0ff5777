#include "core/store/payload/dump_footer.h"

#include "base/bytes.h"
#include "base/hash/crc64.h"
#include "core/store/payload/value_codec.h"

#define VERSION_BYTES sizeof(uint16_t)

static_assert(DUMP_FOOTER_BYTES == VERSION_BYTES + sizeof(uint64_t), "a version and a CRC");

void dump_footer_write(char footer[DUMP_FOOTER_BYTES], uint16_t version, uint64_t crc) {
    bytes_store_u16(footer, version);
    bytes_store_u64(footer + VERSION_BYTES, crc64_add(crc, span_of(footer, VERSION_BYTES)));
}

void dump_footer_append(struct buffer *payload, uint16_t version) {
    uint64_t crc = crc64_add(CRC64_EMPTY, buffer_span(payload));
    dump_footer_write(buffer_reserve(payload, DUMP_FOOTER_BYTES), version, crc);
    buffer_commit(payload, DUMP_FOOTER_BYTES);
}

bool dump_footer_read(const char footer[DUMP_FOOTER_BYTES], uint64_t crc, unsigned *version) {
    *version = bytes_load_u16(footer);
    return rdb_version_is_read(*version) &&
           bytes_load_u64(footer + VERSION_BYTES) == crc64_add(crc, span_of(footer, VERSION_BYTES));
}

bool dump_footer_lacks_checksum(const char footer[DUMP_FOOTER_BYTES]) {
    return rdb_version_is_read(bytes_load_u16(footer)) &&
           bytes_load_u64(footer + VERSION_BYTES) == 0;
}

bool dump_footer_take(struct span *dumped, unsigned *version) {
    if (dumped->length < DUMP_FOOTER_BYTES) {
        return false;
    }
    dumped->length -= DUMP_FOOTER_BYTES;
    return dump_footer_read(dumped->bytes + dumped->length, crc64_add(CRC64_EMPTY, *dumped),
                            version);
}
