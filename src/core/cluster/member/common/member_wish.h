/* A request to the member that is answered later, by its ticket. */
#ifndef TARN_MEMBER_MEMBER_WISH_H
#define TARN_MEMBER_MEMBER_WISH_H

#include <stdint.h>

struct member;

/* Wishes that nobody answers end after so long, or after five times the node timeout. */
#define MEMBER_WISH_MS 5000

/* A wish that waits; ticket and deadline count while it is_active. */
struct member_wish {
    bool is_active;
    uint64_t ticket;
    uint64_t deadline_ms;
    bool is_done; /* what was to be done for it has been */
};

void member_wish_begin(struct member *member, struct member_wish *wish, uint64_t ticket,
                       uint64_t timeout_ms);
void member_answer(struct member *member, struct member_wish *wish, const char *error);
uint64_t member_wish_ms(const struct member *member);

#endif
