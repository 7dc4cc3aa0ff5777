/* Replies as values of Lua, and back, by Redis' rules:
 *
 *   REPLY           LUA                         REPLY           LUA
 *   integer         number                      map             {map = {key = value}}
 *   bulk string     string                      set             {set = {member = true}}
 *   status          {ok = text}                 double          {double = number}
 *   error           {err = text}                big number      {big_number = digits}
 *   array           table                       verbatim        {verbatim_string = {format,
 *   string}} null of RESP2   false                       null of RESP3   nil
 *
 * Numbers become integers, cut towards zero, and an array ends at its first nil.
 */
#ifndef TARN_SCRIPTS_LUA_REPLY_H
#define TARN_SCRIPTS_LUA_REPLY_H

#include "base/protocol/reply.h"

#include <lua.h>

/* Pushes the value of the reply that begins at the mark. Answers whether it is an error. */
bool lua_reply_push(lua_State *lua, const struct reply *reply, struct reply_mark mark);

/* Writes the value on the top of the stack, which goes. protocol: the one that the script has asked
 * for by redis.setresp(). */
void lua_reply_write(lua_State *lua, struct reply *reply, int protocol);

#endif
