#include "base/io/tls/tls_peers.h"

#include "base/units.h"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <string.h>
#include <time.h>

int64_t tls_date_ms(const ASN1_TIME *date) {
    struct tm parts = {0};
    ASN1_TIME_to_tm(date, &parts);
    return (int64_t)timegm(&parts) * MS_PER_SECOND;
}

/* ---- revocation ---- */

/* Whether a CRL of its issuer lists the certificate at this depth of the chain. Two authorities may
 * have the same name, so the CRL's signature decides. It is checked only after a hit. */
static bool is_revoked(const X509_STORE_CTX *check, int depth) {
    const STACK_OF(X509) *chain = X509_STORE_CTX_get0_chain(check);
    X509 *certificate = sk_X509_value(chain, depth);
    EVP_PKEY *issuer_key = X509_get0_pubkey(sk_X509_value(chain, depth + 1));
    STACK_OF(X509_CRL) *lists = X509_STORE_CTX_get1_crls(check, X509_get_issuer_name(certificate));
    bool is_listed = false;
    for (int i = 0; !is_listed && i < sk_X509_CRL_num(lists); i++) {
        X509_CRL *list = sk_X509_CRL_value(lists, i);
        X509_REVOKED *entry = NULL;
        is_listed = X509_CRL_get0_by_cert(list, &entry, certificate) == 1 &&
                    X509_CRL_verify(list, issuer_key) == 1;
    }
    sk_X509_CRL_pop_free(lists, X509_CRL_free);
    return is_listed;
}

/* Looks at all certificates of the chain but the root, which no CRL can revoke. */
static bool has_revoked_certificate(const X509_STORE_CTX *check) {
    const int root_depth = sk_X509_num(X509_STORE_CTX_get0_chain(check)) - 1;
    bool is_found = false;
    ERR_set_mark(); /* An error that stayed in the queue would fail the handshake. */
    for (int depth = 0; !is_found && depth < root_depth; depth++) {
        is_found = is_revoked(check, depth);
    }
    ERR_pop_to_mark();
    return is_found;
}

/* ---- addresses ---- */

/* OpenSSL takes many expected host names, but only one address. So the addresses stand among the
 * host names, and are compared here once no name has matched. */
static bool has_expected_address(const X509_STORE_CTX *check) {
    X509_VERIFY_PARAM *rules = X509_STORE_CTX_get0_param(check);
    const char *name = NULL;
    for (int i = 0; (name = X509_VERIFY_PARAM_get0_host(rules, i)) != NULL; i++) {
        if (X509_check_ip_asc(X509_STORE_CTX_get0_cert(check), name, 0) == 1) {
            return true;
        }
    }
    return false;
}

/* ---- sessions ---- */

/* The second in which the first certificate of the chain expires. */
static int64_t expiry_of(const STACK_OF(X509) * chain) {
    int64_t first_ms = INT64_MAX;
    for (int i = 0; i < sk_X509_num(chain); i++) {
        const int64_t expires_ms = tls_date_ms(X509_get0_notAfter(sk_X509_value(chain, i)));
        first_ms = expires_ms < first_ms ? expires_ms : first_ms;
    }
    return first_ms / MS_PER_SECOND;
}

/* Ends the session when its chain expires. The timeout is enough for the session cache. With TLS
 * 1.3 each resumption brings a new ticket whose timeout begins anew, so tickets carry the date. */
static bool limit_session(const X509_STORE_CTX *check) {
    const SSL *ssl = X509_STORE_CTX_get_ex_data(check, SSL_get_ex_data_X509_STORE_CTX_idx());
    SSL_SESSION *session = SSL_get_session(ssl);
    const int64_t expiry = expiry_of(X509_STORE_CTX_get0_chain(check));
#if OPENSSL_VERSION_PREREQ(3, 4)
    const int64_t started = SSL_SESSION_get_time_ex(session);
#else
    const int64_t started = SSL_SESSION_get_time(session);
#endif
    const int64_t seconds_left = expiry - 1 - started;
    if (seconds_left < SSL_SESSION_get_timeout(session)) {
        SSL_SESSION_set_timeout(session, seconds_left > 0 ? (long)seconds_left : 0);
    }
    return SSL_SESSION_set1_ticket_appdata(session, &expiry, sizeof(expiry)) == 1;
}

/* A session without a certificate has no date. */
static bool has_expired(SSL_SESSION *session) {
    void *bytes = NULL;
    size_t length = 0;
    int64_t expiry = INT64_MAX;
    if (SSL_SESSION_get0_ticket_appdata(session, &bytes, &length) == 1 &&
        length == sizeof(expiry)) {
        memcpy(&expiry, bytes, sizeof(expiry));
    }
    return expiry <= time(NULL);
}

/* Decides whether a client's ticket resumes its session. If not, a full handshake follows. */
static SSL_TICKET_RETURN judge_ticket(SSL *ssl, SSL_SESSION *session, const unsigned char *key_name,
                                      size_t key_name_length, SSL_TICKET_STATUS status,
                                      void *context) {
    (void)ssl;
    (void)key_name;
    (void)key_name_length;
    (void)context;
    const bool is_read = status == SSL_TICKET_SUCCESS || status == SSL_TICKET_SUCCESS_RENEW;
    if (!is_read || has_expired(session)) {
        return SSL_TICKET_RETURN_IGNORE_RENEW;
    }
    return status == SSL_TICKET_SUCCESS ? SSL_TICKET_RETURN_USE : SSL_TICKET_RETURN_USE_RENEW;
}

/* ---- the verdict ---- */

/* OpenSSL calls this with each fault that it finds, and with each certificate that has passed. The
 * peer's own certificate, at depth 0, passes last. Returning 0 refuses the peer. */
static int judge_chain(int has_passed, X509_STORE_CTX *check) {
    if (!has_passed) {
        if (X509_STORE_CTX_get_error(check) != X509_V_ERR_HOSTNAME_MISMATCH ||
            !has_expected_address(check)) {
            return 0;
        }
        X509_STORE_CTX_set_error(check, X509_V_OK);
        return 1;
    }
    if (X509_STORE_CTX_get_error_depth(check) != 0) {
        return 1;
    }
    if (has_revoked_certificate(check)) {
        X509_STORE_CTX_set_error(check, X509_V_ERR_CERT_REVOKED);
        return 0;
    }
    return limit_session(check);
}

void tls_peers_verify(SSL_CTX *context, int mode) {
    SSL_CTX_set_verify(context, mode, judge_chain);
    SSL_CTX_set_session_ticket_cb(context, NULL, judge_ticket, NULL);
}
