#include "core/cluster/member/formats/timeline.h"

/* Whether the log certainly does not have the mark. A full list may have dropped an old one. */
static bool lacks(const struct timeline *timeline, const struct timeline_mark *mark) {
    bool reaches_back = timeline->count < TIMELINE_MARKS_MAX;
    for (size_t i = 0; i < timeline->count; i++) {
        const struct timeline_mark *known = &timeline->marks[i];
        if (known->index == mark->index) {
            return known->wall_ms != mark->wall_ms;
        }
        reaches_back |= known->index < mark->index;
    }
    return reaches_back && timeline->position >= mark->index;
}

/* Returns the first mark of the source that the target lacks, or one at index UINT64_MAX. */
static struct timeline_mark first_lacking(const struct timeline *source,
                                          const struct timeline *target) {
    struct timeline_mark first = {.index = UINT64_MAX};
    for (size_t i = 0; i < source->count; i++) {
        if (source->marks[i].index < first.index && lacks(target, &source->marks[i])) {
            first = source->marks[i];
        }
    }
    return first;
}

enum timeline_order timeline_compare(const struct timeline *own, const struct timeline *other) {
    const struct timeline_mark ours = first_lacking(own, other);
    const struct timeline_mark theirs = first_lacking(other, own);
    if (ours.index != theirs.index) {
        return ours.index < theirs.index ? TIMELINE_YIELDS : TIMELINE_PREVAILS;
    }
    if (ours.wall_ms != theirs.wall_ms) {
        return ours.wall_ms > theirs.wall_ms ? TIMELINE_YIELDS : TIMELINE_PREVAILS;
    }
    return TIMELINE_SAME;
}

/* Whether the second log has branched off from the first, which continues as a cluster. */
static bool outlasts(const struct timeline *trunk, const struct timeline *branch) {
    return trunk->term < branch->term && trunk->position >= branch->term_index &&
           branch->voters > 0 && trunk->voters >= branch->voters &&
           trunk->voters >= TIMELINE_ESTABLISHED_VOTERS;
}

enum timeline_order timeline_compare_terms(const struct timeline *own,
                                           const struct timeline *other) {
    return outlasts(own, other)   ? TIMELINE_PREVAILS
           : outlasts(other, own) ? TIMELINE_YIELDS
                                  : TIMELINE_SAME;
}

void timeline_write(const struct timeline *timeline, struct buffer *out) {
    fields_put_u64(out, timeline->position);
    fields_put_u8(out, (unsigned)timeline->count);
    for (size_t i = 0; i < timeline->count; i++) {
        fields_put_u64(out, timeline->marks[i].index);
        fields_put_u64(out, timeline->marks[i].wall_ms);
    }
    fields_put_u64(out, timeline->term);
    fields_put_u64(out, timeline->term_index);
    fields_put_u8(out, timeline->voters);
}

void timeline_take(struct fields *fields, struct timeline *timeline) {
    timeline->position = fields_take_u64(fields);
    timeline->count = fields_take_u8(fields);
    fields->is_bad |= timeline->count > TIMELINE_MARKS_MAX;
    for (size_t i = 0; i < timeline->count && !fields->is_bad; i++) {
        timeline->marks[i].index = fields_take_u64(fields);
        timeline->marks[i].wall_ms = fields_take_u64(fields);
    }
    timeline->term = fields_take_u64(fields);
    timeline->term_index = fields_take_u64(fields);
    timeline->voters = (uint8_t)fields_take_u8(fields);
}
