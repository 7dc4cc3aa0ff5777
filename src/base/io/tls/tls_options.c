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
            "Port for TLS client connections; 0 disables it. To accept only TLS clients, also set "
            "port to 0."),
    FIXED_PORT("cluster-standalone-tls-port", standalone_port,
               "TLS port on which the cluster appears as one standalone server (see "
               "cluster-standalone-port); 0 disables it."),
    FIXED_PORT("sentinel-tls-port", sentinel_port,
               "TLS port for Sentinel clients (see sentinel-port), which are directed to "
               "cluster-standalone-tls-port; 0 disables it."),
    FIXED_PORT("sentinel-replica-tls-port", replica_port,
               "TLS port on which Sentinel clients read from replicas (see sentinel-replica-port); "
               "0 disables it."),
    STRING("tls-cert-file", server.cert_file, OPTION_NAMES_FILE,
           "PEM file with the server certificate, followed by any intermediate certificates."),
    STRING("tls-key-file", server.key_file, OPTION_NAMES_FILE,
           "File with the private key for tls-cert-file."),
    STRING("tls-key-file-pass", server.key_password, OPTION_SENSITIVE,
           "Passphrase that decrypts tls-key-file."),
    STRING(
        "tls-client-cert-file", client.cert_file, OPTION_NAMES_FILE,
        "Certificate for outgoing connections to other servers. If empty, tls-cert-file is used."),
    STRING("tls-client-key-file", client.key_file, OPTION_NAMES_FILE,
           "File with the private key for tls-client-cert-file."),
    STRING("tls-client-key-file-pass", client.key_password, OPTION_SENSITIVE,
           "Passphrase that decrypts tls-client-key-file."),
    STRING("tls-ca-cert-file", ca_cert_file, OPTION_NAMES_FILE,
           "File with the CA certificates and revocation lists (CRLs) used to verify clients and "
           "other servers."),
    STRING(
        "tls-ca-cert-dir", ca_cert_dir, OPTION_NAMES_FILE,
        "Directory of CA certificates and revocation lists (CRLs), prepared with openssl rehash."),
    {ROW("tls-auth-clients", auth_clients, "yes",
         "Requires TLS clients to present a valid certificate. If set to optional, a certificate "
         "is verified only when the client presents one."),
     .type = OPTION_ENUM, .words = auth_words},
    {ROW("tls-auth-clients-user", auth_clients_user, "off",
         "Authenticates a TLS client as the ACL user named in its certificate, either in the "
         "common name (CN) or in a URI subject alternative name."),
     .type = OPTION_ENUM, .words = user_words},
    BOOL("tls-replication", replication, "no",
         "Uses TLS for the connection from a replica to its primary."),
    BOOL("tls-cluster", cluster, "no", "Uses TLS for the cluster bus and for MIGRATE."),
    STRING(
        "tls-expected-peer-name", expected_peer_name, 0,
        "Space-separated host names or IP addresses, one of which must appear in the certificate "
        "of a server that this node connects to, and of a node that connects to its cluster bus. "
        "Connections to its client ports are not checked. If empty, any certificate signed by a "
        "trusted CA is accepted."),
    STRING("tls-protocols", protocols, 0,
           "Space-separated list of allowed TLS versions: TLSv1, TLSv1.1, TLSv1.2, TLSv1.3. If "
           "empty, TLSv1.2 and TLSv1.3 are allowed."),
    STRING("tls-ciphers", ciphers, 0,
           "Allowed ciphers for TLS 1.2 and earlier, in the format of ciphers(1ssl)."),
    STRING("tls-ciphersuites", ciphersuites, 0,
           "Colon-separated list of allowed TLS 1.3 cipher suites."),
    BOOL("tls-prefer-server-ciphers", prefer_server_ciphers, "no",
         "Selects the cipher by the server's order of preference instead of the client's."),
    STRING("tls-dh-params-file", dh_params_file, OPTION_NAMES_FILE,
           "File with Diffie-Hellman parameters for TLS 1.2 DHE ciphers. If empty, OpenSSL chooses "
           "them."),
    BOOL("tls-session-caching", session_caching, "yes",
         "Allows clients to resume TLS sessions, which makes reconnecting faster."),
    INTEGER("tls-session-cache-size", session_cache_size, "20480", INT32_MAX,
            "Maximum number of TLS sessions cached for clients that do not use session tickets; 0 "
            "means no limit."),
    INTEGER("tls-session-cache-timeout", session_cache_timeout, "300", INT32_MAX,
            "Time in seconds during which a TLS session can be resumed."),
    INTEGER("tls-auto-reload-interval", auto_reload_interval, "1", INT32_MAX,
            "Interval in seconds at which TLS certificate and key files are checked and reloaded "
            "if changed; 0 disables the check."),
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
