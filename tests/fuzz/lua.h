/* Runs a function of scripts on fuzzed text. */
#ifndef TARN_TESTS_FUZZ_LUA_H
#define TARN_TESTS_FUZZ_LUA_H

#include "base/interpreter/interpreter.h"

/* The entry gets the text's struct span as its light userdata. */
static inline int fuzz_lua(lua_CFunction entry, const uint8_t *bytes, size_t length) {
    struct interpreter *interpreter = interpreter_new(INTERPRETER_BYTES_MAX);
    struct span text = span_of(bytes, length);
    interpreter_run(interpreter, interpreter_add_entry(interpreter, entry), &text);
    lua_settop(interpreter->lua, 0);
    interpreter_free(interpreter);
    return 0;
}

#endif
