#include "base/interpreter/libraries.h"

#include "tests/unit/base/interpreter/lua_run.h"

static struct interpreter *interpreter;

static void setup(void) {
    interpreter = interpreter_new(INTERPRETER_BYTES_MAX);
}

static void teardown(void) {
    interpreter_free(interpreter);
}

static void expect(const char *source, const char *expected) {
    expect_lua(interpreter, source, expected);
}

START_TEST(json_writes_what_redis_writes) {
    expect("return cjson.encode({1, 2.5, 'a/\"\\\\\\n\\1', cjson.null, true, 1e20, 1 / 3, -0.5})",
           "[1,2.5,\"a\\/\\\"\\\\\\n\\u0001\",null,true,1e+20,0.33333333333333,-0.5]");
    expect("return cjson.encode({})", "{}");
    expect("return cjson.encode({a = {b = {}}})", "{\"a\":{\"b\":{}}}");
    expect("return cjson.encode({[1.5] = 1})", "{\"1.5\":1}");
    expect("return cjson.encode({1, nil, 3})", "[1,null,3]");
    expect("return cjson.encode(123456789012345678)", "1.2345678901235e+17");
    expect("return cjson.encode({[1] = 1, [50] = 2})",
           "!user_script:1: Cannot serialise table: excessively sparse array");
    expect("return cjson.encode(function() end)",
           "!user_script:1: Cannot serialise function: type not supported");
    expect("return cjson.encode(1 / 0)",
           "!user_script:1: Cannot serialise number: must not be NaN or Inf");
}
END_TEST

START_TEST(json_reads_what_redis_reads) {
    expect("return cjson.decode('[1, 0x10, -2.5e1, \"\\\\u00e9\\\\ud83d\\\\ude00\"]')[4]",
           "\xC3\xA9\xF0\x9F\x98\x80");
    expect("return cjson.decode('[1, 0x10]')[2]", "16");
    expect("return cjson.decode('[-2.5e1, 1]')[1]", "-25");
    expect("return cjson.decode('{\"a\" : {\"b\":[true,false,null]} }').a.b[3] == cjson.null and 1",
           "1");
    expect("return cjson.decode('1234567890123456789')", "1.2345678901235e+18");
    expect("return cjson.decode('{\"a\":[1,2,')",
           "!user_script:1: Expected value but found T_END at character 11");
    expect("return cjson.decode('[1,2,3]x')",
           "!user_script:1: Expected the end but found invalid token at character 8");
    expect("return cjson.decode('')",
           "!user_script:1: Expected value but found T_END at character 1");
    expect("return cjson.decode('[\"\\\\')",
           "!user_script:1: Expected value but found invalid escape code at character 3");
}
END_TEST

START_TEST(json_bounds_depth_and_size) {
    expect("local t = {} t[1] = t return cjson.encode(t)",
           "!user_script:1: Cannot serialise, excessive nesting (1001)");
    expect("return cjson.decode(('['):rep(1001))",
           "!user_script:1: Found too many nested data structures (1001) at character 1001");
    expect("cjson.decode_max_depth(1e9) return cjson.decode(('['):rep(1e6))",
           "!user_script:1: Found too many nested data structures (7997) at character 7997");
    expect("local s = ('x'):rep(2^20) local t = {} for i = 1, 100 do t[i] = s end "
           "return cjson.encode(t)",
           "!user_script:1: not enough memory");
}
END_TEST

START_TEST(messages_come_back_as_they_were) {
    expect("local t = {1, -1, 255, 65536, -40000, 2^40, -2^40, 0.5, 1 / 3, 'x', ('y'):rep(300), "
           "true, false, {a = {b = 'c'}}} "
           "return cjson.encode(cmsgpack.unpack(cmsgpack.pack(t))) == cjson.encode(t) and 1",
           "1");
    expect("return cmsgpack.pack({1, 'a'}, 200, {a = 1})", "\x92\x01\xA1"
                                                           "a\xCC\xC8\x81\xA1"
                                                           "a\x01");
    expect("return table.concat({cmsgpack.unpack_limit('\\1\\2\\3', 2)}, ' ')", "2 1 2");
    expect("return table.concat({cmsgpack.unpack_one('\\1\\2\\3', 2)}, ' ')", "-1 3");
    expect("return cmsgpack.unpack('\\147\\1\\2')", "!user_script:1: Missing bytes in input.");
    expect("return cmsgpack.unpack('\\193')", "!user_script:1: Bad data format in input.");
    expect("return cmsgpack.unpack('\\219\\255\\255\\255\\255x')",
           "!user_script:1: Missing bytes in input.");
}
END_TEST

START_TEST(messages_bound_their_depth) {
    expect("local t = {} t[1] = t return #cmsgpack.pack(t)", "17");
    expect("return cmsgpack.unpack(('\\145'):rep(1e6))",
           "!user_script:1: stack overflow (in a nested array)");
}
END_TEST

START_TEST(structures_are_those_of_redis) {
    expect("return struct.pack('>I2h', 258, -2)", "\x01\x02\xFF\xFE");
    expect("return table.concat({struct.unpack('>I2bc0', '\\0\\5\\2abc')}, ' ')", "5 ab 6");
    expect("return table.concat({struct.unpack('dLc0', struct.pack('dLc0', 1.5, 3, 'abc'))}, ' ')",
           "1.5 abc 20");
    expect("return struct.size('ibd!8i')", "20");
    expect("return table.concat({struct.unpack('s', 'ab\\0c')}, ' ')", "ab 4");
    expect("return struct.unpack('>I2', '\\0')",
           "!user_script:1: bad argument #2 to 'unpack' (data string too short)");
    expect("return struct.unpack('I33', '')",
           "!user_script:1: integral size 33 is larger than limit of 32");
    expect("return struct.pack('Q', 1)",
           "!user_script:1: bad argument #1 to 'pack' (invalid format option 'Q')");
    expect("return struct.unpack('i99999999999999999999', '')",
           "!user_script:1: integral size overflow");
    expect("return struct.unpack('bc0', '\\5ab')",
           "!user_script:1: bad argument #2 to 'unpack' (data string too short)");
}
END_TEST

START_TEST(bits_are_those_of_redis) {
    expect("return bit.tohex(255) .. bit.tohex(-1, -4) .. bit.tohex(1, -2147483648)",
           "000000ffFFFF00000001");
    expect("return table.concat({bit.bxor(1, 2, 4), bit.lshift(1, 31), bit.tobit(2^33 + 5), "
           "bit.bnot(0), bit.arshift(-8, 1), bit.rol(1, 33), bit.ror(1, 1), bit.bswap(1)}, ' ')",
           "7 -2147483648 5 -1 -4 2 -2147483648 16777216");
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        json_writes_what_redis_writes,   json_reads_what_redis_reads, json_bounds_depth_and_size,
        messages_come_back_as_they_were, messages_bound_their_depth,  structures_are_those_of_redis,
        bits_are_those_of_redis,
    };
    Suite *suite = suite_create("libraries");
    TCase *cases = tcase_create("libraries");
    tcase_set_timeout(cases, UNIT_TIMEOUT_SECONDS);
    tcase_add_checked_fixture(cases, setup, teardown);
    for (size_t i = 0; i < UNIT_COUNT(tests); i++) {
        tcase_add_test(cases, tests[i]);
    }
    suite_add_tcase(suite, cases);
    return unit_run(suite);
}
