#include "node/server/page/page_files.h"

#include "base/protocol/http.h"
#include "node/server/page/page.h"

/* The page may load its own files and data, and nothing else. No string may become markup. */
#define HEADERS                                                                                    \
    "Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; "           \
    "img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; "                    \
    "frame-ancestors 'none'; require-trusted-types-for 'script'\r\n"                               \
    "Referrer-Policy: no-referrer\r\n"

static const char *content_type_of(const char *path) {
    static const struct {
        const char *suffix;
        const char *type;
    } types[] = {
        {".css", "text/css; charset=utf-8"},
        {".js", "text/javascript; charset=utf-8"},
        {".svg", "image/svg+xml"},
    };
    for (size_t i = 0; i < sizeof(types) / sizeof(types[0]); i++) {
        if (strstr(path, types[i].suffix) != NULL) {
            return types[i].type;
        }
    }
    return "text/html; charset=utf-8";
}

void page_serve_file(struct web_request *request) {
    const struct span path =
        span_is(request->path, "/") ? span_of_string("/index.html") : request->path;
    for (const struct page_file *file = page_files; file->path != NULL; file++) {
        if (span_equal(path, span_of_string(file->path))) {
            web_answer(request, &(struct web_answer){.status = HTTP_OK,
                                                     .type = content_type_of(file->path),
                                                     .headers = HEADERS,
                                                     .body = span_of(file->bytes, file->length)});
            return;
        }
    }
    web_answer_sentence(request, HTTP_NOT_FOUND,
                        "Not found. The web UI is at /, and metrics are at /metrics. Health checks "
                        "are at /health/alive, /health/ready and /health/primary.");
}
