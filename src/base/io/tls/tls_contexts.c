#include "base/io/tls/tls_contexts.h"

#include "base/io/tls/tls_peers.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>

#define SESSION_CONTEXT "tarn"
/* Enough turns for a handshake in memory, also if long chains fill the buffers repeatedly. */
#define HANDSHAKE_TURNS 32

/* ---- errors ---- */

/* The first error of the queue is the cause. The later ones tell which calls it passed through. */
void tls_append_reason(struct buffer *text) {
    unsigned long code = ERR_peek_error();
    const char *reason =
        ERR_SYSTEM_ERROR(code) ? strerror(ERR_GET_REASON(code)) : ERR_reason_error_string(code);
    buffer_append_string(text, reason != NULL ? reason : "unknown OpenSSL error");
    ERR_clear_error();
}

/* Begins an error about an option's value. The value is quoted, so the error stays one line. */
static void name_option(struct buffer *error, const char *option, struct span value) {
    buffer_format(error, "%s ", option);
    option_quote(value, error);
    buffer_append_string(error, ": ");
}

static bool refuse(struct buffer *error, const char *option, const char *value) {
    name_option(error, option, span_of_string(value));
    tls_append_reason(error);
    return false;
}

/* Checks the kind of a path before OpenSSL opens it: a pipe would block the server. */
static bool check_path(struct buffer *error, const char *option, const char *path, mode_t kind) {
    struct stat status;
    const char *reason = NULL;
    if (stat(path, &status) != 0) {
        reason = strerror(errno);
    } else if ((status.st_mode & S_IFMT) != kind) {
        reason = kind == S_IFDIR ? "not a directory" : "not a regular file";
    }
    if (reason != NULL) {
        name_option(error, option, span_of_string(path));
        buffer_append_string(error, reason);
    }
    return reason == NULL;
}

/* ---- versions and ciphers ---- */

static const struct protocol {
    const char *name;
    uint64_t switch_off;
} protocols[] = {
    {"tlsv1", SSL_OP_NO_TLSv1},
    {"tlsv1.1", SSL_OP_NO_TLSv1_1},
    {"tlsv1.2", SSL_OP_NO_TLSv1_2},
    {"tlsv1.3", SSL_OP_NO_TLSv1_3},
};

/* Takes the next word off the text. The word is empty at the text's end. */
static struct span next_word(const char **text) {
    *text += strspn(*text, " ");
    struct span word = span_of(*text, strcspn(*text, " "));
    *text += word.length;
    return word;
}

static uint64_t protocol_switch(struct span name) {
    for (size_t i = 0; i < sizeof(protocols) / sizeof(protocols[0]); i++) {
        if (span_is(name, protocols[i].name)) {
            return protocols[i].switch_off;
        }
    }
    return 0;
}

static bool use_protocols(SSL_CTX *context, const char *names, struct buffer *error) {
    uint64_t wanted = 0;
    for (struct span name; (name = next_word(&names)).length != 0;) {
        if (protocol_switch(name) == 0) {
            name_option(error, "tls-protocols", name);
            buffer_append_string(error, "valid versions are TLSv1, TLSv1.1, TLSv1.2 and TLSv1.3");
            return false;
        }
        wanted |= protocol_switch(name);
    }
    wanted = wanted != 0 ? wanted : SSL_OP_NO_TLSv1_2 | SSL_OP_NO_TLSv1_3;
    SSL_CTX_set_options(context, SSL_OP_NO_SSL_MASK & ~wanted);
    return true;
}

static bool use_ciphers(SSL_CTX *context, const struct tls_options *options, struct buffer *error) {
    if (options->ciphers[0] != '\0' && SSL_CTX_set_cipher_list(context, options->ciphers) != 1) {
        return refuse(error, "tls-ciphers", options->ciphers);
    }
    if (options->ciphersuites[0] != '\0' &&
        SSL_CTX_set_ciphersuites(context, options->ciphersuites) != 1) {
        return refuse(error, "tls-ciphersuites", options->ciphersuites);
    }
    if (options->prefer_server_ciphers) {
        SSL_CTX_set_options(context, SSL_OP_CIPHER_SERVER_PREFERENCE);
    }
    return true;
}

static bool use_dh_parameters(SSL_CTX *context, const char *path, struct buffer *error) {
    if (path[0] == '\0') {
        SSL_CTX_set_dh_auto(context, 1);
        return true;
    }
    if (!check_path(error, "tls-dh-params-file", path, S_IFREG)) {
        return false;
    }
    BIO *file = BIO_new_file(path, "r");
    EVP_PKEY *parameters = file == NULL ? NULL : PEM_read_bio_Parameters(file, NULL);
    BIO_free(file);
    if (parameters == NULL || SSL_CTX_set0_tmp_dh_pkey(context, parameters) != 1) {
        EVP_PKEY_free(parameters);
        return refuse(error, "tls-dh-params-file", path);
    }
    return true;
}

/* ---- certificates ---- */

/* Adds a certificate to the note of its file. The note keeps the latest begin, and the earliest
 * expiry with its serial number. */
static void note_certificate(struct tls_certificate *first, const X509 *certificate) {
    int64_t begins_ms = tls_date_ms(X509_get0_notBefore(certificate));
    int64_t expires_ms = tls_date_ms(X509_get0_notAfter(certificate));
    first->begins_ms = begins_ms > first->begins_ms ? begins_ms : first->begins_ms;
    if (first->serial[0] != '\0' && first->expires_ms <= expires_ms) {
        return;
    }
    BIGNUM *number = ASN1_INTEGER_to_BN(X509_get0_serialNumber(certificate), NULL);
    char *digits = number == NULL ? NULL : BN_bn2hex(number);
    snprintf(first->serial, sizeof(first->serial), "%s", digits == NULL ? "?" : digits);
    first->expires_ms = expires_ms;
    OPENSSL_free(digits);
    BN_free(number);
}

/* Without this function OpenSSL would ask for the password at the terminal. */
static int give_password(char *place, int room, int is_writing, void *password) {
    (void)is_writing;
    int length = snprintf(place, (size_t)room, "%s", password == NULL ? "" : (char *)password);
    return length > 0 && length < room ? length : -1;
}

/* The files of an identity, and the names of their options for errors. */
struct named_identity {
    const struct tls_identity *files;
    const char *cert_option;
    const char *key_option;
};

static bool use_key(SSL_CTX *context, const struct named_identity *identity, struct buffer *error) {
    const struct tls_identity *files = identity->files;
    BIO *file = BIO_new_file(files->key_file, "r");
    EVP_PKEY *key = file == NULL
                        ? NULL
                        : PEM_read_bio_PrivateKey(file, NULL, give_password, files->key_password);
    BIO_free(file);
    if (key == NULL) {
        refuse(error, identity->key_option, files->key_file);
        buffer_append_string(error, " (no private key could be read, or its password is wrong)");
        return false;
    }
    bool fits = X509_check_private_key(SSL_CTX_get0_certificate(context), key) == 1 &&
                SSL_CTX_use_PrivateKey(context, key) == 1;
    EVP_PKEY_free(key);
    if (!fits) {
        refuse(error, identity->key_option, files->key_file);
        buffer_append_string(error, " (it must be the key of ");
        option_quote(span_of_string(files->cert_file), error);
        buffer_append_byte(error, ')');
    }
    return fits;
}

/* Gives the context its own certificate and key. The authorities must be there already. */
static bool use_identity(SSL_CTX *context, const struct named_identity *identity,
                         struct tls_certificate *noted, struct buffer *error) {
    const struct tls_identity *files = identity->files;
    if (files->cert_file[0] == '\0' || files->key_file[0] == '\0') {
        buffer_format(error, "%s is not set",
                      files->cert_file[0] == '\0' ? identity->cert_option : identity->key_option);
        return false;
    }
    if (!check_path(error, identity->cert_option, files->cert_file, S_IFREG) ||
        !check_path(error, identity->key_option, files->key_file, S_IFREG)) {
        return false;
    }
    if (SSL_CTX_use_certificate_chain_file(context, files->cert_file) != 1) {
        return refuse(error, identity->cert_option, files->cert_file);
    }
    STACK_OF(X509) *chain = NULL;
    SSL_CTX_get0_chain_certs(context, (void *)&chain);
    note_certificate(noted, SSL_CTX_get0_certificate(context));
    for (int i = 0; i < sk_X509_num(chain); i++) {
        note_certificate(noted, sk_X509_value(chain, i));
    }
    if (chain == NULL) {
        /* Intermediate certificates may stand among the authorities. OpenSSL would look for them
         * and check their signatures in each handshake. */
        SSL_CTX_build_cert_chain(context,
                                 SSL_BUILD_CHAIN_FLAG_NO_ROOT | SSL_BUILD_CHAIN_FLAG_IGNORE_ERROR);
        ERR_clear_error();
    }
    return use_key(context, identity, error);
}

static bool load_authorities(X509_STORE *store, const struct tls_options *options,
                             struct tls_certificate *noted, struct buffer *error) {
    const char *file = options->ca_cert_file;
    const char *folder = options->ca_cert_dir;
    if ((file[0] != '\0' && !check_path(error, "tls-ca-cert-file", file, S_IFREG)) ||
        (folder[0] != '\0' && !check_path(error, "tls-ca-cert-dir", folder, S_IFDIR))) {
        return false;
    }
    if (file[0] != '\0' && X509_STORE_load_file(store, file) != 1) {
        return refuse(error, "tls-ca-cert-file", file);
    }
    if (folder[0] != '\0' && X509_STORE_load_path(store, folder) != 1) {
        return refuse(error, "tls-ca-cert-dir", folder);
    }
    STACK_OF(X509) *all = X509_STORE_get1_all_certs(store);
    for (int i = 0; i < sk_X509_num(all); i++) {
        note_certificate(noted, sk_X509_value(all, i));
    }
    sk_X509_pop_free(all, X509_free);
    return true;
}

/* ---- the sides ---- */

/* Makes the context of one side with what all sides have in common. False: `error` says why. */
static bool side_begin(struct tls_contexts *contexts, enum tls_side side,
                       const struct tls_options *options, struct buffer *error) {
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    if (context == NULL) {
        tls_append_reason(error);
        return false;
    }
    contexts->sides[side] = context;
    /* Many clients close without a TLS alert. RESP notices by itself when a request is cut off. */
    SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_IGNORE_UNEXPECTED_EOF);
    SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN);
    SSL_CTX_set_read_ahead(context, 1);
    SSL_CTX_set_default_passwd_cb(context, give_password);
    if (side == TLS_CONNECTS) {
        return use_protocols(context, options->protocols, error) &&
               use_ciphers(context, options, error) &&
               load_authorities(SSL_CTX_get_cert_store(context), options,
                                &contexts->certificates[TLS_OF_AUTHORITY], error);
    }
    /* The side that connects is loaded first, and the others share its authorities. */
    SSL_CTX_set1_cert_store(context, SSL_CTX_get_cert_store(contexts->sides[TLS_CONNECTS]));
    const struct named_identity identity = {&options->server, "tls-cert-file", "tls-key-file"};
    return use_protocols(context, options->protocols, error) &&
           use_ciphers(context, options, error) &&
           use_dh_parameters(context, options->dh_params_file, error) &&
           use_identity(context, &identity, &contexts->certificates[TLS_OF_SERVER], error);
}

/* The peer must show a certificate of the authorities. If `names` has host names or addresses, the
 * certificate must have one of them. */
static bool demand_certificate(SSL_CTX *context, const char *names, struct buffer *error) {
    X509_VERIFY_PARAM *rules = SSL_CTX_get0_param(context);
    tls_peers_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT);
    X509_VERIFY_PARAM_set_hostflags(rules, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
    const char *rest = names;
    for (struct span name; (name = next_word(&rest)).length != 0;) {
        if (X509_VERIFY_PARAM_add1_host(rules, name.bytes, name.length) != 1) {
            return refuse(error, "tls-expected-peer-name", names);
        }
    }
    return true;
}

static void forbid_resumption(SSL_CTX *context) {
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_options(context, SSL_OP_NO_TICKET);
    SSL_CTX_set_num_tickets(context, 0);
}

/* Sets whether clients must show a certificate, and how they may resume sessions. */
static void serve_clients(SSL_CTX *context, const struct tls_options *options) {
    static const int modes[] = {
        [TLS_AUTH_NO] = SSL_VERIFY_NONE,
        [TLS_AUTH_YES] = SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT,
        [TLS_AUTH_OPTIONAL] = SSL_VERIFY_PEER,
    };
    tls_peers_verify(context, modes[options->auth_clients]);
    SSL_CTX_set_session_id_context(context, (const unsigned char *)SESSION_CONTEXT,
                                   sizeof(SESSION_CONTEXT) - 1);
    SSL_CTX_sess_set_cache_size(context, options->session_cache_size);
    SSL_CTX_set_timeout(context, options->session_cache_timeout);
    SSL_CTX_set_num_tickets(context, 1); /* each costs about as much as a signature */
    if (!options->session_caching) {
        forbid_resumption(context);
    }
}

static bool has_files(const struct tls_identity *identity) {
    return identity->cert_file[0] != '\0' || identity->key_file[0] != '\0';
}

/* Sets up TLS for outgoing links, with the client certificate if one is set, else the server's. */
static bool load_connecting(struct tls_contexts *contexts, const struct tls_options *options,
                            struct buffer *error) {
    if (!side_begin(contexts, TLS_CONNECTS, options, error)) {
        return false;
    }
    SSL_CTX *context = contexts->sides[TLS_CONNECTS];
    const struct named_identity client = {&options->client, "tls-client-cert-file",
                                          "tls-client-key-file"};
    const struct named_identity server = {&options->server, "tls-cert-file", "tls-key-file"};
    bool is_loaded = true;
    if (has_files(client.files)) {
        is_loaded = use_identity(context, &client, &contexts->certificates[TLS_OF_CLIENT], error);
    } else if (has_files(server.files)) {
        is_loaded = use_identity(context, &server, &contexts->certificates[TLS_OF_SERVER], error);
    }
    return is_loaded && demand_certificate(context, options->expected_peer_name, error);
}

static bool load_all(struct tls_contexts *contexts, const struct tls_options *options,
                     struct buffer *error) {
    if (!load_connecting(contexts, options, error) ||
        !side_begin(contexts, TLS_ACCEPTS_CLIENT, options, error) ||
        !side_begin(contexts, TLS_ACCEPTS_NODE, options, error)) {
        return false;
    }
    if (!tls_options_have_authorities(options) &&
        (options->auth_clients != TLS_AUTH_NO || options->replication || options->cluster)) {
        buffer_append_string(error, "tls-ca-cert-file or tls-ca-cert-dir must be set for "
                                    "tls-auth-clients, tls-replication and tls-cluster");
        return false;
    }
    serve_clients(contexts->sides[TLS_ACCEPTS_CLIENT], options);
    forbid_resumption(contexts->sides[TLS_ACCEPTS_NODE]);
    return demand_certificate(contexts->sides[TLS_ACCEPTS_NODE], options->expected_peer_name,
                              error);
}

bool tls_contexts_load(struct tls_contexts *contexts, const struct tls_options *options,
                       struct buffer *error) {
    *contexts = (struct tls_contexts){0};
    bool is_loaded = load_all(contexts, options, error);
    if (!is_loaded) {
        tls_contexts_free(contexts);
    }
    ERR_clear_error();
    return is_loaded;
}

bool tls_contexts_load_for_tool(struct tls_contexts *contexts, const struct tls_options *options,
                                struct buffer *error) {
    *contexts = (struct tls_contexts){0};
    if (!load_connecting(contexts, options, error)) {
        tls_contexts_free(contexts);
        return false;
    }
    if (!tls_options_have_authorities(options)) {
        SSL_CTX_set_default_verify_paths(contexts->sides[TLS_CONNECTS]);
    }
    return true;
}

/* Continues a handshake in memory. If it fails, appends the reason and returns false. */
static bool take_turn(SSL *ssl, struct buffer *reason) {
    if (SSL_get_error(ssl, SSL_do_handshake(ssl)) != SSL_ERROR_SSL) {
        return true;
    }
    const long verdict = SSL_get_verify_result(ssl);
    tls_append_reason(reason);
    if (verdict != X509_V_OK) {
        buffer_format(reason, " in %s authentication: %s", SSL_is_server(ssl) ? "client" : "server",
                      X509_verify_cert_error_string(verdict));
    }
    return false;
}

bool tls_contexts_try(const struct tls_contexts *acceptor, enum tls_side side,
                      const struct tls_contexts *connector, struct buffer *reason) {
    SSL *client = SSL_new(connector->sides[TLS_CONNECTS]);
    SSL *server = SSL_new(acceptor->sides[side]);
    BIO *client_end = NULL;
    BIO *server_end = NULL;
    const bool has_pair = BIO_new_bio_pair(&client_end, 0, &server_end, 0) == 1;
    ASSERT(has_pair && client != NULL && server != NULL); /* as memory_alloc() */
    SSL_set_bio(client, client_end, client_end);
    SSL_set_bio(server, server_end, server_end);
    SSL_set_connect_state(client);
    SSL_set_accept_state(server);
    bool is_accepted = true;
    for (int turn = 0; is_accepted && turn < HANDSHAKE_TURNS; turn++) {
        is_accepted = take_turn(turn % 2 == 0 ? client : server, reason);
    }
    SSL_free(client);
    SSL_free(server);
    ERR_clear_error();
    return is_accepted;
}

void tls_contexts_free(struct tls_contexts *contexts) {
    for (int side = 0; side < TLS_SIDES; side++) {
        SSL_CTX_free(contexts->sides[side]);
    }
    *contexts = (struct tls_contexts){0};
}
