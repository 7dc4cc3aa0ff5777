#include "node/scripts/lua_reply.h"

#include "base/interpreter/interpreter.h"

#include <lauxlib.h>
#include <stdlib.h>

/* Longest answer of a script: as long as a string may be. */
#define REPLY_BYTES_MAX ((size_t)512 * 1024 * 1024)
/* Elements of an array that is_short_array() looks at. */
#define SHORT_ARRAY_MAX 4

/* ---- to Lua ---- */

struct reader {
    lua_State *lua;
    const struct reply *reply;
    size_t at;
    uint32_t block; /* the next one */
};

static void push_next(struct reader *reader);

static const char *place_of(const struct reader *reader) {
    return reader->reply->buffer.bytes + reader->at;
}

/* The text up to the line's end. */
static struct span read_line(struct reader *reader) {
    const char *line = place_of(reader);
    const char *end = memchr(line, '\r', reader->reply->buffer.length - reader->at);
    size_t length = (size_t)(end - line);
    reader->at += length + 2;
    return span_of(line, length);
}

static int64_t read_number(struct reader *reader) {
    const char *text = place_of(reader);
    const char *at = text;
    bool is_negative = *at == '-';
    at += is_negative;
    uint64_t number = 0;
    while (*at != '\r') {
        number = number * 10 + (uint64_t)(*at++ - '0');
    }
    reader->at += (size_t)(at - text) + 2;
    return (int64_t)(is_negative ? 0 - number : number);
}

/* The bytes of a string: in the buffer, or in a block that hangs there. */
static struct span read_bytes(struct reader *reader, size_t length) {
    const struct reply *reply = reader->reply;
    struct span bytes = span_of(place_of(reader), length);
    if (UNLIKELY(reader->block < reply->blocks_count &&
                 reply->blocks[reader->block].at == reader->at)) {
        const struct reply_block *block = &reply->blocks[reader->block++];
        bytes.bytes = block->block->bytes + block->offset;
    } else {
        reader->at += length;
    }
    reader->at += 2;
    return bytes;
}

static void push_span(lua_State *lua, struct span text) {
    lua_pushlstring(lua, text.bytes, text.length);
}

/* A table with one field, whose value is on the top of the stack. */
static void wrap(lua_State *lua, const char *field) {
    lua_createtable(lua, 0, 1);
    lua_pushstring(lua, field);
    lua_pushvalue(lua, -3);
    lua_rawset(lua, -3);
    lua_replace(lua, -2);
}

static void push_array(struct reader *reader, int64_t count) {
    luaL_checkstack(reader->lua, 6, "in a reply");
    lua_createtable(reader->lua, (int)count, 0);
    for (int i = 1; i <= count; i++) {
        push_next(reader);
        lua_rawseti(reader->lua, -2, i);
    }
}

static void push_map(struct reader *reader, int64_t count, bool is_set) {
    luaL_checkstack(reader->lua, 6, "in a reply");
    lua_createtable(reader->lua, 0, (int)count);
    for (int64_t i = 0; i < count; i++) {
        push_next(reader);
        if (is_set) {
            lua_pushboolean(reader->lua, 1);
        } else {
            push_next(reader);
        }
        lua_rawset(reader->lua, -3);
    }
    wrap(reader->lua, is_set ? "set" : "map");
}

static void push_verbatim(struct reader *reader) {
    struct span text = read_bytes(reader, (size_t)read_number(reader));
    lua_createtable(reader->lua, 0, 2);
    lua_pushlstring(reader->lua, text.bytes, 3);
    lua_setfield(reader->lua, -2, "format");
    lua_pushlstring(reader->lua, text.bytes + 4, text.length - 4);
    lua_setfield(reader->lua, -2, "string");
    wrap(reader->lua, "verbatim_string");
}

static void push_error_reply(struct reader *reader) {
    lua_createtable(reader->lua, 0, 2);
    push_span(reader->lua, read_line(reader));
    lua_setfield(reader->lua, -2, "err");
    lua_pushboolean(reader->lua, 1);
    lua_setfield(reader->lua, -2, "ignore_error_stats_update");
}

/* Types that only RESP3 has. */
static void push_new_type(struct reader *reader, char type) {
    lua_State *lua = reader->lua;
    switch (type) {
    case '%':
    case '~':
        push_map(reader, read_number(reader), type == '~');
        break;
    case ',':
        lua_pushnumber(lua, strtod(read_line(reader).bytes, NULL));
        wrap(lua, "double");
        break;
    case '#':
        lua_pushboolean(lua, *read_line(reader).bytes == 't');
        break;
    case '(':
        push_span(lua, read_line(reader));
        wrap(lua, "big_number");
        break;
    case '=':
        push_verbatim(reader);
        break;
    case '|':
        push_map(reader, read_number(reader), false);
        lua_pop(lua, 1);
        push_next(reader);
        break;
    default:
        ASSERT(type == '_');
        read_line(reader);
        lua_pushnil(lua);
    }
}

static void push_next(struct reader *reader) {
    lua_State *lua = reader->lua;
    char type = *place_of(reader);
    reader->at++;
    switch (type) {
    case '$': {
        int64_t length = read_number(reader);
        if (length < 0) {
            lua_pushboolean(lua, 0);
        } else {
            push_span(lua, read_bytes(reader, (size_t)length));
        }
        break;
    }
    case ':':
        lua_pushnumber(lua, (double)read_number(reader));
        break;
    case '+':
        push_span(lua, read_line(reader));
        wrap(lua, "ok");
        break;
    case '*': {
        int64_t count = read_number(reader);
        if (count < 0) {
            lua_pushboolean(lua, 0);
        } else {
            push_array(reader, count);
        }
        break;
    }
    case '-':
        push_error_reply(reader);
        break;
    default:
        push_new_type(reader, type);
    }
}

bool lua_reply_push(lua_State *lua, const struct reply *reply, struct reply_mark mark) {
    struct reader reader = {.lua = lua, .reply = reply, .at = mark.at, .block = mark.blocks_count};
    bool is_error = reply->buffer.bytes[mark.at] == '-';
    push_next(&reader);
    return is_error;
}

/* ---- from Lua ---- */

struct writer {
    lua_State *lua;
    struct reply *reply;
    int protocol;
};

static void write_value(const struct writer *writer);

/* Pushes the field of the table on the top of the stack if it has this type. */
static bool push_field(lua_State *lua, const char *name, int type) {
    lua_pushstring(lua, name);
    lua_rawget(lua, -2);
    if (lua_type(lua, -1) == type) {
        return true;
    }
    lua_pop(lua, 1);
    return false;
}

static struct span text_at(lua_State *lua, int index) {
    struct span text;
    text.bytes = lua_tolstring(lua, index, &text.length);
    return text;
}

/* Line breaks would end the reply: they become spaces, as in reply_error(). */
static void write_status(const struct writer *writer) {
    struct span text = text_at(writer->lua, -1);
    char *place = buffer_reserve(&writer->reply->buffer, text.length + 3);
    *place++ = '+';
    for (size_t i = 0; i < text.length; i++) {
        char c = text.bytes[i];
        *place++ = (char)(c == '\r' || c == '\n' ? ' ' : c);
    }
    memcpy(place, "\r\n", 2);
    buffer_commit(&writer->reply->buffer, text.length + 3);
}

/* Writes {format = "txt", string = "..."}. False: a field is missing or no string, and the value
 * counts as a table like any other, as in Redis. */
static bool write_verbatim(const struct writer *writer) {
    lua_State *lua = writer->lua;
    if (!push_field(lua, "format", LUA_TSTRING)) {
        return false;
    }
    char extension[4] = "   "; /* A shorter format is filled up. */
    struct span format = text_at(lua, -1);
    memcpy(extension, format.bytes, format.length < 3 ? format.length : 3);
    lua_pop(lua, 1);
    if (!push_field(lua, "string", LUA_TSTRING)) {
        return false;
    }
    reply_verbatim(writer->reply, extension, text_at(lua, -1));
    lua_pop(lua, 1);
    return true;
}

/* Line breaks in the digits would end the reply too early: they become spaces, as in Redis. */
static void write_big_number(const struct writer *writer) {
    struct buffer digits = BUFFER_EMPTY;
    buffer_append_span(&digits, text_at(writer->lua, -1));
    for (size_t i = 0; i < digits.length; i++) {
        if (digits.bytes[i] == '\r' || digits.bytes[i] == '\n') {
            digits.bytes[i] = ' ';
        }
    }
    reply_big_number(writer->reply, buffer_span(&digits));
    buffer_free(&digits);
}

static size_t count_pairs(lua_State *lua) {
    size_t count = 0;
    for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1)) {
        count++;
    }
    return count;
}

static void write_map(const struct writer *writer) {
    lua_State *lua = writer->lua;
    reply_map(writer->reply, count_pairs(lua));
    for (lua_pushnil(lua); lua_next(lua, -2) != 0;) {
        lua_pushvalue(lua, -2);
        write_value(writer);
        write_value(writer);
    }
}

static void write_set(const struct writer *writer) {
    lua_State *lua = writer->lua;
    reply_set(writer->reply, count_pairs(lua));
    for (lua_pushnil(lua); lua_next(lua, -2) != 0;) {
        lua_pop(lua, 1);
        lua_pushvalue(lua, -1);
        write_value(writer);
    }
}

static void write_array(const struct writer *writer) {
    lua_State *lua = writer->lua;
    int count = 0;
    for (bool is_there = true; is_there; count += is_there) {
        lua_rawgeti(lua, -1, count + 1);
        is_there = !lua_isnil(lua, -1);
        lua_pop(lua, 1);
    }
    reply_array(writer->reply, (size_t)count);
    for (int i = 1; i <= count; i++) {
        lua_rawgeti(lua, -1, i);
        write_value(writer);
    }
}

/* Whether the table has few elements and no field with a name, so that it stands for no other
 * type: looking for each of their names takes longer. */
static bool is_short_array(lua_State *lua) {
    lua_pushnil(lua);
    for (int i = 0; i <= SHORT_ARRAY_MAX; i++) {
        if (lua_next(lua, -2) == 0) {
            return true;
        }
        lua_pop(lua, 1);
        if (lua_type(lua, -1) != LUA_TNUMBER) {
            break;
        }
    }
    lua_pop(lua, 1);
    return false;
}

/* Pushes the text of a table that is {ok = text} and no more. */
static bool push_status(lua_State *lua) {
    lua_pushnil(lua);
    if (lua_next(lua, -2) == 0) {
        return false;
    }
    bool is_status = lua_type(lua, -2) == LUA_TSTRING && lua_type(lua, -1) == LUA_TSTRING &&
                     span_equal(text_at(lua, -2), span_of("ok", 2));
    lua_insert(lua, -2);
    if (is_status && lua_next(lua, -3) == 0) {
        return true;
    }
    lua_pop(lua, is_status ? 3 : 2);
    return false;
}

/* A table that stands for another type. False: it is an array. */
static bool write_typed(const struct writer *writer) {
    lua_State *lua = writer->lua;
    struct reply *reply = writer->reply;
    if (is_short_array(lua)) {
        return false;
    }
    if (push_status(lua)) {
        write_status(writer);
    } else if (push_field(lua, "err", LUA_TSTRING)) {
        struct span text = text_at(lua, -1);
        reply_error_format(reply, "%.*s", (int)text.length, text.bytes);
    } else if (push_field(lua, "ok", LUA_TSTRING)) {
        write_status(writer);
    } else if (push_field(lua, "double", LUA_TNUMBER)) {
        reply_double(reply, lua_tonumber(lua, -1));
    } else if (push_field(lua, "map", LUA_TTABLE)) {
        write_map(writer);
    } else if (push_field(lua, "set", LUA_TTABLE)) {
        write_set(writer);
    } else if (push_field(lua, "big_number", LUA_TSTRING)) {
        write_big_number(writer);
    } else if (push_field(lua, "verbatim_string", LUA_TTABLE)) {
        if (!write_verbatim(writer)) {
            lua_pop(lua, 1);
            return false;
        }
    } else {
        return false;
    }
    lua_pop(lua, 1);
    return true;
}

static void write_boolean(const struct writer *writer, bool fact) {
    if (writer->protocol == 3) {
        reply_boolean(writer->reply, fact);
    } else if (fact) {
        reply_integer(writer->reply, 1);
    } else {
        reply_null(writer->reply);
    }
}

/* The part of a number before its point; what no integer is becomes the smallest, as in Redis. */
static int64_t cut(double number) {
    return number >= -0x1p63 && number < 0x1p63 ? (int64_t)number : INT64_MIN;
}

/* A short script can make a reply that is longer than all memory: many times the same string. */
static void check_size(const struct writer *writer) {
    if (UNLIKELY(writer->reply->buffer.length > REPLY_BYTES_MAX)) {
        luaL_error(writer->lua, "the reply is too large");
    }
}

/* Pops the value on the top of the stack, and writes it as a reply. */
static void write_value(const struct writer *writer) {
    lua_State *lua = writer->lua;
    check_size(writer);
    if (UNLIKELY(reply_is_full(writer->reply))) {
        lua_pop(lua, 1);
        return;
    }
    switch (lua_type(lua, -1)) {
    case LUA_TSTRING:
        reply_bulk(writer->reply, text_at(lua, -1));
        break;
    case LUA_TNUMBER:
        reply_integer(writer->reply, cut(lua_tonumber(lua, -1)));
        break;
    case LUA_TBOOLEAN:
        write_boolean(writer, lua_toboolean(lua, -1) != 0);
        break;
    case LUA_TTABLE:
        if (!lua_checkstack(lua, 6)) {
            luaL_error(lua, "reached lua stack limit");
        }
        if (!write_typed(writer)) {
            write_array(writer);
        }
        break;
    default:
        reply_null(writer->reply);
    }
    lua_pop(lua, 1);
}

void lua_reply_write(lua_State *lua, struct reply *reply, int protocol) {
    write_value(&(struct writer){.lua = lua, .reply = reply, .protocol = protocol});
}
