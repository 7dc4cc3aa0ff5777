/* The library cjson: its table, its options, and encode(). */
#include "base/interpreter/libraries.h"

#include "base/numbers.h"

#include <lauxlib.h>
#include <math.h>
#include <stdio.h>

#define DEPTH_MAX 1000
#define PRECISION 14
/* "%.14g" of any number, and much more. */
#define NUMBER_BYTES_MAX 48
/* Whole numbers below stand as they are with any precision of 14 digits. */
#define PLAIN_BELOW 1e14

void json_options_reset(struct json_options *options) {
    *options = (struct json_options){
        .sparse_ratio = 2,
        .sparse_safe = 10,
        .encode_depth_max = DEPTH_MAX,
        .decode_depth_max = DEPTH_MAX,
        .precision = PRECISION,
    };
}

struct encoder {
    lua_State *lua;
    struct buffer *output;
    const struct json_options *options;
};

static void append_value(const struct encoder *encoder, int depth);

static int refuse(const struct encoder *encoder, int index, const char *reason) {
    return luaL_error(encoder->lua, "Cannot serialise %s: %s", luaL_typename(encoder->lua, index),
                      reason);
}

/* ---- strings ---- */

/* The letter behind the backslash; 'u': the byte's number follows; 0: the byte stands for
 * itself. */
static char escape_of(unsigned char byte) {
    switch (byte) {
    case '"':
    case '\\':
    case '/':
        return (char)byte;
    case '\b':
        return 'b';
    case '\t':
        return 't';
    case '\n':
        return 'n';
    case '\f':
        return 'f';
    case '\r':
        return 'r';
    default:
        return byte < ' ' || byte == 127 ? 'u' : '\0';
    }
}

static void append_text(const struct encoder *encoder, int index) {
    size_t length;
    const char *text = lua_tolstring(encoder->lua, index, &length);
    if (length > INTERPRETER_OUTPUT_BYTES_MAX) {
        luaL_error(encoder->lua, "not enough memory");
    }
    char *start = buffer_reserve(encoder->output, length * 6 + 2);
    char *place = start;
    *place++ = '"';
    for (size_t i = 0; i < length; i++) {
        unsigned char byte = (unsigned char)text[i];
        char escape = escape_of(byte);
        if (LIKELY(escape == '\0')) {
            *place++ = (char)byte;
            continue;
        }
        *place++ = '\\';
        *place++ = escape;
        if (escape == 'u') {
            static const char digits[] = "0123456789abcdef";
            *place++ = '0';
            *place++ = '0';
            *place++ = digits[byte >> 4];
            *place++ = digits[byte & 15];
        }
    }
    *place++ = '"';
    buffer_commit(encoder->output, (size_t)(place - start));
    interpreter_check_output(encoder->lua, encoder->output);
}

/* ---- numbers ---- */

static void append_number(const struct encoder *encoder, int index) {
    double number = lua_tonumber(encoder->lua, index);
    const struct json_options *options = encoder->options;
    char *place = buffer_reserve(encoder->output, NUMBER_BYTES_MAX);
    if (LIKELY(fabs(number) < PLAIN_BELOW && number == floor(number) && number != 0 &&
               options->precision == PRECISION)) {
        buffer_commit(encoder->output, number_format(place, (int64_t)number));
        return;
    }
    if (!isfinite(number) && !options->encodes_invalid_numbers) {
        if (!options->encodes_invalid_as_null) {
            refuse(encoder, index, "must not be NaN or Inf");
        }
        buffer_append(encoder->output, "null", 4);
        return;
    }
    if (!isfinite(number)) {
        buffer_append_string(encoder->output,
                             isnan(number) ? "nan" : (number < 0 ? "-inf" : "inf"));
        return;
    }
    int length = snprintf(place, NUMBER_BYTES_MAX, "%.*g", options->precision, number);
    buffer_commit(encoder->output, (size_t)length);
}

/* ---- tables ---- */

/* The length of the array that the table on the top of the stack is, or -1. */
static int array_length(const struct encoder *encoder) {
    lua_State *lua = encoder->lua;
    const struct json_options *options = encoder->options;
    double last = 0;
    int count = 0;
    lua_pushnil(lua);
    while (lua_next(lua, -2) != 0) {
        double key = lua_type(lua, -2) == LUA_TNUMBER ? lua_tonumber(lua, -2) : 0;
        if (key < 1 || key > INT32_MAX || key != floor(key)) {
            lua_pop(lua, 2);
            return -1;
        }
        last = key > last ? key : last;
        count++;
        lua_pop(lua, 1);
    }
    if (options->sparse_ratio > 0 && last > (double)count * options->sparse_ratio &&
        last > options->sparse_safe) {
        if (!options->converts_sparse) {
            refuse(encoder, -1, "excessively sparse array");
        }
        return -1;
    }
    return (int)last;
}

static void append_array(const struct encoder *encoder, int length, int depth) {
    buffer_append_byte(encoder->output, '[');
    for (int i = 1; i <= length; i++) {
        if (i > 1) {
            buffer_append_byte(encoder->output, ',');
        }
        lua_rawgeti(encoder->lua, -1, i);
        append_value(encoder, depth);
        lua_pop(encoder->lua, 1);
        interpreter_check_output(encoder->lua, encoder->output);
    }
    buffer_append_byte(encoder->output, ']');
}

static void append_key(const struct encoder *encoder) {
    switch (lua_type(encoder->lua, -2)) {
    case LUA_TNUMBER:
        buffer_append_byte(encoder->output, '"');
        append_number(encoder, -2);
        buffer_append_byte(encoder->output, '"');
        break;
    case LUA_TSTRING:
        append_text(encoder, -2);
        break;
    default:
        refuse(encoder, -2, "table key must be a number or string");
    }
    buffer_append_byte(encoder->output, ':');
}

static void append_object(const struct encoder *encoder, int depth) {
    buffer_append_byte(encoder->output, '{');
    lua_pushnil(encoder->lua);
    for (bool is_first = true; lua_next(encoder->lua, -2) != 0; is_first = false) {
        if (!is_first) {
            buffer_append_byte(encoder->output, ',');
        }
        append_key(encoder);
        append_value(encoder, depth);
        lua_pop(encoder->lua, 1);
        interpreter_check_output(encoder->lua, encoder->output);
    }
    buffer_append_byte(encoder->output, '}');
}

/* Whether the metatable of the table on the top of the stack has JSON_ARRAY_MARK. */
static bool is_marked_array(lua_State *lua) {
    if (luaL_getmetafield(lua, -1, JSON_ARRAY_MARK) == 0) {
        return false;
    }
    bool is_marked = lua_toboolean(lua, -1) != 0;
    lua_pop(lua, 1);
    return is_marked;
}

/* Appends the table on the top of the stack. An empty table without a mark is an object. */
static void append_table(const struct encoder *encoder, int depth) {
    if (depth > encoder->options->encode_depth_max || !lua_checkstack(encoder->lua, 4)) {
        luaL_error(encoder->lua, "Cannot serialise, excessive nesting (%d)", depth);
    }
    bool is_marked = is_marked_array(encoder->lua);
    int length = is_marked ? (int)lua_objlen(encoder->lua, -1) : array_length(encoder);
    if (is_marked || length > 0) {
        append_array(encoder, length, depth);
    } else {
        append_object(encoder, depth);
    }
}

/* The value on the top of the stack. */
static void append_value(const struct encoder *encoder, int depth) {
    lua_State *lua = encoder->lua;
    switch (lua_type(lua, -1)) {
    case LUA_TSTRING:
        append_text(encoder, -1);
        break;
    case LUA_TNUMBER:
        append_number(encoder, -1);
        break;
    case LUA_TBOOLEAN:
        buffer_append_string(encoder->output, lua_toboolean(lua, -1) ? "true" : "false");
        break;
    case LUA_TTABLE:
        append_table(encoder, depth + 1);
        break;
    case LUA_TNIL:
        buffer_append(encoder->output, "null", 4);
        break;
    case LUA_TLIGHTUSERDATA:
        if (lua_touserdata(lua, -1) == NULL) {
            buffer_append(encoder->output, "null", 4);
            break;
        }
        [[fallthrough]];
    default:
        refuse(encoder, -1, "type not supported");
    }
}

int json_encode(lua_State *lua) {
    luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
    struct encoder encoder = {
        .lua = lua,
        .output = interpreter_output(lua),
        .options = &interpreter_of(lua)->json,
    };
    append_value(&encoder, 0);
    lua_pushlstring(lua, encoder.output->bytes, encoder.output->length);
    return 1;
}

/* ---- options ---- */

/* An option has at most so many arguments; those that are missing leave it as it is. */
static void take_arguments(lua_State *lua, int count) {
    luaL_argcheck(lua, lua_gettop(lua) <= count, count + 1, "found too many arguments");
    lua_settop(lua, count);
}

static int set_number(lua_State *lua, int index, int *number, int least, int most) {
    if (!lua_isnil(lua, index)) {
        lua_Integer wanted = luaL_checkinteger(lua, index);
        if (wanted < least || wanted > most) {
            return luaL_argerror(
                lua, index,
                lua_pushfstring(lua, "expected integer between %d and %d", least, most));
        }
        *number = (int)wanted;
    }
    lua_pushinteger(lua, *number);
    return 1;
}

/* Sets an option of cjson from the argument at `index`: true, false, "on" or "off". Nil keeps the
 * option. Pushes its value. */
static void set_boolean(lua_State *lua, int index, bool *fact) {
    static const char *const words[] = {"off", "on", NULL};
    if (lua_isboolean(lua, index)) {
        *fact = lua_toboolean(lua, index) != 0;
    } else if (!lua_isnil(lua, index)) {
        *fact = luaL_checkoption(lua, index, NULL, words) == 1;
    }
    lua_pushboolean(lua, *fact);
}

static int encode_depth(lua_State *lua) {
    take_arguments(lua, 1);
    return set_number(lua, 1, &interpreter_of(lua)->json.encode_depth_max, 1, INT32_MAX);
}

static int decode_depth(lua_State *lua) {
    take_arguments(lua, 1);
    return set_number(lua, 1, &interpreter_of(lua)->json.decode_depth_max, 1, INT32_MAX);
}

static int number_precision(lua_State *lua) {
    take_arguments(lua, 1);
    return set_number(lua, 1, &interpreter_of(lua)->json.precision, 1, PRECISION);
}

static int sparse_array(lua_State *lua) {
    struct json_options *options = &interpreter_of(lua)->json;
    take_arguments(lua, 3);
    set_boolean(lua, 1, &options->converts_sparse);
    set_number(lua, 2, &options->sparse_ratio, 0, INT32_MAX);
    set_number(lua, 3, &options->sparse_safe, 0, INT32_MAX);
    return 3;
}

/* The room for results is the interpreter's, and always kept. */
static int keep_buffer(lua_State *lua) {
    bool keeps = true;
    take_arguments(lua, 1);
    set_boolean(lua, 1, &keeps);
    return 1;
}

static int encode_invalid(lua_State *lua) {
    struct json_options *options = &interpreter_of(lua)->json;
    take_arguments(lua, 1);
    if (lua_type(lua, 1) == LUA_TSTRING && strcmp(lua_tostring(lua, 1), "null") == 0) {
        options->encodes_invalid_as_null = true;
        options->encodes_invalid_numbers = false;
    } else if (!lua_isnil(lua, 1)) {
        set_boolean(lua, 1, &options->encodes_invalid_numbers);
        options->encodes_invalid_as_null = false;
    }
    if (options->encodes_invalid_as_null) {
        lua_pushliteral(lua, "null");
    } else {
        lua_pushboolean(lua, options->encodes_invalid_numbers);
    }
    return 1;
}

static int decode_invalid(lua_State *lua) {
    struct json_options *options = &interpreter_of(lua)->json;
    bool takes = !options->refuses_invalid_numbers;
    take_arguments(lua, 1);
    set_boolean(lua, 1, &takes);
    options->refuses_invalid_numbers = !takes;
    return 1;
}

static int decode_marks(lua_State *lua) {
    take_arguments(lua, 1);
    set_boolean(lua, 1, &interpreter_of(lua)->json.marks_arrays);
    return 1;
}

static int new_library(lua_State *lua) {
    json_push_library(lua);
    return 1;
}

void json_push_library(lua_State *lua) {
    static const luaL_Reg functions[] = {
        {"decode", json_decode},
        {"decode_array_with_array_mt", decode_marks},
        {"decode_invalid_numbers", decode_invalid},
        {"decode_max_depth", decode_depth},
        {"encode", json_encode},
        {"encode_invalid_numbers", encode_invalid},
        {"encode_keep_buffer", keep_buffer},
        {"encode_max_depth", encode_depth},
        {"encode_number_precision", number_precision},
        {"encode_sparse_array", sparse_array},
        {"new", new_library},
        {NULL, NULL},
    };
    lua_newtable(lua);
    luaL_register(lua, NULL, functions);
    lua_pushlightuserdata(lua, NULL);
    lua_setfield(lua, -2, "null");
    lua_pushliteral(lua, "cjson");
    lua_setfield(lua, -2, "_NAME");
    lua_pushliteral(lua, "2.1.0");
    lua_setfield(lua, -2, "_VERSION");
}
