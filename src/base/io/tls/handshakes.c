#define _GNU_SOURCE 1
#include "base/io/tls/handshakes.h"

#include "base/io/clock.h"
#include "base/io/inbox.h"
#include "base/io/thread.h"
#include "base/io/tls/tls_transport.h"
#include "base/list.h"
#include "base/logger.h"
#include "base/memory.h"
#include "base/units.h"

#include <errno.h>
#include <sched.h>

#define PLAIN_REFUSAL                                                                              \
    "-ERR This port requires TLS, but the client connected without it. With redis-cli, add "       \
    "--tls\r\n"

struct handshake {
    struct list link; /* in its thread's `pending` */
    struct handshake_thread *thread;
    struct transport transport;
    struct loop_timer timeout;
    uint64_t timeout_ms;
    char peer[NETWORK_ADDRESS_BYTES]; /* A broken socket does not tell it any more. */
    handshake_done done;
    void *context;
};

struct handshake_thread {
    struct inbox arrivals;
    struct handshakes *owner;
    struct thread thread;
    struct loop *loop;
    struct list pending;
    int64_t log_second; /* monotonic clock */
    uint32_t log_lines; /* failures in that second */
};

struct handshakes {
    struct handshake_thread threads[HANDSHAKES_THREADS_MAX];
    uint32_t thread_count;
    uint32_t next_thread;
    struct tls *tls;
    uint64_t timeout_ms;
    atomic_uint count;
    atomic_bool is_ending;
};

/* ---- one handshake ---- */

static void end(struct handshake *handshake, bool is_complete) {
    struct transport transport = {.fd = -1};
    if (is_complete) {
        transport = transport_take(&handshake->transport);
    }
    transport_close(&handshake->transport);
    loop_timer_stop(handshake->thread->loop, &handshake->timeout);
    list_remove(&handshake->link);
    atomic_fetch_sub(&handshake->thread->owner->count, 1);
    handshake->done(handshake->context, is_complete ? &transport : NULL);
    memory_free(handshake);
}

/* Logs a failure. Clients that try again and again must not fill the disk. */
static void log_failure(const struct handshake *handshake, const char *reason) {
    struct handshake_thread *thread = handshake->thread;
    int64_t second = clock_monotonic_us() / 1000000;
    thread->log_lines = second == thread->log_second ? thread->log_lines + 1 : 1;
    thread->log_second = second;
    log_write(thread->log_lines <= HANDSHAKES_LOG_LINES_MAX ? LOG_WARNING : LOG_VERBOSE,
              "Error accepting a client connection on the TLS port: %s (addr=%s)", reason,
              handshake->peer);
}

static void fail(struct handshake *handshake) {
    const struct transport *transport = &handshake->transport;
    if (tls_transport_peer_is_plain(transport)) {
        log_failure(handshake, "the client speaks plain text, not TLS");
        network_write(transport->fd, PLAIN_REFUSAL, sizeof(PLAIN_REFUSAL) - 1);
    } else if (tls_transport_failure(transport) != NULL) {
        log_failure(handshake, tls_transport_failure(transport));
    } else {
        /* Health checks do this. */
        log_verbose("A client disconnected during the TLS handshake (addr=%s)", handshake->peer);
    }
    end(handshake, false);
}

/* The transport tells that it can write when the handshake has ended, well or badly. */
static void has_ended(void *context, unsigned events) {
    struct handshake *handshake = context;
    if ((events & LOOP_FAILED) == 0 &&
        tls_transport_shake_hands(&handshake->transport) == NETWORK_MOVED) {
        end(handshake, true);
    } else {
        fail(handshake);
    }
}

static void is_overdue(void *context) {
    log_failure(context, "the TLS handshake timed out");
    end(context, false);
}

static void begin(void *owner, void *argument) {
    struct handshake_thread *thread = owner;
    struct handshake *handshake = memory_copy(argument, sizeof(*handshake));
    list_push_back(&thread->pending, &handshake->link);
    network_peer_address(handshake->transport.fd, handshake->peer);
    network_set_no_delay(handshake->transport.fd);
    tls_begin(thread->owner->tls, &handshake->transport, TLS_ACCEPTS_CLIENT);
    transport_watch(&handshake->transport, thread->loop, LOOP_WRITE, has_ended, handshake);
    loop_timer_start(thread->loop, &handshake->timeout, handshake->timeout_ms, 0, is_overdue,
                     handshake);
}

/* ---- the threads ---- */

static void thread_main(void *context) {
    struct handshake_thread *thread = context;
    for (bool is_ending = false; !is_ending;) {
        loop_run(thread->loop, LOOP_WAIT_FOREVER);
        is_ending = atomic_load(&thread->owner->is_ending);
        inbox_run(&thread->arrivals);
    }
    for (struct list *link; (link = list_pop_front(&thread->pending)) != NULL;) {
        end(LIST_ENTRY(link, struct handshake, link), false);
    }
}

/* Starts one more thread. False with errno. */
static bool add_thread(struct handshakes *handshakes) {
    struct handshake_thread *thread = &handshakes->threads[handshakes->thread_count];
    *thread = (struct handshake_thread){.owner = handshakes, .loop = loop_new()};
    if (thread->loop == NULL) {
        return false;
    }
    inbox_init(&thread->arrivals, thread->loop, thread);
    list_init(&thread->pending);
    int error = thread_start(&thread->thread, THREAD_HANDSHAKES, thread_main, thread);
    if (error != 0) {
        loop_free(thread->loop);
        errno = error;
        return false;
    }
    handshakes->thread_count++;
    return true;
}

struct handshakes *handshakes_new(struct tls *tls, uint64_t timeout_ms) {
    struct handshakes *handshakes = memory_alloc_aligned(CACHE_LINE_BYTES, sizeof(*handshakes));
    *handshakes = (struct handshakes){.tls = tls, .timeout_ms = timeout_ms};
    cpu_set_t allowed;
    int processors = sched_getaffinity(0, sizeof(allowed), &allowed) == 0 ? CPU_COUNT(&allowed) : 1;
    for (int i = 0; i < processors && i < HANDSHAKES_THREADS_MAX && add_thread(handshakes); i++) {
    }
    if (handshakes->thread_count == 0) {
        memory_free(handshakes);
        return NULL;
    }
    return handshakes;
}

void handshakes_free(struct handshakes *handshakes) {
    atomic_store(&handshakes->is_ending, true);
    for (uint32_t i = 0; i < handshakes->thread_count; i++) {
        struct handshake_thread *thread = &handshakes->threads[i];
        loop_wake(thread->loop);
        thread_join(&thread->thread);
        loop_free(thread->loop);
    }
    memory_free(handshakes);
}

void handshakes_set_timeout(struct handshakes *handshakes, uint64_t timeout_ms) {
    handshakes->timeout_ms = timeout_ms;
}

void handshakes_add(struct handshakes *handshakes, int fd, handshake_done done, void *context) {
    struct handshake_thread *thread = &handshakes->threads[handshakes->next_thread];
    handshakes->next_thread = (handshakes->next_thread + 1) % handshakes->thread_count;
    struct handshake handshake = {
        .thread = thread, .timeout_ms = handshakes->timeout_ms, .done = done, .context = context};
    transport_open(&handshake.transport, fd);
    atomic_fetch_add(&handshakes->count, 1);
    inbox_send(&thread->arrivals, begin, &handshake, sizeof(handshake));
}

uint32_t handshakes_count(const struct handshakes *handshakes) {
    return atomic_load(&handshakes->count);
}
