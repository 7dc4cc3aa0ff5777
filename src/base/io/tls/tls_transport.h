/* The transport that speaks TLS. It keeps the rules of base/io/transport.h, so its owner reads,
 * writes and watches as with a plain socket. The first reads and writes shake hands.
 *
 *     socket --recv--> OpenSSL's buffer --decrypt--> the owner's bytes
 *     the owner's bytes --encrypt--> records --one send--> socket
 *
 *  1. No state belongs to a thread. OpenSSL's queue of errors does, so each call leaves it empty.
 *  2. An idle connection has no buffers.
 *  3. A large value is encrypted from its place, TLS_BATCH_BYTES at a time, and is never copied
 *     whole. Bytes count as written once the socket has their records.
 *  4. epoll does not know of bytes that OpenSSL has read ahead. A timer of the connection tells the
 *     owner of them, so no list of such connections can outlive one.
 *  5. A peer may end with an alert (close_notify), and keep its socket open. The alert shows only
 *     once all records before it are decrypted: tls_transport_read_ahead().
 */
#ifndef TARN_IO_TLS_TLS_TRANSPORT_H
#define TARN_IO_TLS_TLS_TRANSPORT_H

#include "base/io/tls/tls_contexts.h"
#include "base/io/transport.h"

#define TLS_BATCH_BYTES ((size_t)64 * 1024)
/* More than Linux lets a socket hold by default. The end of a plain connection is not seen behind
 * more unread bytes than that, either. */
#define TLS_AHEAD_BYTES_MAX ((size_t)8 * 1024 * 1024)

/* Whether a connection that begins with this byte speaks TLS: it has a handshake or an alert. */
static inline bool tls_is_first_byte(unsigned char byte) {
    return byte == 22 || byte == 21;
}

/* Makes a plain transport speak TLS. No loop may watch it, and no byte may have moved. */
void tls_transport_begin(struct transport *transport, const struct tls_contexts *contexts,
                         enum tls_side side);
/* Before the handshake of a side that connects: sends the host's name to the server (SNI). An
 * address is not sent. */
void tls_transport_name_server(struct transport *transport, const char *host);
/* At the same time: the server's certificate must be for this host name or address. */
void tls_transport_expect_host(struct transport *transport, const char *host);

/* Lets the owner choose when to spend CPU time on the handshake. Its input is then reported as
 * readable, and is processed by the owner's next read or write, not by the event loop. The owner
 * must watch for reads. Does nothing to a plain transport. */
void tls_transport_defer_handshake(struct transport *transport);

/* Goes on with the handshake, for an owner that wants its end before it reads or writes. MOVED: the
 * handshake is complete. WOULD_BLOCK: call again when the transport can write. */
enum network_status tls_transport_shake_hands(struct transport *transport);

/* For an owner that does not read now: decrypts the input that has arrived, up to
 * TLS_AHEAD_BYTES_MAX, and keeps it for later reads. transport_peer_has_left() then knows of a
 * close_notify behind that input. Does nothing to a plain transport. */
void tls_transport_read_ahead(struct transport *transport);
/* The bytes that were read ahead, and that the owner has not read yet. */
size_t tls_transport_ahead_bytes(const struct transport *transport);

/* Why TLS has failed on this transport: a sentence without a full stop. NULL if it has not, or the
 * transport is plain, or the socket itself has failed. */
const char *tls_transport_failure(const struct transport *transport);
/* The same, or else the text of `error`, the errno of the read or write that failed. */
const char *tls_transport_explain(const struct transport *transport, int error);
/* The handshake has failed because the peer does not speak TLS. */
bool tls_transport_peer_is_plain(const struct transport *transport);

/* Calls `found` with each name of that kind in the peer's verified certificate, until it answers
 * true. A name has its whole length, and may have any bytes. */
typedef bool (*tls_name_function)(void *context, struct span name);
bool tls_transport_find_name(const struct transport *transport, enum tls_user_field field,
                             tls_name_function found, void *context);

#endif
