/* A script: whatever the source is, the sandbox parses and runs it to an end or an error, and the
 * analysis of its traits terminates. */
#include "base/interpreter/interpreter.h"
#include "core/commands/families.h"
#include "core/execute/script_traits.h"

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length);

#define STATE_BYTES_MAX ((size_t)4 * 1024 * 1024)

static int run(lua_State *lua) {
    const struct span *source = lua_touserdata(lua, 1);
    if (interpreter_load(lua, *source, "@user_script")) {
        lua_call(lua, 0, 0);
    }
    return 0;
}

static bool end_it(void *context) {
    (void)context;
    return true;
}

/* Determines the traits, as admission does before the source is compiled. */
static void analyze(struct span source) {
    static struct command_table *commands;
    if (commands == NULL) {
        commands = command_table_new(data_command_families, data_command_families_count);
    }
    script_traits_of(commands, source);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t length) {
    struct interpreter *interpreter = interpreter_new(STATE_BYTES_MAX);
    interpreter->must_end = end_it;
    struct span source = span_of(bytes, length);
    analyze(source);
    interpreter_run(interpreter, interpreter_add_entry(interpreter, run), &source);
    lua_settop(interpreter->lua, 0);
    interpreter_free(interpreter);
    return 0;
}
