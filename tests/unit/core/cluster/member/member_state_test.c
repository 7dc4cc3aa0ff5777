/* What the entries about levels of core/store/features.h do to a group's state, whoever came into
 * the map since they were written. */
#include "core/cluster/member/formats/member_state.h"

#include "tests/unit/core/cluster/map/maps.h"

static struct member_state state_of(const char *nodes, unsigned char group, uint16_t features) {
    struct member_state state = {.map = map_new((unsigned char[MAP_ID_BYTES]){group}),
                                 .features = features};
    for (; *nodes != '\0'; nodes++) {
        struct buffer changes = BUFFER_EMPTY;
        struct buffer report = BUFFER_EMPTY;
        struct map_change change = maps_node_add(*nodes);
        map_change_write(&change, &changes);
        struct map *next =
            map_change_apply(state.map, state.map->index + 1, buffer_span(&changes), &report);
        ck_assert_ptr_nonnull(next);
        map_return(state.map);
        state.map = next;
        buffer_free(&changes);
        buffer_free(&report);
    }
    return state;
}

static enum member_outcome apply(struct member_state *state, const struct member_entry *entry) {
    struct buffer bytes = BUFFER_EMPTY;
    struct buffer report = BUFFER_EMPTY;
    member_entry_write(entry, &bytes);
    enum member_outcome outcome =
        member_state_apply(state, state->map->index + 1, buffer_span(&bytes), &report);
    buffer_free(&bytes);
    buffer_free(&report);
    return outcome;
}

START_TEST(a_level_is_agreed_on_for_the_nodes_that_were_asked) {
    struct member_state one = state_of("ab", 'g', 0);
    struct member_state more = state_of("abc", 'g', 0);
    struct member_entry entry = {
        .kind = MEMBER_ENTRY_FEATURES, .features = 2, .nodes = member_state_nodes(&one)};
    ck_assert_int_eq(apply(&more, &entry), MEMBER_REFUSED);
    ck_assert_uint_eq(more.features, 0);
    ck_assert_int_eq(apply(&one, &entry), MEMBER_APPLIED);
    ck_assert_uint_eq(one.features, 2);
    entry.features = 1; /* asked for before, and late */
    ck_assert_int_eq(apply(&one, &entry), MEMBER_APPLIED);
    ck_assert_uint_eq(one.features, 2);
    member_state_free(&one);
    member_state_free(&more);
}
END_TEST

/* A group with nodes a and b takes in one with c. */
static const struct merge {
    uint16_t used;       /* by a and b */
    uint16_t other_used; /* by c */
    uint16_t known;      /* by c, as the entry says */
    bool is_changed;     /* another node came in since it was written */
    bool is_merged;
    uint16_t then;
} merges[] = {
    {0, 0, 0, false, true, 0}, {0, 0, 0, true, true, 0},   {1, 0, 0, false, false, 1},
    {1, 0, 1, true, true, 1},  {2, 1, 1, false, false, 2}, {1, 2, 2, false, true, 2},
    {0, 1, 1, true, false, 0},
};

START_TEST(of_two_groups_each_knows_what_the_other_one_writes) {
    const struct merge *merge = &merges[_i];
    struct member_state state = state_of(merge->is_changed ? "abd" : "ab", 'g', merge->used);
    struct member_state asked = state_of("ab", 'g', merge->used);
    struct member_state other = state_of("c", 'h', merge->other_used);
    struct buffer bytes = BUFFER_EMPTY;
    member_state_write(&other, &bytes);
    struct member_entry entry = {.kind = MEMBER_ENTRY_ADOPT,
                                 .group = {.bytes = "h"},
                                 .merge = 1,
                                 .map = buffer_span(&bytes),
                                 .features = merge->known,
                                 .nodes = member_state_nodes(&asked)};
    ck_assert_int_eq(apply(&state, &entry), merge->is_merged ? MEMBER_APPLIED : MEMBER_REFUSED);
    ck_assert_uint_eq(state.features, merge->then);
    buffer_free(&bytes);
    member_state_free(&state);
    member_state_free(&asked);
    member_state_free(&other);
}
END_TEST

/* A cluster of 0.5.0 can still be at level 0. */
START_TEST(a_state_has_another_format_only_with_a_level) {
    for (uint16_t features = 0; features < 2; features++) {
        struct member_state state = state_of("ab", 'g', features);
        struct member_state again = MEMBER_STATE_EMPTY;
        struct buffer bytes = BUFFER_EMPTY;
        member_state_write(&state, &bytes);
        ck_assert_uint_eq(bytes_load_u32(bytes.bytes),
                          features == 0 ? MEMBER_STATE_FORMAT : MEMBER_STATE_FORMAT_FEATURES);
        ck_assert(member_state_read(&again, buffer_span(&bytes)));
        ck_assert_uint_eq(again.features, features);
        buffer_free(&bytes);
        member_state_free(&state);
        member_state_free(&again);
    }
}
END_TEST

int main(void) {
    Suite *suite = suite_create("member_state");
    TCase *tcase = tcase_create("features");
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    tcase_add_test(tcase, a_level_is_agreed_on_for_the_nodes_that_were_asked);
    tcase_add_loop_test(tcase, of_two_groups_each_knows_what_the_other_one_writes, 0,
                        (int)UNIT_COUNT(merges));
    tcase_add_test(tcase, a_state_has_another_format_only_with_a_level);
    suite_add_tcase(suite, tcase);
    return unit_run(suite);
}
