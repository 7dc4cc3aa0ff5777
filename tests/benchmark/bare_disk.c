/* The bare disk: bare_disk FILE READS_PER_SECOND SECONDS
 *
 * Reads random blocks of the file, directly and with Linux AIO, and prints one JSON object with the
 * load generator's fields. Like that generator, it wakes after a millisecond or with a result, and
 * starts all reads that are due.
 */
#define _GNU_SOURCE 1

#include "histogram.h"
#include "program.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { BLOCK_BYTES = 4096, PENDING_MAX = 200, WAKE_NS = 1000000 };

struct reader {
    int fd;
    long blocks;
    aio_context_t context;
    char *bytes; /* a block for each pending read */
    uint64_t started;
    struct histogram *latency;
};

static uint64_t clock_ns(clockid_t clock) {
    struct timespec time;
    clock_gettime(clock, &time);
    return (uint64_t)time.tv_sec * 1000000000 + (uint64_t)time.tv_nsec;
}

/* Starts reads with one call, until `due` reads have been started or too many are pending. */
static void reads_start(struct reader *reader, uint64_t due) {
    struct iocb reads[PENDING_MAX];
    struct iocb *list[PENDING_MAX];
    long count = 0;
    for (; reader->started < due && reader->started - reader->latency->count < PENDING_MAX;
         count++, reader->started++) {
        reads[count] = (struct iocb){
            .aio_data = clock_ns(CLOCK_MONOTONIC),
            .aio_lio_opcode = IOCB_CMD_PREAD,
            .aio_fildes = (uint32_t)reader->fd,
            .aio_buf = (uintptr_t)(reader->bytes + reader->started % PENDING_MAX * BLOCK_BYTES),
            .aio_nbytes = BLOCK_BYTES,
            .aio_offset = random() % reader->blocks * BLOCK_BYTES,
        };
        list[count] = &reads[count];
    }
    if (count > 0 && syscall(SYS_io_submit, reader->context, count, list) != count) {
        program_fail("io_submit: %s", strerror(errno));
    }
}

/* Waits a moment for results, and notes their latency. */
static void reads_end(struct reader *reader) {
    struct io_event events[PENDING_MAX];
    struct timespec patience = {.tv_nsec = WAKE_NS};
    const long count =
        syscall(SYS_io_getevents, reader->context, 1L, (long)PENDING_MAX, events, &patience);
    for (long i = 0; i < count; i++) {
        if (events[i].res != BLOCK_BYTES) {
            program_fail("a read has returned %lld", (long long)events[i].res);
        }
        histogram_add(reader->latency, clock_ns(CLOCK_MONOTONIC) - events[i].data, 1);
    }
}

int main(int count, char **arguments) {
    if (count != 4) {
        program_fail("usage: bare_disk FILE READS_PER_SECOND SECONDS");
    }
    const double rate = strtod(arguments[2], NULL);
    const double seconds = strtod(arguments[3], NULL);
    struct reader reader = {
        .fd = open(arguments[1], O_RDONLY | O_DIRECT),
        .bytes = aligned_alloc(BLOCK_BYTES, (size_t)PENDING_MAX * BLOCK_BYTES),
        .latency = histogram_new(),
    };
    reader.blocks = reader.fd < 0 ? 0 : lseek(reader.fd, 0, SEEK_END) / BLOCK_BYTES;
    if (reader.blocks <= 0 || reader.bytes == NULL || reader.latency == NULL ||
        syscall(SYS_io_setup, PENDING_MAX, &reader.context) != 0) {
        program_fail("cannot read %s directly: %s", arguments[1], strerror(errno));
    }
    const uint64_t began_ns = clock_ns(CLOCK_MONOTONIC);
    double passed = 0;
    while (passed < seconds || reader.latency->count == 0) {
        reads_start(&reader, (uint64_t)(passed * rate));
        reads_end(&reader);
        passed = (double)(clock_ns(CLOCK_MONOTONIC) - began_ns) / 1e9;
    }
    const double reads = (double)reader.latency->count;
    printf("{\"per_second\": %.0f, \"cpu_us\": %.2f, \"p99_us\": %.1f}\n", reads / passed,
           (double)clock_ns(CLOCK_PROCESS_CPUTIME_ID) / 1e3 / reads,
           (double)histogram_quantile(reader.latency, 0.99) / 1e3);
    syscall(SYS_io_destroy, reader.context);
    free(reader.bytes);
    free(reader.latency);
    return 0;
}
