/* Handshakes: threads that shake hands with new TLS clients. A handshake takes as long as thousands
 * of requests, so workers get a connection only when it is complete.
 *
 *     accepted socket -> handshakes_add() -> a thread of these -> done()
 *
 * Under overload, the oldest clients are about to time out. Serving them first would spend all CPU
 * time on handshakes that never finish, and their retries would sustain the overload. Therefore:
 *  1. A client that has disconnected while it waited costs no cryptography.
 *  2. Handshakes in progress continue before another one starts.
 *  3. Once a client has waited HANDSHAKES_BACKLOG_MS, the newest clients go first ("adaptive LIFO":
 *     Maurer, Fail at Scale, 2015). Every HANDSHAKES_OLDEST_EVERY-th turn still goes to the oldest,
 *     so no client starves. With pauses, so does a turn in each HANDSHAKES_OLDEST_MS.
 *  4. While the server is overloaded and several clients are connecting, their turns run with a
 *     low priority or with pauses. Established clients then do not time out too.
 *  5. The timeout applies to the wait for the first input, and again from the client's turn.
 *
 * A client that does not speak TLS gets an error in plain text. Each failure is logged with the
 * client's address and its cause, up to HANDSHAKES_LOG_LINES_MAX lines per second and thread.
 *
 * Lifecycle: handshakes_new(), handshakes_free(), which ends the unfinished ones as failed.
 * Thread: one owner's, but for `done`. The owner limits the number of handshakes.
 */
#ifndef TARN_IO_TLS_HANDSHAKES_H
#define TARN_IO_TLS_HANDSHAKES_H

#include "base/io/tls/tls.h"

#define HANDSHAKES_THREADS_MAX 4
#define HANDSHAKES_LOG_LINES_MAX 10
#define HANDSHAKES_BACKLOG_MS 100
#define HANDSHAKES_OLDEST_EVERY 8
#define HANDSHAKES_OLDEST_MS 300

struct handshakes;

/* Called once for each socket, on a thread of the handshakes. It takes the transport, which no loop
 * watches. NULL: the handshake has failed, and the socket is closed. */
typedef void (*handshake_done)(void *context, struct transport *transport);

/* How new clients yield to established ones. */
struct handshakes_throttle {
    bool has_low_priority;
    int64_t pause_ms; /* between the turns of one thread */
};

/* Returns the throttle for the server's current load. Called on the threads of the handshakes,
 * and only while several clients are connecting. */
typedef struct handshakes_throttle (*handshakes_overload_check)(void *context);

/* Starts a thread for each processor, up to the maximum. A handshake fails after timeout_ms. NULL
 * with errno: the system gives no thread or descriptor. */
struct handshakes *handshakes_new(struct tls *tls, uint64_t timeout_ms);
void handshakes_free(struct handshakes *handshakes);

/* Sets the timeout of the handshakes that are added from now on. */
void handshakes_set_timeout(struct handshakes *handshakes, uint64_t timeout_ms);
/* Enables rule 4. Call it before the first handshakes_add(). */
void handshakes_set_overload_check(struct handshakes *handshakes, handshakes_overload_check check,
                                   void *context);
/* Takes the socket. */
void handshakes_add(struct handshakes *handshakes, int fd, handshake_done done, void *context);
/* The handshakes that have not ended yet. */
uint32_t handshakes_count(const struct handshakes *handshakes);

#endif
