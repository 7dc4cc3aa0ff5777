/* Command reach: which nodes a command without keys needs at the standalone port. A table lists
 * the commands that need more than the front. destination.c applies the reach to the map.
 *
 * Thread: any. Nothing is changed.
 */
#ifndef TARN_FORWARDING_COMMAND_REACH_H
#define TARN_FORWARDING_COMMAND_REACH_H

#include "core/execute/queued_command.h"

struct cluster;
struct fanout_kind;

enum reach {
    REACH_OWN,       /* the front, or the shard that the command's row names */
    REACH_DATABASE,  /* each shard that has keys of the selected database */
    REACH_ALL_DATA,  /* each shard with slots */
    REACH_PRIMARIES, /* each primary, also one without slots */
    REACH_NODES,     /* each node */
    REACH_KEYSPACE,  /* the front, and each other node that is the primary of slots */
    REACH_SAVES,     /* the front, and each other node that is a primary */
    REACH_ANCHOR,    /* the primary that runs REACH_PRIMARIES first */
    REACH_KEYS,      /* the shard of the keys behind the subcommand of DEBUG */
    REACH_WRITTEN,   /* each shard that the client has written */
};

struct command_reach {
    const char *name;       /* as command_entry.full_name */
    const char *subcommand; /* of DEBUG, whose subcommands have no rows; else NULL */
    /* What asks the nodes if there are several. NULL: the command is refused then. */
    const struct fanout_kind *fanout;
    /* Whether the row holds for these arguments. NULL: always. */
    bool (*applies)(const struct queued_command *command);
    enum reach reach;
    bool is_queued_anywhere; /* inside MULTI, the one node that runs EXEC is enough */
};

/* The command's row of the table. A command without one gets a row with REACH_OWN. */
const struct command_reach *command_reach_of(const struct cluster *cluster,
                                             const struct queued_command *command);
/* The fanout that runs the command outside MULTI in place of its row, or NULL. Some apply only with
 * cluster-standalone-scope cluster. Only the entry node may use the result. */
const struct fanout_kind *command_reach_extension(const struct queued_command *command,
                                                  bool has_cluster_scope);
/* Whether the reply to INFO will have the named section. */
bool command_reach_shows_section(const struct queued_command *command, const char *section,
                                 bool is_default);

/* Whether the command is a CONFIG SET that names requirepass. */
bool command_reach_sets_password(const struct queued_command *command);
/* Whether the command commits overrides at the standalone port, given cluster-shared-config. */
bool command_reach_commits(const struct cluster *cluster, const struct queued_command *command);
/* Whether such a command needs only the entry node, because it sets no credentials as well. */
bool command_reach_only_commits(const struct cluster *cluster,
                                const struct queued_command *command);
/* Whether the command is a CLIENT KILL or UNBLOCK that can match at most one client. */
bool command_reach_names_one_client(const struct queued_command *command);
/* Whether the command is CLIENT PAUSE, UNPAUSE, or a KILL that can match several clients. Its reply
 * would not reveal that it has run on only one node. */
bool command_reach_controls_clients(const struct queued_command *command);
/* Whether the command manages users, passwords or clients. Even a home client then waits for the
 * standby nodes. */
bool command_reach_concerns_access(const struct cluster *cluster,
                                   const struct queued_command *command);

#endif
