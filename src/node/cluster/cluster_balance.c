#include "node/cluster/cluster_balance.h"

#include "base/memory.h"
#include "core/cluster/member/decisions/balance/member_balance.h"
#include "node/cluster/reply_fields.h"
#include "node/config/parts.h"
#include "node/worker/slots/slot_load.h"

/* The kernel takes about a microsecond to receive or send so many bytes. */
#define NETWORK_BYTES_PER_US 1024
/* The workers see a report at most so much later than the member. */
#define SHOW_PERIOD_MS 100

struct cluster_balance {
    struct cluster_seat *seat;
    struct visit visit;
    struct balance_figure *figures; /* NULL: no stop is asked for. The visit fills them ... */
    size_t figure_count;
    atomic_bool is_measured; /* ... and then sets this */
    uint64_t shown_ms;
    struct buffer report; /* with the seat's mutex */
};

/* ---- measuring ---- */

/* Under a stop. */
static void measure_run(void *context) {
    struct cluster_balance *balance = context;
    struct cluster_seat *seat = balance->seat;
    const struct node *node = &seat->server->node;
    const struct map *map = seat->face.map;
    uint16_t shard = map->nodes[seat->face.myself].shard;
    balance->figure_count = 0;
    for (uint16_t slot = 0; slot < SLOTS; slot++) {
        if (map->slots[slot].owner == shard) {
            struct slot_load load = slot_load_read(node, slot);
            uint64_t network_us = (load.read_bytes + load.written_bytes) / NETWORK_BYTES_PER_US;
            balance->figures[balance->figure_count++] = (struct balance_figure){
                .slot = slot,
                .bytes = keyspace_owned_bytes(node->keyspace, slot),
                .operations = load.operations,
                .cpu_us = load.cpu_us + network_us,
            };
        }
    }
    atomic_store(&balance->is_measured, true);
    loop_wake(seat->loop);
}

void cluster_balance_measure(struct cluster_balance *balance) {
    if (balance->figures == NULL) {
        balance->figures = memory_alloc(SLOTS * sizeof(*balance->figures));
        stop_post(&balance->seat->server->node, &balance->visit);
    }
}

static void show_report(struct cluster_balance *balance, struct span report) {
    mutex_lock(&balance->seat->mutex);
    buffer_free(&balance->report);
    buffer_append_span(&balance->report, report);
    mutex_unlock(&balance->seat->mutex);
}

void cluster_balance_step(struct cluster_balance *balance, struct member *member, uint64_t now_ms) {
    if (atomic_exchange(&balance->is_measured, false)) {
        member_figures_tell(member, balance->figures, balance->figure_count, now_ms);
        memory_free(balance->figures);
        balance->figures = NULL;
    }
    if (now_ms - balance->shown_ms >= SHOW_PERIOD_MS) {
        balance->shown_ms = now_ms;
        show_report(balance, member_balance_report(member));
    }
}

/* ---- lifecycle ---- */

struct cluster_balance *cluster_balance_new(struct cluster_seat *seat) {
    struct cluster_balance *balance = memory_alloc_zeroed(sizeof(*balance));
    balance->seat = seat;
    balance->visit = (struct visit){.run = measure_run, .context = balance};
    return balance;
}

void cluster_balance_free(struct cluster_balance *balance) {
    memory_free(balance->figures);
    buffer_free(&balance->report);
    memory_free(balance);
}

/* ---- CLUSTER REBALANCE ---- */

static const char *const mode_names[BALANCE_MODES] = {
    [BALANCE_OFF] = "off",
    [BALANCE_SUGGEST] = "suggest",
    [BALANCE_AUTO] = "auto",
};

static const char *const state_names[BALANCE_STATES] = {
    [BALANCE_IS_OFF] = "off",
    [BALANCE_IS_WAITING] = "waiting",
    [BALANCE_IS_EVEN] = "even",
    [BALANCE_IS_UNEVEN] = "uneven",
    [BALANCE_IS_SUGGESTED] = "suggested",
    [BALANCE_IS_MOVING] = "moving",
};

/* The ranges are pairs of numbers, as in CLUSTER SHARDS, and as the commands that move slots take
 * them. */
static void reply_move(struct reply *reply, const struct balance_report_move *move) {
    char id[MAP_ID_TEXT_BYTES];
    reply_map(reply, 4);
    reply_text_field(reply, "source", map_id_format(id, move->source.bytes));
    reply_text_field(reply, "target", map_id_format(id, move->target.bytes));
    reply_number_field(reply, "bytes", move->bytes);
    reply_bulk_string(reply, "slots");
    reply_array(reply, move->ranges.length / sizeof(uint16_t));
    for (size_t i = 0; i < move->ranges.length; i += sizeof(uint16_t)) {
        reply_integer(reply, bytes_load_u16(move->ranges.bytes + i));
    }
}

static void reply_report(struct reply *reply, struct balance_report *report, const char *leader) {
    reply_map(reply, 7);
    reply_text_field(reply, "mode", mode_names[report->mode]);
    reply_text_field(reply, "leader", leader);
    reply_text_field(reply, "state", state_names[report->state]);
    reply_text_field(reply, "message", report->sentence);
    reply_number_field(reply, "planned-slots", report->slots);
    reply_number_field(reply, "planned-bytes", report->bytes);
    reply_bulk_string(reply, "moves");
    struct reply_mark mark = reply_mark_here(reply);
    size_t count = 0;
    for (struct balance_report_move move; balance_report_take_move(&report->moves, &move);) {
        reply_move(reply, &move);
        count++;
    }
    reply_array_at(reply, mark, count);
}

void cluster_balance_reply(struct cluster_balance *balance, struct reply *reply) {
    struct cluster_seat *seat = balance->seat;
    struct balance_report report;
    mutex_lock(&seat->mutex);
    if (!balance_report_read(buffer_span(&balance->report), &report)) {
        report =
            (struct balance_report){.sentence = "No balancer status was received from the cluster "
                                                "leader. Set cluster-rebalance on all nodes"};
    }
    reply_report(reply, &report, seat->figures.leader);
    mutex_unlock(&seat->mutex);
}
