/* The table `redis` of scripts: redis.call() and the others. And the table `os`, which has clock().
 */
#ifndef TARN_SCRIPTS_REDIS_TABLE_H
#define TARN_SCRIPTS_REDIS_TABLE_H

#include "base/interpreter/interpreter.h"

enum redis_table_form {
    REDIS_TABLE_FOR_SCRIPTS,
    REDIS_TABLE_FOR_FUNCTIONS,
    REDIS_TABLE_FOR_LOADING, /* a library: without commands */
};

void redis_table_push(lua_State *lua, enum redis_table_form form);
/* Pops the table, and stores it in the table of globals below it: as `redis`, and under Valkey's
 * name `server`. */
void redis_table_assign(lua_State *lua);
/* Makes the tables for scripts global variables of the interpreter. */
void redis_table_open(struct interpreter *interpreter);

#endif
