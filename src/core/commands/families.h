/* The families of data commands. A new family has its line here, and nowhere else.
 */
#ifndef TARN_COMMANDS_FAMILIES_H
#define TARN_COMMANDS_FAMILIES_H

#include "core/commands/bitmap/bitmap.h"
#include "core/commands/bloom/bloom.h"
#include "core/commands/geo/geo.h"
#include "core/commands/hash/hash.h"
#include "core/commands/hyperloglog/hyperloglog.h"
#include "core/commands/json/json.h"
#include "core/commands/keyspace/dump.h"
#include "core/commands/keyspace/expire.h"
#include "core/commands/keyspace/generic.h"
#include "core/commands/keyspace/keyspace_commands.h"
#include "core/commands/keyspace/keyspace_scan.h"
#include "core/commands/list/list.h"
#include "core/commands/set/set.h"
#include "core/commands/sort/sort.h"
#include "core/commands/sorted_set/sorted.h"
#include "core/commands/stream/stream.h"
#include "core/commands/string/string.h"

#include <stddef.h>

#define DATA_COMMAND_FAMILIES                                                                      \
    string_commands, string_part_commands, string_number_commands, string_bounds_commands,         \
        string_compare_commands, string_lcs_commands, bitmap_commands, bitfield_commands,          \
        hash_commands, hash_walk_commands, hash_random_commands, hash_expiry_commands,             \
        hash_timed_commands, generic_commands, object_commands, expire_commands, dump_commands,    \
        keyspace_commands, keyspace_scan_commands, sorted_commands, sorted_range_commands,         \
        sorted_walk_commands, sorted_pop_commands, sorted_algebra_commands, set_commands,          \
        set_algebra_commands, sort_commands, list_commands, list_search_commands,                  \
        list_pop_commands, list_move_commands, stream_commands, stream_delete_commands,            \
        stream_range_commands, stream_read_commands, stream_group_commands, stream_claim_commands, \
        stream_info_commands, stream_idempotence_commands, stream_release_commands,                \
        hyperloglog_commands, hyperloglog_debug_commands, geo_commands, geo_search_commands,       \
        json_get_commands, json_inspect_commands, json_set_commands, json_scalar_commands,         \
        json_array_commands, bloom_commands, bloom_info_commands, bloom_transfer_commands

extern const struct command *const data_command_families[];
extern const size_t data_command_families_count;

#endif
