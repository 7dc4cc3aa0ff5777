/* The kernel's clocks, read at the call: nothing is cached here. Layers above take the time as an
 * argument; a worker reads the clock once per tick and passes it down. Any thread may call these.
 */
#ifndef TARN_IO_CLOCK_H
#define TARN_IO_CLOCK_H

#include <pthread.h>
#include <stdint.h>

struct mutex;

/* Since 1970 (CLOCK_REALTIME). What expiry times and TIME speak; may jump in both directions. */
int64_t clock_wall_ms(void);
int64_t clock_wall_us(void);

/* Since some moment of the past, never backwards; stands still while the machine is suspended
 * (CLOCK_MONOTONIC). For durations. */
int64_t clock_monotonic_us(void);
/* The same as of the kernel's last tick, which is up to 10 ms ago. Several times cheaper. */
int64_t clock_coarse_us(void);

/* A condition variable for waits with a time limit. The limit is by clock_monotonic_us(), so a wall
 * clock that is set back makes no wait longer. */
void clock_condition_init(pthread_cond_t *condition);
/* mutex_wait() until until_us at the latest; INT64_MAX is no limit. False: the time is
 * over. */
bool clock_condition_wait(pthread_cond_t *condition, struct mutex *mutex, int64_t until_us);

/* As monotonic, but goes on during a suspend (CLOCK_BOOTTIME). Leases are measured with
 * machine_clock.h, which notices pauses of a virtual machine, too. */
int64_t clock_boot_ms(void);
int64_t clock_boot_us(void);

/* CPU time, user and system, used so far by the calling thread. A system call, unlike those above:
 * not for every request. */
int64_t clock_thread_cpu_ns(void);

#endif
