#include "core/cluster/member/formats/timeline.h"

enum { HAS_LEADER = 1, WANTS_REPLY = 2 };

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

/* Returns an upper bound for the term of the entry at this index. */
static uint64_t term_bound(const struct timeline *timeline, uint64_t index) {
    uint64_t bound = UINT64_MAX;
    for (size_t i = 0; i < timeline->term_count && index <= timeline->position; i++) {
        bound = timeline->terms[i].number;
        if (timeline->terms[i].index <= index) {
            break;
        }
    }
    return bound;
}

/* Returns the first index at which the source has a higher term than the target, or UINT64_MAX. */
static uint64_t first_higher(const struct timeline *source, const struct timeline *target) {
    uint64_t first = UINT64_MAX;
    for (size_t i = 0; i < source->term_count; i++) {
        const struct timeline_term *term = &source->terms[i];
        first = term->number > term_bound(target, term->index) ? term->index : first;
    }
    return first;
}

/* Whether the second log has branched off from the first, which has enough voters to prevail. A
 * number of voters is even only while a vote moves, which must not count against the trunk. */
static bool outlasts(const struct timeline *trunk, const struct timeline *branch) {
    const unsigned voters = trunk->voters | 1u;
    return first_higher(branch, trunk) < first_higher(trunk, branch) &&
           voters + 1 >= branch->voters && voters >= TIMELINE_ESTABLISHED_VOTERS;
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
    fields_put_u8(out, (unsigned)timeline->term_count);
    for (size_t i = 0; i < timeline->term_count; i++) {
        fields_put_u64(out, timeline->terms[i].number);
        fields_put_u64(out, timeline->terms[i].index);
    }
    fields_put_u8(out, timeline->voters);
    fields_put_u8(out, (timeline->has_leader ? HAS_LEADER : 0u) |
                           (timeline->wants_reply ? WANTS_REPLY : 0u));
}

void timeline_take(struct fields *fields, struct timeline *timeline) {
    timeline->position = fields_take_u64(fields);
    timeline->count = fields_take_u8(fields);
    fields->is_bad |= timeline->count > TIMELINE_MARKS_MAX;
    for (size_t i = 0; i < timeline->count && !fields->is_bad; i++) {
        timeline->marks[i].index = fields_take_u64(fields);
        timeline->marks[i].wall_ms = fields_take_u64(fields);
    }
    timeline->term_count = fields_take_u8(fields);
    fields->is_bad |= timeline->term_count > TIMELINE_TERMS_MAX;
    for (size_t i = 0; i < timeline->term_count && !fields->is_bad; i++) {
        timeline->terms[i].number = fields_take_u64(fields);
        timeline->terms[i].index = fields_take_u64(fields);
    }
    timeline->voters = (uint8_t)fields_take_u8(fields);
    const unsigned flags = fields_take_u8(fields);
    fields->is_bad |= flags > (HAS_LEADER | WANTS_REPLY);
    timeline->has_leader = (flags & HAS_LEADER) != 0;
    timeline->wants_reply = (flags & WANTS_REPLY) != 0;
}
