#include "core/undo/key_marks.h"

#include "tests/unit/unit.h"

#define KEYS 1000
#define SLOT 7

static struct marked_key key_of(const uint32_t *number) {
    return (struct marked_key){.slot = SLOT, .name = span_of(number, sizeof(*number))};
}

/* Marks KEYS keys as damaged, and each second one as newer, too. */
static struct key_marks *filled(size_t keys_max) {
    struct key_marks *marks = key_marks_new(1, keys_max);
    for (uint32_t i = 0; i < KEYS; i++) {
        const struct marked_key key = key_of(&i);
        key_marks_add(marks, &key, KEY_MARK_DAMAGED);
        key_marks_add(marks, &key, i % 2 == 0 ? KEY_MARK_NEWER : KEY_MARK_DAMAGED);
    }
    return marks;
}

START_TEST(marks_reach_a_node_with_another_secret) {
    struct key_marks *source = filled(KEYS);
    struct key_marks *target = key_marks_new(2, KEYS);
    struct buffer records = BUFFER_EMPTY;
    key_marks_encode(source, SLOT, &records);
    ck_assert(key_marks_decode(target, buffer_span(&records)));
    for (uint32_t i = 0; i < 2 * KEYS; i++) {
        struct marked_key key = key_of(&i);
        const unsigned bits = KEY_MARK_DAMAGED | (i % 2 == 0 ? KEY_MARK_NEWER : 0);
        ck_assert_uint_eq(key_marks_find(target, &key), i < KEYS ? bits : 0);
        key.database = 1;
        ck_assert_uint_eq(key_marks_find(target, &key), 0);
    }
    ck_assert(!key_marks_have_overflowed(target));
    ck_assert(!key_marks_decode(target, span_of(records.bytes, records.length - 1)));
    buffer_free(&records);
    key_marks_free(source);
    key_marks_free(target);
}
END_TEST

START_TEST(the_empty_name_is_not_the_whole_slot) {
    struct key_marks *marks = key_marks_new(1, KEYS);
    const struct marked_key other = {.name = span_of_string("other")};
    key_marks_add(marks, &(struct marked_key){.name = span_of_string("")}, KEY_MARK_NEWER);
    key_marks_add(marks, &(struct marked_key){.is_whole_slot = true}, KEY_MARK_DAMAGED);
    ck_assert_uint_eq(key_marks_find(marks, &other), KEY_MARK_DAMAGED);
    key_marks_free(marks);
}
END_TEST

START_TEST(one_key_too_many_is_an_overflow) {
    struct key_marks *marks = filled(KEYS - 1);
    ck_assert(key_marks_have_overflowed(marks));
    key_marks_free(marks);
}
END_TEST

int main(void) {
    const TTest *tests[] = {marks_reach_a_node_with_another_secret,
                            the_empty_name_is_not_the_whole_slot, one_key_too_many_is_an_overflow};
    return unit_run(unit_suite("key_marks", tests, UNIT_COUNT(tests)));
}
