#include "node/server/page/page.h"

#include "base/io/clock.h"
#include "base/memory.h"
#include "base/numbers.h"
#include "base/units.h"
#include "node/cluster/cluster.h"
#include "node/server/page/page_edits.h"
#include "node/server/page/page_message.h"
#include "node/server/page/page_report.h"
#include "node/server/web/web.h"
#include "node/server/web/web_login.h"
#include "node/worker/access/startup_logins.h"

#define SAMPLES_QUERY "samples="

/* A request that waits for the reports of other nodes. */
struct gathering {
    struct list link;
    struct page *page;
    struct web_request *request;
    enum page_message_kind kind; /* of its question */
    uint64_t ticket;
    struct loop_timer timer;
    struct buffer reports;
    struct map *map;                /* borrowed */
    bool is_awaited[MAP_NODES_MAX]; /* by the nodes of that map */
    uint32_t awaited_count;
};

struct page {
    struct server *server;
    struct loop *loop;
    const struct survey *survey; /* NULL: none has ended yet */
    struct page_history *history;
    struct page_events events;
    struct page_changes changes;
    struct page_names names;
    struct page_traffic traffic;
    int64_t clients_wanted_until_ms; /* monotonic clock */
    struct page_letters letters;
    uint32_t offers_left;   /* of the letters */
    uint32_t offers_tried;  /* chooses the next node for an offer */
    struct list gatherings; /* no more than the listener has connections */
    uint64_t tickets;
    /* By the nodes of the map. If a node leaves the map, marks are wrong for one request. */
    bool is_silent[MAP_NODES_MAX];
};

static void send_message(const struct page *page, const struct raft_id *target,
                         const struct page_message *message) {
    struct buffer body = BUFFER_EMPTY;
    page_message_write(message, &body);
    if (body.length <= BUS_BODY_BYTES_MAX) {
        cluster_send_page(page->server->seat, target, buffer_span(&body));
    }
    buffer_free(&body);
}

/* ---- the letters of shards ---- */

/* Gives letters to the shards of the survey's map. A survey that comes late replaces that map
 * before the page is told, so each use of the letters begins with this call. INFO gets a copy. */
static const struct page_letters *renew_letters(struct page *page) {
    if (page_letters_follow(&page->letters, page->survey->map, (uint64_t)clock_wall_ms())) {
        page->offers_left = PAGE_LETTER_OFFERS;
        web_share_letters(page->server->web, &page->letters);
    }
    return &page->letters;
}

static void send_letters(const struct page *page, const struct raft_id *target) {
    send_message(page, target,
                 &(struct page_message){.kind = PAGE_LETTERS,
                                        .letters = page_letters_table(&page->letters)});
}

/* Offers a new table to the next node that has a link. */
static void offer_letters(struct page *page) {
    const struct survey *survey = page->survey;
    for (uint16_t i = 0; page->offers_left > 0 && i < survey->map->nodes_count; i++) {
        const uint32_t node = page->offers_tried++ % survey->map->nodes_count;
        if (node != survey->myself && survey->peers[node].is_connected) {
            struct raft_id target;
            memcpy(target.bytes, survey->map->nodes[node].id, MAP_ID_BYTES);
            send_letters(page, &target);
            page->offers_left--;
            return;
        }
    }
}

/* Takes and passes on a table that wins. Answers a table that loses with this node's table. */
static void take_letters(struct page *page, const struct raft_id *source,
                         const struct page_message *message) {
    renew_letters(page);
    const enum page_offer offer =
        page_letters_consider(&page->letters, page->survey->map, message->letters);
    if (offer == PAGE_OFFER_TAKEN) {
        page->offers_left = PAGE_LETTER_OFFERS;
        web_share_letters(page->server->web, &page->letters);
    } else if (offer == PAGE_OFFER_BEATEN) {
        send_letters(page, source);
    }
}

/* ---- requests ---- */

/* Returns what reports are made of, for a user who may be NULL. */
static struct page_viewer viewer_of(const struct page *page, const struct user *user) {
    return (struct page_viewer){
        .server = page->server,
        .survey = page->survey,
        .user = user,
        .events = &page->events,
        .changes = &page->changes,
        .traffic = &page->traffic,
        .names = &page->names,
    };
}

/* Writes this node's report. If the viewer may see the clients, the next surveys group them. */
static void report_node(struct page *page, const struct page_viewer *viewer, uint32_t samples,
                        struct buffer *out) {
    if (page_viewer_may(viewer, "client|list")) {
        page->clients_wanted_until_ms = clock_monotonic_us() / US_PER_MS + PAGE_CLIENTS_WANTED_MS;
    }
    page_report_node(viewer, page->history, samples, out);
}

bool page_wants_clients(const struct page *page) {
    return clock_monotonic_us() / US_PER_MS < page->clients_wanted_until_ms;
}

static void gathering_end(struct gathering *gathering) {
    web_answer(gathering->request, &(struct web_answer){.status = HTTP_OK,
                                                        .type = "application/x-ndjson",
                                                        .body = buffer_span(&gathering->reports)});
    loop_timer_stop(gathering->page->loop, &gathering->timer);
    list_remove(&gathering->link);
    map_return(gathering->map);
    buffer_free(&gathering->reports);
    memory_free(gathering);
}

/* Answers without the missing reports. */
static void gathering_is_due(void *context) {
    struct gathering *gathering = context;
    for (size_t i = 0; i < MAP_NODES_MAX; i++) {
        gathering->page->is_silent[i] |= gathering->is_awaited[i];
    }
    gathering_end(gathering);
}

/* Asks all other nodes, and notes which of them are worth waiting for. */
static void gathering_ask(struct gathering *gathering, const struct user *user, uint32_t samples) {
    struct page *page = gathering->page;
    const struct survey *survey = page->survey;
    gathering->map = map_borrow(survey->map);
    for (uint16_t i = 0; i < survey->map->nodes_count; i++) {
        const struct map_peer *peer = &survey->peers[i];
        gathering->is_awaited[i] =
            i != survey->myself && peer->is_connected && !peer->is_suspected && !page->is_silent[i];
        gathering->awaited_count += gathering->is_awaited[i];
    }
    struct page_message message = {
        .kind = gathering->kind,
        .ticket = gathering->ticket,
        .question = {.user = span_of_string(user->name), .samples = (uint16_t)samples},
    };
    sha256_bytes(gathering->request->password, message.question.password_hash);
    send_message(page, NULL, &message);
}

/* Reads how many samples of each node the request wants. False: the query is not understood. */
static bool read_query(struct span query, const struct map *map, uint32_t *samples) {
    const size_t skipped = strlen(SAMPLES_QUERY);
    uint64_t wanted = PAGE_SAMPLES_MAX;
    if (query.length > 0 &&
        (!span_starts_with(query, span_of_string(SAMPLES_QUERY)) ||
         !number_parse_unsigned(span_of(query.bytes + skipped, query.length - skipped), &wanted))) {
        return false;
    }
    const uint32_t most = PAGE_RESPONSE_SAMPLES_MAX / (map == NULL ? 1U : map->nodes_count);
    *samples = wanted < most ? (uint32_t)wanted : most;
    return true;
}

/* Answers the request and returns true if the node has no survey yet. */
static bool refuse_without_survey(const struct page *page, struct web_request *request) {
    if (page->survey == NULL) {
        web_answer_sentence(request, HTTP_UNAVAILABLE,
                            "The node has not collected metrics yet. Try again shortly.");
    }
    return page->survey == NULL;
}

static struct gathering *gathering_new(struct page *page, struct web_request *request,
                                       enum page_message_kind kind) {
    struct gathering *gathering = memory_alloc_zeroed(sizeof(*gathering));
    gathering->page = page;
    gathering->request = request;
    gathering->kind = kind;
    gathering->ticket = ++page->tickets;
    list_init(&gathering->link);
    list_push_back(&page->gatherings, &gathering->link);
    return gathering;
}

/* Asks the other nodes if the viewer may see them, and answers once their reports have arrived. */
static void gathering_start(struct gathering *gathering, const struct page_viewer *viewer,
                            uint32_t samples) {
    if (viewer->survey->map != NULL && page_viewer_may(viewer, "cluster|nodes")) {
        gathering_ask(gathering, viewer->user, samples);
    }
    if (gathering->awaited_count == 0) {
        gathering_end(gathering);
    } else {
        loop_timer_start(gathering->page->loop, &gathering->timer, PAGE_PATIENCE_MS, 0,
                         gathering_is_due, gathering);
    }
}

void page_serve_data(struct web_request *request) {
    struct page *page = web_page(request->server->web);
    const struct page_viewer viewer = viewer_of(page, request->user);
    uint32_t samples = 0;
    if (refuse_without_survey(page, request)) {
        return;
    }
    if (!read_query(request->query, page->survey->map, &samples)) {
        web_answer_sentence(request, HTTP_BAD_REQUEST,
                            "The only parameter is " SAMPLES_QUERY "NUMBER.");
        return;
    }
    struct gathering *gathering = gathering_new(page, request, PAGE_QUESTION);
    report_node(page, &viewer, samples, &gathering->reports);
    if (page->survey->map != NULL) {
        page_report_cluster(&viewer, renew_letters(page), &gathering->reports);
    }
    gathering_start(gathering, &viewer, samples);
}

void page_serve_memory(struct web_request *request) {
    struct page *page = web_page(request->server->web);
    const struct page_viewer viewer = viewer_of(page, request->user);
    if (!refuse_without_survey(page, request)) {
        struct gathering *gathering = gathering_new(page, request, PAGE_MEMORY_QUESTION);
        page_report_memory(&viewer, &gathering->reports);
        gathering_start(gathering, &viewer, 0);
    }
}

/* ---- messages of other nodes ---- */

/* Sends this node's report, with the parts that the user of the question may see. */
static void answer_question(struct page *page, const struct raft_id *source,
                            const struct page_message *message) {
    const struct page_question *question = &message->question;
    if (startup_logins_are_provisional(&page->server->node)) {
        return; /* The web UI asks again. */
    }
    struct user *user = web_copy_user(page->server, question->user);
    const bool fits = user != NULL && user_password_hash_fits(user, question->password_hash);
    if (!fits) {
        char id[MAP_ID_TEXT_BYTES];
        web_note_failed_login(page->server->web, question->user, map_id_format(id, source->bytes));
    }
    struct page_viewer viewer = viewer_of(page, fits ? user : NULL);
    if (page->survey->myself >= PAGE_WITNESSES) {
        viewer.events = NULL;
    }
    struct buffer report = BUFFER_EMPTY;
    if (message->kind == PAGE_MEMORY_QUESTION) {
        page_report_memory(&viewer, &report);
    } else {
        report_node(page, &viewer, question->samples, &report);
    }
    send_message(page, source,
                 &(struct page_message){.kind = PAGE_ANSWER,
                                        .ticket = message->ticket,
                                        .report = buffer_span(&report)});
    buffer_free(&report);
    if (user != NULL) {
        user_free(user);
    }
}

/* An answer that comes too late still shows that the next request should wait for this node. */
static void take_answer(struct page *page, const struct raft_id *source,
                        const struct page_message *message) {
    uint16_t index = map_find(page->survey->map, source->bytes);
    if (index != MAP_NOBODY) {
        page->is_silent[index] = false;
    }
    for (struct list *link = page->gatherings.next; link != &page->gatherings; link = link->next) {
        struct gathering *gathering = LIST_ENTRY(link, struct gathering, link);
        index = map_find(gathering->map, source->bytes);
        if (gathering->ticket == message->ticket && index != MAP_NOBODY) {
            buffer_append_span(&gathering->reports, message->report);
            gathering->awaited_count -= gathering->is_awaited[index];
            gathering->is_awaited[index] = false;
            if (gathering->awaited_count == 0) {
                gathering_end(gathering);
            }
            return;
        }
    }
}

struct arrival {
    struct raft_id source;
    size_t length;
    char body[];
};

/* Acts on a message of another node, on the listener's thread. */
static void arrival_run(void *owner, void *argument) {
    const struct server *server = owner;
    const struct arrival *arrival = argument;
    struct page *page = web_page(server->web);
    struct page_message message;
    atomic_fetch_sub(&server->seat->page_inbox_bytes, sizeof(*arrival) + arrival->length);
    if (!web_has_port(server->web) || page->survey == NULL || page->survey->map == NULL ||
        !page_message_read(span_of(arrival->body, arrival->length), &message)) {
        return;
    }
    if (message.kind == PAGE_QUESTION || message.kind == PAGE_MEMORY_QUESTION) {
        answer_question(page, &arrival->source, &message);
    } else if (message.kind == PAGE_LETTERS) {
        take_letters(page, &arrival->source, &message);
    } else {
        take_answer(page, &arrival->source, &message);
    }
}

void page_receive(struct server *server, const struct raft_id *source, struct span body) {
    atomic_size_t *inbox_bytes = &server->seat->page_inbox_bytes;
    const size_t size_bytes = sizeof(struct arrival) + body.length;
    if (body.length == 0 || atomic_load(inbox_bytes) + size_bytes > PAGE_INBOX_BYTES_MAX) {
        return;
    }
    atomic_fetch_add(inbox_bytes, size_bytes);
    struct arrival *arrival = memory_alloc(size_bytes);
    *arrival = (struct arrival){.source = *source, .length = body.length};
    memcpy(arrival->body, body.bytes, body.length);
    if (!web_send(server->web, arrival_run, arrival, size_bytes)) {
        atomic_fetch_sub(inbox_bytes, size_bytes);
    }
    memory_free(arrival);
}

/* ---- flushes and configuration changes ---- */

/* Records a change on the listener's thread. A new value of an option can supersede an edit. */
static void send_change_run(void *owner, void *argument) {
    struct server *server = owner;
    atomic_fetch_sub(&server->web_changes_queued, 1);
    const struct page_change *change = argument;
    page_changes_add(&web_page(server->web)->changes, change, (uint64_t)clock_wall_ms());
    if (change->kind == PAGE_CHANGE_OPTION) {
        page_edits_invalidate(web_edits(server->web));
    }
}

/* Passes a change to the listener's thread, if there is one. */
static void send_change(struct server *server, struct page_change change) {
    if (atomic_fetch_add(&server->web_changes_queued, 1) >= PAGE_QUEUED_CHANGES_MAX ||
        !web_send(server->web, send_change_run, &change, sizeof(change))) {
        atomic_fetch_sub(&server->web_changes_queued, 1);
    }
}

void page_take_flush(struct node *node, const struct flush_report *flush) {
    send_change(node->server, page_change_of_flush(flush));
}

void page_take_option(void *context, const struct option_report *option) {
    send_change(context, page_change_of_option(option));
}

/* Compares the users with their last reading. */
static void follow_users(struct page *page) {
    struct server *server = page->server;
    mutex_lock(&server->users_mutex);
    page_changes_follow_users(&page->changes, &node_state(&server->node)->users,
                              (uint64_t)clock_wall_ms());
    mutex_unlock(&server->users_mutex);
}

/* ---- lifecycle ---- */

/* Renews letters and events. A node that starts has the map of its last run until it hears a
 * leader, and the changes since then are no events of this moment. */
static void follow_cluster(struct page *page, uint64_t now_ms) {
    const struct page_letters *letters = renew_letters(page);
    if (web_has_port(page->server->web)) {
        offer_letters(page);
    }
    if (page->survey->map->nodes_count == 1 ||
        survey_field(page->survey, "tarn_cluster_leader").length != 0) {
        page_events_follow_map(&page->events, page->survey->map, letters, now_ms);
    }
}

void page_take_survey(struct page *page, const struct survey *survey) {
    if (survey->taken_us == 0) {
        return;
    }
    const int64_t now_ms = clock_wall_ms();
    page->survey = survey;
    page_history_add(page->history, survey, now_ms);
    page_traffic_add(&page->traffic, &survey->tally, survey->taken_us / US_PER_MS);
    if (atomic_exchange(&page->server->web_users_are_stale, false)) {
        follow_users(page);
        page_edits_invalidate(web_edits(page->server->web));
    }
    if (survey->map != NULL) {
        follow_cluster(page, (uint64_t)now_ms);
    } else if (span_is(survey_field(survey, "loading"), "0")) {
        page_events_follow_role(&page->events, survey, (uint64_t)now_ms);
    }
}

struct page *page_new(struct server *server, struct loop *loop) {
    struct page *page = memory_alloc_zeroed(sizeof(*page));
    page->server = server;
    page->loop = loop;
    page->history = page_history_new(server);
    page_names_add(&page->names, &server->options->cluster.peers);
    page_names_add(&page->names, &server->options->cluster.remote_peers);
    page->events.names = &page->names;
    list_init(&page->gatherings);
    follow_users(page);
    return page;
}

void page_free(struct page *page) {
    for (struct list *link; (link = list_pop_front(&page->gatherings)) != NULL;) {
        gathering_end(LIST_ENTRY(link, struct gathering, link));
    }
    page_events_free(&page->events);
    page_changes_free(&page->changes);
    page_traffic_free(&page->traffic);
    page_names_free(&page->names);
    page_history_free(page->history);
    memory_free(page);
}
