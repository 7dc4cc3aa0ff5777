/* Web: the thread that serves HTTP, at metrics-port and for scrapes at the clients' ports.
 *
 *   accept -> read -> log in -> wait for a survey -> route -> write -> close
 *             exchanges.h  web_login.h  info/survey.h  routes.h
 *
 *  1. The thread never waits for a worker, and never asks for a stop.
 *  2. It reads no options. web_configure() ends it, changes its settings and sockets, and starts it
 *     again. Open connections stay.
 *  3. There is no thread until an option asks for HTTP.
 *
 * Lifecycle: web_new(); web_configure() once all other parts exist, and when options have changed;
 * web_end() while the workers still run; web_free() after they are freed.
 */
#ifndef TARN_SERVER_WEB_H
#define TARN_SERVER_WEB_H

#include "base/io/disk_probe.h"
#include "base/io/inbox.h"
#include "node/config/parts.h"

/* While metrics-port is set, a survey is taken so often even if nobody asks. */
#define WEB_SURVEY_PERIOD_MS 2000
/* Requests cause no more surveys than one in this time. */
#define WEB_SURVEY_GAP_MS 50

struct disk_trend;
struct page;
struct page_edits;
struct page_letters;

/* Where the server is between its start and its end. */
enum web_phase { WEB_STARTING, WEB_RUNNING, WEB_STOPPING };

struct web *web_new(struct server *server);
/* Follows the options. False: the port cannot be opened, and the log says why. Under a stop, or
 * before the workers run. */
bool web_configure(struct web *web);
/* May be called more than once. */
void web_end(struct web *web);
void web_free(struct web *web);

/* The main thread tells the phase, and health checks read it. */
void web_set_phase(struct web *web, enum web_phase phase);
enum web_phase web_phase(const struct web *web);

/* The descriptors that HTTP may need with these options. */
uint64_t web_descriptors(const struct options *options);

/* For node.take_scrape: takes the transport if metrics-allow names its peer. */
bool web_take_scrape(struct node *node, struct transport *transport, struct span input);

/* Runs the function on the thread, with the server as its owner. Any thread. False: there is no
 * thread, and the function will not run. Messages that are left at the end run in web_end(). */
bool web_send(struct web *web, inbox_function function, const void *argument, size_t size_bytes);

/* For INFO, on any thread: what the thread has last found. Both are zeroed until then. */
void web_shared_letters(struct web *web, struct page_letters *letters);
struct disk_space web_shared_disk_space(struct web *web);
/* Sets the result of web_shared_letters(). On the thread. */
void web_share_letters(struct web *web, const struct page_letters *letters);

/* The pending edits of the configuration files. Any thread. */
struct page_edits *web_edits(const struct web *web);

/* For routes, on the thread. */
struct page *web_page(const struct web *web);
const struct disk_trend *web_disk_trend(const struct web *web);
/* Measures the data directory's file system without blocking the HTTP thread on a hung disk. */
struct disk_space web_disk_space(struct web *web);
/* False: only metrics-allow is set, or nothing. Then no surveys are taken unasked. */
bool web_has_port(const struct web *web);
/* Counts a wrong password, and notes it in ACL LOG. */
void web_note_failed_login(const struct web *web, struct span user, const char *address);

#endif
