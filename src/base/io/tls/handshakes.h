/* Handshakes: threads that shake hands with new TLS clients. A handshake takes as long as thousands
 * of requests, so workers get a connection only when it is complete.
 *
 *     accepted socket -> handshakes_add() -> a thread of these -> done()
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

struct handshakes;

/* Called once for each socket, on a thread of the handshakes. It takes the transport, which no loop
 * watches. NULL: the handshake has failed, and the socket is closed. */
typedef void (*handshake_done)(void *context, struct transport *transport);

/* Starts a thread for each processor, up to the maximum. A handshake fails after timeout_ms. NULL
 * with errno: the system gives no thread or descriptor. */
struct handshakes *handshakes_new(struct tls *tls, uint64_t timeout_ms);
void handshakes_free(struct handshakes *handshakes);

/* Sets the timeout of the handshakes that are added from now on. */
void handshakes_set_timeout(struct handshakes *handshakes, uint64_t timeout_ms);
/* Takes the socket. */
void handshakes_add(struct handshakes *handshakes, int fd, handshake_done done, void *context);
/* The handshakes that have not ended yet. */
uint32_t handshakes_count(const struct handshakes *handshakes);

#endif
