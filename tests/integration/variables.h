/* Numbers from the environment, for the programs that utils/soak runs with new seeds. */
#ifndef TARN_TESTS_INTEGRATION_VARIABLES_H
#define TARN_TESTS_INTEGRATION_VARIABLES_H

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

/* Ends the program if the variable is no number above 0. */
static inline uint64_t variable_number(const char *name, uint64_t otherwise) {
    const char *text = getenv(name);
    if (text == NULL) {
        return otherwise;
    }
    char *end = NULL;
    long long number = strtoll(text, &end, 10);
    if (*end != '\0' || number <= 0) {
        fprintf(stderr, "%s must be a number above 0, not '%s'\n", name, text);
        exit(EXIT_FAILURE);
    }
    return (uint64_t)number;
}

#endif
