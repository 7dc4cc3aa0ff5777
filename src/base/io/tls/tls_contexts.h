/* TLS contexts: the options and their files, loaded into OpenSSL. Contexts never change; a reload
 * makes new ones. A connection keeps its own context alive, so tls_contexts_free() may come first.
 *
 * Loading blocks on the files, and takes some milliseconds. Any thread.
 */
#ifndef TARN_IO_TLS_TLS_CONTEXTS_H
#define TARN_IO_TLS_TLS_CONTEXTS_H

#include "base/io/tls/tls_options.h"

struct ssl_ctx_st;

/* The part that this process has in a connection. Each has a context of its own, so a session of a
 * client without a certificate cannot be resumed at the bus. */
enum tls_side {
    TLS_ACCEPTS_CLIENT, /* asks for a certificate as tls-auth-clients says */
    TLS_ACCEPTS_NODE,   /* on the bus: always wants a certificate */
    TLS_CONNECTS,
    TLS_SIDES,
};

enum tls_certificate_use { TLS_OF_SERVER, TLS_OF_CLIENT, TLS_OF_AUTHORITY, TLS_CERTIFICATE_USES };

#define TLS_SERIAL_BYTES 48

/* Of the certificates in one file, the one that expires first. */
struct tls_certificate {
    char serial[TLS_SERIAL_BYTES]; /* in hex; "": there is no such file */
    int64_t begins_ms;             /* wall clock; from then on all of the file are valid */
    int64_t expires_ms;
};

struct tls_contexts {
    struct ssl_ctx_st *sides[TLS_SIDES];
    struct tls_certificate certificates[TLS_CERTIFICATE_USES];
};

/* False: nothing is loaded, and `error` has the option, the file and OpenSSL's reason. */
bool tls_contexts_load(struct tls_contexts *contexts, const struct tls_options *options,
                       struct buffer *error);
/* The same for a command line tool, which only connects. It needs no certificate of its own, and
 * trusts the system's authorities unless the options name others. */
bool tls_contexts_load_for_tool(struct tls_contexts *contexts, const struct tls_options *options,
                                struct buffer *error);
void tls_contexts_free(struct tls_contexts *contexts);

/* Performs a handshake in memory between one side of ACCEPTOR and CONNECTOR. If either rejects the
 * other, appends the reason and returns false. */
bool tls_contexts_try(const struct tls_contexts *acceptor, enum tls_side side,
                      const struct tls_contexts *connector, struct buffer *reason);

/* Appends why OpenSSL's last call on this thread failed, and empties its queue of errors. */
void tls_append_reason(struct buffer *text);

#endif
