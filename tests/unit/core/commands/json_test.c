/* The replies, events and limits of the JSON commands. Expected replies are those of Redis.
 *
 * In the lines here, ' stands for " and ` for '. A reply has a blank in place of each line's end,
 * and no lengths of bulk strings. */
#include "base/memory.h"
#include "core/commands/families.h"
#include "core/commands/json/json_path.h"
#include "core/store/json/json_pack.h"

#include "tests/unit/core/commands/call_harness.h"
#include "tests/unit/unit.h"

#include <math.h>

#define NO_KEY "-ERR could not perform this operation on a key that doesn`t exist"
#define NO_PATH "-ERR Path does not exist"
#define TOO_MUCH                                                                                   \
    "-ERR JSON path is too expensive to evaluate or has too many matches in this document"
#define BAD_PATH "-ERR JSON path error at position "

static const struct command *const families[] = {DATA_COMMAND_FAMILIES, NULL};
static struct call_harness harness;

static void open_harness(void) {
    call_harness_open(&harness, families, 2);
}

static void close_harness(void) {
    call_harness_close(&harness);
}

static char *with_real_quotes(const char *line) {
    char *copy = memory_copy_string(line);
    for (char *at = copy; *at != '\0'; at++) {
        *at = (char)(*at == '\'' ? '"' : *at == '`' ? '\'' : *at);
    }
    return copy;
}

static void simplify(const char *reply, struct buffer *simple) {
    while (*reply != '\0') {
        struct span item = span_of(reply, strcspn(reply, "\r"));
        reply = reply[0] == '$' && reply[1] != '-' ? call_harness_bulk(reply, &item)
                                                   : reply + item.length + 2;
        ck_assert(reply[-2] == '\r');
        buffer_append_span(simple, item);
        buffer_append_byte(simple, *reply == '\0' ? '\0' : ' ');
    }
}

/* Also checks that an error comes without effects. */
static void expect(const char *line, const char *expected) {
    char *words = with_real_quotes(line);
    char *wanted = with_real_quotes(expected);
    struct span args[16];
    struct span rest = span_of_string(words);
    struct buffer reply = BUFFER_EMPTY;
    uint32_t count = 0;
    while (span_take_until(&rest, ' ', &args[count])) {
        count++;
    }
    args[count++] = rest;
    simplify(call_harness_run(&harness, args, count), &reply);
    ck_assert_msg(strcmp(reply.bytes, wanted) == 0, "%.200s answers %.300s instead of %.300s",
                  words, reply.bytes, wanted);
    ck_assert(harness.reply.bytes[0] != '-' || harness.effects_count == 0);
    buffer_free(&reply);
    memory_free(words);
    memory_free(wanted);
}

/* Each part of the line between two | comes `count` times. */
static void expect_repeated(const char *line, size_t count, const char *expected) {
    struct buffer whole = BUFFER_EMPTY;
    struct span rest = span_of(line, strlen(line) + 1);
    struct span part;
    for (bool repeats = false; span_take_until(&rest, '|', &part); repeats = !repeats) {
        for (size_t i = 0; i < (repeats ? count : 1); i++) {
            buffer_append_span(&whole, part);
        }
    }
    buffer_append_span(&whole, rest);
    expect(whole.bytes, expected);
    buffer_free(&whole);
}

static void expect_stored_as(const char *text, const char *stored) {
    char line[512];
    snprintf(line, sizeof(line), "JSON.SET k $ %s", text);
    expect(line, "+OK");
    expect("JSON.GET k", stored);
}

static void expect_events(const char *line, const char *events) {
    call_harness_line(&harness, line);
    ck_assert_str_eq(harness.events.bytes, events);
}

START_TEST(values_come_back_as_redis_prints_them) {
    expect_stored_as("\xef\xbb\xbf{\r\n\t'z'\t:\t[\t],'a':{},'':[null,true,false]}\r\n",
                     "{'z':[],'a':{},'':[null,true,false]}");
    expect_stored_as("{'a':1,'b':2,'\\u0061':{'c':3,'c':4},'b':5}", "{'a':{'c':4},'b':5}");
    expect_stored_as("{'same_1_ends':1,'same_2_ends':2}", "{'same_1_ends':1,'same_2_ends':2}");
    expect_stored_as("[-9223372036854775808,18446744073709551615]",
                     "[-9223372036854775808,18446744073709551615]");
    expect_stored_as("[18446744073709551616,-0,1.50,1E2,1e-400]",
                     "[1.8446744073709552e19,-0.0,1.5,100.0,0.0]");
    expect_stored_as("[1e15,1e16,0.00001,0.000001,5e-324,1e23]",
                     "[1000000000000000.0,1e16,0.00001,1e-6,5e-324,1e23]");
    expect_stored_as("[0.10000000000000001,0.30000000000000004]", "[0.1,0.30000000000000004]");
    expect_stored_as("'\\/\\u00e9\\ud83d\\ude00\\u000A\\u001F\\'\\\\'", "'/é😀"
                                                                        "\\n\\u001f\\'\\\\'");
    expect("JSON.STRLEN k", ":11");
}
END_TEST

START_TEST(invalid_text_is_refused_with_its_place) {
    expect("JSON.SET k $ ", "-EOF while parsing a value at line 1 column 0");
    expect("JSON.SET k $ hello", "-expected value at line 1 column 1");
    expect("JSON.SET k $ nul1", "-expected ident at line 1 column 4");
    expect("JSON.SET k $ [1,\n2,\n]", "-trailing comma at line 3 column 1");
    expect("JSON.SET k $ [1", "-EOF while parsing a list at line 1 column 2");
    expect("JSON.SET k $ {a:1}", "-key must be a string at line 1 column 2");
    expect("JSON.SET k $ {}x", "-trailing characters at line 1 column 3");
    expect("JSON.SET k $ [1.]", "-invalid number at line 1 column 4");
    expect("JSON.SET k $ 01", "-invalid number at line 1 column 2");
    expect("JSON.SET k $ 1e999", "-number out of range at line 1 column 5");
    expect("JSON.SET k $ 'abc", "-EOF while parsing a string at line 1 column 4");
    expect("JSON.SET k $ '\\x'", "-invalid escape at line 1 column 3");
    expect("JSON.SET k $ '\\ud800'", "-lone leading surrogate in hex escape at line 1 column 8");
    expect("JSON.SET k $ 'overlong\xc0\x80--------'", "-invalid UTF-8 at line 1 column 10");
    expect("JSON.SET k $ '\xed\xa0\x80'", "-invalid UTF-8 at line 1 column 2");
    expect("JSON.SET k $ '\xf4\x90\x80\x80'", "-invalid UTF-8 at line 1 column 2");
}
END_TEST

START_TEST(paths_select_in_the_order_of_redis) {
    expect("JSON.SET k . {'n':{'a':1},'a':[0,1,2,{'a':3}],'first-write':4,"
           "'$a':5,'x.\\'`':6,'é':7}",
           "+OK");
    expect("JSON.GET k $..a", "[[0,1,2,{'a':3}],1,3]");
    expect("JSON.GET k $.a[-1,0,9,0]", "[{'a':3},0,0]");
    expect("JSON.GET k $.a[:-1:2]", "[0,2]");
    expect("JSON.GET k $.a[2:]", "[2,{'a':3}]");
    expect("JSON.GET k $.*.*", "[1,0,1,2,{'a':3}]");
    expect("JSON.GET k $..[1]", "[1]");
    expect("JSON.GET k $['x.\\'`',`x.'\\``,'é']", "[6,6,7]");
    expect("JSON.GET k .first-write $a é $a ['n']",
           "{'.first-write':4,'$a':5,'é':7,'[\\'n\\']':{'a':1}}");
    expect("JSON.GET k n.a $.none", "{'n.a':[1],'$.none':[]}");
    expect("JSON.GET k n.a none", NO_PATH);
    expect("JSON.GET k none", NO_PATH);
    expect("JSON.GET k $['a", BAD_PATH "5: expected a closing quote");
    expect("JSON.GET k $.a[::0]", BAD_PATH "8: the step of a slice must be positive");
    expect("JSON.GET k $.\xff", BAD_PATH "3: invalid UTF-8");
    expect("JSON.GET k INDENT > NEWLINE / SPACE _ NOESCAPE $.n", "[/>{/>>'a':_1/>}/]");
    expect("JSON.GET k INDENT > NEWLINE / $.n.a $.z", "{/>'$.n.a':[/>>1/>],/>'$.z':[]/}");
}
END_TEST

START_TEST(filters_compare_combine_and_nest) {
    expect(
        "JSON.SET k $ [{'i':1,'s':'Ab','t':[5]},{'i':2.0,'s':'\\n7','t':[5,9]},{'i':3,'b':true}]",
        "+OK");
    expect("JSON.GET k $[?(@.i==2)].i", "[2.0]");
    expect("JSON.GET k $[?(\t@.i\t>=\t2\t)].i", "[2.0,3]");
    expect("JSON.GET k $[?(@.s!='Ab')].i", "[2.0,3]");
    expect("JSON.GET k $[?(@.s<'A')].i", "[2.0]");
    expect("JSON.GET k $[?(@.i==1||@.i>1&&@.b==true)].i", "[1,3]");
    expect("JSON.GET k $[?((@.i==1||@.i>1)&&@.b)].i", "[3]");
    expect("JSON.GET k $[?(@.b&&@.s&&@.i||@.i<=1)].i", "[1]");
    expect("JSON.GET k $[?!(@.s)].i", "[3]");
    expect("JSON.GET k $[?(@.t==$[0].t)].i", "[1]");
    expect("JSON.GET k $[?(@.t[*]==9)].i", "[2.0]");
    expect("JSON.GET k $[?(@.i<@.t[?(@>6)])].i", "[2.0]");
    expect("JSON.GET k $[?(@.s=~'(?i)^aB$')].i", "[1]");
    expect("JSON.GET k $[?(@.s=~'\\\\d')].i", "[2.0]");
    expect("JSON.GET k $[?(@.s=~'(')].i", "[]");
    expect("JSON.DEL k $[?(@.t[?(@==5)])]", ":2");
    expect("JSON.GET k", "[{'i':3,'b':true}]");
}
END_TEST

START_TEST(set_creates_only_the_root_or_a_last_member) {
    expect("JSON.SET k $.a 1", "-ERR new objects must be created at the root");
    expect("JSON.SET k $ {} XX", "$-1");
    expect("JSON.SET k $ {'l':[]} NX FPHA fp32", "+OK");
    expect("JSON.SET k $ 1 NX", "$-1");
    expect("JSON.SET k $ 1 NX XX", "-ERR syntax error");
    expect("JSON.SET k $.a 1 XX", "$-1");
    expect("JSON.SET k $.a.b 1", "$-1");
    expect("JSON.SET k $.a {'a':1} NX", "+OK");
    expect("JSON.SET k $.a 1 NX", "$-1");
    expect("JSON.SET k $.l[0] 1", "-ERR array index out of range");
    expect("JSON.SET k $..new 1", "-Err wrong static path");
    expect("JSON.SET k $..a 2", "+OK");
    expect("JSON.GET k", "{'l':[],'a':2}");
    expect("EXPIRE k 100", ":1");
    expect("JSON.SET k $ 1", "+OK");
    expect("TTL k", ":100");
    expect("TYPE k", "+ReJSON-RL");
}
END_TEST

START_TEST(several_keys_change_together_or_not_at_all) {
    expect("SET s text", "+OK");
    expect("JSON.MSET a $ {'x':1} b $ [2]", "+OK");
    expect("JSON.MSET a $.x 5 b $ [", "-EOF while parsing a value at line 1 column 1");
    expect("JSON.MSET a $.x 5 s $ 1",
           "-WRONGTYPE Operation against a key holding the wrong kind of value");
    expect("JSON.MSET a $.x 5 b", "-ERR wrong number of arguments for `json.mset` command");
    expect("JSON.MGET a b s none $.x", "*4 [1] [] $-1 $-1");
    expect("JSON.MGET a b x", "*2 1 $-1");
    expect("JSON.MSET a $.y 1 a $.y 2 b $ 7 b $[0] 8", "$-1");
    expect("JSON.MGET a b .", "*2 {'x':1,'y':2} 7");
}
END_TEST

START_TEST(merge_follows_rfc_7386) {
    expect("JSON.MERGE k $ {'a':{'b':1,'c':2},'d':[1]}", "+OK");
    expect("JSON.MERGE k $ {'a':{'b':null,'z':null},'d':{'e':{'f':null}},'g':[null]}", "+OK");
    expect("JSON.MERGE k $.h 1", "+OK");
    expect("JSON.MERGE k $.a.c null", "+OK");
    expect("JSON.GET k", "{'a':{'c':null},'d':{'e':{}},'g':[null],'h':1}");
}
END_TEST

START_TEST(del_and_clear_count_outer_matches_once) {
    expect("JSON.SET k $ {'a':{'a':1},'l':[0,1,2,3],'n':1.5,'s':'x','z':0}", "+OK");
    expect("JSON.DEL k $..a", ":1");
    expect("JSON.FORGET k $.l[0,2,0]", ":2");
    expect("JSON.DEL k none", ":0");
    expect("JSON.GET k l", "[1,3]");
    expect("JSON.CLEAR k $..*", ":2");
    expect("JSON.GET k", "{'l':[],'n':0,'s':'x','z':0}");
    expect("JSON.DEL k $.*", ":4");
    expect("EXISTS k", ":0");
    expect("JSON.CLEAR k", NO_KEY);
}
END_TEST

START_TEST(scalars_change_at_all_matches_or_at_none) {
    expect("JSON.SET k $ [1,2.5,'s',true,9007199254740993]", "+OK");
    expect("JSON.NUMINCRBY k $[*] 2", "[3,4.5,null,null,9007199254740995]");
    expect("JSON.NUMMULTBY k $[*] 10000", "-ERR numeric overflow");
    expect("JSON.NUMMULTBY k $[1] 1e308", "-ERR result is not a number");
    expect("JSON.NUMPOWBY k [0] 5", "243");
    expect("JSON.NUMMULTBY k [1] 2", "9.0");
    expect("JSON.NUMINCRBY k [0] true", "-bad input number");
    expect("JSON.NUMINCRBY k [2] 1", NO_PATH " or does not contains a number");
    expect("JSON.TOGGLE k $[2:4]", "*2 $-1 :0");
    expect("JSON.TOGGLE k [3]", "true");
    expect("JSON.STRAPPEND k $[2:4] '\\né'", "*2 :4 $-1");
    expect("JSON.STRAPPEND k [2] 1", "-WRONGTYPE wrong type of path value - expected string");
    expect("JSON.STRAPPEND k 'x'", NO_PATH " or not a string");
    expect("JSON.GET k", "[243,9.0,'s\\né',true,9007199254740995]");
}
END_TEST

START_TEST(arrays_inside_each_other_change_in_one_command) {
    expect("JSON.SET k $ {'a':[[1],[2,3]]}", "+OK");
    expect("JSON.ARRINSERT k $..* 2 0", "-ERR index out of bounds");
    expect("JSON.ARRINSERT k $..* -1 7 8", "*6 :4 :3 :4 $-1 $-1 $-1");
    expect("JSON.GET k a", "[[7,8,1],7,8,[2,7,8,3]]");
    expect("JSON.ARRTRIM k $..[?(@[0])] 3 9", "*3 :1 :0 :1");
    expect("JSON.ARRAPPEND k a 1.0 {'x':1,'y':[2]} 1", ":4");
    expect("JSON.ARRINDEX k a 1", ":3");
    expect("JSON.ARRINDEX k a 1 0 -1", ":-1");
    expect("JSON.ARRINDEX k a {'y':[2],'x':1}", ":2");
    expect("JSON.ARRINDEX k $.a {'y':[3],'x':1}", "*1 :-1");
    expect("JSON.ARRPOP k a first", "-Couldn`t parse as integer");
    expect("JSON.ARRPOP k a -99", "[3]");
    expect("JSON.ARRPOP k $.a", "*1 1");
    expect("JSON.ARRTRIM k a 1 0", ":0");
    expect("JSON.ARRPOP k a", "$-1");
    expect("JSON.ARRPOP k", NO_PATH " or not an array");
}
END_TEST

START_TEST(readers_answer_for_missing_keys_paths_and_kinds) {
    expect("JSON.SET k $ {'a':[1,1.5,null,true],'\\t':'x'}", "+OK");
    expect("JSON.TYPE k $..*", "*6 array string integer number null boolean");
    expect("JSON.TYPE k none", "$-1");
    expect("JSON.ARRLEN k $.*", "*2 :4 $-1");
    expect("JSON.ARRLEN k none", NO_PATH);
    expect("JSON.ARRLEN none", "$-1");
    expect("JSON.ARRLEN none $", NO_KEY);
    expect("JSON.OBJLEN k", ":2");
    expect("JSON.OBJLEN k a", "-WRONGTYPE wrong type of path value - expected object");
    expect("JSON.OBJKEYS k $", "*1 *2 a \t");
    expect("JSON.RESP k", "*5 +{ a *5 +[ :1 1.5 $-1 +true \t x");
    expect("JSON.DEBUG MEMORY k $.a", "*1 :10");
    expect("JSON.DEBUG MEMORY none", ":0");
    expect("JSON.DEBUG FIELDS k", ":6");
    expect("JSON.DEBUG DEPTH k", ":2");
}
END_TEST

START_TEST(resp3_has_its_own_shapes) {
    expect("JSON.SET k $ {'a':[1,1.5,true,'s']}", "+OK");
    expect("JSON.GET k FORMAT EXPAND", "-ERR FORMAT argument is not supported on RESP2");
    harness.protocol = 3;
    expect("JSON.TYPE k $", "*1 *1 object");
    expect("JSON.TYPE none", "*1 _");
    expect("JSON.NUMINCRBY k a[*] 1", "*4 :2 ,2.5 _ _");
    expect("JSON.GET k FORMAT EXPAND", "*1 *1 %1 a *4 :2 ,2.5 #t s");
    expect("JSON.GET k FORMAT EXPAND1 $.a[2:] $.b", "*2 *2 #t 's' *0");
    expect("JSON.ARRPOP k FORMAT EXPAND $.a 0", "*1 :2");
}
END_TEST

START_TEST(a_command_sends_one_event) {
    expect_events("JSON.SET k $ [1,2,3]", "new k\njson.set k\n");
    expect_events("JSON.NUMINCRBY k $[*] 1", "json.numincrby k\n");
    expect_events("JSON.TOGGLE k $[*]", "");
    expect_events("JSON.ARRTRIM k $ 1 1", "json.arrtrim k\n");
    expect_events("JSON.DEL k", "json.del k\n");
}
END_TEST

START_TEST(no_command_nests_beyond_the_limit) {
    expect_repeated("JSON.SET k $ |[|", 1000000, "-recursion limit exceeded at line 1 column 129");
    expect_repeated("JSON.SET k $ |[|''|]|", JSON_DEPTH_MAX, "+OK");
    expect_repeated("JSON.SET k $|[0]| []", JSON_DEPTH_MAX, "-ERR recursion limit exceeded");
    expect_repeated("JSON.MERGE k $|[0]| {}", JSON_DEPTH_MAX, "-ERR recursion limit exceeded");
    expect("JSON.ARRAPPEND k $..* []", "-ERR recursion limit exceeded");
    expect_repeated("JSON.STRAPPEND k ..* '|x|'", 100000, ":100000");
    expect("JSON.STRAPPEND k ..* 'y'", ":100001");
    expect("COPY k copy", ":1");
    expect("JSON.DEBUG DEPTH copy", ":128");
}
END_TEST

START_TEST(short_commands_cannot_ask_for_huge_jobs) {
    expect_repeated("JSON.SET k $ |[|'|a|!'|]|", 100, "+OK");
    expect("JSON.GET k $..*..*..*..*..*", TOO_MUCH);
    expect("JSON.DEL k $..[?($..[?($..[?($..x)])])]", TOO_MUCH);
    expect("JSON.GET k $..[?(@=~'(a+)+$')]", "[]");
    expect("JSON.GET k $..[?(@=~'(a+)+\\\\1$')]", TOO_MUCH);
    expect_repeated("JSON.GET k INDENT |x|", 200000,
                    "-ERR JSON reply is larger than the limit of 1 GiB");
    expect_repeated("JSON.GET k $.|a|", JSON_PATH_BYTES_MAX,
                    BAD_PATH "1: the path is longer than the limit of 128 KiB");
    expect_repeated("JSON.GET k $[?|(|", 1000,
                    BAD_PATH "68: filters and parentheses are nested deeper than the limit of 64");
    expect_repeated("JSON.SET k $ [|0,|0]", 10000, "+OK");
    expect_repeated("JSON.SET k $[*] '|x|'", 60000,
                    "-ERR JSON document is larger than the limit of 512 MiB");
    harness.options.maxmemory = 500000;
    expect_repeated("JSON.SET k $[*] '|x|'", 100,
                    "-OOM command would add more JSON than `maxmemory` allows");
    expect("JSON.GET k $[0]", "[0]");
}
END_TEST

START_TEST(the_work_limit_grows_with_the_filter_and_is_configurable) {
    struct buffer line = BUFFER_EMPTY;
    buffer_append_string(&line, "JSON.GET k $[?(@.id==1");
    for (int id = 2; id <= 200; id++) {
        buffer_format(&line, "||@.id==%d", id);
    }
    buffer_append(&line, ")].id", sizeof(")].id"));
    expect_repeated("JSON.SET k $ [|{'id':0},|{'id':200}]", 500, "+OK");
    harness.options.json_path_work_limit = 100000; /* The filter needs about twice as much. */
    expect(line.bytes, "[200]");
    harness.options.json_path_work_limit = 1000;
    expect(line.bytes, TOO_MUCH);
    harness.options.json_path_work_limit = 0;
    expect(line.bytes, "[200]");
    buffer_free(&line);
}
END_TEST

START_TEST(a_path_that_runs_twice_gets_its_extra_steps_twice) {
    harness.options.json_path_work_limit = 10000;
    expect_repeated("JSON.SET k $ [|0,|1]", 2000, "+OK");
    struct buffer line = BUFFER_EMPTY;
    buffer_append_string(&line, "JSON.GET k $.x $[?(@==2");
    for (int i = 0; i < 40; i++) {
        buffer_append_string(&line, "||@==2");
    }
    buffer_append(&line, ")]", sizeof(")]"));
    struct buffer reply = BUFFER_EMPTY;
    buffer_format(&reply, "{'$.x':[],'%s':[]}", strstr(line.bytes, "$["));
    buffer_append_byte(&reply, '\0');
    expect(line.bytes, reply.bytes);
    buffer_free(&reply);
    buffer_free(&line);
}
END_TEST

START_TEST(a_list_of_comparisons_keeps_the_precedence_of_operators) {
    expect("JSON.SET k $ [{'a':1,'b':1},{'a':2,'b':2},{'a':3,'b':3},{'b':4}]", "+OK");
    expect("JSON.GET k $[?(@.a==1||@.a==7||@.a>2)].b", "[1,3]");
    expect("JSON.GET k $[?(@.a!=1&&@.a!=7&&@.a!=3)].b", "[2,4]");
    expect("JSON.GET k $[?(@.a==1||@.a==2&&@.b==3)].b", "[1]");
    expect("JSON.GET k $[?(@.b==2&&@.a==1||@.a==3)].b", "[3]");
    expect("JSON.GET k $[?(@.a==1||@.a!=2)].b", "[1,3,4]");
    expect("JSON.GET k $[?(@.a!=1&&@.a==2||@.a==1)].b", "[1,2]");
    expect("JSON.GET k $[?(@.a!=1||@.a==2)].b", "[2,3,4]");
    expect("JSON.GET k $[?(@.a==1||!(@.a==2||@.a==3))].b", "[1,4]");
    expect("JSON.GET k $[?(@.a==1||@.b==4||@==4||$[0].a==2)].b", "[1,4]");
}
END_TEST

START_TEST(large_jobs_below_the_limits_are_done) {
    expect("JSON.SET k $ ['user1','user']", "+OK");
    expect_repeated("JSON.GET k $[?(@=~'^user(|0123456789|)?1$')]", 1000, "['user1']");
    expect_repeated("JSON.SET k $ {|'a':1,'b':2,|'a':3}", 100000, "+OK");
    expect("JSON.GET k", "{'a':3,'b':2}");
    expect_repeated("JSON.SET k $ [|0,1,|2]", 60000, "+OK");
    expect("JSON.NUMINCRBY k [60001] 99", "100");
    ck_assert_uint_eq(harness.effects_count, 1);
    ck_assert_uint_eq(harness.effects[0].value_length, 4);
    expect("JSON.DEL k $..[?(@<2)]", ":119999");
    expect("JSON.GET k", "[100,2]");
}
END_TEST

/* The harness replays each effect, which checks that the stored form converts to itself. */
START_TEST(random_doubles_keep_their_value) {
    for (int i = 0; i < 20000; i++) {
        const double fraction = (double)(int64_t)random_next(&harness.random) / 0x1p63;
        const int exponent =
            i % 2 == 0 ? i % 90 - 30 : (int)random_below(&harness.random, 2090) - 1070;
        char line[64];
        struct span stored;
        snprintf(line, sizeof(line), "JSON.SET k $ %.*e", i % 19, ldexp(fraction, exponent));
        ck_assert_str_eq(call_harness_line(&harness, line), "+OK\r\n");
        call_harness_bulk(call_harness_line(&harness, "JSON.GET k"), &stored);
        ck_assert_msg(strtod(stored.bytes, NULL) == strtod(strrchr(line, ' '), NULL), "%s", line);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {
        values_come_back_as_redis_prints_them,
        invalid_text_is_refused_with_its_place,
        paths_select_in_the_order_of_redis,
        filters_compare_combine_and_nest,
        set_creates_only_the_root_or_a_last_member,
        several_keys_change_together_or_not_at_all,
        merge_follows_rfc_7386,
        del_and_clear_count_outer_matches_once,
        scalars_change_at_all_matches_or_at_none,
        arrays_inside_each_other_change_in_one_command,
        readers_answer_for_missing_keys_paths_and_kinds,
        resp3_has_its_own_shapes,
        a_command_sends_one_event,
        no_command_nests_beyond_the_limit,
        short_commands_cannot_ask_for_huge_jobs,
        the_work_limit_grows_with_the_filter_and_is_configurable,
        a_path_that_runs_twice_gets_its_extra_steps_twice,
        a_list_of_comparisons_keeps_the_precedence_of_operators,
        large_jobs_below_the_limits_are_done,
        random_doubles_keep_their_value,
    };
    Suite *suite = suite_create("json");
    TCase *commands = tcase_create("commands");
    tcase_set_timeout(commands, 120);
    tcase_add_checked_fixture(commands, open_harness, close_harness);
    for (size_t i = 0; i < UNIT_COUNT(tests); i++) {
        tcase_add_test(commands, tests[i]);
    }
    suite_add_tcase(suite, commands);
    return unit_run(suite);
}
