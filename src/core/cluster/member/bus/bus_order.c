#include "core/cluster/member/bus/bus_order.h"

#include "core/cluster/raft/fields.h"

/* A number that is further behind comes from a process that has restarted with new numbers. */
#define BEHIND_MAX (UINT64_C(1) << 32)

enum link_order { LINK_IS_UNNUMBERED, LINK_IS_CURRENT, LINK_IS_OVERTAKEN };

struct source {
    struct raft_id id;
    uint64_t newest; /* the highest number so far, on any route */
    enum link_order link;
};

void bus_order_free(struct bus_order *order) {
    buffer_free(&order->sources);
}

/* Returns the node's entry, or NULL. */
static struct source *find(const struct bus_order *order, const struct raft_id *id) {
    struct source *sources = (void *)order->sources.bytes;
    for (size_t i = 0; i < order->sources.length / sizeof(*sources); i++) {
        if (raft_id_equal(&sources[i].id, id)) {
            return &sources[i];
        }
    }
    return NULL;
}

/* Returns the node's entry. A new entry begins at this number. */
static struct source *find_or_add(struct bus_order *order, const struct raft_id *id,
                                  uint64_t number) {
    struct source *source = find(order, id);
    if (source != NULL) {
        return source;
    }
    if (order->sources.length == BUS_ORDER_SOURCES_MAX * sizeof(*source)) {
        buffer_clear(&order->sources);
    }
    source = (void *)buffer_reserve(&order->sources, sizeof(*source));
    *source = (struct source){.id = *id, .newest = number};
    buffer_commit(&order->sources, sizeof(*source));
    return source;
}

/* Makes the number the node's newest one. Returns false if a higher number has come before. */
static bool advance(struct source *source, uint64_t number) {
    if (number != source->newest && source->newest - number <= BEHIND_MAX) {
        return false;
    }
    source->newest = number;
    return true;
}

void bus_order_take_number(struct bus_order *order, const struct raft_id *source,
                           struct span body) {
    struct fields fields = {.rest = body};
    const uint64_t number = fields_take_u64(&fields);
    if (!fields.is_bad) {
        struct source *entry = find_or_add(order, source, number);
        entry->link = advance(entry, number) ? LINK_IS_CURRENT : LINK_IS_OVERTAKEN;
    }
}

bool bus_order_take_relayed(struct bus_order *order, const struct raft_id *source,
                            struct span body) {
    struct fields fields = {.rest = body};
    const uint64_t number = fields_take_u64(&fields);
    struct source *entry = find_or_add(order, source, number);
    order->has_relayed = true;
    if (!advance(entry, number)) {
        return false;
    }
    if (entry->link == LINK_IS_CURRENT) {
        entry->link = LINK_IS_OVERTAKEN;
    }
    return true;
}

bool bus_order_link_is_overtaken(const struct bus_order *order, const struct raft_id *source) {
    const struct source *entry = order->has_relayed ? find(order, source) : NULL;
    return entry != NULL && entry->link == LINK_IS_OVERTAKEN;
}

void bus_order_end_link(struct bus_order *order, const struct raft_id *source) {
    struct source *entry = find(order, source);
    if (entry != NULL) {
        entry->link = LINK_IS_UNNUMBERED;
    }
}
