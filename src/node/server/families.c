#include "core/commands/families.h"
#include "core/search/commands/search_define.h"
#include "core/search/commands/search_read.h"
#include "node/cluster/cluster.h"
#include "node/cluster/sentinel.h"
#include "node/moves/migrate/migrate.h"
#include "node/replication/replicator.h"
#include "node/scripts/scripts.h"
#include "node/server/commands/server_commands.h"
#include "node/snapshot/saving.h"
#include "node/undo/undo.h"
#include "node/worker/connection/slow_log.h"
#include "node/worker/hot/hot_commands.h"
#include "node/worker/pubsub/monitor.h"
#include "node/worker/pubsub/pubsub.h"
#include "node/worker/request/session.h"
#include "node/worker/session/client_commands.h"
#include "node/worker/session/connection_commands.h"
#include "node/worker/session/wait_commands.h"

const struct command *const server_command_families[] = {
    DATA_COMMAND_FAMILIES, connection_commands, transaction_commands,   client_commands,
    pubsub_commands,       monitor_commands,    slow_log_commands,      config_commands,
    info_commands,         command_commands,    memory_commands,        latency_commands,
    admin_commands,        saving_commands,     debug_commands,         replica_commands,
    replconf_commands,     psync_commands,      wait_commands,          cluster_commands,
    function_commands,     failover_commands,   migrate_commands,       eval_commands,
    script_commands,       fcall_commands,      acl_commands,           hot_key_commands,
    undo_commands,         sentinel_commands,   search_define_commands, search_read_commands,
    search_info_commands,
};

const size_t server_command_families_count =
    sizeof(server_command_families) / sizeof(server_command_families[0]);
