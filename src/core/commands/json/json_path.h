/* JSON path: a JSONPath or a legacy path, compiled to instructions that json_selection.h runs.
 * Filters and parentheses become jumps, so neither compiling nor running recurses.
 *
 *   $.rows[?(@.n > 1 && @.on)]      NAME rows, ALL, FILTER,
 *                                       CURRENT, NAME n, LITERAL 1, COMPARE >, AND,
 *                                       CURRENT, NAME on, EXISTS,
 *                                   FILTER_END
 *
 * A list such as @.id==1 || @.id==2, or @.id!=1 && @.id!=2, evaluates its left operand only once.
 *
 * Lifecycle: json_path_init(), json_path_compile() any number of times, json_path_free().
 */
#ifndef TARN_COMMANDS_JSON_PATH_H
#define TARN_COMMANDS_JSON_PATH_H

#include "base/buffer.h"
#include "core/commands/json/json_list.h"

#define JSON_PATH_BYTES_MAX ((size_t)128 * 1024)
/* The deepest nesting of filters and parentheses. */
#define JSON_PATH_NESTING_MAX 64

enum json_opcode {
    /* Selectors replace each value of the current list with some of its children. */
    JSON_OP_NAME,
    JSON_OP_INDEX,
    JSON_OP_SLICE,
    JSON_OP_ALL,
    JSON_OP_ELEMENTS_OR_SELF, /* the candidates of a filter in Valkey */
    JSON_OP_DESCEND,          /* `..`: each container, and all containers inside it */
    /* The instructions between these two run for each value, and decide whether the value stays. */
    JSON_OP_FILTER,
    JSON_OP_FILTER_END,
    /* Operands begin a new list. */
    JSON_OP_ROOT,
    JSON_OP_CURRENT,
    JSON_OP_LITERAL,
    /* Tests drop the lists of their operands, and set the result. */
    JSON_OP_EXISTS,
    JSON_OP_COMPARE,
    JSON_OP_NOT,
    JSON_OP_AND, /* jumps if the result is false */
    JSON_OP_OR,  /* jumps if the result is true */
};

/* A comparison is the set of the relations that satisfy it. */
enum json_relation {
    JSON_UNRELATED = 0,
    JSON_LESS = 1,
    JSON_EQUAL = 2,
    JSON_GREATER = 4,
    JSON_MATCHES = 8, /* =~ */
};

struct json_instruction {
    enum json_opcode opcode;
    bool joins_next;   /* the next selector belongs to the same union */
    bool is_converted; /* the operand is in path.converted, not in path.text */
    union {
        struct {
            size_t offset, length; /* NAME: in stored form. LITERAL: a pack */
        };
        struct {
            int64_t start, end, stride; /* SLICE; INDEX has only start */
        };
        size_t target; /* of a jump */
        struct {
            unsigned relations;  /* COMPARE */
            size_t next_in_list; /* the COMPARE to run if this one is false, or 0 */
        };
    };
};

struct json_path {
    struct span text;  /* borrowed */
    bool is_of_valkey; /* selects what Valkey selects; set before compiling */
    bool is_legacy;
    bool is_static; /* only single names and indexes */
    struct buffer converted;
    struct json_list instructions;
};

static inline bool json_path_is_legacy(struct span text) {
    return text.length == 0 || text.bytes[0] != '$' ||
           (text.length > 1 && text.bytes[1] != '.' && text.bytes[1] != '[');
}

void json_path_init(struct json_path *path);
/* Returns an error and sets *offset to its place, or returns NULL. */
const char *json_path_compile(struct json_path *path, struct span text, size_t *offset);
void json_path_free(struct json_path *path);

static inline bool json_path_is_root(const struct json_path *path) {
    return path->instructions.count == 0;
}

static inline struct json_instruction *json_path_at(const struct json_path *path, size_t index) {
    return (struct json_instruction *)path->instructions.items + index;
}

/* The name of NAME, or the pack of LITERAL. */
static inline struct span json_path_operand(const struct json_path *path,
                                            const struct json_instruction *instruction) {
    return span_of((instruction->is_converted ? path->converted.bytes : path->text.bytes) +
                       instruction->offset,
                   instruction->length);
}

#endif
