#include "node/scripts/argument_table.h"

#include "tests/unit/base/interpreter/lua_run.h"

static struct interpreter *interpreter;
static struct argument_table table;
static int set_entry;

static int set(lua_State *lua) {
    static const struct span items[] = {
        {"a", 1}, {"b", 1}, {"c", 1}, {"d", 1}, {"e", 1}, {"f", 1},
    };
    const uint32_t *count = lua_touserdata(lua, 1);
    argument_table_set(&table, lua, items, *count);
    return 0;
}

static void setup(void) {
    interpreter = interpreter_new(INTERPRETER_BYTES_MAX);
    argument_table_open(&table, interpreter->lua, "KEYS");
    set_entry = interpreter_add_entry(interpreter, set);
}

static void teardown(void) {
    interpreter_free(interpreter);
}

/* The next script has so many keys. */
static void expect(uint32_t count, const char *source, const char *expected) {
    ck_assert_int_eq(interpreter_run(interpreter, set_entry, &count), 0);
    lua_settop(interpreter->lua, 0);
    expect_lua(interpreter, source, expected);
}

#define SHOW                                                                                       \
    "local shown = '' for k, v in pairs(KEYS) do shown = shown .. k .. v end "                     \
    "return shown .. #KEYS .. tostring(getmetatable(KEYS))"

START_TEST(argument_table_shows_nothing_that_an_earlier_script_has_changed) {
    static const char *const changes[] = {
        "KEYS[1] = 'x'",
        "KEYS[1] = nil",
        "KEYS[3] = 'x'",
        "KEYS[9] = 'x'",
        "KEYS.name = 'x'",
        "KEYS[1] = nil KEYS[2] = nil KEYS.x = 1 KEYS.y = 1 KEYS.x = nil",
        "KEYS[1] = nil KEYS[2] = nil KEYS.x = 1 KEYS.x = nil KEYS[2] = 1 KEYS[1] = 1",
        "setmetatable(KEYS, {__index = KEYS})",
        "table.remove(KEYS, 1)",
        "for i = 1, 1000 do KEYS[i] = i end for i = 1, 1000 do KEYS[i] = nil end",
        "KEYS['1'] = KEYS[1] KEYS[1] = nil",
    };
    for (size_t i = 0; i < UNIT_COUNT(changes); i++) {
        expect(2, SHOW, "1a2b2nil");
        expect(2, changes[i], "nil");
        expect(2, SHOW, "1a2b2nil");
    }
}
END_TEST

START_TEST(argument_table_has_as_many_elements_as_the_script_has_keys) {
    expect(0, SHOW, "0nil");
    expect(1, SHOW, "1a1nil");
    expect(6, SHOW, "1a2b3c4d5e6f6nil");
    expect(5, SHOW, "1a2b3c4d5e5nil");
    expect(5, SHOW, "1a2b3c4d5e5nil");
    expect(1, SHOW, "1a1nil");
    expect(0, SHOW, "0nil");
}
END_TEST

START_TEST(argument_table_is_used_again) {
    expect(2, "return KEYS", "table");
    const void *first = NULL;
    for (int i = 0; i < 3; i++) {
        expect(2, "return 1", "1");
        lua_rawgeti(interpreter->lua, LUA_REGISTRYINDEX, table.table);
        ck_assert(first == NULL || first == lua_topointer(interpreter->lua, -1));
        first = lua_topointer(interpreter->lua, -1);
        lua_settop(interpreter->lua, 0);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        argument_table_shows_nothing_that_an_earlier_script_has_changed,
        argument_table_has_as_many_elements_as_the_script_has_keys,
        argument_table_is_used_again,
    };
    Suite *suite = suite_create("argument_table");
    TCase *cases = tcase_create("argument_table");
    tcase_set_timeout(cases, UNIT_TIMEOUT_SECONDS);
    tcase_add_checked_fixture(cases, setup, teardown);
    for (size_t i = 0; i < UNIT_COUNT(tests); i++) {
        tcase_add_test(cases, tests[i]);
    }
    suite_add_tcase(suite, cases);
    return unit_run(suite);
}
