/* Detects steps of the wall clock while the node is not writing its WAL, because it is stopped or
 * is a replica. notes_check_clock() detects the others.
 *
 * The offset between the wall clock and the boot clock changes only with a step: gradual
 * corrections and suspends affect both. A primary keeps that offset in the file clock-status. When
 * it next becomes the writer, it appends a clock note for any change. Until then, INFO shows it.
 *
 * The file is valid only for the same boot, time namespace offsets, device and node ID, so it needs
 * no fsync. An outdated file is harmless, because readers count each step once (clock_steps.h).
 *   OFFSET  SIZE  MEANING
 *   0       8     "TARNCLK1"
 *   8       32    struct clock_term, in the machine's byte order
 *   40      8     hash of that struct and of the conditions above
 */
#ifndef TARN_SAVING_SAVING_CLOCK_H
#define TARN_SAVING_SAVING_CLOCK_H

#include "base/buffer.h"

#include <stdint.h>

struct saving;

/* The latest part of the WAL that this node wrote without a step of its clock. */
struct clock_term {
    uint64_t start;    /* WAL offset; 0: there is no such part */
    uint64_t end;      /* WAL offset; 0: the node is still writing */
    int64_t offset_ms; /* the wall clock minus the boot clock */
    int64_t boot_ms;   /* when `start` or `end` was last set */
};

/* Guarded by the mutex of struct saving. After startup, only worker 0 changes `term`. */
struct saving_clock {
    struct clock_term term;
    int64_t step_ms; /* since the term ended, or 0 */
    bool is_changed; /* the file must follow, once the WAL is written up to term.start */
    bool is_due;     /* the saving thread can write the file */
};

/* Reads the file, before the saving thread starts. */
void saving_clock_load(struct saving *saving);
/* Follows the clock and the role. On worker 0 after notes_check_clock(), without the mutex. */
void saving_clock_cron(struct saving *saving);
/* Writes the file if it is due. The saving thread calls this with the mutex, which is released
 * during the write. */
void saving_clock_flush(struct saving *saving);
/* Appends the INFO fields of a step that is not in the WAL. SAVING may be NULL. Any thread. */
void saving_clock_append_info(struct saving *saving, struct buffer *info);

#endif
