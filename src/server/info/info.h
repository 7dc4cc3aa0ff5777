/* INFO's sections, and the sums over workers that other commands tell too. While all workers stand
 * still.
 */
#ifndef TARN_SERVER_INFO_H
#define TARN_SERVER_INFO_H

#include "protocol/info_fields.h"
#include "server/commands/server_commands.h"

/* info_sections.c */
void info_server(struct buffer *info, struct server *server);
void info_clients(struct buffer *info, struct server *server);
void info_memory(struct buffer *info, struct server *server);
void info_stats(struct buffer *info, struct server *server);
void info_tls(struct buffer *info, struct server *server);
void info_cpu(struct buffer *info, struct server *server);
void info_cluster(struct buffer *info, struct server *server);
/* info_hot_keys.c */
void info_hot_keys(struct buffer *info, struct server *server);
/* A line for each hot key. It has the key's name if the session's user may read that key. */
void info_append_hot_keys(struct buffer *info, const struct session *session);
/* info_persistence.c */
void info_persistence(struct buffer *info, struct server *server);
/* info_lines.c: one line per command, error, cause of waits, worker, database. */
void info_command_stats(struct buffer *info, struct server *server);
void info_latency_stats(struct buffer *info, struct server *server);
void info_error_stats(struct buffer *info, struct server *server);
void info_waits(struct buffer *info, struct server *server);
void info_workers(struct buffer *info, struct server *server);
void info_keyspace(struct buffer *info, struct server *server);
/* The addresses at which the server listens. */
void info_append_listeners(struct buffer *info, const struct server *server);

/* A command's statistics over all workers. durations: nanoseconds of the runs that were timed. */
void info_command_statistics(const struct node *node, size_t number, struct command_statistics *sum,
                             struct histogram *durations);

/* The total time of a command, "usec" in INFO commandstats. Only a part of the runs is timed, so
 * this is their mean, times the number of all runs. */
uint64_t info_command_duration_us(const struct command_statistics *statistics);

#endif
