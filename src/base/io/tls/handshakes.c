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
#include <sys/resource.h>

#define HELPER_NICENESS 10
#define OVERLOAD_CHECK_MS 3
#define PLAIN_REFUSAL                                                                              \
    "-ERR This port requires TLS, but the client connected without it. With redis-cli, add "       \
    "--tls\r\n"

struct handshake {
    struct list link; /* in its thread's `pending` or `queue` */
    struct handshake_thread *thread;
    struct transport transport;
    struct loop_timer timeout;
    uint64_t timeout_ms;
    struct loop_watch first_input;
    int64_t added_us;
    bool had_last_chance;             /* since its timeout was started */
    char peer[NETWORK_ADDRESS_BYTES]; /* A broken socket does not tell it any more. */
    handshake_done done;
    void *context;
};

struct handshake_thread {
    struct inbox arrivals;
    struct handshakes *owner;
    struct thread thread;
    struct loop *loop;
    struct list pending; /* wait for their clients */
    struct list queue;   /* have their first input and wait for a turn, oldest first */
    uint32_t turns;
    int64_t turn_ms;        /* monotonic clock: the last turn */
    int64_t oldest_turn_ms; /* the last turn that went to the oldest client */
    int64_t log_second;     /* monotonic clock */
    uint32_t log_lines;     /* failures in that second */
    atomic_bool is_ending;

    /* An unprivileged thread cannot raise its priority again, so a helper has the low priority. */
    struct handshake_thread *helper;  /* started when first needed */
    struct loop *parent_loop;         /* in a helper: the loop of the thread that it helps */
    _Atomic(struct handshake *) next; /* in a helper: its next handshake, or NULL */
};

struct handshakes {
    struct handshake_thread threads[HANDSHAKES_THREADS_MAX];
    uint32_t thread_count;
    uint32_t next_thread;
    struct tls *tls;
    uint64_t timeout_ms;
    handshakes_overload_check check_overload; /* or NULL */
    void *overload_context;
    atomic_uint count;
};

/* ---- one handshake ---- */

/* Reports the outcome to the owner, and frees the handshake. */
static void end(struct handshake *handshake, bool is_complete) {
    struct transport transport = {.fd = -1};
    loop_watch_stop(handshake->thread->loop, &handshake->first_input);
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

/* Ends the handshake of a client that has disconnected. Health checks do this. */
static void abandon(struct handshake *handshake) {
    log_verbose("A client disconnected during the TLS handshake (addr=%s)", handshake->peer);
    end(handshake, false);
}

/* Logs why the handshake has failed, and ends it. */
static void fail(struct handshake *handshake) {
    const struct transport *transport = &handshake->transport;
    if (tls_transport_peer_is_plain(transport)) {
        log_failure(handshake, "the client speaks plain text, not TLS");
        network_write(transport->fd, PLAIN_REFUSAL, sizeof(PLAIN_REFUSAL) - 1);
    } else if (tls_transport_failure(transport) != NULL) {
        log_failure(handshake, tls_transport_failure(transport));
    } else {
        abandon(handshake);
        return;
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

/* Timer callback: ends a handshake. Timers run before watches, so a thread that is late first
 * handles the input that has already arrived. */
static void is_overdue(void *context) {
    struct handshake *handshake = context;
    if (!handshake->had_last_chance) {
        handshake->had_last_chance = true;
        loop_timer_start(handshake->thread->loop, &handshake->timeout, 1, 0, is_overdue, handshake);
        return;
    }
    log_failure(context, "the TLS handshake timed out");
    end(context, false);
}

static uint64_t age_ms(const struct handshake *handshake) {
    return (uint64_t)(clock_monotonic_us() - handshake->added_us) / US_PER_MS;
}

/* Watch callback: queues a handshake whose first input has arrived, and suspends its timeout. */
static void enqueue(void *context, unsigned events) {
    struct handshake *handshake = context;
    struct handshake_thread *thread = handshake->thread;
    (void)events;
    /* The unread input would be reported on every poll. The watch is paused instead of stopped,
     * because loop_watch_forget() needs it if the helper takes the socket. */
    loop_watch_change(thread->loop, &handshake->first_input, 0);
    loop_timer_stop(thread->loop, &handshake->timeout);
    list_remove(&handshake->link);
    list_push_back(&thread->queue, &handshake->link);
}

/* Makes a handshake wait for its client, until the timeout. */
static void await_client(struct handshake *handshake) {
    struct handshake_thread *thread = handshake->thread;
    list_push_back(&thread->pending, &handshake->link);
    handshake->had_last_chance = false;
    loop_timer_start(thread->loop, &handshake->timeout, handshake->timeout_ms, 0, is_overdue,
                     handshake);
}

/* Inbox callback: waits for the first input of a new socket. */
static void begin(void *owner, void *argument) {
    const struct handshake_thread *thread = owner;
    struct handshake *handshake = memory_copy(argument, sizeof(*handshake));
    const int fd = handshake->transport.fd;
    network_peer_address(fd, handshake->peer);
    loop_watch_start(thread->loop, &handshake->first_input, fd, LOOP_READ, enqueue, handshake);
    await_client(handshake);
}

/* Whether a queued client has disconnected. A plaintext client may have closed only its sending
 * side, and still gets its error. */
static bool has_left(const struct handshake *handshake) {
    const int fd = handshake->transport.fd;
    unsigned char byte = 0;
    return network_peer_has_left(fd) &&
           (network_peek(fd, &byte).status != NETWORK_MOVED || tls_is_first_byte(byte));
}

/* Gives a queued handshake its turn. The next iteration of the loop answers the client. */
static void start(struct handshake *handshake) {
    const struct handshake_thread *thread = handshake->thread;
    network_set_no_delay(handshake->transport.fd);
    tls_begin(thread->owner->tls, &handshake->transport, TLS_ACCEPTS_CLIENT);
    transport_watch(&handshake->transport, thread->loop, LOOP_WRITE, has_ended, handshake);
    await_client(handshake);
}

/* ---- the threads ---- */

/* Ends all handshakes of a list as failed. */
static void end_all(struct list *handshakes) {
    for (struct list *link; (link = list_pop_front(handshakes)) != NULL;) {
        end(LIST_ENTRY(link, struct handshake, link), false);
    }
}

/* Starts a thread whose `owner` is set. False with errno. */
static bool open_thread(struct handshake_thread *thread, void (*run)(void *context)) {
    thread->loop = loop_new();
    if (thread->loop == NULL) {
        return false;
    }
    inbox_init(&thread->arrivals, thread->loop, thread);
    list_init(&thread->pending);
    list_init(&thread->queue);
    const int error = thread_start(&thread->thread, THREAD_HANDSHAKES, run, thread);
    if (error != 0) {
        loop_free(thread->loop);
        errno = error;
    }
    return error == 0;
}

/* Ends a thread and its handshakes. */
static void close_thread(struct handshake_thread *thread) {
    atomic_store(&thread->is_ending, true);
    loop_wake(thread->loop);
    thread_join(&thread->thread);
    loop_free(thread->loop);
}

/* Alternates between continuing the helper's handshakes and taking one more. */
static void helper_main(void *context) {
    struct handshake_thread *helper = context;
    (void)setpriority(PRIO_PROCESS, 0, getpriority(PRIO_PROCESS, 0) + HELPER_NICENESS);
    for (bool is_ending = false; !is_ending;) {
        loop_run(helper->loop, LOOP_WAIT_FOREVER);
        is_ending = atomic_load(&helper->is_ending);
        struct handshake *handshake = atomic_exchange(&helper->next, NULL);
        if (handshake != NULL) {
            start(handshake);
            loop_wake(helper->parent_loop);
        }
    }
    end_all(&helper->pending);
}

/* Returns the throttle of rule 4. */
static struct handshakes_throttle current_throttle(const struct handshakes *owner) {
    return handshakes_count(owner) == 1 || owner->check_overload == NULL
               ? (struct handshakes_throttle){0}
               : owner->check_overload(owner->overload_context);
}

/* Returns the thread's helper, or the thread itself if the system cannot start a helper. */
static struct handshake_thread *ensure_helper(struct handshake_thread *thread) {
    if (thread->helper == NULL) {
        struct handshake_thread *helper = memory_alloc_aligned(CACHE_LINE_BYTES, sizeof(*helper));
        *helper = (struct handshake_thread){.owner = thread->owner, .parent_loop = thread->loop};
        if (!open_thread(helper, helper_main)) {
            memory_free(helper);
            return thread;
        }
        thread->helper = helper;
    }
    return thread->helper;
}

/* Starts or drops one queued handshake, in the order that the header describes. Returns false if
 * the handshake must wait for the helper, or for the end of a pause. */
static bool start_next(struct handshake_thread *thread) {
    struct handshake *next = LIST_ENTRY(thread->queue.next, struct handshake, link);
    const struct handshakes_throttle throttle = current_throttle(thread->owner);
    const int64_t now_ms = clock_monotonic_us() / US_PER_MS;
    const bool serves_oldest =
        age_ms(next) < HANDSHAKES_BACKLOG_MS || thread->turns % HANDSHAKES_OLDEST_EVERY == 0 ||
        (throttle.pause_ms != 0 && now_ms - thread->oldest_turn_ms >= HANDSHAKES_OLDEST_MS);
    if (!serves_oldest && !has_left(next)) {
        next = LIST_ENTRY(thread->queue.previous, struct handshake, link);
    }
    if (has_left(next)) {
        abandon(next);
        return true;
    }
    struct handshake_thread *chosen = throttle.has_low_priority ? ensure_helper(thread) : thread;
    if (now_ms - thread->turn_ms < throttle.pause_ms || atomic_load(&chosen->next) != NULL) {
        return false;
    }
    thread->turns++;
    thread->turn_ms = now_ms;
    thread->oldest_turn_ms = serves_oldest ? now_ms : thread->oldest_turn_ms;
    list_remove(&next->link);
    next->thread = chosen;
    if (chosen == thread) {
        loop_watch_stop(thread->loop, &next->first_input);
        start(next);
    } else {
        loop_watch_forget(thread->loop, &next->first_input);
        atomic_store(&chosen->next, next);
        loop_wake(chosen->loop);
    }
    return true;
}

/* Alternates between continuing all handshakes in progress and starting one more. */
static void thread_main(void *context) {
    struct handshake_thread *thread = context;
    uint64_t pause_ms = 0;
    for (bool is_ending = false; !is_ending;) {
        loop_run(thread->loop, list_is_empty(&thread->queue) ? LOOP_WAIT_FOREVER : pause_ms);
        is_ending = atomic_load(&thread->is_ending);
        inbox_run(&thread->arrivals);
        pause_ms = list_is_empty(&thread->queue) || start_next(thread) ? 0 : OVERLOAD_CHECK_MS;
    }
    if (thread->helper != NULL) {
        close_thread(thread->helper);
        memory_free(thread->helper);
    }
    end_all(&thread->pending);
    end_all(&thread->queue);
}

struct handshakes *handshakes_new(struct tls *tls, uint64_t timeout_ms) {
    struct handshakes *handshakes = memory_alloc_aligned(CACHE_LINE_BYTES, sizeof(*handshakes));
    *handshakes = (struct handshakes){.tls = tls, .timeout_ms = timeout_ms};
    cpu_set_t allowed;
    int processors = sched_getaffinity(0, sizeof(allowed), &allowed) == 0 ? CPU_COUNT(&allowed) : 1;
    for (int i = 0; i < processors && i < HANDSHAKES_THREADS_MAX; i++) {
        handshakes->threads[i].owner = handshakes;
        if (!open_thread(&handshakes->threads[i], thread_main)) {
            break;
        }
        handshakes->thread_count++;
    }
    if (handshakes->thread_count == 0) {
        memory_free(handshakes);
        return NULL;
    }
    return handshakes;
}

void handshakes_free(struct handshakes *handshakes) {
    for (uint32_t i = 0; i < handshakes->thread_count; i++) {
        close_thread(&handshakes->threads[i]);
    }
    memory_free(handshakes);
}

void handshakes_set_timeout(struct handshakes *handshakes, uint64_t timeout_ms) {
    handshakes->timeout_ms = timeout_ms;
}

void handshakes_set_overload_check(struct handshakes *handshakes, handshakes_overload_check check,
                                   void *context) {
    ASSERT(handshakes->next_thread == 0);
    handshakes->check_overload = check;
    handshakes->overload_context = context;
}

void handshakes_add(struct handshakes *handshakes, int fd, handshake_done done, void *context) {
    struct handshake_thread *thread =
        &handshakes->threads[handshakes->next_thread++ % handshakes->thread_count];
    struct handshake handshake = {.thread = thread,
                                  .timeout_ms = handshakes->timeout_ms,
                                  .added_us = clock_monotonic_us(),
                                  .done = done,
                                  .context = context};
    transport_open(&handshake.transport, fd);
    atomic_fetch_add(&handshakes->count, 1);
    inbox_send(&thread->arrivals, begin, &handshake, sizeof(handshake));
}

uint32_t handshakes_count(const struct handshakes *handshakes) {
    return atomic_load(&handshakes->count);
}
