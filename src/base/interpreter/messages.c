/* The library cmsgpack: MessagePack, as in Redis. Tables deeper than DEPTH_MAX become nil. */
#include "base/interpreter/libraries.h"

#include <lauxlib.h>
#include <math.h>

#define DEPTH_MAX 16
/* A type byte and eight bytes. */
#define HEADER_BYTES_MAX 9

/* ---- packing ---- */

/* The type byte, and `count` bytes of the number, the highest first. */
static void append_header(struct buffer *output, unsigned type, uint64_t number, int count) {
    char *place = buffer_reserve(output, HEADER_BYTES_MAX);
    *place++ = (char)type;
    for (int i = count - 1; i >= 0; i--) {
        *place++ = (char)(number >> (i * 8));
    }
    buffer_commit(output, (size_t)count + 1);
}

static void append_text(lua_State *lua, struct buffer *output) {
    size_t length;
    const char *text = lua_tolstring(lua, -1, &length);
    if (length < 32) {
        append_header(output, 0xA0 | (unsigned)length, 0, 0);
    } else if (length <= UINT8_MAX) {
        append_header(output, 0xD9, length, 1);
    } else if (length <= UINT16_MAX) {
        append_header(output, 0xDA, length, 2);
    } else {
        append_header(output, 0xDB, length, 4);
    }
    buffer_append(output, text, length);
    interpreter_check_output(lua, output);
}

static void append_integer(struct buffer *output, int64_t number) {
    if (number >= 0) {
        if (number <= INT8_MAX) {
            append_header(output, (unsigned)number, 0, 0);
        } else if (number <= UINT8_MAX) {
            append_header(output, 0xCC, (uint64_t)number, 1);
        } else if (number <= UINT16_MAX) {
            append_header(output, 0xCD, (uint64_t)number, 2);
        } else {
            append_header(output, number <= UINT32_MAX ? 0xCE : 0xCF, (uint64_t)number,
                          number <= UINT32_MAX ? 4 : 8);
        }
    } else if (number >= -32) {
        append_header(output, 0xE0 | ((unsigned)number & 31), 0, 0);
    } else if (number >= INT8_MIN) {
        append_header(output, 0xD0, (uint64_t)number, 1);
    } else if (number >= INT16_MIN) {
        append_header(output, 0xD1, (uint64_t)number, 2);
    } else {
        append_header(output, number >= INT32_MIN ? 0xD2 : 0xD3, (uint64_t)number,
                      number >= INT32_MIN ? 4 : 8);
    }
}

static void append_number(lua_State *lua, struct buffer *output) {
    double number = lua_tonumber(lua, -1);
    if (number >= -0x1p63 && number < 0x1p63 && number == floor(number)) {
        append_integer(output, (int64_t)number);
        return;
    }
    float rounded = (float)number;
    if ((double)rounded == number) {
        uint32_t bits;
        memcpy(&bits, &rounded, sizeof(bits));
        append_header(output, 0xCA, bits, 4);
    } else {
        uint64_t bits;
        memcpy(&bits, &number, sizeof(bits));
        append_header(output, 0xCB, bits, 8);
    }
}

/* Whether the keys are 1 .. count. */
static bool is_array(lua_State *lua, size_t *count) {
    double last = 0;
    bool is_one = true;
    *count = 0;
    lua_pushnil(lua);
    while (lua_next(lua, -2) != 0) {
        double key = lua_type(lua, -2) == LUA_TNUMBER ? lua_tonumber(lua, -2) : 0;
        is_one = is_one && key >= 1 && key == floor(key);
        last = key > last ? key : last;
        (*count)++;
        lua_pop(lua, 1);
    }
    return is_one && last == (double)*count;
}

static void append_value(lua_State *lua, struct buffer *output, int depth);

static void append_table(lua_State *lua, struct buffer *output, int depth) {
    luaL_checkstack(lua, 4, "in a table to pack");
    size_t count;
    bool is_list = is_array(lua, &count);
    if (count <= 15) {
        append_header(output, (is_list ? 0x90 : 0x80) | (unsigned)count, 0, 0);
    } else if (count <= UINT16_MAX) {
        append_header(output, is_list ? 0xDC : 0xDE, count, 2);
    } else {
        append_header(output, is_list ? 0xDD : 0xDF, count, 4);
    }
    if (is_list) {
        for (size_t i = 1; i <= count; i++) {
            lua_rawgeti(lua, -1, (int)i);
            append_value(lua, output, depth + 1);
        }
        return;
    }
    lua_pushnil(lua);
    while (lua_next(lua, -2) != 0) {
        lua_pushvalue(lua, -2);
        append_value(lua, output, depth + 1);
        append_value(lua, output, depth + 1);
    }
}

/* Packs the value on the top of the stack, and removes it. */
static void append_value(lua_State *lua, struct buffer *output, int depth) {
    int type = lua_type(lua, -1);
    if (type == LUA_TSTRING) {
        append_text(lua, output);
    } else if (type == LUA_TNUMBER) {
        append_number(lua, output);
    } else if (type == LUA_TBOOLEAN) {
        append_header(output, lua_toboolean(lua, -1) ? 0xC3 : 0xC2, 0, 0);
    } else if (type == LUA_TTABLE && depth < DEPTH_MAX) {
        append_table(lua, output, depth);
    } else {
        append_header(output, 0xC0, 0, 0);
    }
    interpreter_check_output(lua, output);
    lua_pop(lua, 1);
}

static int pack(lua_State *lua) {
    int count = lua_gettop(lua);
    luaL_argcheck(lua, count > 0, 0, "MessagePack pack needs input.");
    luaL_checkstack(lua, 1, "too many arguments for MessagePack pack.");
    struct buffer *output = interpreter_output(lua);
    for (int i = 1; i <= count; i++) {
        lua_pushvalue(lua, i);
        append_value(lua, output, 0);
    }
    lua_pushlstring(lua, output->bytes, output->length);
    return 1;
}

/* ---- unpacking ---- */

struct unpacker {
    lua_State *lua;
    const unsigned char *at;
    const unsigned char *end;
};

static const unsigned char *take(struct unpacker *unpacker, size_t length) {
    if ((size_t)(unpacker->end - unpacker->at) < length) {
        luaL_error(unpacker->lua, "Missing bytes in input.");
    }
    const unsigned char *bytes = unpacker->at;
    unpacker->at += length;
    return bytes;
}

static uint64_t take_number(struct unpacker *unpacker, int count) {
    const unsigned char *bytes = take(unpacker, (size_t)count);
    uint64_t number = 0;
    for (int i = 0; i < count; i++) {
        number = number << 8 | bytes[i];
    }
    return number;
}

static void push_value(struct unpacker *unpacker);

static void push_text(struct unpacker *unpacker, uint64_t length) {
    const unsigned char *text = take(unpacker, length);
    lua_pushlstring(unpacker->lua, (const char *)text, length);
}

static void push_array(struct unpacker *unpacker, uint64_t count) {
    lua_newtable(unpacker->lua);
    luaL_checkstack(unpacker->lua, 4, "in a nested array");
    for (uint64_t i = 1; i <= count; i++) {
        push_value(unpacker);
        lua_rawseti(unpacker->lua, -2, (int)i);
    }
}

static void push_map(struct unpacker *unpacker, uint64_t count) {
    lua_newtable(unpacker->lua);
    luaL_checkstack(unpacker->lua, 4, "in a nested map");
    for (uint64_t i = 0; i < count; i++) {
        push_value(unpacker);
        if (lua_isnil(unpacker->lua, -1)) {
            luaL_error(unpacker->lua, "table index is nil");
        }
        push_value(unpacker);
        lua_rawset(unpacker->lua, -3);
    }
}

static void push_float(struct unpacker *unpacker) {
    uint32_t bits = (uint32_t)take_number(unpacker, 4);
    float number;
    memcpy(&number, &bits, sizeof(number));
    lua_pushnumber(unpacker->lua, number);
}

static void push_double(struct unpacker *unpacker) {
    uint64_t bits = take_number(unpacker, 8);
    double number;
    memcpy(&number, &bits, sizeof(number));
    lua_pushnumber(unpacker->lua, number);
}

/* A number of 1, 2, 4 or 8 bytes with its sign. */
static void push_signed(struct unpacker *unpacker, int count) {
    int shift = 64 - count * 8;
    int64_t number = (int64_t)(take_number(unpacker, count) << shift) >> shift;
    lua_pushnumber(unpacker->lua, (double)number);
}

static void push_value(struct unpacker *unpacker) {
    lua_State *lua = unpacker->lua;
    unsigned type = *take(unpacker, 1);
    switch (type) {
    case 0x00 ... 0x7F:
        lua_pushnumber(lua, type);
        break;
    case 0x80 ... 0x8F:
        push_map(unpacker, type & 15);
        break;
    case 0x90 ... 0x9F:
        push_array(unpacker, type & 15);
        break;
    case 0xA0 ... 0xBF:
        push_text(unpacker, type & 31);
        break;
    case 0xC0:
        lua_pushnil(lua);
        break;
    case 0xC2:
    case 0xC3:
        lua_pushboolean(lua, type == 0xC3);
        break;
    case 0xC4 ... 0xC6:
        push_text(unpacker, take_number(unpacker, 1 << (type - 0xC4)));
        break;
    case 0xCA:
        push_float(unpacker);
        break;
    case 0xCB:
        push_double(unpacker);
        break;
    case 0xCC ... 0xCF:
        lua_pushnumber(lua, (double)take_number(unpacker, 1 << (type - 0xCC)));
        break;
    case 0xD0 ... 0xD3:
        push_signed(unpacker, 1 << (type - 0xD0));
        break;
    case 0xD9 ... 0xDB:
        push_text(unpacker, take_number(unpacker, 1 << (type - 0xD9)));
        break;
    case 0xDC:
    case 0xDD:
        push_array(unpacker, take_number(unpacker, type == 0xDC ? 2 : 4));
        break;
    case 0xDE:
    case 0xDF:
        push_map(unpacker, take_number(unpacker, type == 0xDE ? 2 : 4));
        break;
    case 0xE0 ... 0xFF:
        lua_pushnumber(lua, (int)type - 256);
        break;
    default:
        luaL_error(lua, "Bad data format in input.");
    }
}

/* Pushes `limit` values at most, 0: all. With a limit the place behind them comes first, -1 at the
 * end. */
static int unpack_from(lua_State *lua, lua_Integer limit, lua_Integer offset) {
    size_t length;
    const char *text = luaL_checklstring(lua, 1, &length);
    if (offset < 0 || limit < 0) {
        return luaL_error(lua, "Invalid request to unpack with offset of %d and limit of %d.",
                          (int)offset, (int)length);
    }
    if ((size_t)offset > length) {
        return luaL_error(lua, "Start offset %d greater than input length %d.", (int)offset,
                          (int)length);
    }
    lua_settop(lua, 1);
    if (limit != 0) {
        lua_pushnil(lua);
    }
    struct unpacker unpacker = {
        .lua = lua,
        .at = (const unsigned char *)text + offset,
        .end = (const unsigned char *)text + length,
    };
    int count = 0;
    while (unpacker.at < unpacker.end && (limit == 0 || count < limit)) {
        luaL_checkstack(lua, 4, "too many values to unpack");
        push_value(&unpacker);
        count++;
    }
    if (limit == 0) {
        return count;
    }
    bool is_over = unpacker.at == unpacker.end;
    lua_pushinteger(lua, is_over ? -1 : (const char *)unpacker.at - text);
    lua_replace(lua, 2);
    return count + 1;
}

static int unpack(lua_State *lua) {
    return unpack_from(lua, 0, 0);
}

static int unpack_one(lua_State *lua) {
    return unpack_from(lua, 1, luaL_optinteger(lua, 2, 0));
}

static int unpack_limit(lua_State *lua) {
    return unpack_from(lua, luaL_checkinteger(lua, 2), luaL_optinteger(lua, 3, 0));
}

void messages_push_library(lua_State *lua) {
    static const luaL_Reg functions[] = {
        {"pack", pack},
        {"unpack", unpack},
        {"unpack_limit", unpack_limit},
        {"unpack_one", unpack_one},
        {NULL, NULL},
    };
    lua_newtable(lua);
    luaL_register(lua, NULL, functions);
    lua_pushliteral(lua, "cmsgpack");
    lua_setfield(lua, -2, "_NAME");
    lua_pushliteral(lua, "lua-cmsgpack 0.4.0");
    lua_setfield(lua, -2, "_VERSION");
    lua_pushliteral(lua, "MessagePack for scripts");
    lua_setfield(lua, -2, "_DESCRIPTION");
    lua_pushliteral(lua, "See COPYING");
    lua_setfield(lua, -2, "_COPYRIGHT");
}
