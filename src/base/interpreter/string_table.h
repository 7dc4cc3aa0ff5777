/* String table: where Lua finds the strings of a state.
 *
 * Equal strings are one object in Lua. So each string that a script makes or reads is looked up in
 * a hash table first. The hash of Lua 5.1 has only about 32 characters of a long string. Strings
 * that differ in the others share a bucket, and a script with n of them compares n * n / 2 times.
 *
 * Here the hash has all characters. The linker (--wrap) makes the library call string_table.c where
 * it called a function of its own, which still makes the short strings. This works only with a
 * static library: a shared one is linked already. configure runs string_table_fits() to find out,
 * and defines TARN_HASHES_STRINGS. Without this macro the library stays as it is, and
 * string_table.c is not linked.
 *
 * The structures are the memory of Lua 5.1, up to the last field that is used here.
 */
#ifndef TARN_INTERPRETER_STRING_TABLE_H
#define TARN_INTERPRETER_STRING_TABLE_H

#include <lua.h>
#include <stddef.h>
#include <stdint.h>

/* The library hashes every character of shorter strings. */
#define LONG_STRING_BYTES 32

struct lua_string {
    struct lua_string *next; /* in its bucket */
    uint8_t type;
    uint8_t marks; /* of the collector */
    uint8_t is_reserved;
    uint32_t hash;
    size_t length;
    char bytes[]; /* and a zero behind them */
};

/* Lua's global_State: all coroutines of a state share it. */
struct lua_shared {
    struct lua_string **buckets;
    uint32_t string_count;
    int bucket_count; /* a power of two */
    lua_Alloc allocate;
    void *context;
    uint8_t white; /* the mark of new objects */
};

/* The memory behind a lua_State pointer. */
struct lua_coroutine {
    void *next;
    uint8_t type;
    uint8_t marks;
    uint8_t status;
    void *top;
    void *base;
    struct lua_shared *shared;
};

static inline struct lua_shared *lua_shared_of(lua_State *lua) {
    return ((struct lua_coroutine *)lua)->shared;
}

/* Whether the library's memory is as described, and long strings are hashed here. Makes a string.
 * Looks at all strings of the state. */
bool string_table_fits(lua_State *lua);

#endif
