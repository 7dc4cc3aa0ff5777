/* Routes: what the HTTP listener answers. A route is a row of the table in routes.c.
 *
 * The listener has checked method, address and login before it calls a route. The user may run
 * INFO. A route checks anything more by itself, such as permit_key_name() for the name of a key.
 * A public route has no login, and no user.
 *
 * Thread: the listener's. A route must not wait, and must not touch workers, stores or options.
 */
#ifndef TARN_SERVER_ROUTES_H
#define TARN_SERVER_ROUTES_H

#include "node/server/info/survey.h"

struct user;

/* Valid until web_answer(), even if the client leaves before. */
struct web_request {
    struct server *server;
    struct span path;  /* not decoded */
    struct span query; /* behind the "?", likewise */
    struct span name;  /* as the client gave them; both empty if it gave none */
    struct span password;
    const struct user *user;     /* a copy of the user that the client has proved to be */
    const struct survey *survey; /* always the newest one */
};

struct web_answer {
    int status;
    const char *type;    /* Content-Type */
    const char *headers; /* more lines, each with its CR LF; or NULL */
    struct span body;    /* is copied */
};

struct web_route {
    const char *path;  /* NULL: every path. The first row that fits counts */
    bool needs_survey; /* serve() is called after a survey that began after the request */
    bool is_public;    /* the route shows no data, so it needs neither a login nor TLS */
    /* Calls web_answer() once, now or later. */
    void (*serve)(struct web_request *request);
};

const struct web_route *web_route_find(struct span path);

void web_answer(struct web_request *request, const struct web_answer *answer);
/* Answers with one sentence of plain text. */
void web_answer_sentence(struct web_request *request, int status, const char *sentence);

#endif
