#include "core/store/hash/shapes.h"

#include "base/structures/listpack.h"

#include "tests/unit/unit.h"

#define SECRET UINT64_C(0x1234567890abcdef)
#define NAME_BYTES 32
#define ROOM_BYTES ((size_t)1024 * 1024)

static struct span numbered(char name[NAME_BYTES], unsigned number) {
    return span_of(name, (size_t)snprintf(name, NAME_BYTES, "field%u", number));
}

/* Takes a step as often as it needs to get a shape. */
static struct shape *insist(struct shapes *shapes, struct shape *parent, struct span name) {
    struct shape *shape = NULL;
    for (int i = 0; i < SHAPE_SIGHTINGS && shape == NULL; i++) {
        shape = shapes_step(shapes, parent, name);
    }
    return shape;
}

START_TEST(a_step_gets_a_shape_when_it_repeats) {
    struct shapes shapes = {.secret = SECRET, .room_bytes = ROOM_BYTES};
    struct shape *root = shapes_root(&shapes);
    for (int i = 1; i < SHAPE_SIGHTINGS; i++) {
        ck_assert_ptr_null(shapes_step(&shapes, root, span_of_string("id")));
    }
    struct shape *id = shapes_step(&shapes, root, span_of_string("id"));
    ck_assert_ptr_nonnull(id);
    ck_assert_ptr_ne(insist(&shapes, root, span_of_string("token")), id);
    ck_assert_ptr_eq(shapes_step(&shapes, root, span_of_string("id")), id);
    ck_assert_uint_eq(shapes.count, 2);
    shapes_free(&shapes);
    ck_assert_uint_eq(shapes.size_bytes, 0);
}
END_TEST

START_TEST(names_that_come_once_make_no_shapes_and_hinder_no_others) {
    struct shapes shapes = {.secret = SECRET, .room_bytes = ROOM_BYTES};
    struct shape *root = shapes_root(&shapes);
    for (unsigned i = 0; i < 100000; i++) {
        char name[NAME_BYTES];
        ck_assert_ptr_null(shapes_step(&shapes, root, numbered(name, i)));
        if (i % 200 == 0) {
            shapes_step(&shapes, root, span_of_string("id"));
        }
    }
    ck_assert_uint_eq(shapes.count, 1);
    shapes_free(&shapes);
}
END_TEST

/* Among so many pairs, some are counted in the same place at first. */
START_TEST(two_steps_that_take_turns_both_get_a_shape) {
    for (uint64_t secret = 1; secret <= 3000; secret++) {
        struct shapes shapes = {.secret = secret, .room_bytes = ROOM_BYTES};
        struct shape *root = shapes_root(&shapes);
        for (int i = 0; i < 10000 && shapes.count < 2; i++) {
            shapes_step(&shapes, root, span_of_string(i % 2 == 0 ? "id" : "token"));
        }
        ck_assert_uint_eq(shapes.count, 2);
        shapes_free(&shapes);
    }
}
END_TEST

START_TEST(a_shape_finds_each_of_its_names_up_to_the_most_that_it_may_have) {
    struct shapes shapes = {.secret = SECRET, .room_bytes = ROOM_BYTES};
    struct shape *shape = shapes_root(&shapes);
    char name[NAME_BYTES];
    /* Steps of 1000 give many names the same tag. */
    for (unsigned i = 0; i < SHAPE_FIELDS_MAX; i++) {
        shape = insist(&shapes, shape, numbered(name, i * 1000));
    }
    for (unsigned i = 0; i < SHAPE_FIELDS_MAX; i++) {
        char scratch[LISTPACK_NUMBER_TEXT_MAX];
        ck_assert_uint_eq(shape_find(shape, numbered(name, i * 1000)), i);
        ck_assert(span_equal(shape_name(shape, i, scratch), numbered(name, i * 1000)));
        ck_assert_uint_eq(shape_find(shape, numbered(name, i * 1000 + 100)), SHAPE_FIELDS_MAX);
    }
    ck_assert_ptr_null(insist(&shapes, shape, span_of_string("more")));
    shapes_free(&shapes);
}
END_TEST

START_TEST(no_shape_has_a_name_twice_or_too_many_bytes_of_names) {
    static const char text[SHAPE_NAMES_BYTES_MAX / 2];
    struct shapes shapes = {.secret = SECRET, .room_bytes = ROOM_BYTES};
    struct shape *shape = insist(&shapes, shapes_root(&shapes), span_of_string("id"));
    ck_assert_ptr_null(insist(&shapes, shape, span_of_string("id")));
    shape = insist(&shapes, shape, span_of(text, sizeof(text)));
    ck_assert_ptr_nonnull(shape);
    ck_assert_ptr_null(insist(&shapes, shape, span_of(text, sizeof(text) - 1)));
    shapes_free(&shapes);
}
END_TEST

START_TEST(shapes_without_hashes_give_their_room_to_new_ones) {
    struct shapes shapes = {.secret = SECRET, .room_bytes = ROOM_BYTES};
    struct shape *root = shapes_root(&shapes);
    struct shape *id = insist(&shapes, root, span_of_string("id"));
    struct shape *held = insist(&shapes, id, span_of_string("name"));
    shapes_hold(&shapes, held);
    shapes.latest = insist(&shapes, id, span_of_string("unused"));
    struct shape *shorter = insist(&shapes, root, span_of_string("name"));
    ck_assert_ptr_eq(shapes_without(&shapes, held, 1), id);
    ck_assert_ptr_eq(shapes_without(&shapes, held, 0), shorter);
    for (unsigned i = 0; i < 20000; i++) {
        char name[NAME_BYTES];
        struct shape *first = insist(&shapes, root, numbered(name, i));
        ck_assert_ptr_nonnull(insist(&shapes, first, span_of_string("second")));
        ck_assert_uint_le(shapes.size_bytes, ROOM_BYTES);
    }
    ck_assert_uint_lt(shapes.count, 20000);
    ck_assert_ptr_null(shapes.latest);
    ck_assert_ptr_null(shapes_without(&shapes, held, 0));
    ck_assert_ptr_null(shapes_step(&shapes, id, span_of_string("unused")));
    ck_assert_ptr_eq(shapes_step(&shapes, root, span_of_string("id")), id);
    ck_assert_ptr_eq(shapes_step(&shapes, id, span_of_string("name")), held);
    shapes_release(&shapes, held);
    shapes_free(&shapes);
}
END_TEST

START_TEST(no_shape_is_made_while_hashes_hold_all_the_room) {
    static struct shape *held[ROOM_BYTES / sizeof(struct shape)];
    struct shapes shapes = {.secret = SECRET, .room_bytes = ROOM_BYTES};
    struct shape *root = shapes_root(&shapes);
    char name[NAME_BYTES];
    unsigned count = 0;
    while ((held[count] = insist(&shapes, root, numbered(name, count))) != NULL) {
        shapes_hold(&shapes, held[count++]);
    }
    ck_assert_uint_le(shapes.size_bytes, ROOM_BYTES);
    ck_assert_uint_gt(shapes.size_bytes, ROOM_BYTES - 1024);
    for (unsigned i = 0; i < count; i++) {
        shapes_release(&shapes, held[i]);
    }
    ck_assert_ptr_nonnull(insist(&shapes, root, numbered(name, count)));
    shapes_free(&shapes);
}
END_TEST

START_TEST(the_room_for_shapes_follows_the_data) {
    struct shapes shapes = {.secret = SECRET};
    shapes_fit(&shapes, SIZE_MAX);
    struct shape *root = shapes_root(&shapes);
    struct shape *held = insist(&shapes, root, span_of_string("id"));
    shapes_hold(&shapes, held);
    for (unsigned i = 0; i < 50000; i++) {
        char name[NAME_BYTES];
        insist(&shapes, root, numbered(name, i));
    }
    ck_assert_uint_le(shapes.size_bytes, SHAPES_BYTES_MAX);
    ck_assert_uint_gt(shapes.size_bytes, SHAPES_BYTES_MAX / 2);
    shapes_fit(&shapes, 0);
    ck_assert_uint_le(shapes.size_bytes, SHAPES_BYTES_MIN);
    ck_assert_ptr_eq(shapes_step(&shapes, root, span_of_string("id")), held);
    shapes_release(&shapes, held);
    shapes_free(&shapes);
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        a_step_gets_a_shape_when_it_repeats,
        names_that_come_once_make_no_shapes_and_hinder_no_others,
        two_steps_that_take_turns_both_get_a_shape,
        a_shape_finds_each_of_its_names_up_to_the_most_that_it_may_have,
        no_shape_has_a_name_twice_or_too_many_bytes_of_names,
        shapes_without_hashes_give_their_room_to_new_ones,
        no_shape_is_made_while_hashes_hold_all_the_room,
        the_room_for_shapes_follows_the_data,
    };
    return unit_run(unit_suite("shapes", tests, UNIT_COUNT(tests)));
}
