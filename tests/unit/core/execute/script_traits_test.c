#include "core/execute/script_traits.h"

#include "core/store/features.h"
#include "node/server/server.h"
#include "tests/unit/unit.h"

#define LIBRARY "#!lua name=library\n"
#define GET_KEY " redis.call('get', key) "

/* Analyzes the source. Each prefix is analyzed, too, since a source need not compile. */
static struct script_traits traits_of(const char *source) {
    struct command_table *commands =
        command_table_new(server_command_families, server_command_families_count);
    for (size_t length = 0; length < strlen(source) && length < UINT8_MAX; length++) {
        script_traits_of(commands, span_of(source, length));
    }
    const struct script_traits traits = script_traits_of(commands, span_of_string(source));
    command_table_free(commands);
    return traits;
}

START_TEST(common_uses_of_declared_keys_are_recognized) {
    static const char *const sources[] = {
        "return 1",
        "local call = server.pcall call('incr', KEYS[1]) server.call('get', KEYS[2])",
        "local server = KEYS[1] redis.call('get', server)",
        "for _, server in ipairs(ARGV) do redis.call('sadd', KEYS[1], server) end",
        LIBRARY "server.register_function('f', function(k) server.call('incr', k[1]) end)",
        "local text = KEYS[1] .. '!' text = 1 redis.call('set', KEYS[1], text)",
        "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.pcall(\"del\", KEYS[1]) end",
        "#!lua flags=allow-oom\nredis.call('set', KEYS[1], tostring(1.5), 'px', f(1, 2))",
        "local key = KEYS[1]" GET_KEY "return {key, 1}",
        "local a, key, n = KEYS[1], KEYS[2], 5; redis.call('lmove', a, key, 'left', 'left')",
        "for i = 1, #KEYS do redis.call('incr', KEYS[i]) end",
        "for _, key in ipairs(KEYS) do" GET_KEY "end",
        "redis.call('del', unpack(KEYS)) redis.call('rpush', KEYS[1], unpack(ARGV))",
        "redis.call('mset', KEYS[1], 'a', KEYS[2], 'b') redis.call('publish', 'c', 'd')",
        "local call = redis.call; call('incr', KEYS[1]) call('time') redis.log(1, 'KEYS')",
        "-- redis.call(x)\n--[=[ ]] \n redis.call(x) ]=] return [[redis]], 'a\\'redis'",
        LIBRARY "redis.register_function('f', function(k) redis.call('incr', k[1]) end)",
        LIBRARY "local function f(k, a) local key = k[1]" GET_KEY
                "end redis.register_function{function_name = 'f', callback = f}",
    };
    for (size_t i = 0; i < UNIT_COUNT(sources); i++) {
        const struct script_traits traits = traits_of(sources[i]);
        ck_assert_msg(!traits.has_undeclared_keys && !traits.has_derived_keys, "%s", sources[i]);
    }
}
END_TEST

START_TEST(a_declared_key_with_a_suffix_is_a_derived_key) {
    static const char *const sources[] = {
        "redis.call('incr', KEYS[1] .. 'x')",
        "redis.call('set', KEYS[1] .. ':' .. ARGV[1] .. (a or b) .. t.f(1), 1)",
        "local key = KEYS[1]\n.. 'x'" GET_KEY,
        "local a, b = KEYS[1] .. ':', KEYS[2] local key = a .. b" GET_KEY,
    };
    for (size_t i = 0; i < UNIT_COUNT(sources); i++) {
        const struct script_traits traits = traits_of(sources[i]);
        ck_assert_msg(!traits.has_undeclared_keys && traits.has_derived_keys, "%s", sources[i]);
    }
}
END_TEST

START_TEST(any_other_key_counts_as_undeclared) {
    static const char *const sources[] = {
        "redis.call('incr', 'c')",
        "server.call('incr', 'c')",
        "local api = server api.call('incr', 'c')",
        "do local server = KEYS[1] end server.call('incr', 'c')",
        "redis.call('incr', ARGV[1])",
        "redis.call('incr', 'x' .. KEYS[1])",
        "redis.call('incr', KEYS[1] .. 'x' and 'c')",
        "redis.call('incr', KEYS[1] .. #t and 'c')",
        "redis.call('incr', KEYS[1] .. setmetatable({}, {__concat = function() return 'c' end}))",
        "redis.call('incr', KEYS[2] or 'c')",
        "redis.call('incr', KEYS[1]:upper())",
        "redis.call('rename', KEYS[1], 'c')",
        "redis.call('mset', KEYS[1], 1, 'c', 2)",
        "redis.call('mset', KEYS[1], unpack(ARGV))",
        "redis.call('zunionstore', KEYS[1], 1, 'c')",
        "redis.call('sort', KEYS[1], KEYS[2], KEYS[3])",
        "redis.call('move', KEYS[1], 1)",
        "redis.call('select', 1)",
        "redis.call('flushdb')",
        "redis.call('xgroup', 'create', 'c', 'g', 0)",
        "redis.call('get' .. 'set', KEYS[1])",
        "redis.call(unpack(ARGV))",
        "pcall(redis.call, 'incr', 'c')",
        "local r = redis r.call('incr', 'c')",
        "local call = redis.call call('incr', 'c')",
        "local call = redis.call f(call)",
        "redis['call']('incr', 'c')",
        "_G.redis.call('incr', 'c')",
        "loadstring(ARGV[1])()",
        "local n = 1. redis.call('incr', 'c')",
        "-- comment\rredis.call('incr', 'c')",
        "KEYS[1] = 'c'",
        "KEYS[1], t.a[1] = 'c', 1",
        "table.insert(KEYS, 'c')",
        "local KEYS = ARGV",
        "local function unpack() return 'c' end",
        ("local key = KEYS[1] key = 'c'" GET_KEY),
        ("local key = KEYS[1] .. 'x' key = 'c'" GET_KEY),
        ("local key = KEYS[1] local key = KEYS[1] .. 'x'" GET_KEY),
        ("local a, key = KEYS[1], 'c'" GET_KEY),
        ("local key = KEYS[1] for _, key in ipairs(ARGV) do" GET_KEY "end"),
        ("local key = KEYS[1] local function f(a, key)" GET_KEY "end"),
        ("for key in ipairs(KEYS) do" GET_KEY "end"),
        (LIBRARY "redis.register_function('f', function(k, a) redis.call('incr', a[1]) end)"),
        (LIBRARY "local function f(k) redis.call('incr', k[1]) f({'c'}) end "
                 "redis.register_function('f', f)"),
    };
    for (size_t i = 0; i < UNIT_COUNT(sources); i++) {
        ck_assert_msg(traits_of(sources[i]).has_undeclared_keys, "%s", sources[i]);
    }
}
END_TEST

START_TEST(the_commands_determine_what_a_script_needs) {
    ck_assert_uint_eq(traits_of("redis.call('get', 'c')").flags, 0);
    ck_assert_uint_eq(traits_of("redis.call('del', 'c')").flags, COMMAND_WRITE);
    ck_assert_uint_eq(traits_of("redis.call(ARGV[1])").flags, COMMAND_WRITE | COMMAND_DENY_OOM);
    ck_assert(!traits_of("redis.call('get', 'c')").has_effects);
    ck_assert(traits_of("redis.call('publish', 'c', 1)").has_effects);
    ck_assert(!traits_of("redis.call('del', 'c')").adds_data);
    ck_assert(traits_of("redis.call('incr', 'c')").adds_data);
    ck_assert(!traits_of("redis.call(name, '')").leaves_database);
    ck_assert(traits_of("local name = 'SELECT'").leaves_database);
}
END_TEST

START_TEST(the_worst_case_is_assumed_beyond_the_limits) {
    struct buffer source = BUFFER_EMPTY;
    for (int i = 0; i < SCRIPT_TRAITS_NAMES_MAX; i++) {
        buffer_format(&source, "local key%d = KEYS[1] ", i);
    }
    buffer_format(&source, "local call = redis.call%c", '\0');
    ck_assert(traits_of(source.bytes).has_unknown_commands);
    buffer_clear(&source);
    for (int i = 0; i < SCRIPT_TRAITS_TOKENS_MAX; i++) {
        buffer_append_byte(&source, '(');
    }
    buffer_format(&source, "'move'%c", '\0');
    const struct script_traits traits = traits_of(source.bytes);
    ck_assert(traits.has_unknown_commands && traits.leaves_database);
    buffer_free(&source);
}
END_TEST

START_TEST(only_the_global_server_is_another_name_for_redis) {
    static const char *const globals[] = {
        "return server",
        "return {a, server}, 1",
        "local server = server",
        "local a, server = 1, not x and server",
        "local server = function() local server = 1 return 2 end or server",
        "local server = function() f() return server end",
        "local function f(server) end return server",
        "f(function() end, server)",
        "for server in f(function() do end end, server) do end",
        "for server = 1, 2 do end return server",
        "if a then local server else return server end",
        "if a then local server = 1 elseif server then end",
        "repeat local server until a return server",
        "local a server.call('ping')",
    };
    static const char *const others[] = {
        "return t.server, t:server(), {server = 1}, 'server', servers -- server",
        "local server return server",
        "local server, b = f(1), {2}; return server",
        "local a, server = ... if a then f() else while a do f(server) end end",
        "local server = 'a' server = server .. 'b'",
        "local server = function() end server()",
        "local function server() server() end server()",
        "function t.a:f(a, server) return function() return server end end",
        "for _, server in f(function() do end end) do f(server) end",
        "repeat local server = f() until a or server",
    };
    for (size_t i = 0; i < UNIT_COUNT(globals); i++) {
        ck_assert_msg(script_traits_uses_server(span_of_string(globals[i])), "%s", globals[i]);
    }
    for (size_t i = 0; i < UNIT_COUNT(others); i++) {
        ck_assert_msg(!script_traits_uses_server(span_of_string(others[i])), "%s", others[i]);
        ck_assert_msg(!traits_of(others[i]).has_undeclared_keys, "%s", others[i]);
    }
    ck_assert(traits_of("server.call('incr', KEYS[1])").adds_data);
}
END_TEST

START_TEST(templates_show_whether_a_key_is_in_the_declared_slot) {
    static const struct {
        const char *source;
        const char *key;
        const char *argument;
        enum key_place place;
    } rows[] = {
        {"redis.call('get', 'total')", "q", "", KEY_PLACE_OUTSIDE},
        {"redis.call('get', 'q')", "q", "", KEY_PLACE_INSIDE},
        {"redis.call('get', KEYS[1] .. ':lock')", "q", "", KEY_PLACE_OUTSIDE},
        {"redis.call('get', ARGV[1] .. KEYS[1])", "q", "", KEY_PLACE_INSIDE},
        {"redis.call('get', KEYS[1] .. id)", "q", "", KEY_PLACE_OUTSIDE},
        {"redis.call('get', '{' .. KEYS[1] .. '}' .. id)", "q", "", KEY_PLACE_INSIDE},
        {"local n, key = 1, ARGV[1] .. f(n)" GET_KEY, "q:wait", "q:job:", KEY_PLACE_OUTSIDE},
        {"local a = ARGV[1] local key = a .. id" GET_KEY, "{q}", "{p}:", KEY_PLACE_OUTSIDE},
        {"local a = ARGV[1] local key = a .. id" GET_KEY, "{q}", "{q}:", KEY_PLACE_INSIDE},
        {LIBRARY "redis.register_function('f', function(k, a) redis.call('del', k[1], a[1]) end)",
         "q", "p", KEY_PLACE_OUTSIDE},
        /* The rest may supply the tag, or complete the declared key. */
        {"redis.call('get', 'job:' .. id)", "{q}", "", KEY_PLACE_UNKNOWN},
        {"redis.call('get', 'job:' .. id)", "q", "a{q}", KEY_PLACE_UNKNOWN},
        {"redis.call('get', 'job:' .. f('{'))", "q", "", KEY_PLACE_UNKNOWN},
        {"redis.call('get', 'job:' .. id)", "job:1", "", KEY_PLACE_UNKNOWN},
        /* The key is optional, or the source does not determine it. */
        {"redis.call('get', ARGV[1])", "q", "", KEY_PLACE_UNKNOWN},
        {"redis.call('get', ARGV[1] .. ':children')", "{q}", "", KEY_PLACE_UNKNOWN},
        {"redis.call('get', 'lock:' .. ARGV[1])", "{q}", "", KEY_PLACE_UNKNOWN},
        {"redis.call('get', ARGV[1])", "q", "0", KEY_PLACE_UNKNOWN},
        {"redis.call('get', ARGV[2])", "q", "p", KEY_PLACE_UNKNOWN},
        {"redis.call('get', '\\113')", "q", "", KEY_PLACE_UNKNOWN},
        {"redis.call('get', ARGV[1] and KEYS[1])", "q", "p", KEY_PLACE_UNKNOWN},
        {"table.remove(ARGV, 1) redis.call('get', ARGV[1])", "q", "p", KEY_PLACE_UNKNOWN},
        {"local key = ARGV[1] key = KEYS[1]" GET_KEY, "q", "p", KEY_PLACE_UNKNOWN},
        {"local key = ARGV[1] local function f(key)" GET_KEY "end", "q", "p", KEY_PLACE_UNKNOWN},
        {"redis.call('zunionstore', KEYS[1], 1, KEYS[1], 'weights', 2)", "q", "",
         KEY_PLACE_UNKNOWN},
        {"redis.call('blpop', KEYS[1], 'timeout')", "q", "", KEY_PLACE_UNKNOWN},
    };
    for (size_t i = 0; i < UNIT_COUNT(rows); i++) {
        const struct script_traits traits = traits_of(rows[i].source);
        const struct span words[] = {span_of_string(rows[i].key), span_of_string(rows[i].argument)};
        const struct script_arguments arguments = {
            .keys = &words[0], .keys_count = 1, .args = &words[1], .args_count = 1};
        ck_assert_msg(traits.templates_count == !traits.lacks_templates, "%s", rows[i].source);
        ck_assert_msg(key_template_place(&traits.templates[0], &arguments, traits.builds_tags) ==
                          rows[i].place,
                      "%s with %s", rows[i].source, rows[i].key);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        common_uses_of_declared_keys_are_recognized,
        a_declared_key_with_a_suffix_is_a_derived_key,
        any_other_key_counts_as_undeclared,
        the_commands_determine_what_a_script_needs,
        the_worst_case_is_assumed_beyond_the_limits,
        only_the_global_server_is_another_name_for_redis,
        templates_show_whether_a_key_is_in_the_declared_slot,
    };
    return unit_run(unit_suite("script_traits", tests, UNIT_COUNT(tests)));
}
