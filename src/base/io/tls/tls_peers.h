/* TLS peers: the checks of a peer's certificate that Tarn adds to those of OpenSSL.
 *
 *  1. A certificate is refused if a CRL among the authorities lists it, or lists one of its
 *     intermediate certificates. The CRL must be signed by the issuer. Its dates do not count.
 *  2. No CRL is required. OpenSSL's own check would refuse every peer of an authority whose CRL is
 *     missing or has expired.
 *  3. An expected name that is an IP address matches the addresses in the certificate.
 *  4. A session cannot be resumed once a certificate of its chain has expired. OpenSSL verifies no
 *     certificate at a resumption.
 *
 * New CRLs come with new contexts, and those resume no older session. Any thread.
 */
#ifndef TARN_IO_TLS_TLS_PEERS_H
#define TARN_IO_TLS_TLS_PEERS_H

#include <stdint.h>

struct asn1_string_st;
struct ssl_ctx_st;

/* Makes the context verify its peers. `mode` has the flags of SSL_CTX_set_verify(). */
void tls_peers_verify(struct ssl_ctx_st *context, int mode);

/* A date of a certificate, in milliseconds of the wall clock. */
int64_t tls_date_ms(const struct asn1_string_st *date);

#endif
