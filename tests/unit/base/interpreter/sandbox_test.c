#include "base/interpreter/sandbox.h"

#include "tests/unit/base/interpreter/lua_run.h"

static struct interpreter *interpreter;

static void setup(void) {
    interpreter = interpreter_new(INTERPRETER_BYTES_MAX);
}

static void teardown(void) {
    interpreter_free(interpreter);
}

#define READ_ONLY "Attempt to modify a readonly table"

START_TEST(sandbox_has_no_way_to_files_and_processes) {
    static const char *const names[] = {"os",    "io",       "package", "require",
                                        "debug", "dofile",   "module",  "loadfile",
                                        "print", "newproxy", "getfenv", "setfenv"};
    for (size_t i = 0; i < UNIT_COUNT(names); i++) {
        char source[64];
        char expected[128];
        snprintf(source, sizeof(source), "return %s", names[i]);
        snprintf(expected, sizeof(expected),
                 "!user_script:1: Script attempted to access nonexistent global variable '%s'",
                 names[i]);
        expect_lua(interpreter, source, expected);
    }
}
END_TEST

START_TEST(sandbox_keeps_what_scripts_share) {
    expect_lua(interpreter, "x = 1", "!user_script:1: " READ_ONLY);
    expect_lua(interpreter, "_G.x = 1", "!user_script:1: " READ_ONLY);
    expect_lua(interpreter, "string.len = 1", "!user_script:1: " READ_ONLY);
    expect_lua(interpreter, "cjson.encode = 1", "!user_script:1: " READ_ONLY);
    expect_lua(interpreter, "rawset(_G, 'x', 1)", "!" READ_ONLY);
    expect_lua(interpreter, "table.insert(math, 1)", "!" READ_ONLY);
    expect_lua(interpreter, "setmetatable(_G, {})", "!" READ_ONLY);
    expect_lua(interpreter, "getmetatable(_G).__index = {}", "!user_script:1: " READ_ONLY);
    expect_lua(interpreter, "getmetatable(math).x = {}", "!user_script:1: " READ_ONLY);
    expect_lua(interpreter, "for k, v in pairs(_G) do rawset(_G, k, 1) end", "!" READ_ONLY);
    expect_lua(interpreter, "local n, t = pairs(math) t.x = 1", "!user_script:1: " READ_ONLY);
    expect_lua(interpreter, "return type(math.abs) .. math.abs(-1)", "function1");
}
END_TEST

START_TEST(sandbox_hides_the_metatable_of_strings) {
    expect_lua(interpreter, "getmetatable('').__index = {}", "!user_script:1: " READ_ONLY);
    expect_lua(interpreter, "getmetatable('').__add = 1", "!user_script:1: " READ_ONLY);
    expect_lua(interpreter, "return tostring(getmetatable('').__index == string)", "true");
    expect_lua(interpreter, "return ('x'):rep(3)", "xxx");
    expect_lua(interpreter, "return type(getmetatable(1)) .. type(getmetatable(true))", "nilnil");
}
END_TEST

START_TEST(sandbox_shows_its_tables_as_if_they_were_plain) {
    expect_lua(interpreter, "local n = 0 for k in pairs(math) do n = n + 1 end return n > 20 and 1",
               "1");
    expect_lua(interpreter, "return type(next(math)) .. type(rawget(math, 'pi'))", "stringnumber");
    expect_lua(interpreter, "return type(_G._G) .. type(rawget(_G, '_G').string)", "tabletable");
    expect_lua(interpreter, "local t = setmetatable({5}, {__index = {6, 7}}) return t[1] .. t[2]",
               "57");
    expect_lua(interpreter, "local t = {3, 1, 2} table.sort(t) return table.concat(t)", "123");
}
END_TEST

START_TEST(sandbox_bounds_what_unpack_pushes) {
    expect_lua(interpreter, "return select('#', unpack({1, 2, 3}))", "3");
    expect_lua(interpreter, "return table.concat({unpack({1, 2, 3}, 2)})", "23");
    expect_lua(interpreter, "return select('#', unpack({1, 2, 3}, -1, 1))", "3");
    expect_lua(interpreter, "return select('#', unpack({}, 1, 7000))", "7000");
    expect_lua(interpreter, "unpack({}, 0, 1e8)", "!user_script:1: too many results to unpack");
    expect_lua(interpreter, "unpack({}, -2147483648, 2147483647)",
               "!user_script:1: too many results to unpack");
    expect_lua(interpreter, "unpack({}, -2^63, 2^62)",
               "!user_script:1: too many results to unpack");
}
END_TEST

START_TEST(interpreter_takes_no_bytecode) {
    expect_lua(interpreter, "local f, e = loadstring(string.dump(function() end)) return e",
               "bytecode is not allowed");
    expect_lua(interpreter,
               "local s = string.dump(function() end) "
               "local f, e = load(function() local p = s s = nil return p end) return e",
               "bytecode is not allowed");
    expect_lua(interpreter, "\033Lua", "!bytecode is not allowed");
    expect_lua(interpreter, "return loadstring('return 1 + 1')()", "2");
    expect_lua(interpreter, "return select(2, loadstring('x x', '@name'))",
               "name:1: '=' expected near 'x'");
}
END_TEST

/* The parser uses the name of its source to the end, and holds it nowhere. */
START_TEST(interpreter_holds_the_name_of_a_source_while_it_is_parsed) {
    expect_lua(interpreter,
               "local body = ('local a = {} '):rep(150) .. 'x x' "
               "for i = 1, 200 do "
               "  local name = '@' .. i .. ('n'):rep(50) "
               "  local f, e = loadstring(body, name) "
               "  if e:sub(1, 3) ~= name:sub(2, 4) then return e end "
               "end return 'kept'",
               "kept");
}
END_TEST

START_TEST(sandbox_bounds_the_recursion_of_patterns) {
    expect_lua(interpreter, "return (('a'):rep(9):match(('a?'):rep(9)))", "aaaaaaaaa");
    expect_lua(interpreter, "return ('a'):rep(200000):find(('a?'):rep(200000))",
               "!user_script:1: pattern too complex");
    expect_lua(interpreter, "return ('a'):rep(200000):gsub(('a?'):rep(200000), '')",
               "!user_script:1: pattern too complex");
    expect_lua(interpreter, "return ('a,b'):gsub(',', ';')", "a;b");
    expect_lua(interpreter,
               "local t = {} for w in ('a b'):gmatch('%a') do t[#t + 1] = w end "
               "return table.concat(t)",
               "ab");
}
END_TEST

START_TEST(interpreter_refuses_memory_beyond_its_limit) {
    struct interpreter *small = interpreter_new((size_t)2 * 1024 * 1024);
    expect_lua(small, "return #('x'):rep(1024)", "1024");
    expect_lua(small, "return #('x'):rep(8 * 1024 * 1024)", "!not enough memory");
    expect_lua(small, "local t = {} for i = 1, 1e9 do t[i] = {i} end", "!not enough memory");
    interpreter_collect(small);
    expect_lua(small, "return #('x'):rep(1024)", "1024");
    interpreter_free(small);
}
END_TEST

START_TEST(interpreter_collects_garbage_before_its_limit) {
    struct interpreter *small = interpreter_new((size_t)64 * 1024 * 1024);
    lua_gc(small->lua, LUA_GCSETPAUSE, 1000);
    expect_lua(small,
               "local kept = {} for i = 1, 2e5 do kept[i] = {i} end "
               "for i = 1, 1e6 do local garbage = {i} end return #kept",
               "200000");
    interpreter_free(small);
}
END_TEST

START_TEST(sandbox_lets_no_script_stop_the_collector) {
    expect_lua(interpreter,
               "collectgarbage('stop') collectgarbage('setpause', 1e6) "
               "for i = 1, 1e5 do local t = {i, {i}} end "
               "return tostring(collectgarbage('count') < 10000)",
               "true");
}
END_TEST

static bool end_it(void *context) {
    return ++*(int *)context > 2;
}

START_TEST(interpreter_ends_a_run_that_catches_its_errors) {
    int asked = 0;
    interpreter->must_end = end_it;
    interpreter->context = &asked;
    expect_lua(interpreter, "while true do pcall(function() while true do end end) end",
               "!Script killed by user with SCRIPT KILL...");
    ck_assert_int_eq(asked, 3);
    asked = 0;
    expect_lua(interpreter,
               "while true do coroutine.resume(coroutine.create(function() while true do end end)) "
               "end",
               "!Script killed by user with SCRIPT KILL...");
    asked = 0;
    expect_lua(interpreter, "local function f() while true do end end xpcall(f, f)",
               "!Script killed by user with SCRIPT KILL...");
    asked = 0;
    expect_lua(interpreter, "xpcall(error, function() while true do end end)",
               "!Script killed by user with SCRIPT KILL...");
    expect_lua(interpreter, "return 1", "1");
}
END_TEST

START_TEST(interpreter_notes_where_an_error_was_raised) {
    expect_lua(interpreter, "local a = 1\nerror('x', 0)", "!x");
    ck_assert_str_eq(interpreter->error_source, "@user_script");
    ck_assert_int_eq(interpreter->error_line, 2);
    expect_lua(interpreter, "\n\nrawset(_G, 1, 1)", "!" READ_ONLY);
    ck_assert_int_eq(interpreter->error_line, 3);
}
END_TEST

START_TEST(sandbox_converts_numbers_as_lua_does) {
    expect_lua(
        interpreter,
        "local r = {} for _, text in ipairs({'0', '-0', '7', '-12', '007', ' 5 ', '+5', '1e3', "
        "'0x10', '1.5', '999999999999999', '9007199254740993', '12345678901234567890', '', "
        "'-', 'x', '1 2'}) do r[#r + 1] = tostring(tonumber(text)) end "
        "return table.concat(r, ' ')",
        "0 -0 7 -12 7 5 5 1000 16 1.5 1e+15 9.007199254741e+15 1.2345678901235e+19 nil nil nil "
        "nil");
    expect_lua(interpreter,
               "local zero, r = 0, {} for _, n in ipairs({0, -zero, 5, -5, 0.5, 99999999999999, "
               "1e14, -1e14, "
               "1e15, 1 / 0}) do r[#r + 1] = tostring(n) end return table.concat(r, ' ')",
               "0 -0 5 -5 0.5 99999999999999 1e+14 -1e+14 1e+15 inf");
    expect_lua(interpreter, "return tonumber('11', 2) .. tonumber('ff', 16) .. tonumber(5)",
               "32555");
    expect_lua(interpreter, "return tostring(tonumber(nil)) .. tostring(tonumber({}))", "nilnil");
    expect_lua(interpreter, "return tonumber()",
               "!user_script:1: bad argument #1 to 'tonumber' (value expected)");
    expect_lua(interpreter, "return tostring()",
               "!user_script:1: bad argument #1 to 'tostring' (value expected)");
    expect_lua(interpreter,
               "return tostring(setmetatable({}, {__tostring = function() return 'mine' end}))",
               "mine");
}
END_TEST

/* Redis 7.0 gives these, too. */
START_TEST(sandbox_draws_the_random_numbers_of_redis) {
    expect_lua(interpreter, "return math.random(100) .. ' ' .. math.random(100)", "40 85");
    expect_lua(interpreter, "math.randomseed(5) return math.random(100) .. ' ' .. math.random(100)",
               "53 28");
    expect_lua(interpreter, "return math.random(2, 1)",
               "!user_script:1: bad argument #2 to 'random' (interval is empty)");
}
END_TEST

START_TEST(sandbox_catches_errors_as_redis_does) {
    expect_lua(interpreter, "local ok, e = pcall(error, {err = 'text'}) return e", "text");
    expect_lua(interpreter, "local ok, e = pcall(error, {x = 'text'}) return e.x", "text");
    expect_lua(interpreter, "return select('#', pcall(function() return 1, 2 end))", "3");
    expect_lua(interpreter,
               "local function f(e) return 'caught ' .. e, 2 end "
               "return table.concat({select(2, xpcall(function() error('x', 0) end, f))}, ' ')",
               "caught x");
    expect_lua(interpreter, "return select(2, xpcall(error, 1))", "error in error handling");
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        sandbox_has_no_way_to_files_and_processes,
        sandbox_keeps_what_scripts_share,
        sandbox_hides_the_metatable_of_strings,
        sandbox_shows_its_tables_as_if_they_were_plain,
        sandbox_bounds_what_unpack_pushes,
        interpreter_takes_no_bytecode,
        interpreter_holds_the_name_of_a_source_while_it_is_parsed,
        sandbox_bounds_the_recursion_of_patterns,
        interpreter_refuses_memory_beyond_its_limit,
        interpreter_collects_garbage_before_its_limit,
        sandbox_lets_no_script_stop_the_collector,
        interpreter_ends_a_run_that_catches_its_errors,
        interpreter_notes_where_an_error_was_raised,
        sandbox_converts_numbers_as_lua_does,
        sandbox_draws_the_random_numbers_of_redis,
        sandbox_catches_errors_as_redis_does,
    };
    Suite *suite = suite_create("sandbox");
    TCase *cases = tcase_create("sandbox");
    tcase_set_timeout(cases, UNIT_TIMEOUT_SECONDS);
    tcase_add_checked_fixture(cases, setup, teardown);
    for (size_t i = 0; i < UNIT_COUNT(tests); i++) {
        tcase_add_test(cases, tests[i]);
    }
    suite_add_tcase(suite, cases);
    return unit_run(suite);
}
