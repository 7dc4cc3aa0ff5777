/* This node's profile (core/cluster/member/formats/profile.h), made from its options and users.
 *
 * The options are read in the stop that has changed them. The cluster's thread reads the users
 * later, with the users' mutex. So a burst of ACL SETUSER does not read all users each time.
 */
#ifndef TARN_CLUSTER_CLUSTER_PROFILE_H
#define TARN_CLUSTER_CLUSTER_PROFILE_H

#include "base/hash/sha256.h"
#include "core/cluster/member/bus/bus_login.h"
#include "core/cluster/member/formats/profile.h"

struct cluster_links;
struct member;
struct server;

/* The part of a profile that comes from the options. The cluster's thread owns the seat's copy. */
struct cluster_profile {
    uint64_t options[PROFILE_DIGESTS - PROFILE_OPTIONS];
    unsigned char key[SHA256_BYTES];
    bool has_key;
    bool is_told; /* to the member, with the users as they were then */
    struct bus_own_login own_login;
    bool links_are_told;
};

/* Call after a change of options or users, under a stop. Notifies the web UI, and renews the
 * profile and the credentials for link trials if the node is in a cluster. */
void cluster_profile_changed(struct server *server);

/* Reads the options. Under a stop. */
struct cluster_profile cluster_profile_read(const struct server *server);

/* Gives the member a new profile if one is due. On the cluster's thread. */
void cluster_profile_tell(struct cluster_profile *source, struct server *server,
                          struct member *member);
/* Likewise, gives the links the passwords that admit a node. */
void cluster_profile_tell_links(struct cluster_profile *source, struct server *server,
                                struct cluster_links *links);

#endif
