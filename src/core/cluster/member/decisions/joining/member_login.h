/* The member's part in the logins of bus/bus_login.h. Thread: the member's. */
#ifndef TARN_MEMBER_MEMBER_LOGIN_H
#define TARN_MEMBER_MEMBER_LOGIN_H

#include "core/cluster/member/bus/bus_login.h"

struct bus_membership member_login_membership(const struct member *member,
                                              const struct raft_id *peer);
/* Makes each CLUSTER MEET with this address fail at the next event. */
void member_login_denied(struct member *member, const char *ip, uint16_t bus_port);

#endif
