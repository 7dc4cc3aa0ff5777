/* A request of HTTP with its credentials. A decision stays the same when more bytes come, and the
 * input is also written as the value of a label. */
#include "base/protocol/http.h"

#include "node/server/metrics/exposition.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

static void check_inside(struct span part, struct span whole) {
    ASSERT(part.bytes == NULL ||
           (part.bytes >= whole.bytes && part.bytes + part.length <= whole.bytes + whole.length));
}

static void check_request(struct span input) {
    struct http_request request;
    const enum http_status early = http_parse(span_of(input.bytes, input.length / 2), &request);
    const enum http_status status = http_parse(input, &request);
    ASSERT(early == HTTP_INCOMPLETE || early == status);
    ASSERT(status != HTTP_INCOMPLETE || input.length < HTTP_HEAD_BYTES_MAX);
    ASSERT((request.error == NULL) == (status == HTTP_OK || status == HTTP_INCOMPLETE));
    check_inside(request.path, input);
    check_inside(request.query, input);
    check_inside(request.host, input);
    check_inside(request.authorization, input);
    if (http_asks_for_metrics(input)) {
        ASSERT(span_equal(request.path, span_of_string("/metrics")));
    }
    struct http_credentials credentials;
    if (http_read_credentials(request.authorization, &credentials)) {
        ASSERT(credentials.name.length + 1 + credentials.password.length ==
               credentials.decoded.length);
    }
    buffer_free(&credentials.decoded);
}

/* The value cannot end its quotes or its line. */
static void check_label(struct span value) {
    static const struct metric metric = {.name = "a", .labels = {{"b", NULL}}};
    struct buffer text = BUFFER_EMPTY;
    struct exposition exposition = {.metric = &metric, .text = &text, .has_heading = true};
    exposition_add(&exposition, &(struct metric_sample){.labels = {value}});
    size_t at = strlen("a{b=\"");
    for (; text.bytes[at] != '"'; at++) {
        ASSERT((unsigned char)text.bytes[at] >= ' ');
        at += text.bytes[at] == '\\';
    }
    ASSERT(span_equal(span_of(text.bytes + at, text.length - at), span_of_string("\"} 0\n")));
    buffer_free(&text);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    check_request(span_of(bytes, length));
    check_label(span_of(bytes, length));
    return 0;
}
