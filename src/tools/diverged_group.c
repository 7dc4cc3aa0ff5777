#include "tools/diverged_group.h"

#include "core/transactions/promise.h"

bool diverged_group_take(struct span *content, struct diverged_group *group) {
    *group = (struct diverged_group){.records = span_of(content->bytes, 0)};
    struct span rest = *content;
    struct effect_record record;
    while (effect_read(&rest, &record) == EFFECT_READ_DONE &&
           (group->records.length == 0 || record.is_joined)) {
        const struct effect *effect = &record.effect;
        if (effect_is_of_record(effect->kind) && effect->field.length == PROMISE_NAME_BYTES) {
            group->transaction = span_of(effect->field.bytes + 1, PROMISE_ID_BYTES);
        }
        group->changes_data |= effect_changes_data(effect->kind);
        group->is_from_client |= effect->event != EVENT_NONE || effect_is_of_record(effect->kind) ||
                                 effect->kind == EFFECT_STREAM_DELIVER ||
                                 effect->kind == EFFECT_STREAM_ACKNOWLEDGE;
        group->records.length += content->length - rest.length;
        *content = rest;
    }
    return group->records.length > 0;
}

bool diverged_group_may_migrate(const struct diverged_group *group, const struct effect *effect) {
    return !group->is_from_client ||
           (effect->kind == EFFECT_KEY_DELETE && effect->event == EVENT_NONE);
}
