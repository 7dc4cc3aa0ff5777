#include "core/cluster/member/formats/member_state.h"

#include "base/hash/hash.h"
#include "base/memory.h"
#include "core/cluster/map/map_databases.h"
#include "core/cluster/map/map_merge.h"
#include "core/cluster/map/map_sites.h"
#include "core/cluster/member/formats/member_notes.h"
#include "core/cluster/member/formats/moves_codec.h"
#include "core/store/features.h"

void member_state_free(struct member_state *state) {
    map_return(state->map);
    memory_free(state->tickets);
    memory_free(state->absorbed);
    overrides_free(&state->overrides);
    *state = MEMBER_STATE_EMPTY;
}

/* ---- entries ---- */

void member_contact_write(const struct member_contact *contact, struct buffer *out) {
    fields_put_id(out, &contact->id);
    fields_put_text(out, contact->ip);
    fields_put_u16(out, contact->bus_port);
}

void member_contact_take(struct fields *fields, struct member_contact *contact) {
    contact->id = fields_take_id(fields);
    fields_take_text(fields, contact->ip, sizeof(contact->ip));
    contact->bus_port = fields_take_u16(fields);
}

static void put_known(struct buffer *out, const struct member_entry *entry) {
    fields_put_u16(out, entry->features);
    fields_put_u64(out, entry->nodes);
}

static void take_known(struct fields *fields, struct member_entry *entry) {
    entry->features = fields_take_u16(fields);
    entry->nodes = fields_take_u64(fields);
    fields->is_bad |= entry->features == 0;
}

void member_entry_write(const struct member_entry *entry, struct buffer *out) {
    bool is_adopt_known = entry->kind == MEMBER_ENTRY_ADOPT && entry->features != 0;
    fields_put_u8(out, is_adopt_known ? MEMBER_ENTRY_ADOPT_KNOWN : entry->kind);
    fields_put_id(out, &entry->asker);
    fields_put_u64(out, entry->session);
    fields_put_u64(out, entry->number);
    switch (entry->kind) {
    case MEMBER_ENTRY_CHANGES:
    case MEMBER_ENTRY_OVERRIDES:
        buffer_append_span(out, entry->changes);
        break;
    case MEMBER_ENTRY_MERGE_BEGIN:
        fields_put_id(out, &entry->group);
        member_contact_write(&entry->contact, out);
        break;
    case MEMBER_ENTRY_MERGE_END:
        fields_put_u64(out, entry->merge);
        fields_put_text(out, entry->error);
        break;
    case MEMBER_ENTRY_FEATURES:
        put_known(out, entry);
        break;
    case MEMBER_ENTRY_ADOPT:
    case MEMBER_ENTRY_ADOPT_KNOWN:
        if (is_adopt_known) {
            put_known(out, entry);
        }
        fields_put_id(out, &entry->group);
        fields_put_u64(out, entry->merge);
        buffer_append_span(out, entry->map);
        break;
    }
}

bool member_entry_read(struct span bytes, struct member_entry *entry) {
    struct fields fields = {.rest = bytes};
    *entry = (struct member_entry){.kind = (enum member_entry_kind)fields_take_u8(&fields)};
    entry->asker = fields_take_id(&fields);
    entry->session = fields_take_u64(&fields);
    entry->number = fields_take_u64(&fields);
    switch (entry->kind) {
    case MEMBER_ENTRY_CHANGES:
    case MEMBER_ENTRY_OVERRIDES:
        entry->changes = fields.rest;
        return !fields.is_bad;
    case MEMBER_ENTRY_MERGE_BEGIN:
        entry->group = fields_take_id(&fields);
        member_contact_take(&fields, &entry->contact);
        return fields_end(&fields);
    case MEMBER_ENTRY_MERGE_END:
        entry->merge = fields_take_u64(&fields);
        fields_take_text(&fields, entry->error, sizeof(entry->error));
        return fields_end(&fields);
    case MEMBER_ENTRY_FEATURES:
        take_known(&fields, entry);
        return fields_end(&fields);
    case MEMBER_ENTRY_ADOPT_KNOWN:
        take_known(&fields, entry);
        entry->kind = MEMBER_ENTRY_ADOPT;
        [[fallthrough]];
    case MEMBER_ENTRY_ADOPT:
        entry->group = fields_take_id(&fields);
        entry->merge = fields_take_u64(&fields);
        entry->map = fields.rest;
        return !fields.is_bad;
    }
    return false;
}

struct span member_entry_changes(struct span bytes) {
    struct member_entry entry;
    const bool has_changes = member_entry_read(bytes, &entry) && entry.kind == MEMBER_ENTRY_CHANGES;
    return has_changes ? entry.changes : (struct span){.length = 0};
}

/* ---- tickets, absorbed groups ---- */

const struct member_ticket *member_state_ticket(const struct member_state *state,
                                                const struct raft_id *node) {
    for (size_t i = 0; i < state->ticket_count; i++) {
        if (raft_id_equal(&state->tickets[i].node, node)) {
            return &state->tickets[i];
        }
    }
    return NULL;
}

/* Those of nodes that have left make room. */
static void tickets_trim(struct member_state *state) {
    size_t kept = 0;
    for (size_t i = 0; i < state->ticket_count; i++) {
        if (map_find(state->map, state->tickets[i].node.bytes) != MAP_NOBODY) {
            state->tickets[kept++] = state->tickets[i];
        }
    }
    state->ticket_count = kept;
}

static void ticket_set(struct member_state *state, const struct member_entry *entry,
                       struct span error) {
    if (raft_id_is_none(&entry->asker)) {
        return;
    }
    struct member_ticket *ticket =
        (struct member_ticket *)member_state_ticket(state, &entry->asker);
    if (ticket == NULL) {
        if (state->ticket_count == MEMBER_TICKETS_MAX) {
            tickets_trim(state);
        }
        state->tickets =
            memory_realloc(state->tickets, (state->ticket_count + 1) * sizeof(*state->tickets));
        ticket = &state->tickets[state->ticket_count++];
    }
    *ticket = (struct member_ticket){
        .node = entry->asker, .session = entry->session, .number = entry->number};
    size_t length = error.length < MEMBER_ERROR_MAX ? error.length : MEMBER_ERROR_MAX;
    if (length > 0) {
        memcpy(ticket->error, error.bytes, length);
    }
}

void member_state_put_ticket(struct member_state *state, const struct member_entry *entry) {
    ticket_set(state, entry, span_of(NULL, 0));
}

static bool was_answered(const struct member_state *state, const struct member_entry *entry) {
    const struct member_ticket *last = member_state_ticket(state, &entry->asker);
    return last != NULL && (entry->session < last->session ||
                            (entry->session == last->session && entry->number <= last->number));
}

const struct member_absorbed *member_state_absorbed(const struct member_state *state,
                                                    const struct raft_id *group) {
    for (size_t i = 0; i < state->absorbed_count; i++) {
        if (raft_id_equal(&state->absorbed[i].group, group)) {
            return &state->absorbed[i];
        }
    }
    return NULL;
}

void member_state_absorb(struct member_state *state, const struct member_absorbed *absorbed) {
    struct member_absorbed *known =
        (struct member_absorbed *)member_state_absorbed(state, &absorbed->group);
    if (known != NULL) {
        *known = *absorbed;
        return;
    }
    if (state->absorbed_count == MEMBER_ABSORBED_MAX) {
        state->absorbed_count--;
        memmove(state->absorbed, state->absorbed + 1,
                state->absorbed_count * sizeof(*state->absorbed));
    }
    state->absorbed =
        memory_realloc(state->absorbed, (state->absorbed_count + 1) * sizeof(*state->absorbed));
    state->absorbed[state->absorbed_count++] = *absorbed;
}

static struct raft_id override_mark(const struct raft_id *group) {
    struct raft_id mark;
    for (size_t i = 0; i < RAFT_ID_BYTES; i++) {
        mark.bytes[i] = (unsigned char)~group->bytes[i];
    }
    return mark;
}

void member_state_override(struct member_state *state, const struct raft_id *group) {
    member_state_absorb(state, &(struct member_absorbed){.group = override_mark(group)});
    member_state_absorb(state, &(struct member_absorbed){.group = *group});
}

/* Version 0.1.0 writes no mark. */
bool member_state_overrides(const struct member_state *state, const struct raft_id *group) {
    const struct raft_id mark = override_mark(group);
    const struct member_absorbed *absorbed = member_state_absorbed(state, group);
    return (absorbed != NULL && absorbed->number == 0) ||
           member_state_absorbed(state, &mark) != NULL;
}

/* ---- applying ---- */

/* A map that this entry changes, or NULL. The state's is given back. */
static bool map_set(struct member_state *state, struct map *next) {
    if (next != NULL) {
        map_return(state->map);
        state->map = next;
    }
    return next != NULL;
}

static bool refuse(struct buffer *report, const char *error) {
    buffer_append_string(report, error);
    return false;
}

/* Whether any node of the map has a standalone or Sentinel port. */
static bool has_ports(const struct map *map) {
    bool has_any = false;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        has_any |= map_ports_any(&map->nodes[i].ports);
    }
    return has_any;
}

/* Applies changes of the map. A move, a port or a database comes into the map only after the group
 * has agreed on its level. */
static bool apply_changes(struct member_state *state, uint64_t index,
                          const struct member_entry *entry, struct buffer *report) {
    struct map *next = map_change_apply(state->map, index, entry->changes, report);
    if (next != NULL && next->moves_count > 0 && state->features < FEATURES_MOVES) {
        map_return(next);
        return refuse(report, MEMBER_MOVES_NOT_AGREED);
    }
    if (next != NULL && state->features < FEATURES_ONE_SERVER && has_ports(next)) {
        map_return(next);
        return refuse(report, MEMBER_PORTS_NOT_AGREED);
    }
    if (next != NULL && state->features < map_databases_level(next)) {
        map_return(next);
        return refuse(report, MEMBER_DATABASES_NOT_AGREED);
    }
    if (next != NULL && state->features < FEATURES_SITES && map_sites_are_used(next)) {
        map_return(next);
        return refuse(report, "TRYAGAIN The cluster has not yet enabled support for sites");
    }
    if (next != NULL && state->features < FEATURES_REPAIRS && map_listings_have_stand_ins(next)) {
        map_return(next);
        return refuse(report, "TRYAGAIN The cluster has not yet enabled support for stand-ins");
    }
    return map_set(state, next);
}

static bool apply_merge_begin(struct member_state *state, uint64_t index,
                              const struct member_entry *entry, struct buffer *report) {
    if (memcmp(state->map->group, entry->group.bytes, MAP_ID_BYTES) == 0 ||
        member_state_absorbed(state, &entry->group) != NULL) {
        return refuse(report, "ERR The two clusters are already merged");
    }
    state->merge =
        (struct member_merge){.number = index, .group = entry->group, .contact = entry->contact};
    return true;
}

uint64_t member_state_nodes(const struct member_state *state) {
    uint64_t hash = 0;
    for (uint16_t i = 0; i < state->map->nodes_count; i++) {
        hash = XXH3_64bits_withSeed(state->map->nodes[i].id, MAP_ID_BYTES, hash);
    }
    return hash;
}

static bool apply_features(struct member_state *state, const struct member_entry *entry,
                           struct buffer *report) {
    if (entry->nodes != member_state_nodes(state)) {
        return refuse(report, MEMBER_NODES_CHANGED);
    }
    state->features = entry->features > state->features ? entry->features : state->features;
    return true;
}

/* What either group writes the nodes of both know. */
static bool features_fit(const struct member_state *state, const struct member_state *other,
                         const struct member_entry *entry, struct buffer *report) {
    if (entry->features < state->features || entry->features < other->features) {
        return refuse(report, MEMBER_FEATURES_CLASH);
    }
    if (other->features > state->features && entry->nodes != member_state_nodes(state)) {
        return refuse(report, MEMBER_NODES_CHANGED);
    }
    return true;
}

/* Applies a batch of changes to the overrides. */
static bool apply_overrides(struct member_state *state, const struct member_entry *entry,
                            struct buffer *report) {
    const char *error = state->features < FEATURES_OVERRIDES
                            ? "TRYAGAIN The cluster has not yet enabled support for overrides"
                            : overrides_apply(&state->overrides, entry->changes);
    if (error == NULL) {
        notes_mark_resets(state, entry);
    }
    return error == NULL || refuse(report, error);
}

/* Computes the overrides of two merging groups, which the caller frees. A group without slots adds
 * none to a group with slots, so a new or returning node cannot change a cluster's users. Neither
 * can the group that CLUSTER OVERRIDE replaced. Returns false if the result is too large. */
static bool combine_overrides(const struct member_state *state, const struct member_state *other,
                              const struct raft_id *other_group, struct overrides *combined) {
    const bool has_slots = state->map->slots_owned > 0;
    const bool other_has_slots = other->map->slots_owned > 0;
    const bool keeps_own =
        member_state_overrides(state, other_group) || (has_slots && !other_has_slots);
    const bool takes_other = !keeps_own && !has_slots && other_has_slots;
    *combined = overrides_copy(takes_other ? &other->overrides : &state->overrides);
    combined->version = state->overrides.version;
    if (other->overrides.version != 0 || (takes_other && combined->version != 0)) {
        combined->version =
            1 + (other->overrides.version > combined->version ? other->overrides.version
                                                              : combined->version);
    }
    return keeps_own || takes_other || overrides_merge(combined, &other->overrides);
}

/* Merges the topology and the overrides of another group into the state, or neither of them. */
static bool merge_state(struct member_state *state, const struct member_state *other,
                        const struct member_entry *entry, uint64_t index, struct buffer *report) {
    struct overrides combined;
    const bool is_merged =
        combine_overrides(state, other, &entry->group, &combined)
            ? map_set(state, map_merge(state->map, index, other->map, report))
            : refuse(report, "ERR The overrides of both clusters together exceed the size limit");
    overrides_free(is_merged ? &state->overrides : &combined);
    if (is_merged) {
        state->overrides = combined;
    }
    return is_merged;
}

/* Absorbs the group whose state the entry carries. */
static bool apply_adopt(struct member_state *state, uint64_t index,
                        const struct member_entry *entry, struct buffer *report) {
    const struct member_absorbed *absorbed = member_state_absorbed(state, &entry->group);
    if (absorbed != NULL && absorbed->number == entry->merge) {
        return true; /* It asked twice. */
    }
    struct member_state other = MEMBER_STATE_EMPTY;
    if (!member_state_read(&other, entry->map)) {
        return refuse(report, "ERR Cannot decode the topology of the other cluster");
    }
    if (!features_fit(state, &other, entry, report)) {
        member_state_free(&other);
        return false;
    }
    bool is_merged = merge_state(state, &other, entry, index, report);
    if (is_merged && other.features > state->features) {
        state->features = other.features;
    }
    for (size_t i = 0; is_merged && i < other.absorbed_count; i++) {
        member_state_absorb(state, &other.absorbed[i]); /* who is still on the way to it */
    }
    member_state_free(&other);
    if (is_merged) {
        member_state_absorb(
            state, &(struct member_absorbed){.group = entry->group, .number = entry->merge});
    } else {
        buffer_append_string(report, ": the two clusters cannot be merged");
    }
    return is_merged;
}

static bool apply_known(struct member_state *state, uint64_t index,
                        const struct member_entry *entry, struct buffer *report) {
    if (entry->kind == MEMBER_ENTRY_MERGE_END) {
        if (entry->merge != state->merge.number) {
            return refuse(report, "ERR No such cluster merge is in progress");
        }
        state->merge = (struct member_merge){.number = 0};
        return true;
    }
    if (state->merge.number != 0) {
        return refuse(report, MEMBER_STANDS_STILL);
    }
    switch (entry->kind) {
    case MEMBER_ENTRY_CHANGES:
        return apply_changes(state, index, entry, report);
    case MEMBER_ENTRY_MERGE_BEGIN:
        return apply_merge_begin(state, index, entry, report);
    case MEMBER_ENTRY_FEATURES:
        return apply_features(state, entry, report);
    case MEMBER_ENTRY_OVERRIDES:
        return apply_overrides(state, entry, report);
    case MEMBER_ENTRY_ADOPT:
    default:
        return apply_adopt(state, index, entry, report);
    }
}

enum member_outcome member_state_apply(struct member_state *state, uint64_t index,
                                       struct span bytes, struct buffer *report) {
    struct member_entry entry;
    if (state->map == NULL || !member_entry_read(bytes, &entry)) {
        buffer_append_string(report, "ERR Cannot decode the Raft log entry");
        return MEMBER_REFUSED;
    }
    if (was_answered(state, &entry)) {
        return MEMBER_SECOND;
    }
    size_t start = report->length;
    bool is_done = apply_known(state, index, &entry, report);
    ticket_set(state, &entry, span_of(report->bytes + start, report->length - start));
    return is_done ? MEMBER_APPLIED : MEMBER_REFUSED;
}

/* ---- bytes ---- */

void member_state_write(const struct member_state *state, struct buffer *out) {
    struct buffer map = BUFFER_EMPTY;
    map_write(state->map, &map);
    fields_put_u32(out, state->features == 0 ? MEMBER_STATE_FORMAT : MEMBER_STATE_FORMAT_FEATURES);
    fields_put_span(out, buffer_span(&map));
    buffer_free(&map);
    fields_put_u8(out, state->merge.number != 0);
    fields_put_u64(out, state->merge.number);
    fields_put_id(out, &state->merge.group);
    member_contact_write(&state->merge.contact, out);
    fields_put_u16(out, (uint16_t)state->ticket_count);
    for (size_t i = 0; i < state->ticket_count; i++) {
        fields_put_id(out, &state->tickets[i].node);
        fields_put_u64(out, state->tickets[i].session);
        fields_put_u64(out, state->tickets[i].number);
        fields_put_text(out, state->tickets[i].error);
    }
    fields_put_u16(out, (uint16_t)state->absorbed_count);
    for (size_t i = 0; i < state->absorbed_count; i++) {
        fields_put_id(out, &state->absorbed[i].group);
        fields_put_u64(out, state->absorbed[i].number);
    }
    if (state->features != 0) {
        fields_put_u16(out, state->features);
    }
    if (state->features >= FEATURES_MOVES) {
        moves_write(state->map, out);
    }
    if (state->features >= FEATURES_ONE_SERVER) {
        for (uint16_t i = 0; i < state->map->nodes_count; i++) {
            map_ports_write(&state->map->nodes[i].ports, out);
        }
        map_databases_write(state->map, out);
    }
    if (state->features >= FEATURES_OVERRIDES) {
        overrides_write(&state->overrides, out);
    }
    if (state->features >= FEATURES_PEERS) {
        map_listings_write(state->map, out);
    }
    if (state->features >= FEATURES_SITES) {
        map_sites_write(state->map, out);
    }
}

static void take_merge(struct fields *fields, struct member_merge *merge) {
    bool is_under_way = fields_take_u8(fields) != 0;
    merge->number = fields_take_u64(fields);
    merge->group = fields_take_id(fields);
    member_contact_take(fields, &merge->contact);
    fields->is_bad |= is_under_way != (merge->number != 0);
}

static void take_tickets(struct fields *fields, struct member_state *state) {
    size_t count = fields_take_u16(fields);
    if (count > MEMBER_TICKETS_MAX) {
        fields->is_bad = true;
        return;
    }
    state->tickets = memory_alloc_zeroed((count + 1) * sizeof(*state->tickets));
    for (size_t i = 0; i < count && !fields->is_bad; i++) {
        struct member_ticket *ticket = &state->tickets[i];
        ticket->node = fields_take_id(fields);
        ticket->session = fields_take_u64(fields);
        ticket->number = fields_take_u64(fields);
        fields_take_text(fields, ticket->error, sizeof(ticket->error));
    }
    state->ticket_count = count;
}

static void take_absorbed(struct fields *fields, struct member_state *state) {
    size_t count = fields_take_u16(fields);
    if (count > MEMBER_ABSORBED_MAX) {
        fields->is_bad = true;
        return;
    }
    state->absorbed = memory_alloc_zeroed((count + 1) * sizeof(*state->absorbed));
    for (size_t i = 0; i < count && !fields->is_bad; i++) {
        state->absorbed[i].group = fields_take_id(fields);
        state->absorbed[i].number = fields_take_u64(fields);
    }
    state->absorbed_count = count;
}

/* Reads the standalone and Sentinel ports of each node of the map. */
static void take_ports(struct fields *fields, struct map *map) {
    for (uint16_t i = 0; i < map->nodes_count && !fields->is_bad; i++) {
        fields->is_bad = !map_ports_read(&fields->rest, &map->nodes[i].ports);
    }
}

bool member_state_read(struct member_state *state, struct span bytes) {
    struct fields fields = {.rest = bytes};
    struct member_state reading = MEMBER_STATE_EMPTY;
    uint32_t format = fields_take_u32(&fields);
    if (format != MEMBER_STATE_FORMAT && format != MEMBER_STATE_FORMAT_FEATURES) {
        return false;
    }
    reading.map = map_read(fields_take_span(&fields));
    take_merge(&fields, &reading.merge);
    take_tickets(&fields, &reading);
    take_absorbed(&fields, &reading);
    if (format == MEMBER_STATE_FORMAT_FEATURES) {
        reading.features = fields_take_u16(&fields);
        fields.is_bad |= reading.features == 0;
    }
    if (reading.map != NULL && reading.features >= FEATURES_MOVES) {
        moves_read(reading.map, &fields);
    }
    if (reading.map != NULL && reading.features >= FEATURES_ONE_SERVER) {
        take_ports(&fields, reading.map);
        fields.is_bad = fields.is_bad || !map_databases_read(reading.map, &fields.rest) ||
                        reading.features < map_databases_level(reading.map);
    }
    if (reading.features >= FEATURES_OVERRIDES) {
        overrides_take(&fields, &reading.overrides);
    }
    if (reading.map != NULL && reading.features >= FEATURES_PEERS) {
        fields.is_bad = fields.is_bad || !map_listings_read(reading.map, &fields.rest);
    }
    if (reading.map != NULL && reading.features >= FEATURES_SITES) {
        fields.is_bad = fields.is_bad || !map_sites_read(reading.map, &fields.rest);
    }
    if (reading.map == NULL || !fields_end(&fields)) {
        member_state_free(&reading);
        return false;
    }
    member_state_free(state);
    *state = reading;
    return true;
}
