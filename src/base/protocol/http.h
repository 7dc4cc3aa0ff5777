/* HTTP: as much of version 1.1 (RFC 9112) as a server needs that only shows things. A request is
 * GET or HEAD without a body, and is the only one of its connection.
 *
 * Pure functions. The parser allocates nothing, and its spans point into its input.
 */
#ifndef TARN_PROTOCOL_HTTP_H
#define TARN_PROTOCOL_HTTP_H

#include "base/buffer.h"

/* Of the request line and all headers together. */
#define HTTP_HEAD_BYTES_MAX ((size_t)16 * 1024)
#define HTTP_METRICS_LINE_BYTES_MAX (sizeof("GET /metrics HTTP/1.1\r\n") - 1)

enum http_status {
    HTTP_INCOMPLETE = 0,
    HTTP_OK = 200,
    HTTP_BAD_REQUEST = 400,
    HTTP_UNAUTHORIZED = 401,
    HTTP_FORBIDDEN = 403,
    HTTP_NOT_FOUND = 404,
    HTTP_METHOD_NOT_ALLOWED = 405,
    HTTP_HEAD_TOO_LARGE = 431,
    HTTP_UNAVAILABLE = 503,
    HTTP_VERSION_NOT_SUPPORTED = 505,
};

/* A header that the request lacks has no bytes: NULL. */
struct http_request {
    bool is_head;
    struct span path;
    struct span query; /* behind the "?" */
    struct span host;  /* without its port, and an IPv6 address without its brackets */
    struct span authorization;
    const char *error; /* a sentence, if the request is refused */
};

/* Parses all bytes that have come so far. HTTP_INCOMPLETE: call again with more; this is never the
 * result for HTTP_HEAD_BYTES_MAX bytes. Any other status but HTTP_OK refuses the request. */
enum http_status http_parse(struct span input, struct http_request *request);

/* Whether the input begins with the whole line "GET /metrics HTTP/1.x". */
bool http_asks_for_metrics(struct span input);

struct http_credentials {
    struct buffer decoded; /* owns the bytes of the next two */
    struct span name;
    struct span password;
};
/* Decodes the header of the scheme Basic (RFC 7617). False: it is something else. The caller frees
 * `decoded` in both cases. */
bool http_read_credentials(struct span authorization, struct http_credentials *credentials);

struct http_head {
    int status;
    const char *type;    /* Content-Type */
    const char *headers; /* more lines, each with its CR LF; or NULL */
    size_t body_bytes;
};
/* Appends all of a response that comes before its body. */
void http_write_head(const struct http_head *head, struct buffer *out);

#endif
