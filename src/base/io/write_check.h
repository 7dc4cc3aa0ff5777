/* Write check: tests whether a new file can be written and synced in the working directory. An idle
 * node does not otherwise notice that its disk has become full, read-only or unresponsive.
 *
 * The file is written on a helper thread. Any thread may call write_check_run().
 */
#ifndef TARN_IO_WRITE_CHECK_H
#define TARN_IO_WRITE_CHECK_H

#include <stdint.h>

struct write_check;

struct write_check *write_check_new(void);
/* Waits for a check that is in progress. */
void write_check_free(struct write_check *check);

struct write_check_request {
    uint64_t id; /* calls with the same ID poll one check; 0 always asks for a new one */
    uint64_t wait_ms;
};
/* Returns 0, a negative errno, or -EINPROGRESS if the disk has not answered in time. A call that
 * overlaps another one returns the previous result. */
int write_check_run(struct write_check *check, struct write_check_request request);

#endif
