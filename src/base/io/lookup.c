#define _GNU_SOURCE 1

#include "base/io/lookup.h"

#include "base/io/signals.h"
#include "base/memory.h"

#include <netdb.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

struct lookup {
    atomic_int references; /* the owner's, and the thread's */
    atomic_bool is_done;
    char *name;
    struct lookup_result result;
};

void lookup_free(struct lookup *lookup) {
    if (lookup != NULL && atomic_fetch_sub(&lookup->references, 1) == 1) {
        memory_free(lookup->name);
        memory_free(lookup);
    }
}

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
    result->failure = result->count == 0 ? "it has no address" : NULL;
    freeaddrinfo(found);
}

static void *thread_main(void *context) {
    struct lookup *lookup = context;
    find_addresses(lookup->name, &lookup->result);
    atomic_store(&lookup->is_done, true);
    lookup_free(lookup);
    return NULL;
}

/* Starts a detached thread for the lookup. Returns false if the system refuses one. */
static bool start_thread(struct lookup *lookup) {
    pthread_t thread;
    bool has_started = signals_start_thread(&thread, thread_main, lookup) == 0;
    if (has_started) {
        pthread_detach(thread);
    }
    return has_started;
}

struct lookup *lookup_start(const char *name) {
    struct lookup *lookup = memory_alloc_zeroed(sizeof(*lookup));
    atomic_init(&lookup->references, 2);
    atomic_init(&lookup->is_done, false);
    lookup->name = memory_copy_string(name);
    if (!start_thread(lookup)) {
        lookup->result.failure = "the system gives no thread";
        atomic_store(&lookup->references, 1);
        atomic_store(&lookup->is_done, true);
    }
    return lookup;
}

const struct lookup_result *lookup_result(const struct lookup *lookup) {
    return atomic_load(&lookup->is_done) ? &lookup->result : NULL;
}
