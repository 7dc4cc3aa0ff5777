/* INFO's sections. The table in info.c says which of them a survey has. Those read workers and
 * stores only through their tally, so any worker may write them without a stop.
 */
#ifndef TARN_SERVER_INFO_H
#define TARN_SERVER_INFO_H

#include "base/protocol/info_fields.h"
#include "node/config/client_ports.h"
#include "node/server/commands/server_commands.h"
#include "node/server/info/tally.h"

/* Appends the sections of a survey, without their titles. On any worker. */
void info_append_surveyed(struct buffer *info, struct server *server, const struct tally *tally);

/* What the section "Server" says differently from port to port. */
struct info_identity {
    const char *mode;
    int64_t port;
};

/* info_faces.c */
/* Appends the fields of the named section for a client that sees one server. Returns false, and
 * appends nothing, if that client gets the section as every other client does. */
bool info_append_as_one_server(struct buffer *info, const char *section,
                               const struct session *session, const struct tally *tally);
/* Appends the short section "Server" of the Sentinel port, whose clients may not have logged in. */
void info_append_sentinel_server(const struct session *session, struct buffer *info);
/* info_share.c */
/* Appends the named section's corrections for a cluster-wide INFO. Under a stop. */
void info_append_share(struct buffer *info, const char *section, const struct node *node,
                       const struct tally *tally);
/* info_sections.c */
/* Appends the section "Server" without its listeners. */
void info_server_as(struct buffer *info, struct server *server, const struct tally *tally,
                    const struct info_identity *identity);
void info_server(struct buffer *info, struct server *server, const struct tally *tally);
void info_clients(struct buffer *info, struct server *server, const struct tally *tally);
/* The same section, in which so many links to a primary count as clients. */
void info_clients_with(struct buffer *info, struct server *server, const struct tally *tally,
                       uint64_t links);
void info_memory(struct buffer *info, struct server *server, const struct tally *tally);
void info_stats(struct buffer *info, struct server *server, const struct tally *tally);
void info_tls(struct buffer *info, struct server *server);
void info_cpu(struct buffer *info, struct server *server);
void info_cluster(struct buffer *info, struct server *server);
/* info_cold.c */
void info_cold(struct buffer *info, struct server *server);
/* CONFIG RESETSTAT for that section. */
void info_cold_reset(const struct node *node);
/* info_forwarding.c. Only for a node of a cluster. */
void info_forwarding(struct buffer *info, struct server *server, const struct tally *tally);
/* A line for each of the clients that lose the most time to strict ordering. Without
 * `shows_clients`, their names, libraries and addresses are empty. */
void info_append_ordering_losses(struct buffer *info, const struct tally *tally,
                                 bool shows_clients);
/* info_labels.c. Only for a node of a cluster. */
void info_labels(struct buffer *info, struct server *server);
/* info_hot_keys.c */
void info_hot_keys(struct buffer *info, struct server *server);
/* A line for each hot key. It has the key's name if the request has named this section, and the
 * session's user may read that key. */
void info_append_hot_keys(struct buffer *info, const struct session *session, bool is_named);
/* info_search.c */
void info_search(struct buffer *info, struct server *server, const struct tally *tally);
/* info_persistence.c */
void info_persistence(struct buffer *info, struct server *server, const struct tally *tally);
/* info_lines.c: one line per command, error, cause of waits, worker, database. */
void info_command_stats(struct buffer *info, struct server *server, const struct tally *tally);
void info_latency_stats(struct buffer *info, struct server *server, const struct tally *tally);
void info_error_stats(struct buffer *info, struct server *server, const struct tally *tally);
void info_wal_stats(struct buffer *info, struct server *server, const struct tally *tally);
void info_waits(struct buffer *info, struct server *server, const struct tally *tally);
void info_threads(struct buffer *info, struct server *server);
void info_workers(struct buffer *info, struct server *server);
void info_keyspace(struct buffer *info, struct server *server, const struct tally *tally);
/* A worker's line of that section. On its thread, or under a stop. */
void info_append_worker(struct buffer *text, const struct worker *worker);
/* Appends the line of one TCP port, as the listener with that number. */
void info_append_listener(struct buffer *info, const struct server *server, struct client_port port,
                          uint32_t number);
/* The addresses at which the server listens. */
void info_append_listeners(struct buffer *info, const struct server *server);

/* A command's statistics over all workers. durations: nanoseconds of the runs that were timed.
 * Under a stop. */
void info_command_statistics(const struct node *node, size_t number, struct command_statistics *sum,
                             struct histogram *durations);

#endif
