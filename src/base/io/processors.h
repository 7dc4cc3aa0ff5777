/* Processors: how many of them this process may use. */
#ifndef TARN_IO_PROCESSORS_H
#define TARN_IO_PROCESSORS_H

#include <stdint.h>

/* The processors in the affinity mask, or fewer if a control group limits the processor time. */
uint32_t processors_count(void);

/* The lowest limit that control groups set for this process, in whole processors and at least 1;
 * UINT32_MAX if there is none. `root` stands before all paths: "", or a folder of a test. */
uint32_t processors_limit(const char *root);

#endif
