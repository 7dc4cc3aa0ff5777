#include "tests/integration/tarn_log.h"

int tarn_log_run(char output[OUTPUT_BYTES], const char *format, ...) {
    const char *program = getenv("TARN_SERVER");
    ck_assert_msg(program != NULL, "TARN_SERVER names no program");
    const char *slash = strrchr(program, '/');
    ck_assert_ptr_nonnull(slash);
    char words[1024];
    char command[2048];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(words, sizeof(words), format, arguments);
    va_end(arguments);
    snprintf(command, sizeof(command), "exec 2>&1; %.*s/tarn-log diverged %s",
             (int)(slash - program), program, words);
    FILE *pipe = popen(command, "r"); // NOLINT
    ck_assert_ptr_nonnull(pipe);
    size_t length = fread(output, 1, OUTPUT_BYTES - 1, pipe);
    output[length] = '\0';
    int status = pclose(pipe);
    ck_assert(WIFEXITED(status));
    return WEXITSTATUS(status);
}

void tarn_log_expect(const char *output, const char *text) {
    ck_assert_msg(strstr(output, text) != NULL, "no '%s' in: %s", text, output);
}
