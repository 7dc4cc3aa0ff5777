#include "tests/integration/threads.h"

#include <poll.h>

/* -1: there is none. */
static pid_t thread_find(const struct server *server, const char *name) {
    char path[300];
    char text[32];
    pid_t found = -1;
    snprintf(path, sizeof(path), "/proc/%d/task", (int)server->pid);
    DIR *tasks = opendir(path);
    ck_assert_ptr_nonnull(tasks);
    for (struct dirent *task; found < 0 && (task = readdir(tasks)) != NULL;) {
        snprintf(path, sizeof(path), "/proc/%d/task/%s/comm", (int)server->pid, task->d_name);
        FILE *file = fopen(path, "r");
        if (file != NULL && fscanf(file, "%31s", text) == 1 && strcmp(text, name) == 0) {
            found = (pid_t)strtol(task->d_name, NULL, 10);
        }
        if (file != NULL) {
            fclose(file);
        }
    }
    closedir(tasks);
    return found;
}

pid_t thread_wait(const struct server *server, const char *name) {
    pid_t found;
    eventually_msg((found = thread_find(server, name)) >= 0, "the server has no thread %s", name);
    return found;
}

pid_t thread_hold(const struct server *server, const char *name) {
    pid_t found = thread_wait(server, name);
    redisContext *client = server_connect(server);
    for (bool is_held = false; !is_held;) {
        if (ptrace(PTRACE_SEIZE, found, NULL, NULL) != 0) {
            unit_skip("ptrace is not allowed here");
            found = -1;
            break;
        }
        ck_assert_int_eq(ptrace(PTRACE_INTERRUPT, found, NULL, NULL), 0);
        ck_assert_int_eq(waitpid(found, NULL, __WALL), found);
        client_send(client, "INFO replication persistence");
        struct pollfd answer = {.fd = client->fd, .events = POLLIN};
        is_held = poll(&answer, 1, 1000) == 1;
        if (!is_held) {
            thread_let_go(found);
        }
        client_read(client);
    }
    redisFree(client);
    return found;
}

void thread_let_go(pid_t thread) {
    ck_assert_int_eq(ptrace(PTRACE_DETACH, thread, NULL, NULL), 0);
}
