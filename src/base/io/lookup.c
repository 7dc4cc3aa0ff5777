#define _GNU_SOURCE 1

#include "base/io/lookup.h"

#include "base/io/mutex_ranks.h"
#include "base/io/thread.h"
#include "base/memory.h"

#include <errno.h>
#include <netdb.h>

struct lookup {
    struct loop *loop;

    struct mutex mutex;     /* of what follows */
    struct attempt *wanted; /* the attempt whose result counts, or NULL */
    int references;         /* one for the owner, and one for each thread */
    bool has_result;
    struct lookup_result result;
};

/* Belongs to its thread. */
struct attempt {
    struct thread thread;
    struct lookup *lookup;
    char *host;
    bool connects; /* with the fields that follow */
    char *source_host;
    uint16_t port;
    int timeout_ms;
};

/* Drops one reference and unlocks the mutex. The last reference frees the lookup. */
static void release(struct lookup *lookup) {
    ASSERT_HELD(&lookup->mutex);
    const bool is_last = --lookup->references == 0;
    mutex_unlock(&lookup->mutex);
    if (is_last) {
        mutex_destroy(&lookup->mutex);
        memory_free(lookup);
    }
}

static void attempt_free(struct attempt *attempt) {
    memory_free(attempt->host);
    memory_free(attempt->source_host);
    memory_free(attempt);
}

/* ---- the thread of an attempt ---- */

static void find_addresses(const char *name, struct lookup_result *result) {
    const struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    struct addrinfo *found = NULL;
    int status = getaddrinfo(name, NULL, &hints, &found);
    if (status != 0) {
        result->failure = gai_strerror(status);
        return;
    }
    for (const struct addrinfo *at = found; at != NULL && result->count < LOOKUP_ADDRESSES_MAX;
         at = at->ai_next) {
        if (getnameinfo(at->ai_addr, at->ai_addrlen, result->addresses[result->count],
                        LOOKUP_ADDRESS_BYTES, NULL, 0, NI_NUMERICHOST) == 0) {
            result->count++;
        }
    }
    result->failure = result->count == 0 ? "the host name does not resolve to any address" : NULL;
    freeaddrinfo(found);
}

/* Whether an error of network_connect() means that this host could not start the connection. */
static bool is_local_error(int error) {
    return error == EMFILE || error == ENFILE || error == ENOBUFS || error == ENOMEM ||
           error == EAGAIN || error == EADDRNOTAVAIL || error == EADDRINUSE;
}

/* Connects, and stores the socket or the cause of the failure. */
static void connect_to_host(const struct attempt *attempt, struct lookup_result *result) {
    const struct network_connect_options options = {
        .host = attempt->host, .port = attempt->port, .source_host = attempt->source_host};
    const char *reason = NULL;
    result->fd = network_connect(&options, attempt->timeout_ms, &reason);
    result->failure = result->fd < 0 ? reason : NULL;
    result->is_local_failure = result->fd < 0 && is_local_error(errno);
}

static void attempt_main(void *context) {
    struct attempt *attempt = context;
    struct lookup *lookup = attempt->lookup;
    struct lookup_result result = {.fd = -1};
    if (attempt->connects) {
        connect_to_host(attempt, &result);
    } else {
        find_addresses(attempt->host, &result);
    }
    mutex_lock(&lookup->mutex);
    if (lookup->wanted == attempt) {
        lookup->wanted = NULL;
        lookup->result = result;
        lookup->has_result = true;
        /* With the mutex, because the loop may be freed as soon as lookup_free() has returned. */
        if (lookup->loop != NULL) {
            loop_wake(lookup->loop);
        }
    } else if (result.fd >= 0) {
        network_close(result.fd);
    }
    release(lookup);
    attempt_free(attempt);
}

/* ---- the owner ---- */

struct lookup *lookup_new(struct loop *loop) {
    struct lookup *lookup = memory_alloc(sizeof(*lookup));
    *lookup = (struct lookup){.loop = loop, .references = 1};
    mutex_init(&lookup->mutex, MUTEX_LOOKUP);
    return lookup;
}

void lookup_free(struct lookup *lookup) {
    if (lookup != NULL) {
        lookup_give_up(lookup);
        mutex_lock(&lookup->mutex);
        release(lookup);
    }
}

/* Starts a detached thread, which takes over the plan's strings. Returns 0 or an error number. */
static int start(struct lookup *lookup, const struct attempt *plan) {
    struct attempt *attempt = memory_copy(plan, sizeof(*plan));
    attempt->lookup = lookup;
    lookup_give_up(lookup);
    mutex_lock(&lookup->mutex);
    const int error = lookup->references > LOOKUP_THREADS_MAX
                          ? EAGAIN
                          : thread_start(&attempt->thread, THREAD_LOOKUP, attempt_main, attempt);
    if (error == 0) {
        lookup->wanted = attempt;
        lookup->references++;
    } else {
        attempt_free(attempt);
    }
    mutex_unlock(&lookup->mutex);
    return error;
}

void lookup_addresses(struct lookup *lookup, const char *name) {
    if (start(lookup, &(struct attempt){.host = memory_copy_string(name)}) != 0) {
        mutex_lock(&lookup->mutex);
        lookup->result = (struct lookup_result){.fd = -1, .failure = "cannot create a thread"};
        lookup->has_result = true;
        mutex_unlock(&lookup->mutex);
    }
}

int lookup_connect(struct lookup *lookup, const struct network_connect_options *options,
                   int timeout_ms) {
    const char *source_host = options->source_host == NULL ? "" : options->source_host;
    return start(lookup, &(struct attempt){.host = memory_copy_string(options->host),
                                           .connects = true,
                                           .source_host = memory_copy_string(source_host),
                                           .port = options->port,
                                           .timeout_ms = timeout_ms});
}

bool lookup_take(struct lookup *lookup, struct lookup_result *result) {
    mutex_lock(&lookup->mutex);
    const bool has_result = lookup->has_result;
    if (has_result) {
        *result = lookup->result;
        lookup->has_result = false;
    }
    mutex_unlock(&lookup->mutex);
    return has_result;
}

void lookup_give_up(struct lookup *lookup) {
    mutex_lock(&lookup->mutex);
    if (lookup->has_result && lookup->result.fd >= 0) {
        network_close(lookup->result.fd);
    }
    lookup->has_result = false;
    lookup->wanted = NULL;
    mutex_unlock(&lookup->mutex);
}
