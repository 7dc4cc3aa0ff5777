#include "core/cluster/member/decisions/balance/member_balance.h"

#include "base/memory.h"
#include "core/cluster/map/map_databases.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/balance/balancer.h"
#include "core/cluster/member/decisions/config/member_scripts.h"
#include "core/cluster/member/group/member_group.h"
#include "core/cluster/member/observation/member_observation.h"
#include "core/cluster/member/safety/fitness.h"

/* A report counts for so many periods, and for the time in which a node fails. */
#define REPORT_PERIODS 2

static_assert(BALANCE_FIGURES_BYTES_MAX <= RAFT_MESSAGE_BODY_BYTES_MAX, "figures are one message");

/* ---- each node ---- */

/* Keeps the leader's report. Every node logs the start and end of a wait for the operator. */
static void take_report(struct member *member, struct span bytes) {
    struct member_balance *balance = member->balance;
    struct balance_report report;
    if (!balance_report_read(bytes, &report)) {
        return;
    }
    const bool awaits_decision = strcmp(report.sentence, BALANCER_AWAITS_DECISION) == 0;
    if (awaits_decision && !balance->awaits_decision) {
        member_say(member, MEMBER_WARNING, "Balancer: %s.", report.sentence);
        balance->awaits_decision = true;
    } else if (balance->awaits_decision && report.state != BALANCE_IS_WAITING) {
        member_say(member, MEMBER_NOTICE,
                   "Balancer: No longer waiting because of unsafe scripts. An operator has "
                   "decided, or their records have expired (cluster-unsafe-scripts-window).");
        balance->awaits_decision = false;
    }
    buffer_free(&balance->report);
    buffer_append_span(&balance->report, bytes);
    balance->mode = report.mode;
    balance->report_until_ms =
        member->now_ms + (uint64_t)REPORT_PERIODS * report.period_ms + member->timing.failed_ms;
    if (member->role == MEMBER_PRIMARY && member->replication.is_loaded) {
        member->plan.outlet.measure(member->plan.outlet.context);
    }
}

struct span member_balance_report(const struct member *member) {
    bool counts = member->now_ms < member->balance->report_until_ms;
    return counts ? buffer_span(&member->balance->report) : span_of(NULL, 0);
}

bool member_balance_is_auto(const struct member *member) {
    return member->balance->mode == BALANCE_AUTO &&
           member->now_ms < member->balance->report_until_ms;
}

bool member_balance_awaits_choice(const struct member *member) {
    return map_awaits_sharding_choice(member->state.map, member->plan.sharded,
                                      &member->plan.settings.ports);
}

/* Whether a shard has no slots, although cluster-peers or the balancer could have given it some. */
static bool has_idle_shard(const struct member *member) {
    const struct map *map = member->state.map;
    const bool balances = member->plan.settings.balance.mode != BALANCE_OFF;
    for (uint16_t shard = 0; map->slots_owned > 0 && shard < map->shards_count; shard++) {
        const uint16_t primary = map->shards[shard].primary;
        const struct map_listing *listing = &map->nodes[primary].listing;
        if (map->shards[shard].slots == 0 && !listing->is_spare && !map_is_standby(map, primary) &&
            (balances || listing->copies > 0)) {
            return true;
        }
    }
    return false;
}

/* Logs how to choose sharding, when a shard begins to wait for that choice. */
static void say_choice(struct member *member) {
    const bool awaits = member->state.map != nullptr && has_idle_shard(member) &&
                        member_balance_awaits_choice(member);
    if (awaits && !member->balance->awaits_choice) {
        member_say(member, MEMBER_WARNING, BALANCER_AWAITS_CHOICE ".");
    }
    member->balance->awaits_choice = awaits;
}

static void take_figures(struct member *member, const struct raft_id *sender, struct span bytes) {
    const struct map *map = member->state.map;
    struct balance_figures figures;
    uint16_t node = map == NULL ? (uint16_t)MAP_NOBODY : map_find(map, sender->bytes);
    if (member->balance->balancer != NULL && node != MAP_NOBODY &&
        balance_figures_read(bytes, &figures)) {
        balancer_take_figures(member->balance->balancer, map, node, &figures);
    }
}

void member_figures_tell(struct member *member, const struct balance_figure *slots, size_t count,
                         uint64_t now_ms) {
    struct balance_figures head = {.weight = member->plan.settings.balance.weight,
                                   .measured_ms = now_ms};
    struct buffer bytes = BUFFER_EMPTY;
    balance_figures_write(&head, slots, count, &bytes);
    struct raft_id leader = member_leader(member);
    const struct member_node *node = member_node_find(member, &leader);
    if (member_leads(member)) {
        take_figures(member, &member->file.id, buffer_span(&bytes));
    } else if (node != NULL) {
        member_profile_send(member); /* The leader must know the users before it plans. */
        member_scripts_send(member, true);
        member_send(member, &leader,
                    &(struct member_message){.kind = MEMBER_FIGURES, .bytes = buffer_span(&bytes)});
    }
    buffer_free(&bytes);
}

void member_balance_received(struct member *member, const struct member_node *node,
                             const struct member_message *message) {
    struct raft_id leader = member_leader(member);
    if (message->kind == MEMBER_FIGURES) {
        take_figures(member, &node->id, message->bytes);
    } else if (raft_id_equal(&node->id, &leader)) {
        take_report(member, message->bytes);
    }
}

/* ---- the leader ---- */

static void send_reports(struct member *member) {
    const struct map *map = member->state.map;
    struct buffer bytes = BUFFER_EMPTY;
    balancer_report(member->balance->balancer, map, &bytes);
    struct member_message message = {.kind = MEMBER_BALANCE, .bytes = buffer_span(&bytes)};
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const struct member_node *node = member_node_at(member, i);
        if (node != member_self(member)) {
            member_send(member, &node->id, &message);
        }
    }
    take_report(member, buffer_span(&bytes));
    buffer_free(&bytes);
}

/* Tells the balancer which primaries are spares, lack a user, a standby replica or replicas for
 * their write quorum, or need the operator's consent to get slots. */
static void bar_shards(struct member *member) {
    const struct map *map = member->state.map;
    uint16_t living_counts[MAP_NODES_MAX] = {0};
    bool has_complete[MAP_NODES_MAX] = {false};
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        if (!map->nodes[i].has_failed && !map_is_remote(map, i)) {
            living_counts[map->nodes[i].shard]++;
        } else if (!map->nodes[i].has_failed) {
            has_complete[map->nodes[i].shard] |= map->nodes[i].is_complete;
        }
    }
    enum balancer_bar bars[MAP_NODES_MAX] = {BALANCER_NOT_BARRED};
    const bool needs_standby = map_has_complete_node(map);
    const bool is_held = member_scripts_hold_balancer(member);
    const bool awaits_choice = member_balance_awaits_choice(member);
    for (uint16_t shard = 0; shard < map->shards_count; shard++) {
        if (member_node_at(member, map->shards[shard].primary)->verdict.lacks_user) {
            bars[shard] = BALANCER_LACKS_USER;
        } else if (map->nodes[map->shards[shard].primary].listing.is_spare) {
            bars[shard] = BALANCER_IS_SPARE;
        } else if (living_counts[shard] > 0 && living_counts[shard] < map->shards[shard].quorum) {
            bars[shard] = BALANCER_LACKS_QUORUM;
        } else if (is_held && map->shards[shard].slots == 0) {
            bars[shard] = BALANCER_BREAKS_SCRIPTS;
        } else if (awaits_choice && map->shards[shard].slots == 0) {
            bars[shard] = BALANCER_IS_NOT_CHOSEN;
        } else if (needs_standby && !has_complete[shard]) {
            bars[shard] = BALANCER_LACKS_STANDBY;
        }
    }
    balancer_bar(member->balance->balancer, map, bars);
}

/* Returns why the state of the sites allows no migration, or NULL. */
static const char *site_obstacle(const struct map *map) {
    if (map->sites.is_switching) {
        return "No slots are migrated during a site switchover";
    }
    if (map_has_complete_node(map) && !map_is_promotable(map)) {
        return "No slots are migrated while the standby site is unreachable or lacks a complete "
               "replica of a shard. See tarn-cluster site status";
    }
    return NULL;
}

/* Ends a period of the balancer. */
static void look(struct member *member) {
    const struct map *map = member->state.map;
    struct capacity *capacities = memory_alloc_zeroed(map->nodes_count * sizeof(*capacities));
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        capacities[i] = fitness_capacity_of(member_node_at(member, i), 0);
    }
    balancer_look(member->balance->balancer, map, capacities);
    memory_free(capacities);
}

static void propose_done(struct member *member, uint64_t ticket, const char *error) {
    (void)ticket;
    member->balance->is_proposing = false;
    if (error != NULL && member->balance->balancer != NULL) {
        balancer_refused(member->balance->balancer, error);
    }
}

static void propose_move(struct member *member) {
    ASSERT(member->leads_since_ms != 0);
    ASSERT(!member->balance->is_proposing);
    const struct member_outlet *outlet = &member->plan.outlet;
    struct map_change *change = memory_alloc_zeroed(sizeof(*change));
    outlet->draw(outlet->context, change->move.id, MAP_ID_BYTES);
    change->move.time_ms = outlet->wall_ms(outlet->context);
    if (balancer_next_move(member->balance->balancer, member->state.map, change)) {
        struct buffer changes = BUFFER_EMPTY;
        struct member_entry entry = {.kind = MEMBER_ENTRY_CHANGES};
        map_change_write(change, &changes);
        member->balance->is_proposing = true;
        if (!member_propose_entry(member, &entry, &changes, propose_done, 0,
                                  member_wish_ms(member))) {
            propose_done(member, 0, "Too many cluster topology changes are pending");
        }
    }
    memory_free(change);
}

/* The server log tells when a plan is made or held up, and how it ends. */
static void say_news(struct member *member) {
    struct member_balance *balance = member->balance;
    enum balance_state state = balancer_state(balance->balancer);
    const bool lacks_capacity = balancer_lacks_capacity(balance->balancer);
    if (lacks_capacity && !balance->lacks_capacity) {
        member_say(member, MEMBER_WARNING, "Balancer: %s.", balancer_sentence(balance->balancer));
    } else if (state != balance->said &&
               (state == BALANCE_IS_MOVING || state == BALANCE_IS_SUGGESTED ||
                balance->said == BALANCE_IS_MOVING)) {
        member_say(member, MEMBER_NOTICE, "Balancer: %s.", balancer_sentence(balance->balancer));
    }
    balance->said = state;
    balance->lacks_capacity = lacks_capacity;
}

static void end_balancer(struct member *member) {
    struct member_balance *balance = member->balance;
    member_proposals_withdraw(member, propose_done);
    balancer_free(balance->balancer);
    buffer_free(&balance->report);
    *balance =
        (struct member_balance){.awaits_choice = balance->awaits_choice, .report = BUFFER_EMPTY};
}

void member_balance_beat(struct member *member) {
    struct member_balance *balance = member->balance;
    const struct balance_settings *settings = &member->plan.settings.balance;
    say_choice(member);
    if (settings->mode == BALANCE_OFF || member->leads_since_ms == 0 || member->state.map == NULL) {
        if (balance->balancer != NULL) {
            end_balancer(member);
        }
        return;
    }
    if (balance->balancer == NULL) {
        balance->balancer = balancer_new(settings);
    }
    balancer_configure(balance->balancer, settings);
    bar_shards(member);
    const char *obstacle = site_obstacle(member->state.map);
    if (obstacle != NULL) {
        balancer_wait(balance->balancer, obstacle);
    }
    if (balance->period_ms == 0 || member->now_ms - balance->period_ms >= settings->period_ms) {
        balance->period_ms = member->now_ms;
        if (obstacle == NULL) {
            look(member);
        }
        send_reports(member);
    }
    say_news(member);
    if (balancer_is_moving(balance->balancer) && !balance->is_proposing) {
        propose_move(member);
    }
}

void member_balance_free(struct member *member) {
    balancer_free(member->balance->balancer);
    buffer_free(&member->balance->report);
}
