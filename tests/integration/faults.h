/* Servers for which a system call fails, as it does on some file systems and some disks.
 *
 *     fault_begin(SYS_fsync, EINVAL);
 *     struct server server = server_start(NULL);
 *
 * It fails in the process that says so, and in those that it starts from then on: each test has one
 * of its own.
 */
#ifndef TARN_TESTS_INTEGRATION_FAULTS_H
#define TARN_TESTS_INTEGRATION_FAULTS_H

#include "tests/unit/unit.h"

#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/syscall.h>

void fault_begin(long call, int error);

#endif
