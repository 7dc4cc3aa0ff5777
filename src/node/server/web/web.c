#include "node/server/web/web.h"

#include "base/io/address_range.h"
#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "base/io/thread.h"
#include "base/logger.h"
#include "base/memory.h"
#include "base/units.h"
#include "node/server/metrics/disk_trend.h"
#include "node/server/page/page.h"
#include "node/server/page/page_edits.h"
#include "node/server/page/page_letters.h"
#include "node/server/web/exchanges.h"
#include "node/server/web/web_login.h"
#include "node/snapshot/saving.h"
#include "node/worker/connection/denial_log.h"

#include <errno.h>

struct web_listener {
    struct web *web;
    int fd;
    struct loop_watch watch;
};

struct web {
    struct inbox inbox;
    struct server *server;
    struct page_edits *edits;
    struct mutex control_mutex; /* held while the thread is ended or started */
    struct mutex inbox_mutex;   /* of the next three */
    bool takes_messages;
    struct page_letters *shared_letters; /* NULL: none yet */
    struct disk_space shared_disk_space;
    bool has_ended;
    bool is_running;
    atomic_bool is_stopping;
    atomic_int phase; /* enum web_phase */
    struct thread thread;

    /* The thread's, while it runs. */
    struct loop *loop; /* NULL until an option asks for HTTP; then the next three exist */
    struct surveyor *surveyor;
    struct exchanges *exchanges;
    struct page *page;
    struct web_listener listeners[NETWORK_LISTENERS_MAX];
    int listeners_count;
    int64_t port;        /* of the listeners */
    struct buffer bind;  /* likewise */
    int64_t denials_max; /* acllog-max-len */
    struct loop_timer period;
    bool is_survey_due;
    int64_t survey_began_ms;
    struct disk_trend disk_trend;
    struct disk_probe *disk_probe;
};

/* ---- the thread ---- */

static void acceptable(void *context, unsigned events) {
    struct web_listener *listener = context;
    int fd = -1;
    (void)events;
    const enum network_accept_status status = network_accept(listener->fd, &fd);
    if (status == NETWORK_ACCEPTED) {
        exchanges_accept(listener->web->exchanges, fd);
    } else if (status != NETWORK_ACCEPT_NONE) {
        log_warning("Cannot accept a connection on metrics-port: %s", strerror(errno));
        loop_watch_change(listener->web->loop, &listener->watch, 0); /* Until the next period. */
    }
}

/* Listens again, asks for a survey, and measures the free disk space. */
static void period_is_over(void *context) {
    struct web *web = context;
    for (int i = 0; i < web->listeners_count; i++) {
        loop_watch_change(web->loop, &web->listeners[i].watch, LOOP_READ);
    }
    web->is_survey_due |= web->port != 0;
    const struct disk_space space = web_disk_space(web);
    disk_trend_add(&web->disk_trend, clock_monotonic_us() / US_PER_MS,
                   saving_free_bytes(atomic_load(&web->server->saving), space.free_bytes));
    mutex_lock(&web->inbox_mutex);
    web->shared_disk_space = space;
    mutex_unlock(&web->inbox_mutex);
}

/* Passes a new survey to everything that uses it. */
static void survey_ended(struct web *web) {
    disk_probe_set_file(web->disk_probe, surveyor_newest(web->surveyor)->snapshot_name);
    page_take_survey(web->page, surveyor_newest(web->surveyor));
    exchanges_survey_ended(web->exchanges);
}

/* Begins a survey if one is wanted. Returns how long the loop may wait. */
static uint64_t begin_survey(struct web *web) {
    if (!surveyor_is_idle(web->surveyor) ||
        (!web->is_survey_due && !exchanges_want_survey(web->exchanges))) {
        return LOOP_WAIT_FOREVER;
    }
    const int64_t now_ms = clock_monotonic_us() / US_PER_MS;
    if (now_ms < web->survey_began_ms + WEB_SURVEY_GAP_MS) {
        return (uint64_t)(web->survey_began_ms + WEB_SURVEY_GAP_MS - now_ms);
    }
    web->survey_began_ms = now_ms;
    web->is_survey_due = false;
    exchanges_survey_begins(web->exchanges);
    surveyor_begin(web->surveyor, page_wants_clients(web->page));
    return 0;
}

static void thread_main(void *context) {
    struct web *web = context;
    while (!atomic_load(&web->is_stopping)) {
        inbox_run(&web->inbox);
        if (surveyor_step(web->surveyor)) {
            survey_ended(web);
        }
        loop_run(web->loop, begin_survey(web));
    }
}

struct page *web_page(const struct web *web) {
    return web->page;
}

const struct disk_trend *web_disk_trend(const struct web *web) {
    return &web->disk_trend;
}

struct disk_space web_disk_space(struct web *web) {
    return disk_probe_measure(web->disk_probe);
}

enum web_phase web_phase(const struct web *web) {
    return (enum web_phase)atomic_load(&web->phase);
}

bool web_has_port(const struct web *web) {
    return web->port != 0;
}

void web_note_failed_login(const struct web *web, struct span user, const char *address) {
    denial_log_add_http(&web->server->node.denials, user, address, web->denials_max);
}

void web_share_letters(struct web *web, const struct page_letters *letters) {
    struct page_letters *copy = memory_copy(letters, sizeof(*letters));
    mutex_lock(&web->inbox_mutex);
    struct page_letters *old = web->shared_letters;
    web->shared_letters = copy;
    mutex_unlock(&web->inbox_mutex);
    memory_free(old);
}

/* ---- from other threads ---- */

void web_shared_letters(struct web *web, struct page_letters *letters) {
    memset(letters, 0, sizeof(*letters));
    mutex_lock(&web->inbox_mutex);
    if (web->shared_letters != NULL) {
        *letters = *web->shared_letters;
    }
    mutex_unlock(&web->inbox_mutex);
}

struct disk_space web_shared_disk_space(struct web *web) {
    mutex_lock(&web->inbox_mutex);
    const struct disk_space space = web->shared_disk_space;
    mutex_unlock(&web->inbox_mutex);
    return space;
}

struct page_edits *web_edits(const struct web *web) {
    return web->edits;
}

void web_set_phase(struct web *web, enum web_phase phase) {
    atomic_store(&web->phase, (int)phase);
}

bool web_send(struct web *web, inbox_function function, const void *argument, size_t size_bytes) {
    mutex_lock(&web->inbox_mutex);
    const bool is_taken = web->takes_messages;
    if (is_taken) {
        inbox_send(&web->inbox, function, argument, size_bytes);
    }
    mutex_unlock(&web->inbox_mutex);
    return is_taken;
}

static void set_takes_messages(struct web *web, bool takes_messages) {
    mutex_lock(&web->inbox_mutex);
    web->takes_messages = takes_messages;
    mutex_unlock(&web->inbox_mutex);
}

struct scrape {
    struct transport transport;
    struct buffer input;
};

static void adopt_scrape(void *owner, void *argument) {
    struct scrape *scrape = argument;
    exchanges_adopt(((struct server *)owner)->web->exchanges, &scrape->transport,
                    buffer_span(&scrape->input));
    buffer_free(&scrape->input);
}

static bool is_allowed(const struct option_list *ranges, int fd) {
    char host[NETWORK_ADDRESS_BYTES];
    uint16_t port = 0;
    network_peer_host(fd, host, &port);
    for (size_t i = 0; i < ranges->count; i++) {
        struct address_range range;
        if (address_range_parse(ranges->items[i], &range) && address_range_has(&range, host)) {
            return true;
        }
    }
    return false;
}

bool web_take_scrape(struct node *node, struct transport *transport, struct span input) {
    if (!is_allowed(&node->server->options->server.metrics_allow, transport->fd)) {
        return false;
    }
    struct scrape scrape = {.transport = transport_take(transport), .input = BUFFER_EMPTY};
    buffer_append_span(&scrape.input, input);
    if (!web_send(node->server->web, adopt_scrape, &scrape, sizeof(scrape))) {
        transport_close(&scrape.transport);
        buffer_free(&scrape.input);
    }
    return true;
}

/* ---- while the thread does not run ---- */

static void close_listeners(struct web *web) {
    while (web->listeners_count > 0) {
        struct web_listener *listener = &web->listeners[--web->listeners_count];
        loop_watch_stop(web->loop, &listener->watch);
        network_close(listener->fd);
    }
    web->port = 0;
}

static bool open_listeners(struct web *web, const struct server_options *options) {
    int fds[NETWORK_LISTENERS_MAX];
    const int count = network_listen_tcp(
        &(struct network_listen_options){
            .bind = web->bind.bytes,
            .port = (uint16_t)options->metrics_port,
            .backlog = (int)options->tcp_backlog,
        },
        fds);
    if (count < 0) {
        log_warning("Failed listening on port %lld (metrics-port)",
                    (long long)options->metrics_port);
        return false;
    }
    for (int i = 0; i < count; i++) {
        struct web_listener *listener = &web->listeners[web->listeners_count++];
        *listener = (struct web_listener){.web = web, .fd = fds[i]};
        loop_watch_start(web->loop, &listener->watch, fds[i], LOOP_READ, acceptable, listener);
    }
    web->port = options->metrics_port;
    log_notice("Serving HTTP at port %lld", (long long)web->port);
    return true;
}

/* The old sockets are closed first: the new ones may be at the same addresses. */
static bool follow_listeners(struct web *web, const struct server_options *options) {
    struct buffer bind = BUFFER_EMPTY;
    options_bind_addresses(options, &bind);
    const bool is_same = web->port == options->metrics_port &&
                         span_equal(buffer_span(&bind), buffer_span(&web->bind));
    buffer_free(&web->bind);
    web->bind = bind;
    if (is_same) {
        return true;
    }
    close_listeners(web);
    return options->metrics_port == 0 || open_listeners(web, options);
}

static bool open_loop(struct web *web) {
    web->loop = loop_new();
    if (web->loop == NULL) {
        log_warning("Cannot create the event loop for HTTP: %s", strerror(errno));
        return false;
    }
    inbox_init(&web->inbox, web->loop, web->server);
    web->surveyor = surveyor_new(web->server, web->loop);
    web->exchanges = exchanges_new(web->server, web->loop, surveyor_newest(web->surveyor));
    web->disk_probe = disk_probe_new();
    web->page = page_new(web->server, web->loop);
    web->is_survey_due = true; /* So there are figures even if the first request finds no worker. */
    loop_timer_start(web->loop, &web->period, 0, WEB_SURVEY_PERIOD_MS, period_is_over, web);
    set_takes_messages(web, true);
    return true;
}

static bool start_thread(struct web *web) {
    atomic_store(&web->is_stopping, false);
    const int error = thread_start(&web->thread, THREAD_WEB, thread_main, web);
    if (error != 0) {
        log_warning("Cannot start the thread for HTTP: %s", strerror(error));
    }
    web->is_running = error == 0;
    return web->is_running;
}

static void end_thread(struct web *web) {
    if (web->is_running) {
        atomic_store(&web->is_stopping, true);
        loop_wake(web->loop);
        thread_join(&web->thread);
        web->is_running = false;
    }
}

static bool is_wanted(const struct server_options *options) {
    return options->metrics_port != 0 || options->metrics_allow.count != 0;
}

/* Ends the thread, gives it the options and their sockets, and starts it again. */
static bool configure(struct web *web, const struct options *options) {
    if (web->has_ended || (web->loop == NULL && !is_wanted(&options->server))) {
        return true;
    }
    if (web->loop == NULL && !open_loop(web)) {
        return false;
    }
    end_thread(web);
    web->denials_max = options->worker.acllog_max_len;
    exchanges_configure(web->exchanges, options);
    const bool listens = follow_listeners(web, &options->server);
    return start_thread(web) && listens;
}

bool web_configure(struct web *web) {
    ASSERT(node_is_stopped(&web->server->node));
    mutex_lock(&web->control_mutex);
    const bool is_done = configure(web, web->server->options);
    mutex_unlock(&web->control_mutex);
    return is_done;
}

uint64_t web_descriptors(const struct options *options) {
    return is_wanted(&options->server) ? EXCHANGES_MAX + NETWORK_LISTENERS_MAX : 0;
}

struct web *web_new(struct server *server) {
    struct web *web = memory_alloc_aligned(CACHE_LINE_BYTES, sizeof(*web));
    memset(web, 0, sizeof(*web));
    web->server = server;
    web->edits = page_edits_new();
    mutex_init(&web->control_mutex, MUTEX_WEB_CONTROL);
    mutex_init(&web->inbox_mutex, MUTEX_WEB_INBOX);
    return web;
}

void web_end(struct web *web) {
    mutex_lock(&web->control_mutex);
    if (web->loop != NULL && !web->has_ended) {
        end_thread(web);
        set_takes_messages(web, false);
        inbox_run(&web->inbox);
        close_listeners(web);
        loop_timer_stop(web->loop, &web->period);
        page_free(web->page);
        disk_probe_free(web->disk_probe);
        exchanges_free(web->exchanges);
        surveyor_end(web->surveyor);
    }
    web->has_ended = true;
    mutex_unlock(&web->control_mutex);
}

void web_free(struct web *web) {
    if (web->loop != NULL) {
        surveyor_free(web->surveyor);
        loop_free(web->loop);
    }
    page_edits_free(web->edits);
    buffer_free(&web->bind);
    memory_free(web->shared_letters);
    mutex_destroy(&web->inbox_mutex);
    mutex_destroy(&web->control_mutex);
    memory_free(web);
}
