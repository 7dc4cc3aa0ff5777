#include "base/io/tls/tls_options.h"

#include "base/memory.h"

static const struct option_word auth_words[] = {
    {"no", TLS_AUTH_NO},
    {"yes", TLS_AUTH_YES},
    {"optional", TLS_AUTH_OPTIONAL},
    {NULL, 0},
};

static const struct option_word user_words[] = {
    {"CN", TLS_USER_COMMON_NAME},
    {"URI", TLS_USER_URI},
    {"off", TLS_USER_OFF},
    {NULL, 0},
};

#define ROW(row_name, field, row_default, row_help)                                                \
    .name = (row_name), .offset = offsetof(struct tls_options, field),                             \
    .default_text = (row_default), .help = (row_help)
#define STRING(name, field, row_flags, help)                                                       \
    { ROW(name, field, "", help), .type = OPTION_STRING, .flags = (row_flags) }
#define BOOL(name, field, normal, help)                                                            \
    { ROW(name, field, normal, help), .type = OPTION_BOOL }
#define INTEGER(name, field, normal, most, help)                                                   \
    { ROW(name, field, normal, help), .type = OPTION_INTEGER, .max = (most) }
#define FIXED_PORT(name, field, help)                                                              \
    {                                                                                              \
        ROW(name, field, "0", help), .type = OPTION_INTEGER, .max = UINT16_MAX,                    \
                                     .flags = OPTION_IMMUTABLE                                     \
    }

static const struct option rows[] = {
    {.name = NULL, .help = "TLS"},
    INTEGER("tls-port", port, "0", UINT16_MAX,
            "Port for clients that speak TLS; 0 is none. With port 0, only these get in."),
    FIXED_PORT("cluster-standalone-tls-port", standalone_port,
               "As cluster-standalone-port, for clients that speak TLS; 0 is none."),
    FIXED_PORT("sentinel-tls-port", sentinel_port,
               "As sentinel-port, for clients that speak TLS; 0 is none. These clients are sent to "
               "cluster-standalone-tls-port."),
    FIXED_PORT("sentinel-replica-tls-port", replica_port,
               "As sentinel-replica-port, for clients that speak TLS; 0 is none."),
    STRING("tls-cert-file", server.cert_file, OPTION_NAMES_FILE,
           "The server's certificate in PEM form, followed by its intermediate certificates."),
    STRING("tls-key-file", server.key_file, OPTION_NAMES_FILE, "Private key of tls-cert-file."),
    STRING("tls-key-file-pass", server.key_password, OPTION_SENSITIVE, "Password of tls-key-file."),
    STRING("tls-client-cert-file", client.cert_file, OPTION_NAMES_FILE,
           "Certificate for connections to other servers; empty is tls-cert-file."),
    STRING("tls-client-key-file", client.key_file, OPTION_NAMES_FILE,
           "Private key of tls-client-cert-file."),
    STRING("tls-client-key-file-pass", client.key_password, OPTION_SENSITIVE,
           "Password of tls-client-key-file."),
    STRING("tls-ca-cert-file", ca_cert_file, OPTION_NAMES_FILE,
           "Certificates of the authorities that sign those of clients and of other servers, and "
           "their revocation lists (CRLs)."),
    STRING("tls-ca-cert-dir", ca_cert_dir, OPTION_NAMES_FILE,
           "Folder of such certificates and lists, prepared by openssl rehash."),
    {ROW("tls-auth-clients", auth_clients, "yes",
         "Clients must show a certificate. With optional, a certificate is checked if there is "
         "one."),
     .type = OPTION_ENUM, .words = auth_words},
    {ROW("tls-auth-clients-user", auth_clients_user, "off",
         "Logs a client in as the user that its certificate names: by the common name, or by a "
         "URI among the alternative names."),
     .type = OPTION_ENUM, .words = user_words},
    BOOL("tls-replication", replication, "no", "A replica speaks TLS to its primary."),
    BOOL("tls-cluster", cluster, "no", "The cluster's bus and MIGRATE speak TLS."),
    STRING("tls-expected-peer-name", expected_peer_name, 0,
           "Host names or IP addresses between blanks. The certificate of another server must have "
           "one of them. Empty accepts every certificate of the authorities."),
    STRING("tls-protocols", protocols, 0,
           "Versions between blanks, of TLSv1, TLSv1.1, TLSv1.2 and TLSv1.3; empty is the last "
           "two."),
    STRING("tls-ciphers", ciphers, 0, "Ciphers up to TLS 1.2, as in ciphers(1ssl)."),
    STRING("tls-ciphersuites", ciphersuites, 0, "Cipher suites of TLS 1.3, between colons."),
    BOOL("tls-prefer-server-ciphers", prefer_server_ciphers, "no",
         "The server's order of ciphers counts, not the client's."),
    STRING("tls-dh-params-file", dh_params_file, OPTION_NAMES_FILE,
           "Parameters for the DHE ciphers of TLS 1.2; empty lets OpenSSL choose."),
    BOOL("tls-session-caching", session_caching, "yes",
         "Clients may resume a session, which makes their next handshake cheaper."),
    INTEGER("tls-session-cache-size", session_cache_size, "20480", INT32_MAX,
            "Sessions that are kept for clients that use no tickets; 0 is no limit."),
    INTEGER("tls-session-cache-timeout", session_cache_timeout, "300", INT32_MAX,
            "Seconds for which a session can be resumed."),
    INTEGER("tls-auto-reload-interval", auto_reload_interval, "1", INT32_MAX,
            "Seconds between checks whether the files above have changed; 0 is never."),
};

const struct option_table tls_option_table = {
    .rows = rows,
    .count = sizeof(rows) / sizeof(rows[0]),
};

void tls_options_copy(struct tls_options *target, const struct tls_options *source) {
    *target = *source;
    for (size_t i = 0; i < tls_option_table.count; i++) {
        if (rows[i].type == OPTION_STRING) {
            char **text = (char **)option_place(&rows[i], target);
            *text = memory_copy_string(*text);
        }
    }
}
