/* The library struct: values as the bytes of a struct in C. A format has:
 *
 *   > < = big, little, native order     !n  alignment to n bytes (8); without it there is none
 *   b h l i In  integers with a sign (I, B, H, L: without), in n bytes     T  a size_t
 *   f d  floating point     s  a string that a zero byte ends     cn  n characters
 *   c0  in unpack() as many as the value before says, in pack() the whole string     x  a byte of
 *   padding
 */
#include "base/interpreter/libraries.h"

#include <lauxlib.h>
#include <math.h>

#define INTEGER_BYTES_MAX 32
#define ALIGNMENT_DEFAULT 8

struct format {
    lua_State *lua;
    const char *at;
    bool is_big;
    size_t alignment;
};

struct item {
    char type; /* '\0': the format's end */
    size_t size;
    size_t padding; /* bytes before it */
};

/* The number at the place; more than any that makes sense does not overflow. */
static size_t read_number(struct format *format, size_t otherwise) {
    if (*format->at < '0' || *format->at > '9') {
        return otherwise;
    }
    size_t number = 0;
    while (*format->at >= '0' && *format->at <= '9') {
        number = number * 10 + (size_t)(*format->at++ - '0');
        if (number > INT32_MAX) {
            luaL_error(format->lua, "integral size overflow");
        }
    }
    return number;
}

static size_t read_size(struct format *format, char type) {
    switch (type) {
    case 'B':
    case 'b':
    case 'x':
        return 1;
    case 'H':
    case 'h':
        return sizeof(short);
    case 'L':
    case 'l':
        return sizeof(long);
    case 'T':
        return sizeof(size_t);
    case 'f':
        return sizeof(float);
    case 'd':
        return sizeof(double);
    case 'c':
        return read_number(format, 1);
    case 'i':
    case 'I': {
        size_t size = read_number(format, sizeof(int));
        if (size > INTEGER_BYTES_MAX) {
            luaL_error(format->lua, "integral size %d is larger than limit of %d", (int)size,
                       INTEGER_BYTES_MAX);
        }
        return size;
    }
    default:
        return 0;
    }
}

static void set_alignment(struct format *format) {
    size_t alignment = read_number(format, ALIGNMENT_DEFAULT);
    if (alignment == 0 || (alignment & (alignment - 1)) != 0) {
        luaL_error(format->lua, "alignment is not a power of 2");
    }
    format->alignment = alignment;
}

/* The next item, which is to stand behind `length` bytes. */
static struct item next_item(struct format *format, size_t length) {
    for (;;) {
        char type = *format->at;
        if (type == '\0') {
            return (struct item){0};
        }
        format->at++;
        struct item item = {.type = type, .size = read_size(format, type)};
        switch (type) {
        case ' ':
            continue;
        case '>':
        case '<':
            format->is_big = type == '>';
            continue;
        case '!':
            set_alignment(format);
            continue;
        case 's':
            return item;
        default:
            break;
        }
        if (item.size == 0 && type != 'c' && type != 'i' && type != 'I') {
            luaL_argerror(format->lua, 1,
                          lua_pushfstring(format->lua, "invalid format option '%c'", type));
        }
        if (type != 'c' && item.size != 0) {
            size_t to = item.size < format->alignment ? item.size : format->alignment;
            item.padding = (to - (length & (to - 1))) & (to - 1);
        }
        return item;
    }
}

static struct format format_of(lua_State *lua) {
    return (struct format){.lua = lua, .at = luaL_checkstring(lua, 1), .alignment = 1};
}

/* ---- packing ---- */

static void write_integer(const struct format *format, char *place, size_t size, double number) {
    uint64_t value = number < 0        ? (uint64_t)(int64_t)fmax(number, -0x1p63)
                     : number < 0x1p64 ? (uint64_t)number
                                       : /* nan and what is too big */ 0;
    for (size_t i = 0; i < size; i++) {
        place[format->is_big ? size - 1 - i : i] = (char)value;
        value >>= 8;
    }
}

static void copy_bytes(const struct format *format, char *place, const char *bytes, size_t size) {
    for (size_t i = 0; i < size; i++) {
        place[i] = bytes[format->is_big ? size - 1 - i : i];
    }
}

static void append_text(lua_State *lua, struct buffer *output, struct item item, int argument) {
    size_t length;
    const char *text = luaL_checklstring(lua, argument, &length);
    size_t size = item.size == 0 ? length : item.size;
    /* Redis names the argument behind it. */
    luaL_argcheck(lua, length >= size, argument + 1, "string too short");
    buffer_append(output, text, size);
    if (item.type == 's') {
        buffer_append_byte(output, '\0');
    }
}

static void append_number(const struct format *format, struct buffer *output, struct item item,
                          double number) {
    char *place = buffer_reserve(output, item.size);
    if (item.type == 'f') {
        float rounded = (float)number;
        copy_bytes(format, place, (const char *)&rounded, sizeof(rounded));
    } else if (item.type == 'd') {
        copy_bytes(format, place, (const char *)&number, sizeof(number));
    } else {
        write_integer(format, place, item.size, number);
    }
    buffer_commit(output, item.size);
}

static int pack(lua_State *lua) {
    struct format format = format_of(lua);
    struct buffer *output = interpreter_output(lua);
    int argument = 2;
    for (struct item item; (item = next_item(&format, output->length)).type != '\0';) {
        for (size_t i = 0; i < item.padding; i++) {
            buffer_append_byte(output, '\0');
        }
        if (item.type == 'x') {
            buffer_append_byte(output, '\0');
        } else if (item.type == 's' || item.type == 'c') {
            append_text(lua, output, item, argument++);
        } else {
            append_number(&format, output, item, luaL_checknumber(lua, argument++));
        }
        interpreter_check_output(lua, output);
    }
    lua_pushlstring(lua, output->bytes, output->length);
    return 1;
}

/* ---- unpacking ---- */

static double read_integer(const struct format *format, const char *place, struct item item) {
    uint64_t value = 0;
    for (size_t i = 0; i < item.size; i++) {
        size_t at = format->is_big ? i : item.size - 1 - i;
        value = value << 8 | (unsigned char)place[at];
    }
    bool has_sign = item.type == 'b' || item.type == 'h' || item.type == 'l' || item.type == 'i';
    if (!has_sign || item.size == 0) {
        return (double)value;
    }
    int shift = item.size < sizeof(value) ? 64 - (int)item.size * 8 : 0;
    return (double)((int64_t)(value << shift) >> shift);
}

static void push_number(const struct format *format, const char *place, struct item item) {
    if (item.type == 'f') {
        float number;
        copy_bytes(format, (char *)&number, place, sizeof(number));
        lua_pushnumber(format->lua, number);
    } else if (item.type == 'd') {
        double number;
        copy_bytes(format, (char *)&number, place, sizeof(number));
        lua_pushnumber(format->lua, number);
    } else {
        lua_pushnumber(format->lua, read_integer(format, place, item));
    }
}

/* The size of "c0" is the value before it, which goes. */
static size_t take_size(lua_State *lua, int count) {
    if (count == 0 || !lua_isnumber(lua, -1)) {
        luaL_error(lua, "format 'c0' needs a previous size");
    }
    double size = lua_tonumber(lua, -1);
    lua_pop(lua, 1);
    return size >= 0 && size < INT32_MAX ? (size_t)size : SIZE_MAX;
}

static int unpack(lua_State *lua) {
    struct format format = format_of(lua);
    size_t length;
    const char *bytes = luaL_checklstring(lua, 2, &length);
    lua_Integer first = luaL_optinteger(lua, 3, 1);
    luaL_argcheck(lua, first > 0, 3, "offset must be 1 or greater");
    size_t at = (size_t)first - 1;
    lua_settop(lua, 2);
    for (struct item item; (item = next_item(&format, at)).type != '\0';) {
        at += item.padding;
        luaL_argcheck(lua, at <= length && item.size <= length - at, 2, "data string too short");
        luaL_checkstack(lua, 2, "too many results");
        if (item.type == 's') {
            const char *end = memchr(bytes + at, '\0', length - at);
            if (end == NULL) {
                return luaL_error(lua, "unfinished string in data");
            }
            item.size = (size_t)(end - (bytes + at));
            lua_pushlstring(lua, bytes + at, item.size);
            at++;
        } else if (item.type == 'c') {
            if (item.size == 0) {
                item.size = take_size(lua, lua_gettop(lua) - 2);
                luaL_argcheck(lua, item.size <= length - at, 2, "data string too short");
            }
            lua_pushlstring(lua, bytes + at, item.size);
        } else if (item.type != 'x') {
            push_number(&format, bytes + at, item);
        }
        at += item.size;
    }
    lua_pushinteger(lua, (lua_Integer)at + 1);
    return lua_gettop(lua) - 2;
}

static int size(lua_State *lua) {
    struct format format = format_of(lua);
    size_t at = 0;
    for (struct item item; (item = next_item(&format, at)).type != '\0';) {
        if (item.type == 's') {
            luaL_argerror(lua, 1, "variable-length format");
        } else if (item.type == 'c' && item.size == 0) {
            luaL_argerror(lua, 1, "variable-size format");
        }
        at += item.padding + item.size;
    }
    lua_pushinteger(lua, (lua_Integer)at);
    return 1;
}

void structures_push_library(lua_State *lua) {
    static const luaL_Reg functions[] = {
        {"pack", pack},
        {"size", size},
        {"unpack", unpack},
        {NULL, NULL},
    };
    lua_newtable(lua);
    luaL_register(lua, NULL, functions);
}
