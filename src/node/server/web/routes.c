#include "node/server/web/routes.h"

#include "base/protocol/http.h"
#include "node/config/parts.h"
#include "node/server/metrics/exposition.h"
#include "node/server/page/page.h"
#include "node/server/web/health.h"
#include "node/server/web/web.h"

static void serve_metrics(struct web_request *request) {
    struct buffer text = BUFFER_EMPTY;
    exposition_write(
        &(struct metric_input){
            .node = &request->server->node,
            .survey = request->survey,
            .disk_space = web_disk_space(request->server->web),
            .disk_trend = web_disk_trend(request->server->web),
        },
        &text);
    web_answer(request, &(struct web_answer){
                            .status = HTTP_OK,
                            .type = EXPOSITION_TYPE,
                            .body = buffer_span(&text),
                        });
    buffer_free(&text);
}

/* The last row has no path. */
static const struct web_route routes[] = {
    {.path = "/metrics", .needs_survey = true, .serve = serve_metrics},
    {.path = "/data", .serve = page_serve_data},
    {.path = "/memory", .serve = page_serve_memory},
    {.path = "/health/alive", .is_public = true, .serve = health_serve_alive},
    {.path = "/health/ready", .is_public = true, .serve = health_serve_ready},
    {.path = "/health/primary", .is_public = true, .serve = health_serve_primary},
    {.path = "/health/stoppable", .is_public = true, .serve = health_serve_stoppable},
    {.path = NULL, .serve = page_serve_file},
};

const struct web_route *web_route_find(struct span path) {
    const struct web_route *route = routes;
    while (route->path != NULL && !span_equal(path, span_of_string(route->path))) {
        route++;
    }
    return route;
}
