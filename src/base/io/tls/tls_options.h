/* The options of TLS, with the names and defaults of redis.conf. Strings are never NULL, and "" is
 * none. Paths are relative to the working directory.
 */
#ifndef TARN_IO_TLS_TLS_OPTIONS_H
#define TARN_IO_TLS_TLS_OPTIONS_H

#include "base/option.h"

enum tls_auth { TLS_AUTH_NO, TLS_AUTH_YES, TLS_AUTH_OPTIONAL };

/* The part of a client's certificate that names its user. */
enum tls_user_field { TLS_USER_OFF, TLS_USER_COMMON_NAME, TLS_USER_URI };

/* A certificate with its chain, and the private key. */
struct tls_identity {
    char *cert_file;
    char *key_file;
    char *key_password;
};

struct tls_options {
    int64_t port; /* 0 is none, as for the next three */
    int64_t standalone_port;
    int64_t sentinel_port;
    int64_t replica_port;
    bool replication;
    bool cluster;
    struct tls_identity server;
    struct tls_identity client; /* without a file, connections to others show the server's */
    char *ca_cert_file;
    char *ca_cert_dir;
    char *dh_params_file;
    enum tls_auth auth_clients;
    enum tls_user_field auth_clients_user;
    char *expected_peer_name; /* names between blanks */
    char *protocols;
    char *ciphers;
    char *ciphersuites;
    bool prefer_server_ciphers;
    bool session_caching;
    int64_t session_cache_size;
    int64_t session_cache_timeout; /* seconds */
    int64_t auto_reload_interval;  /* seconds; 0 is never */
};

extern const struct option_table tls_option_table;

/* Whether the server uses TLS at all. Otherwise the other options are not checked, as in Redis. */
static inline bool tls_options_are_on(const struct tls_options *options) {
    return options->port != 0 || options->standalone_port != 0 || options->sentinel_port != 0 ||
           options->replica_port != 0 || options->replication || options->cluster;
}

static inline bool tls_options_have_authorities(const struct tls_options *options) {
    return options->ca_cert_file[0] != '\0' || options->ca_cert_dir[0] != '\0';
}

/* Copies the options with their strings. option_table_clear() frees the copy. */
void tls_options_copy(struct tls_options *target, const struct tls_options *source);

#endif
