/* INFO's section on the certificates in use. The fields have Valkey's names. */
#include "node/server/info/info.h"

#include "base/io/clock.h"
#include "base/io/tls/tls.h"
#include "base/protocol/info_fields.h"

static const struct {
    const char *serial;
    const char *expiry;
} fields[TLS_CERTIFICATE_USES] = {
    [TLS_OF_SERVER] = {"tls_server_cert_serial", "tls_server_cert_expires_in_seconds"},
    [TLS_OF_CLIENT] = {"tls_client_cert_serial", "tls_client_cert_expires_in_seconds"},
    [TLS_OF_AUTHORITY] = {"tls_ca_cert_serial", "tls_ca_cert_expires_in_seconds"},
};

void info_tls(struct buffer *info, struct server *server) {
    for (int use = 0; use < TLS_CERTIFICATE_USES; use++) {
        struct tls_certificate certificate =
            tls_certificate(server->node.tls, (enum tls_certificate_use)use);
        int64_t left_ms = certificate.expires_ms - clock_wall_ms();
        info_text(info, fields[use].serial,
                  certificate.serial[0] == '\0' ? "none" : certificate.serial);
        info_signed(info, fields[use].expiry, left_ms > 0 ? left_ms / 1000 : 0);
    }
}
