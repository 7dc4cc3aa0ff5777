#include "base/io/direct_stream.h"

#include "base/memory.h"
#include "tests/simulation/disk.h"
#include "tests/unit/unit.h"

#include <string.h>
#include <sys/uio.h>

/* The simulated disk ends the test if a direct write is not aligned. */
START_TEST(parts_of_any_length_reach_the_file_in_their_order) {
    static const size_t lengths[] = {5, DIRECT_STREAM_BYTES - 5, 0, DIRECT_STREAM_BYTES + 3, 1000};
    const size_t total = 2 * DIRECT_STREAM_BYTES + 1003;
    struct simulated_disk *simulated = simulated_disk_new(1);
    struct disk disk = simulated_disk_interface(simulated);
    int error = 0;
    struct disk_file *file = disk.open(disk.context, "file", true, &error);
    unsigned char *bytes = memory_alloc(2 * total + 1);
    for (size_t i = 0; i < total; i++) {
        bytes[i] = (unsigned char)(i % 251);
    }
    struct iovec parts[UNIT_COUNT(lengths)];
    for (size_t i = 0, at = 0; i < UNIT_COUNT(lengths); at += lengths[i++]) {
        parts[i] = (struct iovec){.iov_base = bytes + at, .iov_len = lengths[i]};
    }
    struct direct_stream *stream = direct_stream_new(&disk, file);
    ck_assert_int_eq(direct_stream_write(stream, parts, 1), 0);
    ck_assert_int_eq(direct_stream_write(stream, parts + 1, UNIT_COUNT(parts) - 1), 0);
    ck_assert_int_eq(direct_stream_finish(stream), 0);
    direct_stream_free(stream);
    ck_assert_int_eq(disk.read(file, bytes + total, total + 1, 0), (int64_t)total);
    ck_assert(memcmp(bytes, bytes + total, total) == 0);
    memory_free(bytes);
    disk.close(file);
    simulated_disk_free(simulated);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        parts_of_any_length_reach_the_file_in_their_order,
    };
    return unit_run(unit_suite("direct_stream", tests, UNIT_COUNT(tests)));
}
