/* During startup, the child's standard error is a pipe to the parent. So the parent also gets what
 * a failed assertion or a library prints. */
#include "node/config/daemon.h"

#include "base/buffer.h"
#include "base/logger.h"
#include "base/logger_sink.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

/* The byte that reports a successful startup. No message contains it. */
static constexpr char READY = '\0';
/* The parent prints at most this much of the end of the output. */
static constexpr size_t OUTPUT_BYTES_MAX = 16 * 1024;
/* Shells report a signal as its number plus this. */
static constexpr int SIGNAL_EXIT_CODE = 128;

/* Reads the child's output. Returns true once the child is ready, or false if it has exited. */
static bool read_until_ready(int fd, struct buffer *output) {
    for (;;) {
        char bytes[LOGGER_LINE_BYTES_MAX];
        const ssize_t count = read(fd, bytes, sizeof(bytes));
        if (count == 0 || (count < 0 && errno != EINTR)) {
            return false;
        }
        if (count > 0 && memchr(bytes, READY, (size_t)count) != nullptr) {
            return true;
        }
        buffer_append(output, bytes, count > 0 ? (size_t)count : 0);
        if (output->length > OUTPUT_BYTES_MAX) {
            memmove(output->bytes, output->bytes + output->length - OUTPUT_BYTES_MAX,
                    OUTPUT_BYTES_MAX);
            output->length = OUTPUT_BYTES_MAX;
        }
    }
}

/* Waits for the child's startup, and explains a failure. Returns the parent's exit code. */
static int await_startup(pid_t child, int fd) {
    struct buffer output = BUFFER_EMPTY;
    const bool is_ready = read_until_ready(fd, &output);
    if (!is_ready && output.length > 0) {
        fwrite(output.bytes, 1, output.length, stderr);
    }
    buffer_free(&output);
    if (is_ready) {
        return EXIT_SUCCESS;
    }
    int status = 0;
    while (waitpid(child, &status, 0) < 0 && errno == EINTR) {
    }
    if (WIFSIGNALED(status)) {
        fprintf(stderr, "The server was killed during startup: %s\n", strsignal(WTERMSIG(status)));
        return SIGNAL_EXIT_CODE + WTERMSIG(status);
    }
    fputs("The server failed to start.\n", stderr);
    /* A server that is shut down while it loads its data exits with 0. */
    return WEXITSTATUS(status) != 0 ? WEXITSTATUS(status) : EXIT_FAILURE;
}

int daemon_start() {
    int ends[2];
    const int null = open("/dev/null", O_RDWR | O_CLOEXEC);
    if (null < 0) {
        return errno;
    }
    if (pipe(ends) != 0) {
        const int error = errno;
        close(null);
        return error;
    }
    signal(SIGCHLD, SIG_DFL); /* An inherited SIG_IGN would discard the child's exit code. */
    const pid_t child = fork();
    const int error = child < 0 ? errno : 0;
    if (child > 0) {
        close(ends[1]);
        _exit(await_startup(child, ends[0]));
    }
    if (child == 0) {
        setsid();
        dup2(null, STDIN_FILENO);
        dup2(null, STDOUT_FILENO);
        dup2(ends[1], STDERR_FILENO);
        logger_copy_warnings(true);
    }
    close(null);
    close(ends[0]);
    close(ends[1]);
    return error;
}

void daemon_ready() {
    logger_copy_warnings(false);
    /* Any other error means that the parent was interrupted. The server continues without it. */
    while (write(STDERR_FILENO, &READY, sizeof(READY)) < 0 && errno == EINTR) {
    }
    dup2(STDOUT_FILENO, STDERR_FILENO);
}
