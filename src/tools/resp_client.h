/* RESP client: a blocking connection to a server, for the command line tools: commands out, replies
 * in, one after the other.
 *
 * Lifecycle: resp_client_open(), resp_client_close() whatever it answered. What goes wrong is a
 * sentence in the report, and then the connection is of no use any more. One owner, one thread.
 */
#ifndef TARN_TOOLS_RESP_CLIENT_H
#define TARN_TOOLS_RESP_CLIENT_H

#include "base/io/exchange.h"
#include "tools/tool_tls.h"

#include <stdint.h>

/* A reply, and what a server may hold it back for. */
#define RESP_CLIENT_TIMEOUT_MS 60000
/* Of one line of a reply. */
#define RESP_CLIENT_REPLY_BYTES_MAX ((size_t)64 * 1024 * 1024)
/* Of a bulk string, such as an element that a replayed LPOP returns. */
#define RESP_CLIENT_BULK_BYTES_MAX ((size_t)UINT32_MAX)

struct resp_client {
    struct exchange exchange;
    struct buffer *report;
};

enum resp_reply_kind { RESP_STATUS, RESP_ERROR, RESP_INTEGER, RESP_BULK, RESP_ARRAY, RESP_NULL };

struct resp_reply {
    enum resp_reply_kind kind;
    struct span text; /* of status, error and bulk; valid until the next call */
    int64_t number;   /* of integer; elements of array, each a reply of its own */
};

struct resp_client_plan {
    const char *host;
    uint16_t port;              /* 0: the host is the path of a Unix socket */
    const char *user;           /* NULL: the default one */
    const char *password;       /* from a URL; or NULL */
    const struct tool_tls *tls; /* NULL: the connection is plain, as a Unix socket always is */
    struct buffer *report;
};

/* Connects, and logs in with the plan's password, or else with the one in TARN_PASSWORD,
 * REDISCLI_AUTH or TARN_AUTH. */
bool resp_client_open(struct resp_client *client, const struct resp_client_plan *plan);
void resp_client_close(struct resp_client *client);

bool resp_client_send(struct resp_client *client, struct span bytes);
/* A command of these words, ended by NULL; no word is written by the client's caller that has
 * other bytes than a C string. */
bool resp_client_say(struct resp_client *client, const char *const *words);
bool resp_client_read(struct resp_client *client, struct resp_reply *reply);
/* Adds at least one byte to exchange.input, whatever it is. */
bool resp_client_more(struct resp_client *client);

#endif
