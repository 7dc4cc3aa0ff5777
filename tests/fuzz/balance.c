/* The balancer's messages: a report that is read is written again as the same bytes, and any
 * figures that are read lead to a report that can be read.
 *
 * The input: kind 1 (0: a report, 1: figures), bytes. */
#include "core/cluster/member/decisions/balance/balancer.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

#define OWNED_SLOTS 32

static void check_report(struct span bytes) {
    struct balance_report report;
    if (balance_report_read(bytes, &report)) {
        struct buffer again = BUFFER_EMPTY;
        balance_report_write(&report, &again);
        ASSERT(span_equal(bytes, buffer_span(&again)));
        buffer_free(&again);
    }
}

/* Two primaries, each with half of the first slots. */
static struct map *two_shards(void) {
    static const unsigned char group[MAP_ID_BYTES] = {1};
    struct buffer entry = BUFFER_EMPTY;
    for (unsigned char node = 1; node <= 2; node++) {
        struct map_change change = {.kind = MAP_NODE_ADD, .node = {node}, .peer = {node}};
        map_change_write(&change, &entry);
        change.kind = MAP_SLOTS_ADD;
        for (uint16_t slot = (uint16_t)(node - 1); slot < OWNED_SLOTS; slot += 2) {
            slot_set_add(&change.slots, slot);
        }
        map_change_write(&change, &entry);
    }
    struct buffer error = BUFFER_EMPTY;
    struct map *empty = map_new(group);
    struct map *map = map_change_apply(empty, 1, buffer_span(&entry), &error);
    ASSERT(map != NULL);
    map_return(empty);
    buffer_free(&entry);
    return map;
}

/* The second primary sends the figures. The first one has no data. */
static void check_figures(struct span bytes) {
    struct balance_figures told;
    if (!balance_figures_read(bytes, &told)) {
        return;
    }
    struct map *map = two_shards();
    struct balancer *balancer = balancer_new(&(struct balance_settings){
        .mode = BALANCE_SUGGEST, .threshold_percent = 10, .moves_max = 1});
    for (int period = 0; period < BALANCER_UNEVEN_PERIODS; period++) {
        struct balance_figures figures = told;
        balancer_take_figures(balancer, map, 0, &(struct balance_figures){.weight = 100});
        balancer_take_figures(balancer, map, 1, &figures);
        static const struct capacity unknown[MAP_NODES_MAX];
        balancer_look(balancer, map, unknown);
    }
    struct buffer out = BUFFER_EMPTY;
    struct balance_report report;
    balancer_report(balancer, map, &out);
    ASSERT(balance_report_read(buffer_span(&out), &report));
    ASSERT(report.slots <= OWNED_SLOTS);
    buffer_free(&out);
    balancer_free(balancer);
    map_return(map);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    if (length > 0) {
        (bytes[0] % 2 == 0 ? check_report : check_figures)(span_of(bytes + 1, length - 1));
    }
    return 0;
}
