#include "core/cluster/member/common/member_core.h"

void member_say(struct member *member, enum member_weight weight, const char *format, ...) {
    struct buffer text = BUFFER_EMPTY;
    va_list arguments;
    va_start(arguments, format);
    buffer_format_arguments(&text, format, arguments);
    va_end(arguments);
    buffer_append_byte(&text, '\0');
    member->plan.outlet.say(member->plan.outlet.context, weight, text.bytes);
    buffer_free(&text);
}

uint64_t member_wish_ms(const struct member *member) {
    uint64_t wish_ms = 5 * member->timing.failed_ms;
    return wish_ms > MEMBER_WISH_MS ? wish_ms : MEMBER_WISH_MS;
}

void member_wish_begin(struct member *member, struct member_wish *wish, uint64_t ticket,
                       uint64_t timeout_ms) {
    uint64_t limit_ms = timeout_ms == 0 ? member_wish_ms(member) : timeout_ms;
    *wish = (struct member_wish){
        .is_active = true, .ticket = ticket, .deadline_ms = member->now_ms + limit_ms};
}

void member_answer(struct member *member, struct member_wish *wish, const char *error) {
    wish->is_active = false;
    member->plan.outlet.answer(member->plan.outlet.context, wish->ticket, error);
}

/* ---- the table of nodes ---- */

static_assert(MEMBER_PEERS_MAX <= ID_INDEX_IDS_MAX, "an id index holds all peers");

void member_nodes_index(struct member *member) {
    memset(&member->node_index, 0, sizeof(member->node_index));
    for (size_t i = 0; i < member->node_count; i++) {
        id_index_add(&member->node_index, member->nodes[i].id.bytes, i);
    }
}

struct member_node *member_node_find(const struct member *member, const struct raft_id *id) {
    struct id_array nodes = {member->nodes, sizeof(*member->nodes), member->node_count};
    uint16_t place = id_index_find(&member->node_index, nodes, id->bytes);
    return place == ID_INDEX_NONE ? NULL : &member->nodes[place];
}

struct member_node *member_node_get(struct member *member, const struct raft_id *id) {
    struct member_node *known = member_node_find(member, id);
    if (known != NULL) {
        return known;
    }
    ASSERT(member->nodes != NULL);
    ASSERT(member->node_count < MEMBER_PEERS_MAX);
    member->nodes[member->node_count] = (struct member_node){.id = *id};
    member->hooks->node_added(&member->nodes[member->node_count]);
    id_index_add(&member->node_index, id->bytes, member->node_count);
    return &member->nodes[member->node_count++];
}

struct member_node *member_node_at(struct member *member, uint16_t node) {
    struct raft_id id;
    memcpy(id.bytes, member->state.map->nodes[node].id, MAP_ID_BYTES);
    struct member_node *found = member_node_get(member, &id);
    if (found->known_ms == 0) {
        found->known_ms = member->now_ms;
    }
    return found;
}

/* ---- this node in the topology ---- */

uint16_t member_me(const struct member *member) {
    return member->state.map == NULL ? (uint16_t)MAP_NOBODY
                                     : map_find(member->state.map, member->file.id.bytes);
}

const struct map_shard *member_shard(const struct member *member) {
    uint16_t me = member_me(member);
    return me == MAP_NOBODY ? NULL : &member->state.map->shards[member->state.map->nodes[me].shard];
}

bool member_is_mate(const struct member *member, uint16_t node) {
    uint16_t me = member_me(member);
    return me != MAP_NOBODY && node != me &&
           member->state.map->nodes[node].shard == member->state.map->nodes[me].shard;
}

uint16_t member_next_mate(const struct member *member, uint16_t node) {
    uint16_t me = member_me(member);
    if (me == MAP_NOBODY) {
        return MAP_NOBODY;
    }
    const struct map *map = member->state.map;
    uint16_t next = node == MAP_NOBODY ? map->lookup.first_of_shard[map->nodes[me].shard]
                                       : map->lookup.next_of_node[node];
    return next == me ? map->lookup.next_of_node[me] : next;
}

struct map_generation site_generation(const struct member *member) {
    return member->state.map != NULL ? member->state.map->sites.generation
                                     : member->file.generation;
}

/* ---- the Raft group ---- */

bool member_is_saving(const struct member *member) {
    return member->log != NULL && raft_member_is_saving(member->log);
}

/* The extra time lets the node report its hung disk first. A primary that is still one by then has
 * no successor, and serves what it can. */
bool member_has_withdrawn(const struct member *member) {
    return member_is_saving(member) && member->role != MEMBER_PRIMARY &&
           member->now_ms - member->save_began_ms >=
               member->timing.stall_ms + member->timing.failed_ms;
}

bool member_leads(const struct member *member) {
    struct raft_status status = {.role = RAFT_FOLLOWER};
    if (member->log != NULL) {
        raft_status_read(raft_member_raft(member->log), &status);
    }
    return status.role == RAFT_LEADER && member->state.map != NULL;
}

struct raft_id member_leader(const struct member *member) {
    struct raft_status status = {.leader = RAFT_ID_NONE};
    if (member->log != NULL && !member_has_withdrawn(member)) {
        raft_status_read(raft_member_raft(member->log), &status);
    }
    return status.leader;
}

const struct raft_config *member_config(const struct member *member) {
    struct raft_status status = {.config = NULL};
    if (member->log != NULL) {
        raft_status_read(raft_member_raft(member->log), &status);
    }
    return status.config;
}

bool member_is_voter(const struct member *member, const struct raft_id *id) {
    const struct raft_config *config = member_config(member);
    return config != NULL && raft_config_has_voter(config, id);
}

size_t member_votes_with(const struct member *member) {
    return member_is_voter(member, &member->file.id) ? raft_config_voters(member_config(member))
                                                     : 0;
}
