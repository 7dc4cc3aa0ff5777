#include "base/interpreter/string_table.h"

#include "tests/unit/base/interpreter/lua_run.h"

#ifdef TARN_HASHES_STRINGS

/* Far more than chance puts into one bucket, far fewer than the strings of one source. */
#define CHAIN_MAX 32

static struct interpreter *interpreter;

static void setup(void) {
    interpreter = interpreter_new(INTERPRETER_BYTES_MAX);
    lua_settop(interpreter->lua, 0);
}

static void teardown(void) {
    ck_assert(string_table_fits(interpreter->lua));
    interpreter_free(interpreter);
}

static int longest_chain(lua_State *lua) {
    const struct lua_shared *shared = lua_shared_of(lua);
    int longest = 0;
    for (int i = 0; i < shared->bucket_count; i++) {
        int length = 0;
        for (const struct lua_string *s = shared->buckets[i]; s != NULL; s = s->next) {
            length++;
        }
        longest = length > longest ? length : longest;
    }
    return longest;
}

/* Runs a source that returns a table of strings, and looks while they are held. */
static int look_at_chains(lua_State *lua) {
    const char *source = lua_touserdata(lua, 1);
    if (!interpreter_load(lua, span_of_string(source), "@user_script")) {
        return lua_error(lua);
    }
    lua_call(lua, 0, 1);
    ck_assert_uint_eq(lua_objlen(lua, -1), 5000);
    int longest = longest_chain(lua);
    ck_assert_msg(longest <= CHAIN_MAX, "%d strings in one bucket: %s", longest, source);
    return 0;
}

START_TEST(long_strings_that_differ_in_one_place_are_in_many_buckets) {
    static const char *const makers[] = {
        "a .. n .. b",
        "string.format('%s%s%s', a, n, b)",
        "string.sub('-' .. a .. n .. b, 2)",
        "string.gsub(a .. '#' .. b, '#', n)",
        "table.concat({a, n, b})",
        "cjson.encode(a .. n .. b)",
        "cjson.decode('[\"' .. a .. n .. b .. '\"]')[1]",
    };
    static const int around[][2] = {{0, 30}, {50, 50}, {110, 0}, {0, 500}, {150, 700}, {5000, 1}};
    int entry = interpreter_add_entry(interpreter, look_at_chains);
    for (size_t i = 0; i < UNIT_COUNT(makers) * UNIT_COUNT(around); i++) {
        const int *lengths = around[i % UNIT_COUNT(around)];
        char source[300];
        snprintf(source, sizeof(source),
                 "local a, b, r = string.rep('a', %d), string.rep('b', %d), {} "
                 "for i = 1, 5000 do local n = string.format('%%08d', i) r[i] = %s end return r",
                 lengths[0], lengths[1], makers[i / UNIT_COUNT(around)]);
        int status = interpreter_run(interpreter, entry, source);
        ck_assert_msg(status == 0, "%s: %s", source, lua_tostring(interpreter->lua, -1));
        lua_settop(interpreter->lua, 0);
    }
}
END_TEST

START_TEST(equal_strings_are_one_key) {
    expect_lua(interpreter,
               "for _, length in ipairs({0, 1, 31, 32, 33, 127, 128, 129, 240, 241, 100000}) do "
               "    local a, t = string.rep('\\0', length), {} "
               "    t[a], t[a .. '\\0'], t[a .. 'x'] = 1, 2, 3 "
               "    assert(t[string.rep('\\0', length)] == 1 and t[a .. '\\0'] == 2) "
               "    assert(t[a .. 'x'] == 3 and t['x' .. a] == (length == 0 and 3 or nil)) "
               "end return 'ok'",
               "ok");
}
END_TEST

/* The collector frees most of them, and others are in use again before it comes to them. */
START_TEST(a_million_strings_are_collected_and_the_held_ones_stay) {
    interpreter_collect(interpreter);
    uint32_t before = lua_shared_of(interpreter->lua)->string_count;
    expect_lua(interpreter,
               "local held, text = {}, string.rep('text', 20) "
               "for i = 1, 1000000 do "
               "    local s = text .. (i % 3 == 0 and i or i % 1000) "
               "    if i % 1001 == 0 then held[i] = s end "
               "end "
               "local count = 0 "
               "for i, s in pairs(held) do "
               "    assert(s == text .. (i % 3 == 0 and i or i % 1000)) "
               "    count = count + 1 "
               "end return count",
               "999");
    ck_assert(string_table_fits(interpreter->lua));
    interpreter_collect(interpreter);
    interpreter_collect(interpreter);
    ck_assert_uint_le(lua_shared_of(interpreter->lua)->string_count, before + 10);
}
END_TEST

START_TEST(a_string_without_room_is_an_error_and_the_others_stay) {
    expect_lua(interpreter,
               "local r, text = {}, string.rep('x', 100000) "
               "for i = 1, 100000 do r[i] = text .. i end",
               "!not enough memory");
    interpreter_collect(interpreter);
    expect_lua(interpreter, "return #(string.rep('x', 100000) .. 1)", "100001");
}
END_TEST

#endif

int main(void) {
    Suite *suite = suite_create("string_table");
#ifdef TARN_HASHES_STRINGS
    TCase *tcase = tcase_create("string_table");
    tcase_set_timeout(tcase, UNIT_TIMEOUT_SECONDS);
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, long_strings_that_differ_in_one_place_are_in_many_buckets);
    tcase_add_test(tcase, equal_strings_are_one_key);
    tcase_add_test(tcase, a_million_strings_are_collected_and_the_held_ones_stay);
    tcase_add_test(tcase, a_string_without_room_is_an_error_and_the_others_stay);
    suite_add_tcase(suite, tcase);
#endif
    return unit_run(suite);
}
