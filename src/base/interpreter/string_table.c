#include "base/interpreter/string_table.h"

#include "base/hash/hash.h"

#include <limits.h>
#include <string.h>

/* pairs() follows the hashes of a table's keys. So keys up to this length have the hash that they
 * have in redis-server, and come in the same order. It takes a byte at a time, which is too slow
 * for longer strings. A secret in the hash would change the order with each start. */
#define LUA_HASH_BYTES_MAX 128

/* The two whites of the collector. Objects with the other white than `shared->white` are garbage
 * that is not freed yet. */
#define WHITES 3

/* Functions of the library that its header does not have. The first is what the linker calls the
 * library's own function, the second is what the library calls now. */
struct lua_string *library_make_string(lua_State *lua, const char *bytes,
                                       size_t length) __asm__("__real_luaS_newlstr");
struct lua_string *make_string(lua_State *lua, const char *bytes,
                               size_t length) __asm__("__wrap_luaS_newlstr");
void *library_resize_block(lua_State *lua, void *block, size_t old_bytes,
                           size_t new_bytes) __asm__("luaM_realloc_");
void library_resize_table(lua_State *lua, int bucket_count) __asm__("luaS_resize");

/* Lua's own hash, of every character. */
static uint32_t lua_hash(const char *bytes, size_t length) {
    uint32_t hash = (uint32_t)length;
    for (size_t i = length; i > 0; i--) {
        hash ^= (hash << 5) + (hash >> 2) + (uint8_t)bytes[i - 1];
    }
    return hash;
}

static uint32_t hash_of(const char *bytes, size_t length) {
    return length <= LUA_HASH_BYTES_MAX ? lua_hash(bytes, length)
                                        : (uint32_t)XXH3_64bits(bytes, length);
}

static struct lua_string **bucket_of(const struct lua_shared *shared, uint32_t hash) {
    return &shared->buckets[hash & ((uint32_t)shared->bucket_count - 1)];
}

static struct lua_string *find(const struct lua_shared *shared, const char *bytes, size_t length,
                               uint32_t hash) {
    struct lua_string *string = *bucket_of(shared, hash);
    while (string != NULL && (string->hash != hash || string->length != length ||
                              memcmp(string->bytes, bytes, length) != 0)) {
        string = string->next;
    }
    return string;
}

/* Adds a string that is not in the table. Without memory the library raises its error. */
static struct lua_string *add(lua_State *lua, const char *bytes, size_t length, uint32_t hash) {
    struct lua_string *string =
        library_resize_block(lua, NULL, 0, sizeof(struct lua_string) + length + 1);
    struct lua_shared *shared = lua_shared_of(lua);
    struct lua_string **bucket = bucket_of(shared, hash);
    *string = (struct lua_string){
        .next = *bucket,
        .type = LUA_TSTRING,
        .marks = shared->white & WHITES,
        .hash = hash,
        .length = length,
    };
    memcpy(string->bytes, bytes, length);
    string->bytes[length] = '\0';
    *bucket = string;
    shared->string_count++;
    if (shared->string_count > (uint32_t)shared->bucket_count &&
        shared->bucket_count <= INT_MAX / 2) {
        library_resize_table(lua, shared->bucket_count * 2);
    }
    return string;
}

/* The string with these bytes, for every function of the library that makes one. */
__attribute__((used)) struct lua_string *make_string(lua_State *lua, const char *bytes,
                                                     size_t length) {
    if (length < LONG_STRING_BYTES) {
        return library_make_string(lua, bytes, length);
    }
    uint32_t hash = hash_of(bytes, length);
    const struct lua_shared *shared = lua_shared_of(lua);
    struct lua_string *string = find(shared, bytes, length, hash);
    if (string == NULL) {
        return add(lua, bytes, length, hash);
    }
    if ((string->marks & WHITES & ~shared->white) != 0) {
        string->marks ^= WHITES; /* It was garbage, and is in use again. */
    }
    return string;
}

/* Whether each string is in the bucket of its hash, and all of them are as many as the state
 * says. */
static bool has_known_buckets(const struct lua_shared *shared) {
    uint32_t count = 0;
    for (int i = 0; i < shared->bucket_count; i++) {
        for (const struct lua_string *string = shared->buckets[i]; string != NULL;
             string = string->next) {
            count++;
            if (string->type != LUA_TSTRING ||
                string->hash != hash_of(string->bytes, string->length) ||
                bucket_of(shared, string->hash) != &shared->buckets[i]) {
                return false;
            }
        }
    }
    return count == shared->string_count;
}

bool string_table_fits(lua_State *lua) {
    const struct lua_shared *shared = lua_shared_of(lua);
    void *context;
    if (lua_getallocf(lua, &context) != shared->allocate || context != shared->context) {
        return false;
    }
    bool fits = has_known_buckets(shared);
    char bytes[2 * LONG_STRING_BYTES] = "";
    lua_pushlstring(lua, bytes, sizeof(bytes));
    const char *copy = lua_tostring(lua, -1);
    const struct lua_string *found =
        find(shared, bytes, sizeof(bytes), hash_of(bytes, sizeof(bytes)));
    fits = fits && found != NULL && found->bytes == copy && lua_objlen(lua, -1) == sizeof(bytes) &&
           (found->marks & WHITES) == (shared->white & WHITES);
    lua_pop(lua, 1);
    return fits;
}
