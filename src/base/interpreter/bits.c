/* The library bit: operations on 32 bits. */
#include "base/interpreter/libraries.h"

#include <lauxlib.h>

/* Added to a number, this leaves its lowest 32 bits at the end of the mantissa, rounded. */
#define MANTISSA_SHIFT 6755399441055744.0

static uint32_t bits_at(lua_State *lua, int index) {
    double shifted = luaL_checknumber(lua, index) + MANTISSA_SHIFT;
    uint64_t bytes;
    memcpy(&bytes, &shifted, sizeof(bytes));
    return (uint32_t)bytes;
}

static int push_bits(lua_State *lua, uint32_t bits) {
    lua_pushnumber(lua, (int32_t)bits);
    return 1;
}

static int to_bit(lua_State *lua) {
    return push_bits(lua, bits_at(lua, 1));
}

static int invert(lua_State *lua) {
    return push_bits(lua, ~bits_at(lua, 1));
}

static int join_and(lua_State *lua) {
    uint32_t bits = bits_at(lua, 1);
    for (int i = lua_gettop(lua); i > 1; i--) {
        bits &= bits_at(lua, i);
    }
    return push_bits(lua, bits);
}

static int join_or(lua_State *lua) {
    uint32_t bits = bits_at(lua, 1);
    for (int i = lua_gettop(lua); i > 1; i--) {
        bits |= bits_at(lua, i);
    }
    return push_bits(lua, bits);
}

static int join_xor(lua_State *lua) {
    uint32_t bits = bits_at(lua, 1);
    for (int i = lua_gettop(lua); i > 1; i--) {
        bits ^= bits_at(lua, i);
    }
    return push_bits(lua, bits);
}

static int shift_left(lua_State *lua) {
    return push_bits(lua, bits_at(lua, 1) << (bits_at(lua, 2) & 31));
}

static int shift_right(lua_State *lua) {
    return push_bits(lua, bits_at(lua, 1) >> (bits_at(lua, 2) & 31));
}

static int shift_right_signed(lua_State *lua) {
    return push_bits(lua, (uint32_t)((int32_t)bits_at(lua, 1) >> (bits_at(lua, 2) & 31)));
}

static uint32_t rotate(uint32_t bits, uint32_t count) {
    count &= 31;
    return bits << count | bits >> ((32 - count) & 31);
}

static int rotate_left(lua_State *lua) {
    return push_bits(lua, rotate(bits_at(lua, 1), bits_at(lua, 2)));
}

static int rotate_right(lua_State *lua) {
    return push_bits(lua, rotate(bits_at(lua, 1), 0 - bits_at(lua, 2)));
}

static int swap(lua_State *lua) {
    return push_bits(lua, __builtin_bswap32(bits_at(lua, 1)));
}

/* tohex(number, digits): a negative count asks for capitals. */
static int to_hex(lua_State *lua) {
    uint32_t bits = bits_at(lua, 1);
    int64_t count = lua_isnone(lua, 2) ? 8 : (int32_t)bits_at(lua, 2);
    const char *digits = count < 0 ? "0123456789ABCDEF" : "0123456789abcdef";
    count = count < 0 ? -count : count;
    count = count > 8 ? 8 : count;
    char text[8];
    for (int64_t i = count; i-- > 0; bits >>= 4) {
        text[i] = digits[bits & 15];
    }
    lua_pushlstring(lua, text, (size_t)count);
    return 1;
}

void bits_push_library(lua_State *lua) {
    static const luaL_Reg functions[] = {
        {"arshift", shift_right_signed},
        {"band", join_and},
        {"bnot", invert},
        {"bor", join_or},
        {"bswap", swap},
        {"bxor", join_xor},
        {"lshift", shift_left},
        {"rol", rotate_left},
        {"ror", rotate_right},
        {"rshift", shift_right},
        {"tobit", to_bit},
        {"tohex", to_hex},
        {NULL, NULL},
    };
    lua_newtable(lua);
    luaL_register(lua, NULL, functions);
}
