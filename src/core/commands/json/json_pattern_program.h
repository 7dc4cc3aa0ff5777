/* Compiles the structure of a regular expression for the memoizing matcher
 * (json_pattern_matcher.h). Jumps are relative, so a counted group or a call is a plain copy.
 *
 *   PATTERN       INSTRUCTIONS
 *   A|B           SPLIT(b) A JUMP(end) b: B
 *   (A)           OPEN A CLOSE
 *   A?            SPLIT(end) A
 *   A+            a: ITERATE A ITERATED SPLIT(a)
 *   x{2,9}        REPEAT, if x is a single character
 *   (?>A), (?=A)  ENTER A LEAVE FAIL
 *   (?!A)         ENTER A LEAVE JUMP(end) FAIL
 *   (?<=A)        ENTER BACK A LEAVE FAIL
 *   (?(C)A|B)     C A JUMP(end) b: B, where JUMP(b) replaces the FAIL that ends C
 *
 * Unsupported: backreferences, (*VERBS), callouts, lookbehinds of variable length, conditions on
 * recursion or on groups above JSON_PROGRAM_TESTED_GROUP_MAX, conditions on groups in a pattern
 * with calls, and a few rare spellings. One thread at a time.
 */
#ifndef TARN_COMMANDS_JSON_PATTERN_PROGRAM_H
#define TARN_COMMANDS_JSON_PATTERN_PROGRAM_H

#include "core/commands/json/json_pattern_atom.h"

#define JSON_PROGRAM_LENGTH_MAX 100000
#define JSON_PROGRAM_TESTED_GROUP_MAX 16

enum json_code_kind {
    JSON_CODE_ATOM,
    JSON_CODE_REPEAT, /* matches the atom `min` to `max` times; `min` is positive */
    JSON_CODE_SPLIT,  /* tries both the next instruction and `jump` */
    JSON_CODE_JUMP,
    JSON_CODE_FAIL,
    JSON_CODE_ITERATE,  /* begins an iteration of a loop */
    JSON_CODE_ITERATED, /* skips one instruction if the iteration was empty, which ends the loop */
    JSON_CODE_OPEN,     /* begins capture group `number`; `jump` leads to its CLOSE */
    JSON_CODE_CLOSE,
    JSON_CODE_IF_SET, /* skips one instruction if group `number` has matched */
    JSON_CODE_ENTER,  /* begins a submatch; continues at `jump` if that fails, else after it */
    JSON_CODE_LEAVE,  /* ends a submatch, or the entire match */
    JSON_CODE_BACK,   /* moves back by `number` characters */
    JSON_CODE_CALL,   /* of group `number`; `jump` is 0 until json_program_expand() */
};

/* One instruction. */
struct json_code {
    enum json_code_kind kind;
    bool is_reversed;  /* SPLIT tries `jump` first; REPEAT tries the fewest characters first */
    bool is_assertion; /* ENTER returns to its position after the submatch */
    uint16_t min;
    uint16_t max;
    int32_t jump;
    /* A group number, or the characters of a BACK. In a SPLIT between the copies of a counted
     * group, the distance to the previous such SPLIT, or 0. */
    uint32_t number;
    struct json_atom *atom;
};

struct json_program {
    struct json_code *codes;
    uint32_t length;
    uint32_t capacity;
    bool is_anchored;       /* PCRE2 tries only the start of the subject */
    uint16_t tested_groups; /* json_group_bit() of each group that a condition tests */
    struct json_atom **atoms;
    size_t atom_count;
};

/* Returns a group's bit in a set of groups, or 0 if it has none. */
static inline uint16_t json_group_bit(uint32_t number) {
    const bool is_testable = number >= 1 && number <= JSON_PROGRAM_TESTED_GROUP_MAX;
    return (uint16_t)(is_testable ? 1U << (number - 1) : 0);
}

/* Compiles a pattern that PCRE2 has accepted as `code`. Returns NULL if the pattern is unsupported,
 * or if *work_left becomes negative. */
struct json_program *json_program_new(struct span pattern, const pcre2_code *code,
                                      int64_t *work_left);
/* Appends a copy of the group that the CALL at `index` names, and points the CALL at it. Recursion
 * is thus unrolled only as deep as a subject needs. Returns false if the program is too long. */
bool json_program_expand(struct json_program *program, uint32_t index, int64_t *work_left);
/* Returns the approximate memory of a program, which may be NULL. */
size_t json_program_bytes(const struct json_program *program);
/* Frees a program, which may be NULL. */
void json_program_free(struct json_program *program);

#endif
