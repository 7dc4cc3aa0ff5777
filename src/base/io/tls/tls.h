/* TLS of a server: the contexts that new connections get, and their replacement while it runs.
 *
 *     tls_new()
 *     tls_configure()        at the start, after CONFIG SET and SIGHUP
 *     tls_check_files()      each TLS_CHECK_MS
 *     tls_begin()            for each accepted connection
 *     tls_dial()             for each connection to another server
 *     tls_free()
 *
 *  1. If loading fails, the contexts from before stay.
 *  2. Connections that exist keep their context and their keys.
 *  3. tls_begin() and tls_dial() never wait for a file.
 *  4. Files that other servers are likely to reject are loaded with a warning.
 *
 * Any thread may call anything between new and free.
 */
#ifndef TARN_IO_TLS_TLS_H
#define TARN_IO_TLS_TLS_H

#include "base/io/tls/tls_contexts.h"
#include "base/io/transport.h"

#define TLS_CHECK_MS 1000
/* The log warns of a certificate each day, from so many days before it expires. */
#define TLS_WARNING_DAYS 30

struct tls;

struct tls *tls_new(void);
void tls_free(struct tls *tls);

/* Reads the files that the options name, unless the options switch TLS off. An expired certificate
 * does not replace a valid one. False: `error` says why, and nothing has changed. */
bool tls_configure(struct tls *tls, const struct tls_options *options, struct buffer *error);

/* Loads the files again if they have changed, and warns of certificates that expire. A change
 * counts once two calls have seen the same, so files that are being written are left alone.
 * Files with a certificate that is not valid yet are loaded once it is. */
void tls_check_files(struct tls *tls, int64_t wall_ms);

/* tls_transport_begin() with the current context. Without one, the transport fails. */
void tls_begin(struct tls *tls, struct transport *transport, enum tls_side side);
/* tls_begin() for a connection to `host`. A host name is sent to the server (SNI). */
void tls_dial(struct tls *tls, struct transport *transport, const char *host);

/* Returns a number that changes whenever new connections may fare differently: after each load,
 * when a certificate expires, and again when it has also expired for peers with a slower clock. */
uint64_t tls_version(struct tls *tls, int64_t wall_ms);

struct tls_certificate tls_certificate(struct tls *tls, enum tls_certificate_use use);

#endif
