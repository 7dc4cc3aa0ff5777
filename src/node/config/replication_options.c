/* The options of replication: a part of struct server_options, as options.c. */
#include "node/config/options.h"

#include "base/io/network.h"

#include <stddef.h>

/* "no one" is how Redis spells the default. */
static bool settle_replicaof(const struct option *row, void *place, struct buffer *error) {
    struct option_list *words = place;
    if (words->count == 2 && span_is(span_of_string(words->items[0]), "no") &&
        span_is(span_of_string(words->items[1]), "one")) {
        option_clear(row, place);
    } else if (words->count != 0 && words->count != 2) {
        buffer_append_string(error, "wrong number of arguments");
        return false;
    } else if (words->count == 2 && strlen(words->items[0]) >= NETWORK_HOST_BYTES) {
        buffer_append_string(error, "the host name is too long");
        return false;
    }
    return true;
}

static const struct option rows[] = {
    {.name = NULL, .help = "Replication on a replica"},
    {
        .name = "replicaof",
        .alias = "slaveof",
        .type = OPTION_LIST,
        .flags = OPTION_IMMUTABLE | OPTION_MULTI,
        .offset = offsetof(struct server_options, replicaof),
        .settle = settle_replicaof,
        .nothing = "no one",
        .default_text = "",
        .help = "Host and port of the primary to replicate. An empty value or \"no one\" makes the "
                "server a primary. Use the REPLICAOF command to change it at run time.",
    },
    {
        .name = "masterauth",
        .alias = "primaryauth",
        .type = OPTION_STRING,
        .flags = OPTION_SENSITIVE | OPTION_CREDENTIAL,
        .offset = offsetof(struct server_options, masterauth),
        .default_text = "",
        .help = "Password that this replica uses to authenticate with its primary.",
    },
    {
        .name = "masteruser",
        .alias = "primaryuser",
        .type = OPTION_STRING,
        .flags = OPTION_SENSITIVE | OPTION_CREDENTIAL,
        .offset = offsetof(struct server_options, masteruser),
        .default_text = "",
        .help = "ACL user that this replica uses to authenticate with its primary. If it is empty, "
                "the default user is used.",
    },
    {
        .name = "bind-source-addr",
        .type = OPTION_STRING,
        .offset = offsetof(struct server_options, bind_source_addr),
        .default_text = "",
        .help = "Source address for outgoing connections to other servers. If it is empty, the "
                "operating system chooses one.",
    },
    {
        .name = "replica-priority",
        .alias = "slave-priority",
        .type = OPTION_INTEGER,
        .offset = offsetof(struct server_options, replica_priority),
        .min = 0,
        .max = INT32_MAX,
        .default_text = "100",
        .help = "Priority of this replica for promotion by Redis Sentinel. Lower values are "
                "preferred, and 0 prevents promotion.",
    },
    {
        .name = "replica-announced",
        .type = OPTION_BOOL,
        .offset = offsetof(struct server_options, replica_announced),
        .default_text = "yes",
        .help = "Allows Redis Sentinel to report this replica to clients.",
    },
    {
        .name = "replica-announce-ip",
        .alias = "slave-announce-ip",
        .type = OPTION_STRING,
        .offset = offsetof(struct server_options, replica_announce_ip),
        .default_text = "",
        .help = "Address that this replica advertises to its primary. If it is empty, the source "
                "address of the connection is used, or one from bind if the replica does not "
                "listen there.",
    },
    {
        .name = "replica-announce-port",
        .alias = "slave-announce-port",
        .type = OPTION_INTEGER,
        .offset = offsetof(struct server_options, replica_announce_port),
        .min = 0,
        .max = 65535,
        .default_text = "0",
        .help =
            "Port that this replica advertises to its primary. 0 advertises the listening port.",
    },
    {
        .name = "divergence-size-max",
        .type = OPTION_MEMORY,
        .offset = offsetof(struct server_options, divergence_size_max),
        .min = 0,
        .max = INT64_MAX,
        .settle = option_settle_disk_limit,
        .default_text = "1gb",
        .help = "Maximum total size of divergence files, which preserve writes that this node had "
                "but its new primary never received. The oldest files are deleted when the limit "
                "is exceeded. 0 means no limit.",
    },
};

const struct option_table replication_option_table = {
    .rows = rows,
    .count = sizeof(rows) / sizeof(rows[0]),
};
