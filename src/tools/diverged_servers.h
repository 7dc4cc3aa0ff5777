/* Diverged servers: the primaries that the keys of a divergence go to, each with a connection for
 * commands and its log.
 *
 *   diverged_servers_open()   asks which primary has which slots, and finds the one that took over:
 *                             its log goes on from the fork
 *   diverged_servers_check()  reads what they have written since: the one that took over always,
 *                             the others if a key may have migrated or a transaction is in doubt
 *   diverged_servers_owner()  where the keys of a slot go
 *
 * A slot can have gone to another primary since the fork, through any of them. So the others' logs
 * are read from their beginning, and count only if they begin before the fork. They must also show
 * each owner of the slot (diverged_owners.h).
 *
 * Lifecycle: diverged_servers_open(), diverged_servers_close() whatever was answered. What goes
 * wrong is a sentence in the report of the plan. Blocks. One owner, one thread.
 */
#ifndef TARN_TOOLS_DIVERGED_SERVERS_H
#define TARN_TOOLS_DIVERGED_SERVERS_H

#include "tools/primaries.h"
#include "tools/primary_log.h"

struct diverged_server {
    struct server_address address;
    struct resp_client client; /* fd -1: not connected */
    struct primary_log log;
    bool is_lost;       /* it could not be reached, and is not tried again */
    bool has_log;       /* the log is open */
    bool is_successor;  /* it took over */
    bool is_whole;      /* the log has all that was ever written there */
    bool begins_late;   /* the log may lack some of what was written there since the fork */
    bool is_unreadable; /* reading its log has failed, and is not tried again */
    bool is_continuous; /* it has been the primary since before the fork, without a restart */
    struct diverged_source source;
    uint64_t log_first; /* positions, when it was asked last */
    uint64_t log_end;
    int64_t clock_offset_ms; /* how far its clock is ahead of this program's */
    int64_t log_ms;          /* of the log's first frame that was read, 0: none yet */
};

struct diverged_servers {
    struct resp_client_plan plan; /* of the server that the user named */
    struct lineage_part fork;
    struct diverged_changes *changes; /* what is seen is added to it */
    struct primaries *primaries;
    bool is_cluster;
    struct database_set sharded;
    struct diverged_server **found;
    size_t count;
    struct diverged_server *successor;
};

/* The caller has set plan, fork and changes, and all else to zero. */
bool diverged_servers_open(struct diverged_servers *servers);
void diverged_servers_close(struct diverged_servers *servers);

/* Asks this server anew which primary has which slots. */
bool diverged_servers_ask(struct diverged_servers *servers, struct diverged_server *server);
/* The server with that address, connected; NULL: it cannot be reached. */
struct diverged_server *diverged_servers_at(struct diverged_servers *servers,
                                            const struct server_address *address);
/* NULL: nobody serves the slot, or its primary cannot be reached. */
struct diverged_server *diverged_servers_owner(struct diverged_servers *servers, uint16_t slot);

/* Asks where the log of this primary begins and ends. */
bool diverged_servers_measure(const struct diverged_servers *servers,
                              struct diverged_server *server);
/* Reads what the successor has written by now. */
bool diverged_servers_look(struct diverged_servers *servers);
/* Reads the WALs that may have writes to the batch's keys, and holds the keys for which these are
 * incomplete. If both are NULL, does so for all keys and transactions. Returns false if the
 * successor's WAL cannot be read. */
bool diverged_servers_check(struct diverged_servers *servers, const struct diverged_server *target,
                            const struct diverged_batch *batch);

/* Replaces a connection that has failed, or has unread replies. */
void diverged_servers_reconnect(const struct diverged_servers *servers,
                                struct diverged_server *server);
/* Prints and clears the report, after an error that does not end the replay. */
void diverged_servers_print_report(const struct diverged_servers *servers);

#endif
