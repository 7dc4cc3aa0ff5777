#include "base/hash/hash.h"
#include "core/cluster/map/map_peers.h"
#include "core/cluster/member/bus/member_links.h"
#include "core/cluster/member/common/member_core.h"
#include "core/cluster/member/decisions/peers/member_peers.h"
#include "core/cluster/member/group/member_group.h"
#include "core/store/features.h"

#include <stdio.h>

/* Each heartbeat queries at most about this many peers. */
#define QUERIES_MAX 32
/* The first peer waits this long after startup, so that members that are not on its list can dial
 * it. They do so once a second. */
#define CREATE_DELAY_MS 1200
/* With cluster-bootstrap yes, remote peers have this long to report an existing cluster. */
#define REMOTE_DELAY_MS 10000
/* A reason to wait is logged once it has lasted this long, and is then repeated. */
#define LOG_DELAY_MS 1000
#define LOG_REPEAT_MS 60000

/* Records and logs what the node is waiting for. The text completes "Waiting for ...". */
__attribute__((format(printf, 2, 3))) static void wait_for(struct member *member,
                                                           const char *format, ...) {
    struct member_peers *peers = member->peers;
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(peers->waiting_for, sizeof(peers->waiting_for), format, arguments);
    va_end(arguments);
    const uint64_t hash = XXH3_64bits(peers->waiting_for, strlen(peers->waiting_for));
    if (hash != peers->waiting_hash) {
        peers->waiting_hash = hash;
        peers->log_ms = member->now_ms + LOG_DELAY_MS;
    } else if (member->now_ms >= peers->log_ms) {
        peers->log_ms = member->now_ms + LOG_REPEAT_MS;
        member_say(member, MEMBER_NOTICE, "Waiting for %s.", peers->waiting_for);
    }
}

/* ---- asking the peers ---- */

/* Queries the peers in turn. Forgets those without a link, because they may return elsewhere. */
static void query_peers(struct member *member) {
    if (member->peers->first_query_ms == 0) {
        member->peers->first_query_ms = member->now_ms;
    }
    const size_t rounds = 1 + member->peers->count / QUERIES_MAX;
    for (size_t i = 0; i < member->peers->count; i++) {
        struct listed_peer *peer = &member->peers->list[i];
        if (member_peers_dials(member, peer)) {
            peer->id = RAFT_ID_NONE;
        } else if ((i + member->beats) % rounds == 0) {
            member_peers_query(member, peer, RAFT_ID_NONE);
        }
    }
}

struct survey {
    const struct listed_peer *silent; /* the first local peer without a status */
    const struct listed_peer *silent_remote;
    const struct listed_peer *sponsor;   /* a member of a cluster, preferably one that can admit */
    const struct listed_peer *rival;     /* a member of another cluster than the sponsor's */
    const struct listed_peer *undecided; /* a peer that is loading, or has keys but no cluster */
    bool is_admitted;                    /* a member has this node in its topology */
};

/* Summarizes the recent statuses of the peers in both sites. */
static struct survey survey_peers(const struct member *member) {
    struct survey survey = {.silent = NULL};
    const struct peer_contact *sponsor = NULL;
    for (size_t i = 0; i < member->peers->count; i++) {
        const struct listed_peer *peer = &member->peers->list[i];
        const struct peer_contact *contact = member_peers_contact_at(member, peer);
        const struct listed_peer **silent =
            peer->is_remote ? &survey.silent_remote : &survey.silent;
        if (contact == NULL && *silent == NULL && !raft_id_equal(&peer->id, &member->file.id)) {
            *silent = peer;
        }
        if (contact != NULL && contact->status.condition == PEER_UNDECIDED) {
            survey.undecided = peer;
        }
        if (contact == NULL || contact->status.condition < PEER_JOINING) {
            continue;
        }
        if (sponsor != NULL && !raft_id_equal(&sponsor->group, &contact->group)) {
            survey.rival = peer;
        } else if (sponsor == NULL || contact->status.condition > sponsor->status.condition) {
            survey.sponsor = peer;
            sponsor = contact;
        }
        survey.is_admitted |= !raft_id_is_none(&contact->status.cluster);
    }
    return survey;
}

/* Returns a linked node whose hello shows a cluster, or NULL. This finds members that send no
 * status: outdated ones, and those that dial this node without being on its list. */
static const struct member_node *linked_member(const struct member *member) {
    for (size_t i = 1; i < member->node_count; i++) {
        const struct member_node *node = &member->nodes[i];
        if (node->is_linked && node->is_greeted && node->group_nodes > 1 &&
            !member_peers_is_stranger(member, node)) {
            return node;
        }
    }
    return NULL;
}

/* Explains why the entry has given no usable status. */
static void wait_for_silent(struct member *member, const struct listed_peer *peer) {
    const struct member_node *node = member_peers_node_at(member, peer);
    if (node != NULL && member_is_outdated(member, node)) {
        wait_for(member, "peer %s, which " OUTDATED_VERSION_TEXT ". " OUTDATED_VERSION_ADVICE,
                 peer->text);
    } else if (node != NULL && member_peers_is_stranger(member, node)) {
        wait_for(member,
                 "peer %s. The node at its address has other cluster-peers, which list neither "
                 "that name nor this node. Check the DNS record and the lists",
                 peer->text);
    } else {
        wait_for(member, "peer %s to answer on cluster bus port %u with the same cluster-secret",
                 peer->text, peer->address.bus_port);
    }
}

/* ---- joining a cluster ---- */

/* Joins the sponsor's cluster, or asks to be admitted to it. */
static void join(struct member *member, const struct survey *survey, bool is_listed) {
    ASSERT(member->replication.is_empty);
    ASSERT(map_is_vacant(member->state.map));
    const struct member_node *node = member_peers_node_at(member, survey->sponsor);
    const char *sponsor = survey->sponsor->text;
    const bool has_just_started =
        member->now_ms - member->peers->first_query_ms < member->timing.failed_ms;
    if (survey->rival != NULL) {
        wait_for(member,
                 "an operator: peers %s and %s belong to different clusters. Correct "
                 "cluster-peers, or stop the nodes of the wrong cluster",
                 sponsor, survey->rival->text);
    } else if (survey->is_admitted) {
        member_group_join(member, &node->contact->group);
    } else if (survey->silent != NULL && (!is_listed || has_just_started)) {
        /* The silent entry may be this node's own, or may belong to another cluster. */
        wait_for_silent(member, survey->silent);
    } else if (!is_listed) {
        wait_for(member, "cluster-peers to list this node. Every entry leads to another node. To "
                         "join their cluster without an entry, restart this node with "
                         "cluster-enabled yes instead of cluster-peers, and use tarn-cluster add");
    } else if (node->contact->status.condition == PEER_JOINING) {
        wait_for(member,
                 "peer %s to finish joining its cluster. If that cluster is gone, restart that "
                 "peer with an empty data directory",
                 sponsor);
    } else if (node->contact->status.condition == PEER_LEADERLESS &&
               member->plan.peers.remote_count > 0) {
        wait_for(member,
                 "peer %s to reach a leader. If the home site is lost, run tarn-cluster site "
                 "promote in the standby site",
                 sponsor);
    } else if (node->contact->status.condition == PEER_LEADERLESS) {
        wait_for(member,
                 "the cluster of peer %s to elect a leader. If most of its nodes are lost, run: "
                 "tarn-cluster recover --node %.*s",
                 sponsor, (int)strcspn(sponsor, "@"), sponsor);
    } else if (node->contact->status.condition == PEER_OUTDATED ||
               member_features_clash(member, node)) {
        wait_for(member, "all nodes in the cluster of peer %s to run the same version as this node",
                 sponsor);
    } else if (member_databases_clash(member, node)) {
        wait_for(member, "a restart with the databases settings of peer %s", sponsor);
    } else if (node->contact->status.rejects_site) {
        wait_for(member,
                 "a cluster-site that fits the cluster of peer %s (see CLUSTER SITES there). All "
                 "cluster-peers must be in this node's site, and all cluster-remote-peers in the "
                 "other site",
                 sponsor);
    } else {
        wait_for(member, "the cluster of peer %s to admit this node", sponsor);
        member_peers_query(member, survey->sponsor, node->contact->group);
    }
}

/* ---- creating a cluster ---- */

/* Returns why a remote peer with this status prevents a new cluster, or NULL. */
static const char *remote_objection_of(const struct peer_contact *contact) {
    if (contact != NULL && contact->status.condition == PEER_EMPTY) {
        return "would also create a cluster. Only one site may have cluster-bootstrap yes";
    }
    return contact != NULL && contact->status.condition == PEER_UNDECIDED
               ? "is still starting, or has keys"
               : NULL;
}

/* Returns why the peer at this position prevents a new cluster, or NULL. */
static const char *objection_of(const struct member *member, size_t position) {
    const struct listed_peer *peer = &member->peers->list[position];
    const struct member_node *node = member_peers_node_at(member, peer);
    if (peer->is_remote) {
        return remote_objection_of(member_peers_contact_at(member, peer));
    }
    const struct member_peering status =
        node == NULL ? member_peers_describe(member, &peer->id) : node->contact->status;
    if (status.list_hash != member->peers->list_hash) {
        return "has different cluster-peers or cluster-copies. The lists must match, in order";
    }
    if (strcmp(status.site, member->plan.settings.site) != 0) {
        return "has a different cluster-site. List the other site in cluster-remote-peers";
    }
    if (status.condition == PEER_JOIN_ONLY) {
        return "has cluster-bootstrap no, while no peer belongs to a cluster. To create an empty "
               "cluster, restart all peers with cluster-bootstrap yes";
    }
    if (status.condition == PEER_REMOVED) {
        return "was removed from a cluster. To create a new cluster, empty its data directory";
    }
    if (status.condition != PEER_EMPTY || status.listing.name == 0) {
        return "is still starting, or has keys";
    }
    if (status.listing.position != position) {
        return "is the same node as another entry of cluster-peers";
    }
    return node != NULL && member_databases_clash(member, node) ? "has too few databases" : NULL;
}

/* Adds all other local peers to this node's own cluster. */
static void add_peers(struct member *member, struct map_listing own) {
    ASSERT(member->replication.is_empty);
    ASSERT(map_is_vacant(member->state.map));
    struct buffer changes = BUFFER_EMPTY;
    own.is_spare = true;
    own.is_initial = true;
    map_peers_relist(member->state.map, member_me(member), own, &changes);
    for (size_t i = 1; i < member->plan.peers.count; i++) {
        struct map_node newcomer =
            member_peers_newcomer(member_peers_node_at(member, &member->peers->list[i]));
        newcomer.site = member->state.map->sites.home;
        map_peers_admit(member->state.map, &newcomer, member->plan.settings.site, &changes);
    }
    member_say(member, MEMBER_NOTICE, "All peers are empty. Creating a new cluster.");
    member_lead_changes(member, &changes);
}

/* Creates a cluster if all peers agree and this node is the first. All local peers have sent a
 * status. */
static void create(struct member *member, struct map_listing own) {
    for (size_t i = 0; i < member->peers->count; i++) {
        const char *objection = objection_of(member, i);
        if (objection != NULL) {
            wait_for(member, "peer %s, which %s", member->peers->list[i].text, objection);
            return;
        }
    }
    const struct member_node *node = linked_member(member);
    if (node != NULL) {
        wait_for(
            member,
            "cluster-peers or cluster-remote-peers to include %s:%u, which belongs to a cluster",
            node->ip, map_facts_port(&node->facts, false));
        return;
    }
    wait_for(member, "the first peer to create the cluster");
    if (own.position == 0 && !member_is_saving(member) &&
        member->now_ms - member->peers->first_query_ms >=
            CREATE_DELAY_MS + member->timing.dial_extra_ms) {
        add_peers(member, own);
    }
}

/* ---- a node with keys ---- */

/* Whether this node may claim the slots of its keys, which makes it a cluster. Peers that never
 * answer delay that by one node timeout only, so that a single server can be converted first. */
static bool may_claim(struct member *member, const struct survey *survey) {
    struct member_peers *peers = member->peers;
    const struct member_node *node = linked_member(member);
    peers->needs_all_answers |= node != NULL || survey->undecided != NULL;
    if (survey->sponsor != NULL || node != NULL) {
        wait_for(member, "an operator: this node has keys, but peer %s already has a cluster. %s",
                 survey->sponsor != NULL ? survey->sponsor->text : node->ip, PEERS_CHOOSE_DATA);
    } else if (!member->plan.peers.may_create) {
        wait_for(member, "an operator: this node has keys and cluster-bootstrap no. To join a "
                         "cluster, restart this node with an empty data directory");
    } else if (survey->undecided != NULL) {
        wait_for(member,
                 "peer %s, which is still starting, or has keys like this node. Only one "
                 "peer may start with keys",
                 survey->undecided->text);
    } else if (survey->silent != NULL &&
               (peers->needs_all_answers ||
                member->now_ms - peers->first_query_ms < member->timing.failed_ms)) {
        wait_for_silent(member, survey->silent);
    } else {
        return true;
    }
    return false;
}

/* ---- a node that has accepted a cluster ---- */

/* Explains why the cluster that this node has joined does not serve yet. */
static void wait_in_cluster(struct member *member, enum peer_condition condition) {
    if (condition == PEER_JOINING && site_generation(member).number > 0) {
        wait_for(member, "the cluster topology from the site that was promoted");
        return;
    }
    if (condition == PEER_JOINING) {
        wait_for(member, "the leader of the cluster that this node has joined. If that cluster is "
                         "gone, restart this node with an empty data directory");
        return;
    }
    const struct map *map = member->state.map;
    for (uint16_t i = 0; i < map->nodes_count; i++) {
        const struct map_facts *facts = &map->nodes[i].facts;
        if (map->nodes[i].has_failed) {
            wait_for(member, "node %s:%u, because a new cluster needs all of its peers",
                     map_facts_host(facts), map_facts_port(facts, false));
            return;
        }
    }
    wait_for(member, "the replicas of the new cluster to be in sync");
}

void peers_waiting_beat(struct member *member) {
    ASSERT(member->peers->list != NULL);
    const struct member_peering own = member_peers_describe(member, &member->file.id);
    if (own.condition >= PEER_JOINING) {
        wait_in_cluster(member, own.condition);
        return;
    }
    const bool has_keys = member->replication.is_loaded && !member->replication.is_empty;
    if (!has_keys && own.condition != PEER_EMPTY && own.condition != PEER_JOIN_ONLY) {
        wait_for(member, "startup to finish");
        return;
    }
    query_peers(member);
    struct survey survey = survey_peers(member);
    member->peers->needs_all_answers |= survey.sponsor != NULL;
    const bool needs_remote =
        !member->plan.peers.may_create || member->peers->needs_all_answers ||
        member->now_ms - member->peers->first_query_ms < REMOTE_DELAY_MS + member->timing.extra_ms;
    if (survey.sponsor == NULL && survey.silent == NULL && needs_remote) {
        survey.silent = survey.silent_remote;
    }
    if (has_keys) {
        member->peers->may_claim = may_claim(member, &survey) && peers_provisional_begin(member);
    } else if (survey.sponsor != NULL) {
        join(member, &survey, own.listing.name != 0);
    } else if (survey.silent != NULL) {
        wait_for_silent(member, survey.silent);
    } else if (member->plan.peers.remote_count > 0 && !member->plan.peers.may_create) {
        wait_for(member, "the other site to create the cluster. To create it in this site, set "
                         "cluster-bootstrap yes");
    } else {
        create(member, own.listing);
    }
}
