#include "base/protocol/http.h"

/* ---- pieces of text ---- */

static struct span trim(struct span text) {
    while (text.length != 0 && byte_is_space(text.bytes[0])) {
        text = span_of(text.bytes + 1, text.length - 1);
    }
    while (text.length != 0 && byte_is_space(text.bytes[text.length - 1])) {
        text.length--;
    }
    return text;
}

/* Printable ASCII without a blank, and not empty. */
static bool is_word(struct span text) {
    for (size_t i = 0; i < text.length; i++) {
        if ((unsigned char)text.bytes[i] <= ' ' || (unsigned char)text.bytes[i] > '~') {
            return false;
        }
    }
    return text.length != 0;
}

static bool is_version_1(struct span text) {
    const struct span begin = SPAN_LITERAL("HTTP/1.");
    return text.length == begin.length + 1 && span_starts_with(text, begin) &&
           text.bytes[begin.length] >= '0' && text.bytes[begin.length] <= '9';
}

/* ---- requests ---- */

static enum http_status refuse(struct http_request *request, enum http_status status,
                               const char *error) {
    request->error = error;
    return status;
}

static enum http_status parse_request_line(struct span line, struct http_request *request) {
    struct span method;
    struct span target;
    if (!span_take_until(&line, ' ', &method) || !span_take_until(&line, ' ', &target) ||
        !span_starts_with(line, span_of_string("HTTP/"))) {
        return refuse(
            request, HTTP_BAD_REQUEST,
            "This is the HTTP port. Redis clients must connect to the server's client port.");
    }
    if (!is_version_1(line)) {
        return refuse(request, HTTP_VERSION_NOT_SUPPORTED, "Only HTTP/1.x is supported.");
    }
    request->is_head = span_equal(method, span_of_string("HEAD"));
    if (!request->is_head && !span_equal(method, span_of_string("GET"))) {
        return refuse(request, HTTP_METHOD_NOT_ALLOWED, "Only GET and HEAD are supported.");
    }
    if (!is_word(target) || target.bytes[0] != '/') {
        return refuse(request, HTTP_BAD_REQUEST, "The request target must be a path.");
    }
    request->path = target;
    if (span_take_until(&target, '?', &request->path)) {
        request->query = target;
    }
    return HTTP_OK;
}

static struct span host_of(struct span value) {
    struct span host = value;
    if (value.length != 0 && value.bytes[0] == '[' && span_take_until(&value, ']', &host)) {
        return span_of(host.bytes + 1, host.length - 1);
    }
    span_take_until(&value, ':', &host);
    return host;
}

static enum http_status parse_header(struct span line, struct http_request *request) {
    struct span name;
    if (!span_take_until(&line, ':', &name) || !is_word(name)) {
        return refuse(request, HTTP_BAD_REQUEST, "A header is not of the form Name: value.");
    }
    const struct span value = trim(line);
    if (span_is(name, "transfer-encoding") ||
        (span_is(name, "content-length") && !span_is(value, "0"))) {
        return refuse(request, HTTP_BAD_REQUEST, "A request must not have a body.");
    }
    const bool is_host = span_is(name, "host");
    if (is_host || span_is(name, "authorization")) {
        struct span *place = is_host ? &request->host : &request->authorization;
        if (place->bytes != NULL) {
            return refuse(request, HTTP_BAD_REQUEST, "Duplicate Host or Authorization header.");
        }
        *place = is_host ? host_of(value) : value;
    }
    return HTTP_OK;
}

enum http_status http_parse(struct span input, struct http_request *request) {
    *request = (struct http_request){.is_head = false};
    const bool is_full = input.length >= HTTP_HEAD_BYTES_MAX;
    input.length = is_full ? HTTP_HEAD_BYTES_MAX : input.length;
    for (struct span line; span_take_line(&input, &line);) {
        const bool is_first = request->path.bytes == NULL;
        if (line.length == 0) {
            if (is_first) {
                continue; /* RFC 9112, 2.2 */
            }
            return HTTP_OK;
        }
        const enum http_status status =
            is_first ? parse_request_line(line, request) : parse_header(line, request);
        if (status != HTTP_OK) {
            return status;
        }
    }
    return is_full ? refuse(request, HTTP_HEAD_TOO_LARGE, "The request's headers are too large.")
                   : HTTP_INCOMPLETE;
}

bool http_asks_for_metrics(struct span input) {
    const struct span begin = SPAN_LITERAL("GET /metrics ");
    struct span line;
    return span_starts_with(input, begin) && span_take_line(&input, &line) &&
           is_version_1(span_of(line.bytes + begin.length, line.length - begin.length));
}

/* ---- credentials ---- */

static bool decode_base64(struct span text, struct buffer *bytes) {
    static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    while (text.length != 0 && text.bytes[text.length - 1] == '=') {
        text.length--;
    }
    uint32_t bits = 0;
    uint32_t count = 0;
    for (size_t i = 0; i < text.length; i++) {
        const char *digit = memchr(digits, text.bytes[i], sizeof(digits) - 1);
        if (digit == NULL) {
            return false;
        }
        bits = bits << 6 | (uint32_t)(digit - digits);
        count += 6;
        if (count >= 8) {
            count -= 8;
            buffer_append_byte(bytes, (char)(bits >> count));
        }
    }
    return true;
}

bool http_read_credentials(struct span authorization, struct http_credentials *credentials) {
    *credentials = (struct http_credentials){.decoded = BUFFER_EMPTY};
    struct span scheme;
    if (!span_take_until(&authorization, ' ', &scheme) || !span_is(scheme, "basic") ||
        !decode_base64(trim(authorization), &credentials->decoded)) {
        return false;
    }
    credentials->password = buffer_span(&credentials->decoded);
    return span_take_until(&credentials->password, ':', &credentials->name);
}

/* ---- responses ---- */

static const char *reason_of(int status) {
    switch (status) {
    case HTTP_OK:
        return "OK";
    case HTTP_BAD_REQUEST:
        return "Bad Request";
    case HTTP_UNAUTHORIZED:
        return "Unauthorized";
    case HTTP_FORBIDDEN:
        return "Forbidden";
    case HTTP_NOT_FOUND:
        return "Not Found";
    case HTTP_METHOD_NOT_ALLOWED:
        return "Method Not Allowed";
    case HTTP_HEAD_TOO_LARGE:
        return "Request Header Fields Too Large";
    case HTTP_UNAVAILABLE:
        return "Service Unavailable";
    case HTTP_VERSION_NOT_SUPPORTED:
        return "HTTP Version Not Supported";
    default:
        return "";
    }
}

void http_write_head(const struct http_head *head, struct buffer *out) {
    buffer_format(out,
                  "HTTP/1.1 %d %s\r\nContent-Type: %s\r\nContent-Length: %zu\r\n"
                  "Connection: close\r\nCache-Control: no-store\r\n"
                  "X-Content-Type-Options: nosniff\r\n",
                  head->status, reason_of(head->status), head->type, head->body_bytes);
    if (head->status == HTTP_UNAUTHORIZED) {
        buffer_append_string(out, "WWW-Authenticate: Basic realm=\"Tarn\", charset=\"UTF-8\"\r\n");
    } else if (head->status == HTTP_METHOD_NOT_ALLOWED) {
        buffer_append_string(out, "Allow: GET, HEAD\r\n");
    }
    buffer_format(out, "%s\r\n", head->headers == NULL ? "" : head->headers);
}
