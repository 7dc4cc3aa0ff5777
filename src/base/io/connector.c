#define _GNU_SOURCE 1

#include "base/io/connector.h"

#include "base/assertion.h"
#include "base/io/signals.h"
#include "base/memory.h"

#include <errno.h>
#include <pthread.h>

struct connector {
    pthread_mutex_t mutex;
    connector_done done;
    void *context;
    uint64_t attempt; /* the last one that was begun or given up */
    int threads;
    bool is_left; /* by its owner: the last thread frees it */
};

struct attempt {
    struct connector *connector;
    uint64_t number;
    char *host;
    char *source_host;
    uint16_t port;
    int timeout_ms;
};

struct connector *connector_new(connector_done done, void *context) {
    struct connector *connector = memory_alloc_zeroed(sizeof(*connector));
    connector->done = done;
    connector->context = context;
    int failed = pthread_mutex_init(&connector->mutex, NULL);
    ASSERT(failed == 0);
    return connector;
}

static void destroy(struct connector *connector) {
    pthread_mutex_destroy(&connector->mutex);
    memory_free(connector);
}

void connector_free(struct connector *connector) {
    pthread_mutex_lock(&connector->mutex);
    connector->attempt++;
    connector->is_left = true;
    bool is_last = connector->threads == 0;
    pthread_mutex_unlock(&connector->mutex);
    if (is_last) {
        destroy(connector);
    }
}

void connector_give_up(struct connector *connector) {
    pthread_mutex_lock(&connector->mutex);
    connector->attempt++;
    pthread_mutex_unlock(&connector->mutex);
}

/* ---- an attempt ---- */

static void attempt_free(struct attempt *attempt) {
    memory_free(attempt->host);
    memory_free(attempt->source_host);
    memory_free(attempt);
}

static void *attempt_main(void *context) {
    struct attempt *attempt = context;
    struct connector *connector = attempt->connector;
    const char *reason;
    int fd = network_connect(&(struct network_connect_options){.host = attempt->host,
                                                               .port = attempt->port,
                                                               .source_host = attempt->source_host},
                             attempt->timeout_ms, &reason);
    pthread_mutex_lock(&connector->mutex);
    if (connector->attempt == attempt->number) {
        connector->done(connector->context, attempt->number, fd, reason);
    } else if (fd != -1) {
        network_close(fd);
    }
    connector->threads--;
    bool is_last = connector->is_left && connector->threads == 0;
    pthread_mutex_unlock(&connector->mutex);
    attempt_free(attempt);
    if (is_last) {
        destroy(connector);
    }
    return NULL;
}

/* Starts a detached thread for the attempt. Returns 0 or an error number. */
static int start_thread(struct attempt *attempt) {
    pthread_t thread;
    int error = signals_start_thread(&thread, attempt_main, attempt);
    if (error == 0) {
        pthread_detach(thread);
    }
    return error;
}

uint64_t connector_start(struct connector *connector, const struct network_connect_options *options,
                         int timeout_ms) {
    struct attempt *attempt = memory_alloc(sizeof(*attempt));
    const char *source_host = options->source_host;
    *attempt = (struct attempt){
        .connector = connector,
        .host = memory_copy_string(options->host),
        .source_host = memory_copy_string(source_host == NULL ? "" : source_host),
        .port = options->port,
        .timeout_ms = timeout_ms,
    };
    pthread_mutex_lock(&connector->mutex);
    uint64_t number = attempt->number = ++connector->attempt;
    int error = connector->threads == CONNECTOR_THREADS_MAX ? EAGAIN : start_thread(attempt);
    connector->threads += error == 0;
    pthread_mutex_unlock(&connector->mutex);
    if (error != 0) {
        attempt_free(attempt);
        errno = error;
        return 0;
    }
    return number;
}
