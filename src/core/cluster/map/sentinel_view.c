#include "core/cluster/map/sentinel_view.h"

#include "base/protocol/info_fields.h"
#include "core/cluster/map/map_sites.h"
#include "core/store/slot.h"

#include <stdio.h>

#define ADDRESS_BYTES (MAP_NAME_BYTES + sizeof("[]:65535"))
/* What a Sentinel tells by default. Nothing depends on these numbers here. */
#define FAILOVER_TIMEOUT_MS 180000
#define REPLICA_PRIORITY 100

/* ---- who is named, and where ---- */

/* Returns the port of the kind that the client speaks, or else the other one. */
static uint16_t choose_port(const struct sentinel_view *view, uint16_t plain, uint16_t tls) {
    return (view->cluster.is_tls && tls != 0) || plain == 0 ? tls : plain;
}

uint16_t sentinel_view_port(const struct sentinel_view *view, uint16_t node,
                            enum sentinel_role role) {
    const struct map_ports *ports =
        node == view->cluster.myself ? &view->own_ports : &view->cluster.map->nodes[node].ports;
    switch (role) {
    case SENTINEL_PRIMARY:
        return choose_port(view, ports->standalone, ports->standalone_tls);
    case SENTINEL_REPLICA:
        return choose_port(view, ports->replica, ports->replica_tls);
    default:
        return choose_port(view, ports->sentinel, ports->sentinel_tls);
    }
}

uint16_t sentinel_view_copy_port(const struct sentinel_view *view, uint16_t node) {
    const uint16_t port = sentinel_view_port(view, node, SENTINEL_REPLICA);
    return port != 0 ? port : sentinel_view_port(view, node, SENTINEL_PRIMARY);
}

const char *sentinel_view_host(const struct sentinel_view *view, uint16_t node) {
    const struct map_facts *facts = &view->cluster.map->nodes[node].facts;
    if (view->cluster.endpoint == MAP_ENDPOINT_HOSTNAME && facts->hostname[0] != '\0') {
        return facts->hostname;
    }
    const char *host = map_facts_host(facts);
    return host[0] == '\0' && node == view->cluster.myself ? view->own_host : host;
}

uint16_t sentinel_view_named(const struct sentinel_view *view) {
    const struct map *map = view->cluster.map;
    const uint16_t primary = map_slot_owner(map, SLOT_ANCHOR);
    if (primary == MAP_NOBODY || sentinel_view_port(view, primary, SENTINEL_PRIMARY) != 0) {
        return primary;
    }
    for (uint16_t node = 0; node < map->nodes_count; node++) {
        if (!map->nodes[node].has_failed &&
            (map_same_site(map, node, primary) || map_same_site(map, node, view->cluster.myself)) &&
            sentinel_view_port(view, node, SENTINEL_PRIMARY) != 0) {
            return node;
        }
    }
    return MAP_NOBODY;
}

bool sentinel_view_has_anchor(const struct sentinel_view *view, uint16_t node) {
    const struct map *map = view->cluster.map;
    return map->nodes[node].shard == map->slots[SLOT_ANCHOR].owner;
}

bool sentinel_view_is_down(const struct sentinel_view *view, uint16_t node) {
    return view->cluster.map->nodes[node].has_failed ||
           (node != view->cluster.myself && view->cluster.peers[node].is_suspected);
}

bool sentinel_view_lists(const struct sentinel_view *view, uint16_t node, enum sentinel_role role) {
    if (sentinel_view_port(view, node, role) == 0) {
        return false;
    }
    switch (role) {
    case SENTINEL_PRIMARY:
        return node == sentinel_view_named(view);
    case SENTINEL_REPLICA:
        return sentinel_view_has_anchor(view, node) && node != sentinel_view_named(view) &&
               map_same_site(view->cluster.map, view->cluster.myself, node);
    default:
        return node != view->cluster.myself;
    }
}

uint32_t sentinel_view_count(const struct sentinel_view *view, enum sentinel_role role) {
    uint32_t count = 0;
    for (uint16_t node = 0; node < view->cluster.map->nodes_count; node++) {
        count += sentinel_view_lists(view, node, role);
    }
    return count;
}

/* ---- records ---- */

/* The fields of one node, while they are written. */
struct record {
    const struct sentinel_view *view;
    uint16_t node;
    enum sentinel_role role;
    struct reply *reply;
    size_t fields_count;
};

/* Adds a field. Sentinel gives every value as a bulk string. */
static void put_text(struct record *record, const char *name, const char *value) {
    reply_bulk_string(record->reply, name);
    reply_bulk_string(record->reply, value);
    record->fields_count++;
}

/* Adds a field whose value is a number. */
static void put_number(struct record *record, const char *name, uint64_t value) {
    reply_bulk_string(record->reply, name);
    reply_bulk_integer(record->reply, (int64_t)value);
    record->fields_count++;
}

/* Returns the milliseconds since this node has heard the record's node. */
static uint64_t silence_ms(const struct record *record) {
    const int64_t heard_ms = record->view->cluster.peers[record->node].pong_received_ms;
    const int64_t now_ms = record->view->now_ms;
    return heard_ms == 0 || heard_ms > now_ms ? 0 : (uint64_t)(now_ms - heard_ms);
}

/* Writes "host:port", with brackets around an IPv6 address. */
static void format_address(char text[ADDRESS_BYTES], const char *host, uint16_t port) {
    snprintf(text, ADDRESS_BYTES, strchr(host, ':') != NULL ? "[%s]:%u" : "%s:%u", host, port);
}

/* Adds the first five fields. Some clients read these by their position. */
static void put_identity(struct record *record, bool is_down, bool is_agreed_down) {
    static const char *const role_words[] = {"master", "slave", "sentinel"};
    const struct sentinel_view *view = record->view;
    const char *host = sentinel_view_host(view, record->node);
    const uint16_t port = sentinel_view_port(view, record->node, record->role);
    char id[MAP_ID_TEXT_BYTES];
    char address[ADDRESS_BYTES];
    char flags[sizeof("s_down,o_down,sentinel,disconnected")];
    map_id_format(id, view->cluster.map->nodes[record->node].id);
    format_address(address, host, port);
    snprintf(flags, sizeof(flags), "%s%s%s%s", is_down ? "s_down," : "",
             is_agreed_down ? "o_down," : "", role_words[record->role],
             is_down ? ",disconnected" : "");
    const char *const names[] = {view->name, address, id};
    put_text(record, "name", names[record->role]);
    put_text(record, "ip", host);
    put_number(record, "port", port);
    put_text(record, "runid", id);
    put_text(record, "flags", flags);
}

/* Adds the fields that all three kinds of record have. */
static void put_common(struct record *record) {
    const struct sentinel_view *view = record->view;
    const bool is_primary = record->role == SENTINEL_PRIMARY;
    const bool is_down =
        sentinel_view_is_down(view, record->node) || (is_primary && view->is_cut_off);
    const bool is_agreed_down = is_primary && view->cluster.map->nodes[record->node].has_failed;
    put_identity(record, is_down, is_agreed_down);
    put_number(record, "link-pending-commands", 0);
    put_number(record, "link-refcount", 1);
    put_number(record, "last-ping-sent", 0);
    put_number(record, "last-ok-ping-reply", silence_ms(record));
    put_number(record, "last-ping-reply", silence_ms(record));
    if (is_down) {
        put_number(record, "s-down-time", silence_ms(record));
    }
    if (is_agreed_down) {
        put_number(record, "o-down-time", silence_ms(record));
    }
    put_number(record, "down-after-milliseconds", view->down_after_ms);
    if (record->role != SENTINEL_WATCHER) {
        put_number(record, "info-refresh", silence_ms(record));
        put_text(record, "role-reported", is_primary ? "master" : "slave");
        put_number(record, "role-reported-time", silence_ms(record));
    }
}

/* Adds the fields that only the primary has. */
static void put_primary(struct record *record) {
    const struct sentinel_view *view = record->view;
    const struct map *map = view->cluster.map;
    put_number(record, "config-epoch", map->shards[map->slots[SLOT_ANCHOR].owner].config_epoch);
    put_number(record, "num-slaves", sentinel_view_count(view, SENTINEL_REPLICA));
    put_number(record, "num-other-sentinels", sentinel_view_count(view, SENTINEL_WATCHER));
    put_number(record, "quorum", view->quorum);
    put_number(record, "failover-timeout", FAILOVER_TIMEOUT_MS);
    put_number(record, "parallel-syncs", 1);
}

/* Adds the fields that only a replica has. A replica's port forwards its requests, so its link
 * counts as up whenever the node is up. */
static void put_replica(struct record *record) {
    const struct sentinel_view *view = record->view;
    const uint16_t named = sentinel_view_named(view);
    const bool is_down = sentinel_view_is_down(view, record->node);
    const bool may_succeed = !view->cluster.map->nodes[record->node].no_failover;
    put_number(record, "master-link-down-time", is_down ? silence_ms(record) : 0);
    put_text(record, "master-link-status", is_down ? "err" : "ok");
    put_text(record, "master-host", named == MAP_NOBODY ? "?" : sentinel_view_host(view, named));
    put_number(record, "master-port",
               named == MAP_NOBODY ? 0 : sentinel_view_port(view, named, SENTINEL_PRIMARY));
    put_number(record, "slave-priority", may_succeed ? REPLICA_PRIORITY : 0);
    put_number(record, "slave-repl-offset", view->cluster.peers[record->node].replication_offset);
    put_number(record, "replica-announced", 1);
}

/* Adds the fields that only another Sentinel has. */
static void put_watcher(struct record *record) {
    put_number(record, "last-hello-message", silence_ms(record));
    put_text(record, "voted-leader", "?");
    put_number(record, "voted-leader-epoch", 0);
}

void sentinel_view_record(const struct sentinel_view *view, uint16_t node, enum sentinel_role role,
                          struct reply *reply) {
    static void (*const put_rest[])(struct record *) = {put_primary, put_replica, put_watcher};
    struct record record = {.view = view, .node = node, .role = role, .reply = reply};
    const struct reply_mark mark = reply_mark_here(reply);
    put_common(&record);
    put_rest[role](&record);
    reply_map_at(reply, mark, record.fields_count);
}

void sentinel_view_records(const struct sentinel_view *view, enum sentinel_role role,
                           struct reply *reply) {
    reply_array(reply, sentinel_view_count(view, role));
    for (uint16_t node = 0; node < view->cluster.map->nodes_count; node++) {
        if (sentinel_view_lists(view, node, role)) {
            sentinel_view_record(view, node, role, reply);
        }
    }
}

/* ---- INFO ---- */

void sentinel_view_info(const struct sentinel_view *view, struct buffer *info) {
    const uint16_t named = sentinel_view_named(view);
    info_unsigned(info, "sentinel_masters", named != MAP_NOBODY);
    info_text(info, "sentinel_tilt", "0");
    info_text(info, "sentinel_tilt_since_seconds", "-1");
    info_text(info, "sentinel_total_tilt", "0");
    info_text(info, "sentinel_running_scripts", "0");
    info_text(info, "sentinel_scripts_queue_length", "0");
    info_text(info, "sentinel_simulate_failure_flags", "0");
    if (named == MAP_NOBODY) {
        return;
    }
    const bool is_down = view->is_cut_off || sentinel_view_is_down(view, named);
    const char *status = is_down ? "sdown" : "ok";
    buffer_format(info, "master0:name=%s,status=%s,address=%s:%u,slaves=%u,sentinels=%u\r\n",
                  view->name, view->cluster.map->nodes[named].has_failed ? "odown" : status,
                  sentinel_view_host(view, named),
                  sentinel_view_port(view, named, SENTINEL_PRIMARY),
                  sentinel_view_count(view, SENTINEL_REPLICA),
                  sentinel_view_count(view, SENTINEL_WATCHER) + 1);
}
