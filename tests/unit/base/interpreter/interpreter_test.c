#include "base/headroom.h"
#include "base/memory.h"

#include "tests/unit/base/interpreter/lua_run.h"

#include <pthread.h>

#define ENDED "!Script killed by user with SCRIPT KILL..."

static struct interpreter *interpreter;

static bool end_it(void *context) {
    ++*(int *)context;
    return true;
}

static int looks;

static void setup(void) {
    looks = 0;
    interpreter = interpreter_new(INTERPRETER_BYTES_MAX);
    interpreter->must_end = end_it;
    interpreter->context = &looks;
}

static void teardown(void) {
    interpreter_free(interpreter);
}

static void *watch(void *context) {
    const atomic_bool *is_over = context;
    for (uint64_t seen = 0; !atomic_load(is_over); usleep(1000)) {
        seen = interpreter_watch(interpreter, seen);
    }
    return NULL;
}

START_TEST(interpreter_looks_up_again_and_again) {
    expect_lua(interpreter, "while true do end", ENDED);
    ck_assert_int_eq(looks, 1);
}
END_TEST

START_TEST(interpreter_that_is_watched_looks_up_if_a_run_takes_long) {
    interpreter_be_watched(interpreter);
    expect_lua(interpreter, "for i = 1, 1e6 do end return 1", "1");
    ck_assert_int_eq(looks, 0);
    atomic_bool is_over = false;
    pthread_t thread;
    ck_assert_int_eq(pthread_create(&thread, NULL, watch, &is_over), 0);
    for (int i = 0; i < 3; i++) {
        expect_lua(interpreter, "while true do end", ENDED);
    }
    atomic_store(&is_over, true);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    looks = 0;
    expect_lua(interpreter, "for i = 1, 1e6 do end return 1", "1");
    ck_assert_int_eq(looks, 0);
}
END_TEST

START_TEST(interpreter_that_is_watched_looks_up_if_a_run_takes_much_memory) {
    interpreter_be_watched(interpreter);
    expect_lua(interpreter, "local s = ('x'):rep(2^21) while true do end", ENDED);
    expect_lua(interpreter, "local s = ('x'):rep(2^19) for i = 1, 1e6 do end return 1", "1");
}
END_TEST

START_TEST(interpreter_that_is_watched_looks_up_in_coroutines) {
    interpreter_be_watched(interpreter);
    expect_lua(interpreter, "coroutine.wrap(function() while true do end end)()",
               "!user_script:1: Script killed by user with SCRIPT KILL...");
    expect_lua(interpreter,
               "return coroutine.resume(coroutine.create(function() while true do end end))",
               ENDED);
}
END_TEST

START_TEST(memory_that_was_once_live_does_not_excuse_later_garbage) {
    lua_newuserdata(interpreter->lua, (size_t)16 * 1024 * 1024);
    interpreter_collect(interpreter);
    lua_settop(interpreter->lua, 0);
    lua_gc(interpreter->lua, LUA_GCCOLLECT, 0); /* as Lua's own collector does in time */
    expect_lua(interpreter, "return 1", "1");
    lua_newuserdata(interpreter->lua, (size_t)8 * 1024 * 1024);
    lua_settop(interpreter->lua, 0);
    ck_assert(interpreter_wants_collection(interpreter));
}
END_TEST

START_TEST(a_run_fails_before_the_available_memory_is_spent) {
    const char *large = "local t, s = {}, ('x'):rep(1e4) for i = 1, 1e4 do t[i] = s .. i end";
    interpreter->must_end = NULL;
    interpreter->checks_headroom = true;
    const size_t available_bytes = (size_t)16 * 1024 * 1024;
    headroom_set_limits(
        &(struct headroom_limits){.resident_bytes = memory_resident_bytes() + available_bytes});
    expect_lua(interpreter, large, "!not enough memory");
    headroom_set_limits(&(struct headroom_limits){.resident_bytes = 1});
    expect_lua(interpreter,
               "local t, s = {}, ('x'):rep(1e4) for i = 1, 5000 do t[i] = s end cjson.encode(t)",
               "!user_script:1: not enough memory");
    ck_assert_uint_lt(interpreter->output.length, 2 * HEADROOM_SMALL_BYTES);
    expect_lua(interpreter, "return #('x'):rep(1e4)", "10000");
    expect_lua(interpreter,
               "local t, s = {}, ('x'):rep(1e4) for i = 1, 600 do t[i] = s .. i end return #t",
               "600");
    headroom_set_limits(&(struct headroom_limits){0});
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        interpreter_looks_up_again_and_again,
        interpreter_that_is_watched_looks_up_if_a_run_takes_long,
        interpreter_that_is_watched_looks_up_if_a_run_takes_much_memory,
        interpreter_that_is_watched_looks_up_in_coroutines,
        memory_that_was_once_live_does_not_excuse_later_garbage,
        a_run_fails_before_the_available_memory_is_spent,
    };
    Suite *suite = suite_create("interpreter");
    TCase *cases = tcase_create("interpreter");
    tcase_set_timeout(cases, UNIT_TIMEOUT_SECONDS);
    tcase_add_checked_fixture(cases, setup, teardown);
    for (size_t i = 0; i < UNIT_COUNT(tests); i++) {
        tcase_add_test(cases, tests[i]);
    }
    suite_add_tcase(suite, cases);
    return unit_run(suite);
}
