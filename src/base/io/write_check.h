/* Write check: tests whether a new file can be written and synced in the working directory. An idle
 * node does not otherwise notice that its disk has become full, read-only or unresponsive.
 *
 * The file is written on a helper thread. Any thread may request and poll a check.
 */
#ifndef TARN_IO_WRITE_CHECK_H
#define TARN_IO_WRITE_CHECK_H

#include <stdint.h>

struct write_check;

struct write_check *write_check_new(void);
/* Waits for a check that is in progress. */
void write_check_free(struct write_check *check);

/* Returns a ticket, which only a check that starts after this call satisfies. */
uint64_t write_check_request(struct write_check *check);
/* Starts the ticket's check when the helper thread is free. Returns -EINPROGRESS until that check
 * has finished, and then the latest result: 0 or a negative errno. Does not wait for the disk. */
int write_check_poll(struct write_check *check, uint64_t ticket);

#endif
