#include "core/execute/needs.h"

unsigned needs_reach(const struct command *row) {
    if ((row->flags & (COMMAND_ALL_WORKERS | COMMAND_GATHERS | COMMAND_BY_CURSOR)) != 0) {
        return NEED_STOP;
    }
    const bool has_keys =
        (row->flags & COMMAND_BY_KEYS) != 0 || (row->rules & RULE_MOVES_KEYS) != 0;
    return row->session != NULL && !has_keys ? NEED_HOME : 0;
}

unsigned needs_of_row(const struct command *row) {
    const unsigned flags = row->flags;
    const bool only_reads =
        (flags & (COMMAND_READONLY | COMMAND_MAY_REPLICATE)) == COMMAND_READONLY;
    /* EXEC has COMMAND_LOADING only for the sake of its queue. */
    const bool runs_incomplete =
        (row->rules & RULE_WHILE_INCOMPLETE) != 0 ||
        ((flags & COMMAND_LOADING) != 0 && (row->rules & RULE_RUNS_QUEUE) == 0);
    const bool changes_functions =
        (row->categories & CATEGORY_SCRIPTING) != 0 && (flags & COMMAND_WRITE) != 0;
    const bool has_unnamed_keys =
        (row->rules & RULE_RUNS_SCRIPT) != 0 || row->reads_any_key != NULL;
    /* These replies need not wait for the whole WAL. A data command waits only for the changes of
     * its own slots, and PING or SELECT shows no data. */
    const bool has_own_wait =
        (flags & COMMAND_GATHERS) == 0 &&
        (row->session == NULL ||
         ((flags & (COMMAND_FAST | COMMAND_PUBSUB)) == COMMAND_FAST && !needs_quorum(row)));
    unsigned needs = needs_reach(row);
    needs |= (flags & COMMAND_ALLOW_BUSY) == 0 ? NEED_IDLE : 0;
    needs |= !runs_incomplete ? NEED_ALL_SLOTS : 0;
    needs |= needs_lease(row) ? NEED_LEASE : 0;
    needs |= needs_lease(row) && !only_reads ? NEED_STRICT_LEASE : 0;
    needs |= changes_functions ? NEED_FUNCTIONS : 0;
    needs |= has_unnamed_keys ? NEED_RUN_CHECKS : 0;
    needs |= needs_quorum(row) ? NEED_QUORUM : 0;
    needs |= !has_own_wait ? NEED_WHOLE_LOG : 0;
    return needs;
}

void needs_add_flags(struct needs *needs, const struct queued_command *command, unsigned flags) {
    const struct command *row = command->command->command;
    const unsigned access = needs_access(row, flags);
    needs->access |= access;
    needs->flags |= flags;
    needs->lacked_flags |= ~flags;
    for (uint32_t i = 0; (access & ACCESS_LOGS) != 0 && i < command->args_count; i++) {
        const size_t bytes = command->args[i].length + NEEDS_ARGUMENT_OVERHEAD_BYTES;
        const bool is_shared = i == 2 && command->blocks != NULL && command->blocks[i] != NULL &&
                               (row->rules & RULE_SHARES_VALUE) != 0;
        needs->log_bytes += bytes;
        needs->log_buffer_bytes += is_shared ? 0 : bytes;
    }
}

void needs_add(struct needs *needs, const struct queued_command *command) {
    const struct command *row = command->command->command;
    needs->any |= needs_of_row(row);
    needs->rules |= row->rules;
    needs->lacked_write_rules |= (row->flags & COMMAND_WRITE) != 0 ? ~row->rules : 0;
    needs->copied_bytes += queued_command_copied_bytes(command);
    if (row->find_flags == NULL) {
        needs_add_flags(needs, command, row->flags);
    } else {
        needs->lacks_script_flags = true;
    }
}

bool needs_data(const struct command *row) {
    const bool has_keys = row->keys[0].flags != 0 && (row->keys[0].flags & KEY_NOT_KEY) == 0;
    return row->session == NULL || has_keys || (row->flags & COMMAND_WRITE) != 0 ||
           (row->flags & (COMMAND_GATHERS | COMMAND_PUBSUB)) == COMMAND_GATHERS;
}

bool needs_whole_database(const struct command *row) {
    return row->keys[0].flags == 0 && row->databases.first == 0 &&
           (row->categories & CATEGORY_KEYSPACE) != 0 && (row->flags & COMMAND_BY_CURSOR) == 0 &&
           (row->flags & (COMMAND_READONLY | COMMAND_WRITE)) != 0;
}
