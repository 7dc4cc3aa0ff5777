/* Page report: what a node tells the page. A report is one line of JSON; files/types.d.ts has the
 * fields.
 *
 * A user gets a part of a report only if the user may run the command that shows the same:
 *
 *   figures, replicas, weaknesses   INFO
 *   commands, error codes           INFO
 *   clients and their names         INFO and CLIENT LIST
 *   names of hot keys               INFO, and the right to read the key
 *   flushes, configuration changes  INFO
 *   values of changed options       CONFIG GET
 *   names of changed users          ACL USERS
 *   pending edits, invalid files    INFO; their names: CONFIG PENDING
 *   key patterns, largest keys      MEMORY PATTERNS; names as for that command
 *   slow commands                   SLOWLOG GET
 *   running scripts                 INFO; their names: SLOWLOG GET; sources: also SCRIPT SHOW
 *   texts of errors, unknown names  INFO and MONITOR, because they can quote keys and values
 *   search indexes                  INFO and FT._LIST; their metrics as for FT.INFO
 *   nodes, owners of slots, events  CLUSTER NODES
 *   load of slots                   CLUSTER SLOT-STATS
 *   moves                           CLUSTER GETSLOTMIGRATIONS
 *   unsafe scripts                  CLUSTER UNSAFE-SCRIPTS; sample keys as for hot keys
 *
 * Thread: the listener's.
 */
#ifndef TARN_SERVER_PAGE_REPORT_H
#define TARN_SERVER_PAGE_REPORT_H

#include "node/server/page/page_changes.h"
#include "node/server/page/page_events.h"
#include "node/server/page/page_history.h"
#include "node/server/page/page_traffic.h"

#define PAGE_MEMORY_AGE_MS_MAX 10000

struct page_viewer {
    struct server *server;
    const struct survey *survey;
    const struct user *user;          /* NULL: this node does not know the user, or the password */
    const struct page_events *events; /* NULL: the report is to have none */
    const struct page_changes *changes;
    const struct page_traffic *traffic;
    const struct page_names *names;
};

/* Tells whether clients can use the command under its own name, despite rename-command. */
bool page_command_is_offered(const struct command_entry *command);
/* Tells whether the viewer may run the command with this full name, such as "slowlog|get". A
 * command that rename-command has hidden is allowed to nobody. */
bool page_viewer_may(const struct page_viewer *viewer, const char *full_name);

/* Appends the node's report of itself, with the newest `samples` of its history. */
void page_report_node(const struct page_viewer *viewer, const struct page_history *history,
                      uint32_t samples, struct buffer *out);
/* Appends the node's report of its cluster: the map, its moves and its weaknesses. The viewer
 * must have the right to run INFO. */
void page_report_cluster(const struct page_viewer *viewer, const struct page_letters *letters,
                         struct buffer *out);
/* Appends the node's last memory report. Begins a new one if that is missing or older than
 * PAGE_MEMORY_AGE_MS_MAX. */
void page_report_memory(const struct page_viewer *viewer, struct buffer *out);

#endif
