#include "node/scripts/functions.h"

#include "base/interpreter/sandbox.h"
#include "base/io/clock.h"
#include "base/logger.h"
#include "base/logger_style.h"
#include "base/memory.h"
#include "node/scripts/machine.h"
#include "node/scripts/redis_table.h"

#include <lauxlib.h>

#define SOURCE_NAME "@user_function"

/* ---- redis.register_function() ---- */

static int refuse(lua_State *lua, const char *text) {
    lua_createtable(lua, 0, 1);
    lua_pushfstring(lua, "ERR %s", text);
    lua_setfield(lua, -2, "err");
    return lua_error(lua);
}

static struct function *find_in(const struct function_library *library, struct span name) {
    LIST_FOR_EACH(link, &library->functions) {
        struct function *function = LIST_ENTRY(link, struct function, link);
        if (span_equal_nocase(span_of_string(function->name), name)) {
            return function;
        }
    }
    return NULL;
}

static unsigned read_flags(lua_State *lua, int index) {
    unsigned flags = 0;
    for (int i = 1;; i++) {
        lua_rawgeti(lua, index, i);
        if (lua_isnil(lua, -1)) {
            lua_pop(lua, 1);
            return flags;
        }
        size_t length = 0;
        const char *name = lua_type(lua, -1) == LUA_TSTRING ? lua_tolstring(lua, -1, &length) : "";
        unsigned flag = script_flag_of(span_of(name, length));
        if (flag == 0) {
            refuse(lua, "unknown flag given");
        }
        flags |= flag;
        lua_pop(lua, 1);
    }
}

/* Arguments of redis.register_function(), as indexes of the stack. */
struct registration {
    int name;
    int callback;
    int description;
    int flags;
};

/* A table of named arguments, whose values stay on the stack. */
static void read_named(lua_State *lua, struct registration *registration) {
    if (!lua_istable(lua, 1)) {
        refuse(lua, "calling redis.register_function with a single argument is only applicable to "
                    "Lua table (representing named arguments).");
    }
    lua_settop(lua, 5);
    lua_pushnil(lua);
    while (lua_next(lua, 1) != 0) {
        const char *key = lua_type(lua, -2) == LUA_TSTRING ? lua_tostring(lua, -2) : NULL;
        int type = lua_type(lua, -1);
        if (key == NULL) {
            refuse(lua, "named argument key given to redis.register_function is not a string");
        } else if (strcmp(key, "function_name") == 0) {
            if (!lua_isstring(lua, -1)) {
                refuse(lua, "function_name argument given to redis.register_function must be a "
                            "string");
            }
            lua_replace(lua, registration->name = 2);
        } else if (strcmp(key, "description") == 0) {
            if (!lua_isstring(lua, -1)) {
                refuse(lua, "description argument given to redis.register_function must be a "
                            "string");
            }
            lua_replace(lua, registration->description = 3);
        } else if (strcmp(key, "callback") == 0) {
            if (type != LUA_TFUNCTION) {
                refuse(lua, "callback argument given to redis.register_function must be a "
                            "function");
            }
            lua_replace(lua, registration->callback = 4);
        } else if (strcmp(key, "flags") == 0) {
            if (type != LUA_TTABLE) {
                refuse(lua, "flags argument to redis.register_function must be a table "
                            "representing function flags");
            }
            lua_replace(lua, registration->flags = 5);
        } else {
            refuse(lua, "unknown argument given to redis.register_function");
        }
    }
    if (registration->name == 0) {
        refuse(lua, "redis.register_function must get a function name argument");
    }
    if (registration->callback == 0) {
        refuse(lua, "redis.register_function must get a callback argument");
    }
}

static void read_registration(lua_State *lua, struct registration *registration) {
    int count = lua_gettop(lua);
    if (count < 1 || count > 2) {
        refuse(lua, "wrong number of arguments to redis.register_function");
    }
    if (count == 1) {
        read_named(lua, registration);
        return;
    }
    if (!lua_isstring(lua, 1)) {
        refuse(lua, "first argument to redis.register_function must be a string");
    }
    if (!lua_isfunction(lua, 2)) {
        refuse(lua, "second argument to redis.register_function must be a function");
    }
    *registration = (struct registration){.name = 1, .callback = 2};
}

static int register_function(lua_State *lua) {
    struct function_library *library = machine_of(lua)->libraries.loading;
    if (library == NULL) {
        return refuse(lua, "redis.register_function can only be called on FUNCTION LOAD command");
    }
    struct registration registration = {0};
    read_registration(lua, &registration);
    struct span name;
    name.bytes = lua_tolstring(lua, registration.name, &name.length);
    if (!library_is_name(name)) {
        return refuse(lua, "Function names can only contain letters, numbers, or underscores(_) "
                           "and must be at least one character long");
    }
    if (find_in(library, name) != NULL) {
        return refuse(lua, "Function already exists in the library");
    }
    unsigned flags = registration.flags == 0 ? 0 : read_flags(lua, registration.flags);
    lua_pushvalue(lua, registration.callback);
    int reference = luaL_ref(lua, LUA_REGISTRYINDEX);
    struct function *function = memory_alloc_zeroed(sizeof(*function));
    function->name = memory_copy_string(name.bytes);
    function->description = registration.description == 0
                                ? NULL
                                : memory_copy_string(lua_tostring(lua, registration.description));
    function->flags = flags | SCRIPT_HAS_FLAGS;
    function->function = reference;
    list_push_back(&library->functions, &function->link);
    return 0;
}

/* ---- libraries ---- */

struct loading {
    struct span source;
    bool is_compiled;
};

/* Selects the form of the table `redis` that libraries see: for loading, or for calls. */
static void set_redis(lua_State *lua, const struct function_set *set, int table) {
    lua_rawgeti(lua, LUA_REGISTRYINDEX, set->globals);
    lua_rawgeti(lua, LUA_REGISTRYINDEX, table);
    redis_table_assign(lua);
    lua_pop(lua, 1);
}

static int load(lua_State *lua) {
    struct loading *loading = lua_touserdata(lua, 1);
    const struct function_set *set = &machine_of(lua)->libraries;
    loading->is_compiled = interpreter_load(lua, loading->source, SOURCE_NAME);
    if (!loading->is_compiled) {
        return lua_error(lua);
    }
    lua_rawgeti(lua, LUA_REGISTRYINDEX, set->environment);
    lua_setfenv(lua, -2);
    lua_call(lua, 0, 0);
    return 0;
}

void functions_drop(struct machine *machine, struct function_library *library) {
    for (struct list *link; (link = list_pop_front(&library->functions)) != NULL;) {
        struct function *function = LIST_ENTRY(link, struct function, link);
        luaL_unref(machine->interpreter->lua, LUA_REGISTRYINDEX, function->function);
        memory_free(function->name);
        memory_free(function->description);
        memory_free(function);
    }
    list_remove(&library->link);
    memory_free(library->name);
    memory_free(library);
    interpreter_note_garbage(machine->interpreter,
                             SIZE_MAX); /* Its variables can be of any size. */
}

void functions_keep(struct machine *machine, struct function_library *library) {
    list_push_back(&machine->libraries.libraries, &library->link);
}

/* False: another library has a function of the same name. */
static bool has_new_names(const struct machine *machine, const struct function_library *library,
                          struct span replaced, struct buffer *error) {
    LIST_FOR_EACH(link, &machine->libraries.libraries) {
        const struct function_library *other = LIST_ENTRY(link, struct function_library, link);
        if (span_equal(span_of_string(other->name), replaced)) {
            continue;
        }
        LIST_FOR_EACH(own, &library->functions) {
            const struct function *function = LIST_ENTRY(own, struct function, link);
            if (find_in(other, span_of_string(function->name)) != NULL) {
                buffer_format(error, "ERR Function %s already exists", function->name);
                return false;
            }
        }
    }
    return true;
}

bool functions_end_loading(struct function_set *set) {
    if (set->loading == NULL || set->is_following) {
        return false;
    }
    int64_t now_us = clock_monotonic_us();
    if (set->loading_began_us == 0) {
        set->loading_began_us = now_us;
    }
    set->is_late = now_us - set->loading_began_us > FUNCTIONS_LOADING_MS_MAX * 1000;
    return set->is_late;
}

/* Runs the source, and adds its functions to `library`. */
static bool run_source(struct machine *machine, struct span source,
                       struct function_library *library, struct buffer *error) {
    struct function_set *set = &machine->libraries;
    lua_State *lua = machine->interpreter->lua;
    const char *line_end = memchr(source.bytes, '\n', source.length);
    size_t head = (size_t)(line_end - source.bytes);
    struct loading loading = {.source = span_of(line_end, source.length - head)};
    set_redis(lua, set, set->loading_table);
    set->loading = library;
    set->loading_began_us = 0;
    set->is_late = false;
    const size_t before = machine->interpreter->used_bytes;
    int status = interpreter_run(machine->interpreter, set->load_entry, &loading);
    const size_t after = machine->interpreter->used_bytes;
    library->bytes = after > before ? after - before : 0;
    set->loading = NULL;
    if (status != 0) {
        buffer_append_string(error, loading.is_compiled ? "ERR Error registering functions: "
                                                        : "ERR Error compiling function: ");
        if (set->is_late) {
            buffer_append_string(error, "ERR FUNCTION LOAD timeout");
        } else if (loading.is_compiled) {
            machine_append_message(lua, error);
        } else {
            buffer_append_string(error, lua_tostring(lua, -1));
        }
    }
    lua_settop(lua, 0);
    set_redis(lua, set, set->table);
    machine_limit_garbage(machine);
    return status == 0;
}

/* Gives each function of the library the traits of the library's source. */
static void set_traits(const struct machine *machine, struct function_library *library,
                       struct span source) {
    if (machine->commands == NULL) {
        return;
    }
    const struct script_traits traits = script_traits_of(machine->commands, source);
    LIST_FOR_EACH(link, &library->functions) {
        LIST_ENTRY(link, struct function, link)->traits = traits;
    }
}

/* Returns a library without a name or functions. */
static struct function_library *library_new(void) {
    struct function_library *library = memory_alloc_zeroed(sizeof(*library));
    list_init(&library->link);
    list_init(&library->functions);
    return library;
}

struct function_library *functions_load(struct machine *machine, struct span source,
                                        struct span replaced, struct buffer *error) {
    struct buffer name = BUFFER_EMPTY;
    if (!library_read_name(source, &name, error)) {
        return NULL;
    }
    struct function_library *library = library_new();
    buffer_append_byte(&name, '\0');
    library->name = memory_copy_string(name.bytes);
    buffer_free(&name);
    bool is_done = run_source(machine, source, library, error);
    if (is_done && list_is_empty(&library->functions)) {
        buffer_append_string(error, "ERR No functions registered");
        is_done = false;
    }
    if (is_done && has_new_names(machine, library, replaced, error)) {
        set_traits(machine, library, source);
        return library;
    }
    functions_drop(machine, library);
    return NULL;
}

/* ---- all of them ---- */

static void drop_all(struct machine *machine) {
    struct list *libraries = &machine->libraries.libraries;
    while (!list_is_empty(libraries)) {
        functions_drop(machine, LIST_ENTRY(libraries->next, struct function_library, link));
    }
}

bool functions_are_current(const struct machine *machine, const struct libraries *libraries) {
    const struct function_set *set = &machine->libraries;
    return set->is_known && set->version == libraries->version;
}

void functions_drop_outdated(struct machine *machine, const struct libraries *libraries) {
    if (!functions_are_current(machine, libraries)) {
        drop_all(machine);
    }
}

void functions_follow(struct machine *machine, const struct libraries *libraries) {
    struct function_set *set = &machine->libraries;
    if (functions_are_current(machine, libraries)) {
        return;
    }
    drop_all(machine);
    machine_limit_garbage(machine); /* The old variables must not stay beside the new ones. */
    set->is_known = true;
    set->version = libraries->version;
    set->is_following = true;
    LIST_FOR_EACH(link, &libraries->list) {
        const struct library *library = LIST_ENTRY(link, struct library, link);
        struct buffer error = BUFFER_EMPTY;
        struct function_library *loaded =
            functions_load(machine, library->source, span_of(NULL, 0), &error);
        if (loaded != NULL) {
            functions_keep(machine, loaded);
        } else {
            const struct span reason = log_user_data(buffer_span(&error));
            log_warning("Cannot load the function library %.*s: %.*s", (int)library->name.length,
                        library->name.bytes, (int)reason.length, reason.bytes);
        }
        buffer_free(&error);
    }
    set->is_following = false;
}

bool functions_try(struct machine *machine, const struct libraries *libraries,
                   struct buffer *error) {
    drop_all(machine);
    interpreter_collect(machine->interpreter);
    machine->libraries.is_known = false; /* It begins anew, whatever comes of this. */
    LIST_FOR_EACH(link, &libraries->list) {
        const struct library *library = LIST_ENTRY(link, struct library, link);
        struct function_library *loaded =
            functions_load(machine, library->source, span_of(NULL, 0), error);
        if (loaded == NULL) {
            return false;
        }
        functions_keep(machine, loaded);
    }
    return true;
}

struct function *functions_find(const struct machine *machine, struct span name) {
    LIST_FOR_EACH(link, &machine->libraries.libraries) {
        struct function *function = find_in(LIST_ENTRY(link, struct function_library, link), name);
        if (function != NULL) {
            return function;
        }
    }
    return NULL;
}

/* ---- lifecycle ---- */

/* The globals that scripts have, but for `redis`, KEYS and ARGV. */
static void open_globals(struct interpreter *interpreter, struct function_set *set) {
    lua_State *lua = interpreter->lua;
    lua_newtable(lua);
    lua_rawgeti(lua, LUA_REGISTRYINDEX, interpreter->globals);
    lua_pushnil(lua);
    while (lua_next(lua, 2) != 0) {
        lua_pushvalue(lua, -2);
        lua_insert(lua, -2);
        lua_rawset(lua, 1);
    }
    lua_settop(lua, 1);
    lua_pushvalue(lua, 1);
    set->globals = luaL_ref(lua, LUA_REGISTRYINDEX);
    sandbox_protect_globals(lua);
    set->environment = luaL_ref(lua, LUA_REGISTRYINDEX);
    lua_settop(lua, 0);
}

void functions_open(struct machine *machine) {
    static const luaL_Reg registering[] = {{"register_function", register_function}, {NULL, NULL}};
    struct function_set *set = &machine->libraries;
    struct interpreter *interpreter = machine->interpreter;
    lua_State *lua = interpreter->lua;
    list_init(&set->libraries);
    open_globals(interpreter, set);
    redis_table_push(lua, REDIS_TABLE_FOR_FUNCTIONS);
    sandbox_protect(lua);
    set->table = luaL_ref(lua, LUA_REGISTRYINDEX);
    redis_table_push(lua, REDIS_TABLE_FOR_LOADING);
    luaL_register(lua, NULL, registering);
    sandbox_protect_strictly(lua);
    set->loading_table = luaL_ref(lua, LUA_REGISTRYINDEX);
    set->load_entry = interpreter_add_entry(interpreter, load);
    set_redis(lua, set, set->table);
}

void functions_close(struct machine *machine) {
    drop_all(machine);
}
