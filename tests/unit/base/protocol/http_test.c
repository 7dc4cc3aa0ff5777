#include "base/protocol/http.h"

#include "tests/unit/unit.h"

static enum http_status parse(const char *text, struct http_request *request) {
    return http_parse(span_of_string(text), request);
}

#define ASSERT_SPAN(span, text) ck_assert(span_equal((span), span_of_string(text)))

START_TEST(request_is_incomplete_until_its_empty_line) {
    const char *text = "\r\nHEAD /a/b?c=d?e HTTP/1.0\r\nhOsT:  [::1]:80 \r\nAccept: */*\n"
                       "Content-Length: 0\r\nAuthorization: Basic YTpi\r\n\r\n";
    struct http_request request;
    for (size_t length = 0; length < strlen(text); length++) {
        ck_assert_int_eq(http_parse(span_of(text, length), &request), HTTP_INCOMPLETE);
    }
    ck_assert_int_eq(parse(text, &request), HTTP_OK);
    ck_assert(request.is_head);
    ASSERT_SPAN(request.path, "/a/b");
    ASSERT_SPAN(request.query, "c=d?e");
    ASSERT_SPAN(request.host, "::1");
    ASSERT_SPAN(request.authorization, "Basic YTpi");
}
END_TEST

START_TEST(bad_line_is_refused_as_soon_as_it_has_ended) {
    static const struct {
        const char *text;
        enum http_status status;
    } cases[] = {
        {"*1\r\n", HTTP_BAD_REQUEST},
        {"GET /\r\n", HTTP_BAD_REQUEST},
        {"GET metrics HTTP/1.1\r\n", HTTP_BAD_REQUEST},
        {"GET /\x7f HTTP/1.1\r\n", HTTP_BAD_REQUEST},
        {"PRI * HTTP/2.0\r\n", HTTP_VERSION_NOT_SUPPORTED},
        {"GET / HTTP/1.10\r\n", HTTP_VERSION_NOT_SUPPORTED},
        {"get / HTTP/1.1\r\n", HTTP_METHOD_NOT_ALLOWED},
        {"GET / HTTP/1.1\r\nno colon\r\n", HTTP_BAD_REQUEST},
        {"GET / HTTP/1.1\r\n Folded: a\r\n", HTTP_BAD_REQUEST},
        {"GET / HTTP/1.1\r\nHost:\r\nHost: b\r\n", HTTP_BAD_REQUEST},
        {"GET / HTTP/1.1\r\nContent-Length: 1\r\n", HTTP_BAD_REQUEST},
        {"GET / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n", HTTP_BAD_REQUEST},
    };
    for (size_t i = 0; i < UNIT_COUNT(cases); i++) {
        struct http_request request;
        ck_assert_msg(parse(cases[i].text, &request) == cases[i].status, "%s", cases[i].text);
        ck_assert_ptr_nonnull(request.error);
    }
}
END_TEST

START_TEST(head_may_have_its_maximum_and_no_byte_more) {
    for (size_t more = 0; more < 2; more++) {
        struct buffer text = BUFFER_EMPTY;
        struct http_request request;
        buffer_format(&text, "GET / HTTP/1.1\nA:%*s\n\n", (int)(HTTP_HEAD_BYTES_MAX - 19 + more),
                      "");
        ck_assert_uint_eq(text.length, HTTP_HEAD_BYTES_MAX + more);
        ck_assert_int_eq(http_parse(buffer_span(&text), &request),
                         more == 0 ? HTTP_OK : HTTP_HEAD_TOO_LARGE);
        buffer_free(&text);
    }
}
END_TEST

START_TEST(password_is_all_behind_the_first_colon) {
    struct http_credentials credentials;
    ck_assert(http_read_credentials(span_of_string("basic  YTpiOv8+"), &credentials));
    ASSERT_SPAN(credentials.name, "a");
    ASSERT_SPAN(credentials.password, "b:\xff>");
    buffer_free(&credentials.decoded);
    static const char *const bad[] = {"",           "Basic",      "Basic ",
                                      "Basic YWI=", "Basic YT!i", "Bearer YTpi"};
    for (size_t i = 0; i < UNIT_COUNT(bad); i++) {
        ck_assert_msg(!http_read_credentials(span_of_string(bad[i]), &credentials), "%s", bad[i]);
        buffer_free(&credentials.decoded);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        request_is_incomplete_until_its_empty_line,
        bad_line_is_refused_as_soon_as_it_has_ended,
        head_may_have_its_maximum_and_no_byte_more,
        password_is_all_behind_the_first_colon,
    };
    return unit_run(unit_suite("http", tests, UNIT_COUNT(tests)));
}
