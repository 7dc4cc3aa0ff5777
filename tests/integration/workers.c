#include "tests/integration/workers.h"

uint32_t workers_several(void) {
    const char *text = getenv(WORKERS_VARIABLE);
    if (text == NULL) {
        return 3;
    }
    char *end = NULL;
    long count = strtol(text, &end, 10);
    ck_assert_msg(*end == '\0' && count >= 2 && count <= 64,
                  WORKERS_VARIABLE " must be a number from 2 to 64, not '%s'", text);
    return (uint32_t)count;
}

void workers_apply(char **arguments, size_t *count) {
    if (getenv(WORKERS_VARIABLE) == NULL) {
        return;
    }
    char wanted[16];
    snprintf(wanted, sizeof(wanted), "%u", workers_several());
    bool is_named = false;
    for (size_t i = 0; i + 1 < *count; i++) {
        if (strcmp(arguments[i], "--workers") != 0) {
            continue;
        }
        is_named = true;
        if (strcmp(arguments[i + 1], "3") == 0) {
            free(arguments[i + 1]);
            arguments[i + 1] = strdup(wanted);
        }
    }
    if (!is_named) {
        arguments[(*count)++] = strdup("--workers");
        arguments[(*count)++] = strdup(wanted);
    }
}
