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

int main(void) {
    const TTest *tests[] = {
        interpreter_looks_up_again_and_again,
        interpreter_that_is_watched_looks_up_if_a_run_takes_long,
        interpreter_that_is_watched_looks_up_if_a_run_takes_much_memory,
        interpreter_that_is_watched_looks_up_in_coroutines,
        memory_that_was_once_live_does_not_excuse_later_garbage,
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
