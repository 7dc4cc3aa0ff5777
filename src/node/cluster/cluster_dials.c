#include "node/cluster/cluster_dials.h"

#include "base/memory.h"

#include <arpa/inet.h>
#include <stdio.h>

/* How often a lookup under way is asked for its result. */
#define LOOKUP_POLL_MS 10

/* ---- the list ---- */

static bool is_same(const struct member_target *a, const struct member_target *b) {
    return raft_id_equal(&a->id, &b->id) && a->bus_port == b->bus_port &&
           a->is_guess == b->is_guess && a->peer_name == b->peer_name &&
           strcmp(a->host, b->host) == 0;
}

/* Maps change seldom, and then little: the search begins at *place, behind the last hit. */
static struct dial *find_target(const struct cluster_dials *dials, size_t *place,
                                const struct member_target *target) {
    for (size_t i = 0; i < dials->count; i++) {
        size_t at = (*place + i) % dials->count;
        if (is_same(&dials->dials[at].target, target)) {
            *place = at + 1;
            return &dials->dials[at];
        }
    }
    return NULL;
}

static bool is_address(const char *host) {
    unsigned char address[sizeof(struct in6_addr)];
    return inet_pton(AF_INET, host, address) == 1 || inet_pton(AF_INET6, host, address) == 1;
}

static void dial_begin(struct dial *dial, const struct member_target *target, uint64_t now_ms) {
    *dial = (struct dial){.target = *target, .is_name = !is_address(target->host)};
    if (!dial->is_name) {
        memcpy(dial->found.addresses[0], target->host, MAP_IP_BYTES);
        dial->found.count = 1;
    }
    if (target->is_guess) {
        dial->next_ms = dial->lookup_ms = now_ms + DIAL_GUESS_MS;
    }
}

void dials_set(struct cluster_dials *dials, const struct member_target *targets, size_t count,
               uint64_t now_ms) {
    struct cluster_dials made = {.dials = memory_alloc((count + 1) * sizeof(*made.dials)),
                                 .count = count};
    size_t place = 0;
    for (size_t i = 0; i < count; i++) {
        struct dial *before = find_target(dials, &place, &targets[i]);
        if (before == NULL) {
            dial_begin(&made.dials[i], &targets[i], now_ms);
            continue;
        }
        made.dials[i] = *before;
        made.dials[i].target.lacks_tls = targets[i].lacks_tls;
        made.lookups += before->lookup != NULL;
        before->lookup = NULL;
        before->link = 0; /* a second target like this one must not wait for the same link */
    }
    dials_free(dials);
    *dials = made;
}

void dials_free(struct cluster_dials *dials) {
    for (size_t i = 0; i < dials->count; i++) {
        lookup_free(dials->dials[i].lookup);
    }
    memory_free(dials->dials);
    *dials = (struct cluster_dials){.dials = NULL};
}

/* ---- names ---- */

/* New addresses are dialed at once. A failure leaves the old ones. */
static const char *take_result(struct dial *dial, const struct lookup_result *result) {
    bool was_told = dial->is_failure_told;
    dial->is_failure_told = result->count == 0;
    if (result->count == 0) {
        return was_told ? NULL : result->failure;
    }
    if (memcmp(dial->found.addresses, result->addresses, sizeof(result->addresses)) != 0) {
        dial->found = *result;
        dial->turn = 0;
        dial->has_served = false;
        dial->next_ms = 0;
        dial->wait_ms = 0;
    }
    return NULL;
}

const char *dial_look_up(struct cluster_dials *dials, struct dial *dial, bool is_wanted,
                         uint64_t now_ms) {
    struct lookup_result result;
    const char *failure = NULL;
    if (dial->lookup != NULL && lookup_take(dial->lookup, &result)) {
        failure = take_result(dial, &result);
        lookup_free(dial->lookup);
        dial->lookup = NULL;
        dial->lookup_ms = now_ms + DIAL_LOOKUP_MS;
        dials->lookups--;
    } else if (is_wanted && dial->is_name && dial->lookup == NULL && now_ms >= dial->lookup_ms &&
               dials->lookups < DIAL_LOOKUPS_MAX) {
        dial->lookup = lookup_new(NULL);
        lookup_addresses(dial->lookup, dial->target.host);
        dials->lookups++;
    }
    return failure;
}

/* ---- connecting ---- */

static bool can_connect(const struct dial *dial) {
    return dial->link == 0 && (dial->found.count > 0 || dial->seen_port != 0);
}

bool dial_is_due(const struct dial *dial, uint64_t now_ms) {
    return can_connect(dial) && now_ms >= dial->next_ms;
}

/* A node need not listen at each address of its name. */
struct dial_address dial_address(struct dial *dial) {
    dial->was_detour = dial->seen_port != 0 && (!dial->was_detour || dial->found.count == 0);
    if (dial->was_detour) {
        struct dial_address seen = {.ip = dial->seen_ip, .port = dial->seen_port};
        dial->seen_port = 0;
        return seen;
    }
    return (struct dial_address){
        .ip = dial->found.addresses[dial->turn],
        .port = dial->target.bus_port,
        .is_sure = !dial->target.is_guess && (dial->found.count == 1 || dial->has_served),
    };
}

uint64_t dial_due_ms(const struct dial *dial, bool is_wanted, uint64_t now_ms) {
    uint64_t due_ms = is_wanted && can_connect(dial) ? dial->next_ms : UINT64_MAX;
    if (dial->lookup != NULL || (is_wanted && dial->is_name)) {
        uint64_t lookup_ms = dial->lookup_ms > now_ms ? dial->lookup_ms : now_ms + LOOKUP_POLL_MS;
        due_ms = lookup_ms < due_ms ? lookup_ms : due_ms;
    }
    return due_ms;
}

struct dial *dials_find(struct cluster_dials *dials, uint64_t link) {
    for (size_t i = 0; i < dials->count; i++) {
        if (dials->dials[i].link == link) {
            return &dials->dials[i];
        }
    }
    return NULL;
}

/* An address that has served is tried again at once. Otherwise the next one is, and a wait follows
 * the last one. */
void dial_link_ended(struct dial *dial, bool had_served, uint64_t now_ms) {
    dial->link = 0;
    dial->has_served = had_served;
    dial->next_ms = now_ms;
    if (had_served) {
        dial->wait_ms = 0;
    } else if (++dial->turn >= dial->found.count) {
        uint64_t wait_ms = dial->wait_ms == 0 ? DIAL_RETRY_MS : 2 * dial->wait_ms;
        dial->turn = 0;
        dial->wait_ms = wait_ms < DIAL_RETRY_MS_MAX ? wait_ms : DIAL_RETRY_MS_MAX;
        dial->next_ms = now_ms + dial->wait_ms;
    }
}

void dials_node_lost(struct cluster_dials *dials, const struct raft_id *id, uint64_t now_ms) {
    for (size_t i = 0; i < dials->count; i++) {
        struct dial *dial = &dials->dials[i];
        if (dial->target.is_guess && raft_id_equal(&dial->target.id, id)) {
            dial->next_ms = dial->lookup_ms = now_ms + DIAL_GUESS_MS;
        }
    }
}

void dials_node_seen(struct cluster_dials *dials, const struct raft_id *id,
                     struct dial_address address) {
    for (size_t i = 0; i < dials->count; i++) {
        struct dial *dial = &dials->dials[i];
        if (!dial->target.is_guess && raft_id_equal(&dial->target.id, id)) {
            snprintf(dial->seen_ip, sizeof(dial->seen_ip), "%s", address.ip);
            dial->seen_port = address.port;
        }
    }
}

bool dial_is_loopback(const char *ip) {
    struct in_addr four;
    struct in6_addr six;
    if (inet_pton(AF_INET, ip, &four) == 1) {
        return ntohl(four.s_addr) >> 24 == IN_LOOPBACKNET;
    }
    return inet_pton(AF_INET6, ip, &six) == 1 && IN6_IS_ADDR_LOOPBACK(&six);
}
