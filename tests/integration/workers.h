/* TARN_TEST_WORKERS: with how many workers integration tests run their servers. Without the
 * variable, a test of several workers has three, and a test that names no number has the server's
 * default. With it, both have that many. A test that asks for any other number keeps it. */
#ifndef TARN_TESTS_INTEGRATION_WORKERS_H
#define TARN_TESTS_INTEGRATION_WORKERS_H

#include <check.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define WORKERS_VARIABLE "TARN_TEST_WORKERS"

uint32_t workers_several(void);

/* Applies the variable to a server's arguments, which are allocated, and have room for two more. */
void workers_apply(char **arguments, size_t *count);

#endif
