/* The file that names the replicas which the log is kept for, with the right checksum behind the
 * input: what is read from it is what was written. */
#include "node/snapshot/absent_file.h"

#include "base/bytes.h"
#include "base/hash/hash.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    struct buffer content = BUFFER_EMPTY;
    buffer_append(&content, bytes, length);
    char checksum[8];
    bytes_store_u64(checksum, checksum_bytes(buffer_span(&content)));
    buffer_append(&content, checksum, sizeof(checksum));
    struct replication_absent replicas[REPLICATION_EXPECTED_MAX];
    uint32_t count = 0;
    if (absent_file_decode(buffer_span(&content), replicas, REPLICATION_EXPECTED_MAX, &count)) {
        struct buffer again = BUFFER_EMPTY;
        absent_file_encode(&again, replicas, count);
        ASSERT(span_equal(buffer_span(&again), buffer_span(&content)));
        buffer_free(&again);
    }
    buffer_free(&content);
    return 0;
}
