/* Processors: how many of them this process may use. */
#ifndef TARN_IO_PROCESSORS_H
#define TARN_IO_PROCESSORS_H

#include <stdint.h>

/* The processors in the affinity mask, or fewer if a control group limits the processor time. */
uint32_t processors_count(void);

#endif
