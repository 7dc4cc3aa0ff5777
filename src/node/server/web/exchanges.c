#include "node/server/web/exchanges.h"

#include "base/io/tls/tls.h"
#include "base/io/tls/tls_transport.h"
#include "base/memory.h"
#include "node/server/web/web_login.h"

#include <sys/socket.h>

#define READ_BYTES 4096

enum phase { NEW, READING, WAITING, SURVEYED, SERVING, WRITING, DRAINING };

struct exchange {
    struct web_request request; /* stays first: web_answer() */
    struct exchanges *owner;
    struct list link;
    enum phase phase;
    struct transport transport; /* is watched only while the phase waits for the client */
    struct loop_timer timer;
    struct buffer input;
    struct http_request http;
    struct web_login login;
    const struct web_route *route;
    struct buffer output;
    size_t sent_bytes;
};

struct exchanges {
    struct server *server;
    struct loop *loop;
    const struct survey *survey;
    struct web_policy policy;
    struct list list; /* the oldest first */
    uint32_t count;
};

/* ---- begin and end ---- */

static void close_exchange(void *context) {
    struct exchange *exchange = context;
    list_remove(&exchange->link);
    exchange->owner->count--;
    loop_timer_stop(exchange->owner->loop, &exchange->timer);
    transport_close(&exchange->transport);
    web_login_free(&exchange->login);
    buffer_free(&exchange->input);
    buffer_free(&exchange->output);
    memory_free(exchange);
}

static void ready(void *context, unsigned events);

static void wait_for_client(struct exchange *exchange, unsigned events) {
    struct loop *loop = exchange->owner->loop;
    transport_watch(&exchange->transport, loop, events, ready, exchange);
    loop_timer_start(loop, &exchange->timer, EXCHANGE_TIMEOUT_MS, 0, close_exchange, exchange);
}

static void stop_waiting(struct exchange *exchange) {
    const struct transport transport = transport_take(&exchange->transport);
    exchange->transport = transport;
    loop_timer_stop(exchange->owner->loop, &exchange->timer);
}

/* Closes the oldest connection that waits for its client. False: there is none. */
static bool make_room(struct exchanges *exchanges) {
    LIST_FOR_EACH(link, &exchanges->list) {
        struct exchange *exchange = LIST_ENTRY(link, struct exchange, link);
        if (loop_timer_is_running(&exchange->timer)) {
            close_exchange(exchange);
            return true;
        }
    }
    return false;
}

/* Takes the transport over. NULL: there is no room, and it is closed. */
static struct exchange *open_exchange(struct exchanges *exchanges, struct transport *transport,
                                      enum phase phase) {
    if (exchanges->count == EXCHANGES_MAX && !make_room(exchanges)) {
        transport_close(transport);
        return NULL;
    }
    struct exchange *exchange = memory_alloc_zeroed(sizeof(*exchange));
    exchange->owner = exchanges;
    exchange->phase = phase;
    exchange->transport = transport_take(transport);
    list_init(&exchange->link);
    list_push_back(&exchanges->list, &exchange->link);
    exchanges->count++;
    wait_for_client(exchange, LOOP_READ);
    return exchange;
}

/* ---- the response ---- */

void web_answer(struct web_request *request, const struct web_answer *answer) {
    struct exchange *exchange = (struct exchange *)request;
    ASSERT(exchange->phase == SERVING);
    http_write_head(
        &(struct http_head){
            .status = answer->status,
            .type = answer->type,
            .headers = answer->headers,
            .body_bytes = answer->body.length,
        },
        &exchange->output);
    if (!exchange->http.is_head) {
        buffer_append_span(&exchange->output, answer->body);
    }
    exchange->phase = WRITING;
    wait_for_client(exchange, LOOP_WRITE);
}

void web_answer_sentence(struct web_request *request, int status, const char *sentence) {
    struct buffer body = BUFFER_EMPTY;
    buffer_format(&body, "%s\n", sentence);
    web_answer(request, &(struct web_answer){
                            .status = status,
                            .type = "text/plain; charset=utf-8",
                            .body = buffer_span(&body),
                        });
    buffer_free(&body);
}

/* The functions of the phases return false if the connection is to be closed. */
static bool write_response(struct exchange *exchange) {
    const struct buffer *output = &exchange->output;
    const struct network_result result =
        transport_write(&exchange->transport, output->bytes + exchange->sent_bytes,
                        output->length - exchange->sent_bytes);
    exchange->sent_bytes += result.bytes;
    if (exchange->sent_bytes < output->length) {
        return result.status != NETWORK_ERROR;
    }
    if (transport_is_tls(&exchange->transport)) {
        return false; /* Only its close tells the end of a TLS stream. */
    }
    shutdown(exchange->transport.fd, SHUT_WR);
    exchange->phase = DRAINING;
    transport_watch_change(&exchange->transport, LOOP_READ);
    return true;
}

static bool goes_on(struct network_result result) {
    return result.status == NETWORK_MOVED || result.status == NETWORK_WOULD_BLOCK;
}

static bool drain(struct exchange *exchange) {
    char bytes[READ_BYTES];
    return goes_on(transport_read(&exchange->transport, bytes, sizeof(bytes)));
}

/* ---- the request ---- */

/* Answers the request, or lets it wait for a survey, once it is complete. */
static void parse_request(struct exchange *exchange) {
    const struct exchanges *owner = exchange->owner;
    struct http_request *http = &exchange->http;
    enum http_status status = http_parse(buffer_span(&exchange->input), http);
    if (status == HTTP_INCOMPLETE) {
        return;
    }
    stop_waiting(exchange);
    exchange->phase = SERVING;
    if (status == HTTP_OK) {
        exchange->route = web_route_find(http->path);
        status = exchange->route->is_public
                     ? web_admit_public(&owner->policy, &exchange->transport, http)
                     : web_login(&exchange->login, &owner->policy, &exchange->transport, http);
    }
    if (status != HTTP_OK) {
        web_answer_sentence(&exchange->request, (int)status, http->error);
        return;
    }
    exchange->request = (struct web_request){
        .server = owner->server,
        .path = http->path,
        .query = http->query,
        .name = exchange->login.credentials.name,
        .password = exchange->login.credentials.password,
        .user = exchange->login.user,
        .survey = owner->survey,
    };
    if (exchange->route->needs_survey) {
        exchange->phase = WAITING;
    } else {
        exchange->route->serve(&exchange->request);
    }
}

static bool read_request(struct exchange *exchange) {
    char *place = buffer_reserve(&exchange->input, READ_BYTES);
    const struct network_result result = transport_read(&exchange->transport, place, READ_BYTES);
    buffer_commit(&exchange->input, result.bytes);
    if (result.status == NETWORK_MOVED) {
        parse_request(exchange);
    }
    return goes_on(result);
}

static bool choose_transport(struct exchange *exchange) {
    unsigned char byte = 0;
    const struct network_result result = network_peek(exchange->transport.fd, &byte);
    if (result.status != NETWORK_MOVED) {
        return goes_on(result);
    }
    exchange->phase = READING;
    if (!tls_is_first_byte(byte)) {
        return true;
    }
    if (!exchange->owner->policy.has_tls) {
        return false;
    }
    stop_waiting(exchange);
    tls_begin(exchange->owner->server->node.tls, &exchange->transport, TLS_ACCEPTS_CLIENT);
    wait_for_client(exchange, LOOP_READ);
    return true;
}

static void ready(void *context, unsigned events) {
    static bool (*const steps[])(struct exchange * exchange) = {
        [NEW] = choose_transport,
        [READING] = read_request,
        [WRITING] = write_response,
        [DRAINING] = drain,
    };
    struct exchange *exchange = context;
    if ((events & LOOP_FAILED) != 0 || !steps[exchange->phase](exchange)) {
        close_exchange(exchange);
    }
}

/* ---- all of them ---- */

struct exchanges *exchanges_new(struct server *server, struct loop *loop,
                                const struct survey *survey) {
    struct exchanges *exchanges = memory_alloc(sizeof(*exchanges));
    *exchanges = (struct exchanges){.server = server, .loop = loop, .survey = survey};
    list_init(&exchanges->list);
    return exchanges;
}

void exchanges_free(struct exchanges *exchanges) {
    for (struct list *link; (link = list_pop_front(&exchanges->list)) != NULL;) {
        close_exchange(LIST_ENTRY(link, struct exchange, link));
    }
    web_policy_free(&exchanges->policy);
    memory_free(exchanges);
}

void exchanges_configure(struct exchanges *exchanges, const struct options *options) {
    web_policy_free(&exchanges->policy);
    exchanges->policy = web_policy_of(exchanges->server, options);
}

void exchanges_accept(struct exchanges *exchanges, int fd) {
    struct transport transport;
    transport_open(&transport, fd);
    network_set_no_delay(fd);
    open_exchange(exchanges, &transport, NEW);
}

void exchanges_adopt(struct exchanges *exchanges, struct transport *transport, struct span input) {
    struct exchange *exchange = open_exchange(exchanges, transport, READING);
    if (exchange != NULL) {
        buffer_append_span(&exchange->input, input);
        parse_request(exchange);
    }
}

bool exchanges_want_survey(const struct exchanges *exchanges) {
    LIST_FOR_EACH(link, &exchanges->list) {
        if (LIST_ENTRY(link, struct exchange, link)->phase == WAITING) {
            return true;
        }
    }
    return false;
}

void exchanges_survey_begins(struct exchanges *exchanges) {
    LIST_FOR_EACH(link, &exchanges->list) {
        struct exchange *exchange = LIST_ENTRY(link, struct exchange, link);
        exchange->phase = exchange->phase == WAITING ? SURVEYED : exchange->phase;
    }
}

void exchanges_survey_ended(struct exchanges *exchanges) {
    LIST_FOR_EACH(link, &exchanges->list) {
        struct exchange *exchange = LIST_ENTRY(link, struct exchange, link);
        if (exchange->phase == SURVEYED) {
            exchange->phase = SERVING;
            exchange->route->serve(&exchange->request);
        }
    }
}
