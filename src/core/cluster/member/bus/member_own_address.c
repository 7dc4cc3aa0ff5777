/* Chooses the address that this node announces if it has no cluster-announce-ip.
 *
 *  1. The node takes the address at which the first peer sees it, or a bound address.
 *  2. Once it has a link with another host, it takes no loopback address. A sidecar proxy or a peer
 *     on the same host would suggest one.
 *  3. A peer that reaches the node at its name, but not at that address, corrects the address.
 */
#include "base/ip_text.h"
#include "core/cluster/member/bus/member_links.h"

/* Peers in different networks may disagree forever. The second correction can undo the first, and
 * further ones are ignored for a while. */
#define CORRECTIONS_MAX 2
#define CORRECTIONS_PERIOD_MS 600000

/* Pads the address with zeros, so that equal facts have equal bytes. */
static void copy_ip(char target[MAP_IP_BYTES], const char *ip) {
    memset(target, 0, MAP_IP_BYTES);
    memcpy(target, ip, strnlen(ip, MAP_IP_BYTES - 1));
}

/* Whether rule 2 excludes the address. */
static bool is_excluded(const struct member *member, const char *ip) {
    return member->search->outward_ip[0] != '\0' && ip_is_loopback(ip);
}

const char *member_address(const struct member *member) {
    return member->facts.ip;
}

void member_forget_address(struct member *member) {
    copy_ip(member->facts.ip, "");
    copy_ip(member->search->outward_ip, "");
    member->search->corrections = 0;
}

void member_suggest_address(struct member *member, const char *ip) {
    if (member->facts.ip[0] == '\0') {
        copy_ip(member->facts.ip, is_excluded(member, ip) ? member->search->outward_ip : ip);
    }
}

void member_set_outward_address(struct member *member, const char *ip) {
    ASSERT(!ip_is_loopback(ip));
    copy_ip(member->search->outward_ip, ip);
    if (is_excluded(member, member->facts.ip)) {
        copy_ip(member->facts.ip, "");
    }
}

void member_correct_address(struct member *member, const struct address_correction *correction) {
    struct search_state *search = member->search;
    if (member->now_ms - search->corrected_ms >= CORRECTIONS_PERIOD_MS) {
        search->corrections = 0;
    }
    if (strcmp(member->facts.ip, correction->unreached) != 0 ||
        is_excluded(member, correction->reached)) {
        return;
    }
    if (search->corrections == CORRECTIONS_MAX) {
        member_say(member, MEMBER_WARNING,
                   "Other nodes disagree about this node's address: one reaches it at %s, but not "
                   "at %s. Set cluster-announce-ip to a name or address that all nodes can reach.",
                   correction->reached, correction->unreached);
        return;
    }
    search->corrections++;
    search->corrected_ms = member->now_ms;
    copy_ip(member->facts.ip, correction->reached);
    member_say(member, MEMBER_NOTICE,
               "This node now announces %s, the address of its name, because another node cannot "
               "reach it at %s.",
               correction->reached, correction->unreached);
}
