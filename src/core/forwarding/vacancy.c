#include "core/forwarding/vacancy.h"

enum vacancy_message vacancy_receive(struct vacancy *vacancy, uint32_t id) {
    const enum vacancy_state state = vacancy->state;
    if (id == VACANCY_REQUEST && state == VACANCY_NONE) {
        vacancy->state = VACANCY_REQUESTED;
    } else if (id == VACANCY_PROMISE && state == VACANCY_NONE) {
        vacancy->state = VACANCY_RELIES;
    } else if (id == VACANCY_REVOKE && state == VACANCY_RELIES) {
        vacancy->state = VACANCY_NONE;
        return VACANCY_RELEASE;
    } else if (id == VACANCY_RELEASE && (state == VACANCY_REVOKING || state == VACANCY_OVERDUE)) {
        vacancy->state = VACANCY_NONE;
    }
    return VACANCY_SILENCE;
}

enum vacancy_message vacancy_step(struct vacancy *vacancy, bool is_vacant, int64_t now_ms) {
    if (vacancy->state == VACANCY_REQUESTED) {
        vacancy->state = is_vacant ? VACANCY_PROMISED : VACANCY_NONE;
        return is_vacant ? VACANCY_PROMISE : VACANCY_SILENCE;
    }
    if (vacancy->state == VACANCY_PROMISED && !is_vacant) {
        *vacancy = (struct vacancy){.state = VACANCY_REVOKING, .revoked_ms = now_ms};
        return VACANCY_REVOKE;
    }
    if (vacancy->state == VACANCY_REVOKING && now_ms - vacancy->revoked_ms >= VACANCY_REVOKE_MS) {
        vacancy->state = VACANCY_OVERDUE;
    }
    return VACANCY_SILENCE;
}
