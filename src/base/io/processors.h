/* Processors: how many of them this process may use, and how it uses them. */
#ifndef TARN_IO_PROCESSORS_H
#define TARN_IO_PROCESSORS_H

#include <stdint.h>

/* The processors in the affinity mask, or fewer if a control group limits the processor time. */
uint32_t processors_count(void);
/* The processors in the affinity mask, at least 1. */
uint32_t processors_allowed(void);

/* The CPU time that all threads of this process have used so far. */
int64_t processors_used_us(void);
/* How often the calling thread has given up its processor or was preempted. */
uint64_t processors_thread_switches(void);

#endif
