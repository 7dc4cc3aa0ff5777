/* Libraries of Redis' scripts: cjson, cmsgpack, struct and bit.
 *
 * Each function pushes its library's table. They read tables without metamethods, and their memory
 * and depth are limited.
 */
#ifndef TARN_INTERPRETER_LIBRARIES_H
#define TARN_INTERPRETER_LIBRARIES_H

#include "base/interpreter/interpreter.h"

void json_push_library(lua_State *lua);
void messages_push_library(lua_State *lua);
void structures_push_library(lua_State *lua);
void bits_push_library(lua_State *lua);

/* A table whose metatable has this field is encoded as an array, even if the table is empty. */
#define JSON_ARRAY_MARK "__is_cjson_array"

void json_options_reset(struct json_options *options);
int json_encode(lua_State *lua);
int json_decode(lua_State *lua);

#endif
