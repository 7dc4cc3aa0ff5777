#include "core/replication/read_lease.h"

static uint64_t lower(uint64_t one, uint64_t other) {
    return one < other ? one : other;
}

static uint64_t higher(uint64_t one, uint64_t other) {
    return one > other ? one : other;
}

/* ---- the primary ---- */

/* Adds a lease that no link renews any more to the former ones. */
static void keep(struct lease_grantor *grantor, struct lease_limits limits, uint64_t now_ms) {
    struct lease_limits *former = &grantor->former;
    if (limits.until_ms <= now_ms) {
        return;
    }
    if (former->until_ms > now_ms) {
        limits.until_ms = higher(limits.until_ms, former->until_ms);
        limits.watermark = lower(limits.watermark, former->watermark);
        limits.map_index = lower(limits.map_index, former->map_index);
    }
    *former = limits;
}

void lease_grantor_lead(struct lease_grantor *grantor, uint64_t until_ms, uint64_t number,
                        uint64_t now_ms) {
    grantor->leads_until_ms = until_ms;
    if (until_ms > now_ms && grantor->led_number != number + 1) {
        grantor->led_number = number + 1;
        keep(grantor, (struct lease_limits){.until_ms = now_ms + READ_LEASE_GRANTED_MS}, now_ms);
    }
}

void lease_grantor_leave(struct lease_grantor *grantor, uint32_t link, uint64_t now_ms) {
    keep(grantor, grantor->links[link].limits, now_ms);
    grantor->links[link] = (struct lease_link){.from = 0};
}

void lease_grantor_void(struct lease_grantor *grantor, uint64_t now_ms) {
    for (uint32_t i = 0; i < QUORUM_MEMBERS_MAX; i++) {
        lease_grantor_leave(grantor, i, now_ms);
    }
    grantor->former.watermark = 0;
}

void lease_grantor_follow_map(struct lease_grantor *grantor, uint64_t map_index) {
    if (map_index < grantor->map_index) {
        grantor->former.map_index = 0;
        for (uint32_t i = 0; i < QUORUM_MEMBERS_MAX; i++) {
            grantor->links[i].limits.map_index = 0;
        }
    }
    grantor->map_index = map_index;
    grantor->highest_index = higher(grantor->highest_index, map_index);
}

/* Returns the index of the replica's map, or 0 if it may date from before the indexes restarted. */
static uint64_t trusted_index(const struct lease_grantor *grantor, const struct message_ask *ask) {
    const bool has_restarted = grantor->map_index < grantor->highest_index;
    return has_restarted && ask->map_index > grantor->map_index ? 0 : ask->map_index;
}

/* A holder's map may lag a little, since its lease keeps slots from leaving. Without a lease, slots
 * may have left already: then the replica needs the primary's map. */
static bool may_grant(const struct lease_grantor *grantor, const struct lease_link *link,
                      const struct lease_news *news, uint64_t now_ms) {
    const bool is_held = now_ms < link->limits.until_ms;
    return now_ms < grantor->leads_until_ms && link->mark_ms != 0 &&
           news->applied >= link->mark_position &&
           link->limits.map_index >= (is_held ? link->mark_index : grantor->map_index);
}

void lease_grantor_hear(struct lease_grantor *grantor, uint32_t link, const struct lease_news *news,
                        uint64_t now_ms) {
    struct lease_link *its = &grantor->links[link];
    its->limits.watermark = higher(its->limits.watermark, news->applied + 1);
    its->limits.map_index = trusted_index(grantor, &news->ask);
    if (news->ask.time_ms == its->ask.time_ms) {
        return;
    }
    its->ask = news->ask;
    if (may_grant(grantor, its, news, now_ms)) {
        its->needs_from |= its->limits.until_ms <= now_ms;
        its->limits.until_ms = now_ms + READ_LEASE_GRANTED_MS;
        its->granted_ms = news->ask.time_ms;
    }
    if (its->mark_ms == 0 || now_ms - its->mark_ms >= READ_LEASE_RENEWAL_MS / 2) {
        its->mark_ms = now_ms;
        its->mark_index = grantor->map_index;
        its->needs_mark = true;
    }
}

struct message_grant lease_grantor_grant(struct lease_grantor *grantor, uint32_t link,
                                         uint64_t log_end) {
    struct lease_link *its = &grantor->links[link];
    its->from = its->needs_from ? log_end : its->from;
    its->mark_position = its->needs_mark ? log_end : its->mark_position;
    its->needs_from = false;
    its->needs_mark = false;
    return (struct message_grant){.time_ms = its->granted_ms, .from = its->from};
}

static void tighten(struct lease_limits *all, const struct lease_limits *one, uint64_t now_ms) {
    if (now_ms < one->until_ms) {
        all->until_ms = lower(all->until_ms, one->until_ms);
        all->watermark = lower(all->watermark, one->watermark);
        all->map_index = lower(all->map_index, one->map_index);
    }
}

struct lease_limits lease_grantor_limits(const struct lease_grantor *grantor, uint64_t now_ms) {
    struct lease_limits all = {UINT64_MAX, UINT64_MAX, UINT64_MAX};
    tighten(&all, &grantor->former, now_ms);
    for (uint32_t i = 0; i < QUORUM_MEMBERS_MAX; i++) {
        tighten(&all, &grantor->links[i].limits, now_ms);
    }
    return all;
}

/* ---- the replica ---- */

bool lease_holder_ask(struct lease_holder *holder, uint64_t map_index, uint64_t now_ms) {
    const struct message_ask *last = &holder->ask;
    if (map_index == last->map_index && last->time_ms != 0 &&
        now_ms < last->time_ms + READ_LEASE_RENEWAL_MS) {
        return false;
    }
    holder->ask = (struct message_ask){.time_ms = now_ms, .map_index = map_index};
    return true;
}

void lease_holder_take(struct lease_holder *holder, const struct message_grant *grant) {
    /* A watermark goes back when another replica gets a lease. What has passed stays visible. */
    holder->grant.watermark = higher(holder->grant.watermark, grant->watermark);
    if (grant->time_ms <= holder->ask.time_ms) {
        holder->grant.time_ms = grant->time_ms;
        holder->grant.from = grant->from;
    }
}

uint64_t lease_holder_until(const struct lease_holder *holder, uint64_t applied) {
    const struct message_grant *grant = &holder->grant;
    return grant->time_ms != 0 && applied >= grant->from ? grant->time_ms + READ_LEASE_MS : 0;
}
