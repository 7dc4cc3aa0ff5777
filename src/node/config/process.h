/* What the server does to itself as a process: its title in ps, its pid file. Main thread, before
 * other threads start.
 */
#ifndef TARN_CONFIG_PROCESS_H
#define TARN_CONFIG_PROCESS_H

#include "node/config/options.h"

/* Whether a service manager started the process and watches it, as `supervised` says or the
 * environment. Also without `supervised`, if systemd waits to hear from this very process: then it
 * may not go to the background. */
bool process_is_supervised(enum supervised supervised);

/* No memory that the process touches from here on lies in huge pages. */
void process_refuse_huge_pages(void);

/* The title in ps: memory of the command line that may be written over. The environment moves out
 * of the way, so it is made before anything keeps pointers to it. */
struct process_title {
    char *bytes;
    size_t length;
    char *program; /* a copy of argv[0] */
};
void process_title_init(struct process_title *title, int argc, char **argv);
void process_title_free(struct process_title *title);
/* Fills {title}, {listen-addr}, {server-mode}, {port}, {unixsocket} and {config-file} of the
 * template in. */
void process_title_set(const struct process_title *title, const struct options *options,
                       const char *config_file);

/* Creates the file that holds the pid, if the options name one, and answers its absolute path,
 * which the caller gives to free(); else NULL. Who has done so removes it, which another process's
 * file outlives. */
char *process_write_pid_file(const struct server_options *options);
void process_remove_pid_file(const char *path);

#endif
