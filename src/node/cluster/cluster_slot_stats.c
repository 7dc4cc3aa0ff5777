#include "node/cluster/cluster_slot_stats.h"

#include "base/memory.h"
#include "base/numbers.h"
#include "node/config/parts.h"
#include "node/worker/slots/slot_load.h"

#include <stdlib.h>

/* In the order of a reply. */
enum metric {
    METRIC_KEYS,
    METRIC_MEMORY,
    METRIC_CPU,
    METRIC_READ,
    METRIC_WRITTEN,
    METRICS,
};

static const char *const metric_names[METRICS] = {
    [METRIC_KEYS] = "key-count",
    [METRIC_MEMORY] = "memory-bytes",
    [METRIC_CPU] = "cpu-usec",
    [METRIC_READ] = "network-bytes-in",
    [METRIC_WRITTEN] = "network-bytes-out",
};

struct row {
    uint16_t slot;
    uint64_t metrics[METRICS];
    uint64_t rank; /* with ORDERBY: the lowest comes first */
};

struct figures {
    uint32_t count;
    struct row rows[SLOTS];
};

static void row_read(struct row *row, const struct server *server, uint16_t slot) {
    const struct keyspace *keyspace = server->node.keyspace;
    const uint64_t whole_keys = slot == SLOT_ANCHOR ? keyspace_whole_keys(keyspace) : 0;
    struct slot_load load = slot_load_read(&server->node, slot);
    *row = (struct row){
        .slot = slot,
        .metrics = {[METRIC_KEYS] = cluster_slot_keys(server, slot) + whole_keys,
                    [METRIC_MEMORY] = keyspace_owned_bytes(keyspace, slot),
                    [METRIC_CPU] = load.cpu_us,
                    [METRIC_READ] = load.read_bytes,
                    [METRIC_WRITTEN] = load.written_bytes},
    };
}

static void collect(struct figures *figures, const struct cluster_seat *seat, uint16_t first,
                    uint16_t last) {
    const struct map *map = seat->face.map;
    uint16_t shard = map->nodes[seat->face.myself].shard;
    for (uint32_t slot = first; slot <= last; slot++) {
        if (map->slots[slot].owner == shard) {
            row_read(&figures->rows[figures->count++], seat->server, (uint16_t)slot);
        }
    }
}

static void reply_figures(struct session *session, const struct figures *figures, uint32_t limit) {
    uint32_t count = figures->count < limit ? figures->count : limit;
    reply_array(session->reply, count);
    for (uint32_t i = 0; i < count; i++) {
        const struct row *row = &figures->rows[i];
        reply_array(session->reply, 2);
        reply_integer(session->reply, row->slot);
        reply_map(session->reply, METRICS);
        for (uint32_t metric = 0; metric < METRICS; metric++) {
            reply_bulk_string(session->reply, metric_names[metric]);
            reply_integer(session->reply, (int64_t)row->metrics[metric]);
        }
    }
}

/* ---- SLOTSRANGE ---- */

static bool parse_slot(struct session *session, uint32_t i, uint16_t *slot) {
    int64_t number;
    if (!number_parse(session->args[i], &number) || number < 0 || number >= SLOTS) {
        reply_error(session->reply, "ERR Invalid or out of range slot");
        return false;
    }
    *slot = (uint16_t)number;
    return true;
}

static void reply_range(struct session *session, const struct cluster_seat *seat,
                        struct figures *figures) {
    uint16_t first;
    uint16_t last;
    if (!parse_slot(session, 3, &first) || !parse_slot(session, 4, &last)) {
        return;
    }
    if (first > last) {
        reply_error_format(session->reply,
                           "ERR Start slot number %u is greater than end slot number %u", first,
                           last);
        return;
    }
    collect(figures, seat, first, last);
    reply_figures(session, figures, SLOTS);
}

/* ---- ORDERBY ---- */

struct order {
    enum metric metric;
    int64_t limit;
    bool is_descending;
};

/* Slots with the same number ascend either way. */
static int compare_rows(const void *a, const void *b) {
    const struct row *one = a;
    const struct row *other = b;
    if (one->rank != other->rank) {
        return one->rank < other->rank ? -1 : 1;
    }
    return (int)one->slot - (int)other->slot;
}

static void sort(struct figures *figures, const struct order *order) {
    for (uint32_t i = 0; i < figures->count; i++) {
        uint64_t number = figures->rows[i].metrics[order->metric];
        figures->rows[i].rank = order->is_descending ? UINT64_MAX - number : number;
    }
    qsort(figures->rows, figures->count, sizeof(figures->rows[0]), compare_rows);
}

static bool parse_metric(struct session *session, struct order *order) {
    for (uint32_t metric = 0; metric < METRICS; metric++) {
        if (span_is(session->args[3], metric_names[metric])) {
            order->metric = (enum metric)metric;
            return true;
        }
    }
    reply_error(session->reply, "ERR Unrecognized sort metric for ORDERBY.");
    return false;
}

/* False: the reply says why not. */
static bool parse_order(struct session *session, struct order *order) {
    uint32_t limits = 0;
    uint32_t directions = 0;
    *order = (struct order){.limit = SLOTS, .is_descending = true};
    if (!parse_metric(session, order)) {
        return false;
    }
    for (uint32_t i = 4; i < session->args_count; i++) {
        bool is_ascending = span_is(session->args[i], "asc");
        if (i + 1 < session->args_count && span_is(session->args[i], "limit")) {
            if (!number_parse(session->args[++i], &order->limit) || order->limit < 1 ||
                order->limit > SLOTS) {
                reply_error(session->reply, "ERR Limit has to lie in between 1 and 16384 (maximum "
                                            "number of slots).");
                return false;
            }
            limits++;
        } else if (is_ascending || span_is(session->args[i], "desc")) {
            order->is_descending = !is_ascending;
            directions++;
        } else {
            session_reply_syntax_error(session);
            return false;
        }
        if (limits > 1 || directions > 1) {
            reply_error(session->reply, "ERR Multiple filters of the same type are disallowed.");
            return false;
        }
    }
    return true;
}

static void reply_ordered(struct session *session, const struct cluster_seat *seat,
                          struct figures *figures) {
    struct order order;
    if (!parse_order(session, &order)) {
        return;
    }
    collect(figures, seat, 0, SLOTS - 1);
    sort(figures, &order);
    reply_figures(session, figures, (uint32_t)order.limit);
}

void cluster_slot_stats_reply(struct session *session, const struct cluster_seat *seat) {
    ASSERT(node_is_stopped(session_node(session)));
    struct figures *figures = memory_alloc(sizeof(*figures));
    figures->count = 0;
    if (session->args_count == 5 && span_is(session->args[2], "slotsrange")) {
        reply_range(session, seat, figures);
    } else if (span_is(session->args[2], "orderby")) {
        reply_ordered(session, seat, figures);
    } else {
        session_reply_usage_error(session);
    }
    memory_free(figures);
}
