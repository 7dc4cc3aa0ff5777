#include "core/cluster/member/formats/member_bus.h"

#include "core/cluster/map/map_sites.h"
#include "core/store/features.h"

#define COUNT_HEARD 1
#define COUNT_LOADING 2
#define COUNT_DISK_FULL 4
#define COUNT_DISK_FAILS 8
#define COUNT_DISK_LOW 16
#define COUNT_OTHER_USERS 32
#define COUNT_OTHER_OPTIONS 64
#define CAPACITY_BYTES 26
#define SIZE_UNIT_BYTES UINT64_C(65536)
#define NODE_COMPRESSES 1U
#define NODE_HAS_EVICTED 2U
#define NODE_SYNCS_ALWAYS 4U
#define PROBE_SPREADS 1u
#define PROBE_IS_REACTION 2u

/* ---- writing ---- */

void member_watermark_write(const struct member_watermark *watermark, struct buffer *out) {
    fields_put_u64(out, watermark->shard);
    fields_put_u64(out, watermark->epoch);
    fields_put_u64(out, watermark->history);
    fields_put_u64(out, watermark->position);
    fields_put_u64(out, watermark->quorum_position);
    fields_put_u64(out, watermark->serial);
}

/* Appends a hello. */
static void put_hello(struct buffer *out, const struct member_hello *hello) {
    fields_put_u16(out, hello->nodes);
    fields_put_u64(out, hello->merge);
    fields_put_text(out, hello->seen_ip);
    map_facts_write(&hello->facts, out);
    fields_put_u16(out, hello->features.known);
    fields_put_u16(out, hello->features.known_by_group);
    fields_put_u16(out, hello->features.used);
    fields_put_u32(out, hello->databases.own);
    fields_put_u32(out, hello->databases.least);
    fields_put_u32(out, hello->databases.needed);
    map_generation_write(&hello->generation, out);
    timeline_write(&hello->timeline, out);
    fields_put_u8(out, hello->is_provisional);
    fields_put_u16(out, hello->barrier);
    fields_put_u32(out, hello->memory_mib);
    fields_put_u32(out, hello->capacity.data_mib);
    fields_put_u32(out, hello->capacity.free_disk_mib);
    fields_put_u8(out, hello->capacity.lacks_shard);
    fields_put_u8(out, hello->is_move_due);
    member_watermark_write(&hello->watermark, out);
    fields_put_u16(out, hello->timeouts.current_ms);
    fields_put_u16(out, hello->timeouts.lowest_ms);
}

/* Whether the pulse has fields that version 1 of the format lacks. */
static bool is_pulse_extended(const struct member_pulse *pulse) {
    return pulse->watermark.epoch != 0 || pulse->capacity.usage.used_bytes != 0;
}

/* Appends a size, rounded up so that only 0 is sent as 0. */
static void put_size(struct buffer *out, uint64_t bytes) {
    const uint64_t units = bytes / SIZE_UNIT_BYTES + (bytes % SIZE_UNIT_BYTES != 0);
    fields_put_u32(out, units < UINT32_MAX ? (uint32_t)units : UINT32_MAX);
}

static void put_capacity(struct buffer *out, const struct member_pulse *pulse) {
    const struct capacity *capacity = &pulse->capacity;
    put_size(out, capacity->options.limit_bytes);
    put_size(out, capacity->usage.used_bytes);
    put_size(out, capacity->usage.saved_bytes);
    put_size(out, capacity->usage.cold_bytes);
    put_size(out, capacity->usage.cold_free_bytes);
    put_size(out, capacity->usage.free_disk_bytes);
    fields_put_u8(out, capacity->options.policy);
    fields_put_u8(out, (capacity->options.compresses ? NODE_COMPRESSES : 0U) |
                           (capacity->usage.has_evicted ? NODE_HAS_EVICTED : 0U) |
                           (pulse->syncs_always ? NODE_SYNCS_ALWAYS : 0U));
}

/* Appends a pulse, with its watermark and the sender's capacity if it has them. */
static void put_pulse(struct buffer *out, const struct member_pulse *pulse) {
    fields_put_u16(out, (uint16_t)pulse->flags);
    fields_put_id(out, &pulse->start);
    fields_put_u64(out, pulse->map_index);
    fields_put_u64(out, pulse->epoch);
    fields_put_u64(out, pulse->history_epoch);
    fields_put_u64(out, pulse->position);
    fields_put_u64(out, pulse->asked_epoch);
    fields_put_u64(out, pulse->asked_index);
    fields_put_u64(out, pulse->lease_sent_ms);
    fields_put_u32(out, pulse->lease_ms);
    fields_put_u64(out, pulse->granted_ms);
    if (is_pulse_extended(pulse)) {
        member_watermark_write(&pulse->watermark, out);
        fields_put_u8(out, pulse->rollback);
    }
    if (pulse->capacity.usage.used_bytes != 0) {
        put_capacity(out, pulse);
    }
}

static void put_adopt(struct buffer *out, const struct member_message *message) {
    const struct member_adopt *adopt = &message->adopt;
    fields_put_id(out, &adopt->asker);
    fields_put_id(out, &adopt->group);
    fields_put_u64(out, adopt->merge);
    if (message->kind == MEMBER_ADOPT) {
        fields_put_span(out, adopt->map);
    } else {
        fields_put_u8(out, adopt->verdict);
        fields_put_text(out, adopt->error);
    }
}

static void put_addresses(struct buffer *out, const struct member_addresses *addresses) {
    fields_put_u8(out, (unsigned)addresses->count);
    for (size_t i = 0; i < addresses->count; i++) {
        member_contact_write(&addresses->voters[i], out);
    }
}

static void put_relay(struct buffer *out, const struct member_message *message) {
    const struct member_relay *relay = &message->relay;
    fields_put_u8(out, relay->path.count);
    for (size_t i = 0; i < relay->path.count; i++) {
        fields_put_id(out, &relay->path.nodes[i]);
    }
    if (message->kind == MEMBER_RELAYED) {
        fields_put_u8(out, relay->kind);
        fields_put_span(out, relay->body);
    } else {
        fields_put_u64(out, relay->sent_ms);
        fields_put_u8(out, (relay->spreads ? PROBE_SPREADS : 0u) |
                               (relay->is_reaction ? PROBE_IS_REACTION : 0u));
    }
}

static void put_peering(struct buffer *out, const struct member_peering *peering) {
    fields_put_u8(out, peering->condition);
    fields_put_u64(out, peering->list_hash);
    map_listing_write(&peering->listing, out);
    fields_put_u64(out, peering->receiver_name);
    fields_put_id(out, &peering->cluster);
    buffer_append(out, peering->site, MAP_SITE_BYTES);
    fields_put_u8(out, peering->is_remote);
    fields_put_u8(out, peering->rejects_site);
}

/* Appends the body that the message's kind has. */
static void put_content(struct buffer *out, const struct member_message *message) {
    switch (message->kind) {
    case MEMBER_HELLO:
        put_hello(out, &message->hello);
        break;
    case MEMBER_PULSE:
        put_pulse(out, &message->pulse);
        break;
    case MEMBER_FORWARD:
    case MEMBER_RAFT:
    case MEMBER_BALANCE:
    case MEMBER_FIGURES:
    case MEMBER_PROFILE:
    case MEMBER_OVERRIDES:
    case MEMBER_SCRIPTS:
    case MEMBER_SITE:
    case MEMBER_DELETIONS:
    case MEMBER_RECOVERY:
        fields_put_span(out, message->bytes);
        break;
    case MEMBER_WELCOME:
        fields_put_id(out, &message->welcome.group);
        fields_put_u64(out, message->welcome.number);
        break;
    case MEMBER_MEET_BACK:
    case MEMBER_WHERE:
        break;
    case MEMBER_ADDRESSES:
        put_addresses(out, &message->addresses);
        break;
    case MEMBER_PROBE:
    case MEMBER_PROBE_ANSWER:
    case MEMBER_RELAYED:
        put_relay(out, message);
        break;
    case MEMBER_PEER_QUERY:
    case MEMBER_PEER_STATUS:
        put_peering(out, &message->peering);
        break;
    case MEMBER_PORT_PROBE:
        fields_put_u64(out, message->port_probe.number);
        fields_put_id(out, &message->port_probe.node);
        fields_put_u8(out, message->port_probe.state);
        break;
    case MEMBER_MEET_REFUSED:
        fields_put_text(out, message->error);
        break;
    case MEMBER_ADOPT:
    case MEMBER_ADOPT_ANSWER:
        put_adopt(out, message);
        break;
    case MEMBER_MAKE_WAY:
    case MEMBER_STEP_DOWN:
        fields_put_u64(out, message->make_way.epoch);
        break;
    case MEMBER_MAKE_WAY_ANSWER:
    case MEMBER_STEP_DOWN_ANSWER:
        fields_put_u64(out, message->make_way.epoch);
        fields_put_text(out, message->make_way.error);
        break;
    case MEMBER_STRANGER:
        fields_put_u64(out, message->map_index);
        break;
    case MEMBER_CENSUS:
        fields_put_u64(out, message->census_index);
        fields_put_span(out, message->bytes);
        if (message->census_watermarks.length > 0) {
            fields_put_span(out, message->census_watermarks);
        }
        break;
    }
}

/* Whether the message has fields that version 1 of the format lacks. */
static bool is_extended(const struct member_message *message) {
    return message->kind == MEMBER_HELLO ||
           (message->kind == MEMBER_PULSE && is_pulse_extended(&message->pulse)) ||
           (message->kind == MEMBER_CENSUS && message->census_watermarks.length > 0);
}

void member_message_write(const struct member_message *message, struct buffer *out) {
    fields_put_u8(out, is_extended(message) ? MEMBER_BUS_VERSION_HELLO : MEMBER_BUS_VERSION);
    fields_put_u8(out, message->kind);
    fields_put_id(out, &message->group);
    put_content(out, message);
}

void member_count_write(const struct member_count *count, struct buffer *out) {
    fields_put_u64(out, count->position);
    fields_put_u8(out, (count->is_heard ? COUNT_HEARD : 0u) |
                           (count->is_loading ? COUNT_LOADING : 0u) |
                           (count->is_disk_low ? COUNT_DISK_LOW : 0u) |
                           (count->verdict.has_other_users ? COUNT_OTHER_USERS : 0u) |
                           (count->verdict.has_other_options ? COUNT_OTHER_OPTIONS : 0u) |
                           (count->disk == MEMBER_DISK_FULL ? COUNT_DISK_FULL : 0u) |
                           (count->disk == MEMBER_DISK_FAILS ? COUNT_DISK_FAILS : 0u));
}

/* ---- reading ---- */

struct member_watermark member_watermark_take(struct fields *fields) {
    struct member_watermark watermark = {.shard = fields_take_u64(fields)};
    watermark.epoch = fields_take_u64(fields);
    watermark.history = fields_take_u64(fields);
    watermark.position = fields_take_u64(fields);
    watermark.quorum_position = fields_take_u64(fields);
    watermark.serial = fields_take_u64(fields);
    return watermark;
}

/* Reads a hello. For a version that is too old, the fields after the levels stay zero. */
static void take_hello(struct fields *fields, unsigned version, struct member_hello *hello) {
    hello->nodes = fields_take_u16(fields);
    hello->merge = fields_take_u64(fields);
    fields_take_text(fields, hello->seen_ip, sizeof(hello->seen_ip));
    fields->is_bad = fields->is_bad || !map_facts_read(&fields->rest, &hello->facts);
    if (version >= MEMBER_BUS_VERSION_HELLO) {
        hello->features.known = fields_take_u16(fields);
        hello->features.known_by_group = fields_take_u16(fields);
        hello->features.used = fields_take_u16(fields);
    }
    if (hello->features.known < FEATURES_OLDEST) {
        return;
    }
    hello->databases.own = fields_take_u32(fields);
    hello->databases.least = fields_take_u32(fields);
    hello->databases.needed = fields_take_u32(fields);
    fields->is_bad = fields->is_bad || !map_generation_read(&fields->rest, &hello->generation);
    timeline_take(fields, &hello->timeline);
    hello->is_provisional = fields_take_u8(fields) != 0;
    hello->barrier = fields_take_u16(fields);
    hello->memory_mib = fields_take_u32(fields);
    hello->capacity.data_mib = fields_take_u32(fields);
    hello->capacity.free_disk_mib = fields_take_u32(fields);
    hello->capacity.lacks_shard = fields_take_u8(fields) != 0;
    hello->is_move_due = fields_take_u8(fields) != 0;
    hello->watermark = member_watermark_take(fields);
    hello->timeouts.current_ms = fields_take_u16(fields);
    hello->timeouts.lowest_ms = fields_take_u16(fields);
}

static void take_capacity(struct fields *fields, struct member_pulse *pulse) {
    struct capacity *capacity = &pulse->capacity;
    capacity->options.limit_bytes = fields_take_u32(fields) * SIZE_UNIT_BYTES;
    capacity->usage.used_bytes = fields_take_u32(fields) * SIZE_UNIT_BYTES;
    capacity->usage.saved_bytes = fields_take_u32(fields) * SIZE_UNIT_BYTES;
    capacity->usage.cold_bytes = fields_take_u32(fields) * SIZE_UNIT_BYTES;
    capacity->usage.cold_free_bytes = fields_take_u32(fields) * SIZE_UNIT_BYTES;
    capacity->usage.free_disk_bytes = fields_take_u32(fields) * SIZE_UNIT_BYTES;
    capacity->options.policy = (enum capacity_policy)fields_take_u8(fields);
    const unsigned flags = fields_take_u8(fields);
    capacity->options.compresses = (flags & NODE_COMPRESSES) != 0;
    capacity->usage.has_evicted = (flags & NODE_HAS_EVICTED) != 0;
    pulse->syncs_always = (flags & NODE_SYNCS_ALWAYS) != 0;
}

/* Reads a pulse. Only version 2 can have a watermark and a capacity. */
static void take_pulse(struct fields *fields, unsigned version, struct member_pulse *pulse) {
    pulse->flags = fields_take_u16(fields) & (unsigned)MEMBER_PULSE_FLAGS;
    pulse->start = fields_take_id(fields);
    pulse->map_index = fields_take_u64(fields);
    pulse->epoch = fields_take_u64(fields);
    pulse->history_epoch = fields_take_u64(fields);
    pulse->position = fields_take_u64(fields);
    pulse->asked_epoch = fields_take_u64(fields);
    pulse->asked_index = fields_take_u64(fields);
    pulse->lease_sent_ms = fields_take_u64(fields);
    pulse->lease_ms = fields_take_u32(fields);
    pulse->granted_ms = fields_take_u64(fields);
    if (version > MEMBER_BUS_VERSION && fields->rest.length > MEMBER_WATERMARK_BYTES) {
        pulse->watermark = member_watermark_take(fields);
        pulse->rollback = (enum member_rollback)fields_take_u8(fields);
        if (fields->rest.length >= CAPACITY_BYTES) {
            take_capacity(fields, pulse);
        }
    }
}

static void take_adopt(struct fields *fields, struct member_message *message) {
    struct member_adopt *adopt = &message->adopt;
    adopt->asker = fields_take_id(fields);
    adopt->group = fields_take_id(fields);
    adopt->merge = fields_take_u64(fields);
    if (message->kind == MEMBER_ADOPT) {
        adopt->map = fields_take_span(fields);
        return;
    }
    adopt->verdict = (enum member_verdict)fields_take_u8(fields);
    fields_take_text(fields, adopt->error, sizeof(adopt->error));
    fields->is_bad |= adopt->verdict >= MEMBER_VERDICTS;
}

static void take_addresses(struct fields *fields, struct member_addresses *addresses) {
    addresses->count = fields_take_u8(fields);
    fields->is_bad |= addresses->count > RAFT_VOTERS_MAX;
    for (size_t i = 0; i < addresses->count && !fields->is_bad; i++) {
        member_contact_take(fields, &addresses->voters[i]);
        fields->is_bad |= raft_id_is_none(&addresses->voters[i].id);
    }
}

/* A path has a source and a target, and no node twice. */
static void take_path(struct fields *fields, struct member_path *path) {
    path->count = (uint8_t)fields_take_u8(fields);
    fields->is_bad |= path->count < 2 || path->count > MEMBER_PATH_NODES_MAX;
    for (size_t i = 0; i < path->count && !fields->is_bad; i++) {
        path->nodes[i] = fields_take_id(fields);
        fields->is_bad |= raft_id_is_none(&path->nodes[i]);
        for (size_t j = 0; j < i; j++) {
            fields->is_bad |= raft_id_equal(&path->nodes[i], &path->nodes[j]);
        }
    }
}

static void take_relay(struct fields *fields, struct member_message *message) {
    struct member_relay *relay = &message->relay;
    take_path(fields, &relay->path);
    if (message->kind == MEMBER_RELAYED) {
        relay->kind = fields_take_u8(fields);
        relay->body = fields_take_span(fields);
        fields->is_bad |= relay->body.length > MEMBER_RELAYED_BYTES_MAX;
    } else {
        relay->sent_ms = fields_take_u64(fields);
        unsigned flags = fields_take_u8(fields);
        relay->spreads = (flags & PROBE_SPREADS) != 0;
        relay->is_reaction = (flags & PROBE_IS_REACTION) != 0;
    }
}

static void take_peering(struct fields *fields, struct member_peering *peering) {
    peering->condition = (enum peer_condition)fields_take_u8(fields);
    peering->list_hash = fields_take_u64(fields);
    fields->is_bad = fields->is_bad || peering->condition > PEER_MEMBER ||
                     !map_listing_read(&fields->rest, &peering->listing);
    peering->receiver_name = fields_take_u64(fields);
    peering->cluster = fields_take_id(fields);
    fields->is_bad = fields->is_bad || !map_site_name_read(&fields->rest, peering->site);
    peering->is_remote = fields_take_u8(fields) != 0;
    peering->rejects_site = fields_take_u8(fields) != 0;
}

/* Reads a port probe or its answer. */
static void take_port_probe(struct fields *fields, struct member_port_probe *probe) {
    probe->number = fields_take_u64(fields);
    probe->node = fields_take_id(fields);
    probe->state = (enum port_state)fields_take_u8(fields);
    fields->is_bad |= probe->state > PORT_CLOSED;
}

/* Reads the body that the message's kind has. */
static void take_content(struct fields *fields, unsigned version, struct member_message *message) {
    switch (message->kind) {
    case MEMBER_HELLO:
        take_hello(fields, version, &message->hello);
        break;
    case MEMBER_PULSE:
        take_pulse(fields, version, &message->pulse);
        break;
    case MEMBER_FORWARD:
    case MEMBER_RAFT:
    case MEMBER_BALANCE:
    case MEMBER_FIGURES:
    case MEMBER_PROFILE:
    case MEMBER_OVERRIDES:
    case MEMBER_SCRIPTS:
    case MEMBER_SITE:
    case MEMBER_DELETIONS:
    case MEMBER_RECOVERY:
        message->bytes = fields_take_span(fields);
        break;
    case MEMBER_WELCOME:
        message->welcome.group = fields_take_id(fields);
        message->welcome.number = fields_take_u64(fields);
        break;
    case MEMBER_MEET_BACK:
    case MEMBER_WHERE:
        break;
    case MEMBER_ADDRESSES:
        take_addresses(fields, &message->addresses);
        break;
    case MEMBER_PROBE:
    case MEMBER_PROBE_ANSWER:
    case MEMBER_RELAYED:
        take_relay(fields, message);
        break;
    case MEMBER_PEER_QUERY:
    case MEMBER_PEER_STATUS:
        take_peering(fields, &message->peering);
        break;
    case MEMBER_PORT_PROBE:
        take_port_probe(fields, &message->port_probe);
        break;
    case MEMBER_MEET_REFUSED:
        fields_take_text(fields, message->error, sizeof(message->error));
        break;
    case MEMBER_ADOPT:
    case MEMBER_ADOPT_ANSWER:
        take_adopt(fields, message);
        break;
    case MEMBER_MAKE_WAY:
    case MEMBER_STEP_DOWN:
        message->make_way.epoch = fields_take_u64(fields);
        message->make_way.error[0] = '\0';
        break;
    case MEMBER_MAKE_WAY_ANSWER:
    case MEMBER_STEP_DOWN_ANSWER:
        message->make_way.epoch = fields_take_u64(fields);
        fields_take_text(fields, message->make_way.error, sizeof(message->make_way.error));
        break;
    case MEMBER_STRANGER:
        message->map_index = fields_take_u64(fields);
        break;
    case MEMBER_CENSUS:
        message->census_index = fields_take_u64(fields);
        message->bytes = fields_take_span(fields);
        fields->is_bad |= message->bytes.length % MEMBER_COUNT_BYTES != 0;
        if (version > MEMBER_BUS_VERSION && fields->rest.length > MEMBER_WATERMARK_BYTES) {
            message->census_watermarks = fields_take_span(fields);
        }
        break;
    default:
        fields->is_bad = true;
    }
}

bool member_message_read(struct span bytes, struct member_message *message) {
    struct fields fields = {.rest = bytes};
    unsigned version = fields_take_u8(&fields);
    memset(message, 0, sizeof(*message));
    message->kind = (enum member_message_kind)fields_take_u8(&fields);
    message->group = fields_take_id(&fields);
    if (fields.is_bad || version == 0 || version > MEMBER_BUS_VERSION_HELLO) {
        return false;
    }
    take_content(&fields, version, message);
    return version == MEMBER_BUS_VERSION ? fields_end(&fields) : !fields.is_bad;
}

bool member_message_is_unknown(struct span bytes) {
    struct fields fields = {.rest = bytes};
    unsigned version = fields_take_u8(&fields);
    unsigned kind = fields_take_u8(&fields);
    fields_take_id(&fields);
    return !fields.is_bad && version > 0 && version <= MEMBER_BUS_VERSION_HELLO &&
           kind > MEMBER_CENSUS && (kind < MEMBER_BALANCE || kind > MEMBER_RECOVERY);
}

struct member_count member_count_at(struct span list, size_t i) {
    const char *place = list.bytes + i * MEMBER_COUNT_BYTES;
    return (struct member_count){
        .position = bytes_load_u64(place),
        .is_heard = (place[8] & COUNT_HEARD) != 0,
        .is_loading = (place[8] & COUNT_LOADING) != 0,
        .is_disk_low = (place[8] & COUNT_DISK_LOW) != 0,
        .verdict = {.has_other_users = (place[8] & COUNT_OTHER_USERS) != 0,
                    .has_other_options = (place[8] & COUNT_OTHER_OPTIONS) != 0},
        .disk = (place[8] & COUNT_DISK_FULL) != 0    ? MEMBER_DISK_FULL
                : (place[8] & COUNT_DISK_FAILS) != 0 ? MEMBER_DISK_FAILS
                                                     : MEMBER_DISK_WRITES,
    };
}
