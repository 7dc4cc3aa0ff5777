/* Page: what people see at metrics-port. The browser loads the files of files/, and then asks for
 * /data again and again.
 *
 *   browser -- GET /data --> this node -- question, on the bus --> each other node
 *           <-- reports ----           <-- its report ------------
 *
 *  1. Reports are made from the last survey (node/server/info/survey.h). So a request costs the
 *     workers nothing, and is answered while they are stuck.
 *  2. Each node checks the user's name and password by itself, and applies its own rules.
 *  3. A request waits at most PAGE_PATIENCE_MS for other nodes. It does not wait for a node that
 *     has left the last question unanswered, such as one without metrics-port.
 *
 * Lifecycle: with the listener. Thread: the listener's, but for the last three functions.
 */
#ifndef TARN_SERVER_PAGE_H
#define TARN_SERVER_PAGE_H

#include "core/cluster/raft/raft_id.h"
#include "node/server/web/routes.h"

#define PAGE_PATIENCE_MS 1000
/* The number of nodes, from the map's start, that report events. A restarted node thus shows
 * the events before its start, and a large cluster does not send a list for each node. */
#define PAGE_WITNESSES 3
/* A new table of letters is offered so often: to one node after each survey. */
#define PAGE_LETTER_OFFERS 8
/* Of all nodes together in one response. In a large cluster the history is shorter at first. */
#define PAGE_RESPONSE_SAMPLES_MAX 30000
/* Messages of other nodes that wait for the listener's thread. More are dropped. */
#define PAGE_INBOX_BYTES_MAX ((size_t)32 * 1024 * 1024)
/* Surveys group the clients for this long after a request of a user who may see them. */
#define PAGE_CLIENTS_WANTED_MS 60000
/* Flushes and option changes that wait for the listener's thread. More are dropped. */
#define PAGE_QUEUED_CHANGES_MAX 4096

struct flush_report;
struct node;
struct option_report;

struct page *page_new(struct server *server, struct loop *loop);
/* Answers the requests that still wait. */
void page_free(struct page *page);

/* Whether the next survey must group the clients, because a user is looking at them. */
bool page_wants_clients(const struct page *page);
/* Call it when a survey has ended. The survey must stay valid until the next call. */
void page_take_survey(struct page *page, const struct survey *survey);

/* Routes. The first answers a file of the page, or 404. */
void page_serve_file(struct web_request *request);
void page_serve_data(struct web_request *request);
/* Answers the last memory report of each node, and has old ones renewed. */
void page_serve_memory(struct web_request *request);

/* For cluster_seat.receive_page, on the cluster's thread. */
void page_receive(struct server *server, const struct raft_id *source, struct span body);
/* For node.report_flush and config_observe(), on any thread. The context is the server. */
void page_take_flush(struct node *node, const struct flush_report *flush);
void page_take_option(void *context, const struct option_report *option);

#endif
