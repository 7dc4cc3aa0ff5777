/* Exchanges: the HTTP connections. Each has one request and one response.
 *
 *   NEW -> READING -> WAITING -> SURVEYED -> SERVING -> WRITING -> DRAINING -> closed
 *
 *   NEW        the first byte tells whether the client speaks TLS
 *   WAITING    for a survey to begin, and SURVEYED for its end; only if the route needs one
 *   SERVING    the route has not answered yet
 *   DRAINING   until the client closes. A close with unread input could destroy the response
 *
 * A request that is refused goes from READING to WRITING.
 * Thread: that of the loop.
 */
#ifndef TARN_SERVER_EXCHANGES_H
#define TARN_SERVER_EXCHANGES_H

#include "base/io/transport.h"
#include "node/config/parts.h"
#include "node/server/web/routes.h"

/* One more connection takes the place of the oldest one that waits for its client. So idle
 * connections cannot shut out a scraper. */
#define EXCHANGES_MAX 64
/* For the whole request, and again for the whole response. */
#define EXCHANGE_TIMEOUT_MS 10000

struct exchanges;

/* survey: the place of the newest one. */
struct exchanges *exchanges_new(struct server *server, struct loop *loop,
                                const struct survey *survey);
/* Closes all connections. Requests that a route has not answered are gone afterwards. */
void exchanges_free(struct exchanges *exchanges);
/* Copies what it needs of the options. */
void exchanges_configure(struct exchanges *exchanges, const struct options *options);

/* Takes over a new connection of metrics-port. */
void exchanges_accept(struct exchanges *exchanges, int fd);
/* Takes over a connection of a clients' port, from which `input` has been read. */
void exchanges_adopt(struct exchanges *exchanges, struct transport *transport, struct span input);

bool exchanges_want_survey(const struct exchanges *exchanges);
void exchanges_survey_begins(struct exchanges *exchanges);
void exchanges_survey_ended(struct exchanges *exchanges);

#endif
