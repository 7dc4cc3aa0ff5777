/* Users by certificate: tls-auth-clients-user. */
#ifndef TARN_WORKER_CERTIFICATE_LOGIN_H
#define TARN_WORKER_CERTIFICATE_LOGIN_H

struct connection;

/* Logs a new TLS connection in as the enabled user that its certificate names. Without such a user
 * the connection stays as it is, and ACL LOG gets an entry. At the connection's home. */
void certificate_login(struct connection *connection);

#endif
