/* JSON update: a request that writes. The command first plans all its edits on the unchanged
 * document, and every check is part of planning. Then it emits the edits as effects. So a command
 * that fails changes nothing.
 *
 *     json_update_begin()
 *     json_update_open(), json_update_parse(), json_update_plan() for each match
 *     json_update_order(), json_update_emit()
 *     json_update_end()
 *
 * Edits are applied from the inside out, and from the end of an array to its start. So no edit
 * shifts the location of a later one. Functions return false after they have replied with an error.
 */
#ifndef TARN_COMMANDS_JSON_UPDATE_H
#define TARN_COMMANDS_JSON_UPDATE_H

#include "core/commands/json/json_request.h"
#include "core/store/json/json_edit.h"

#define JSON_KIND_BIT(kind) (1U << (kind))

/* A pack in update.values. */
struct json_operand {
    size_t offset;
    size_t length;
    size_t depth;
};

struct json_update {
    struct json_request request;
    struct place place;
    struct json_operand operand; /* the value of the edits that are planned next */
    size_t operand_text_bytes;   /* 0 until it is needed */
    size_t growth_bytes;         /* no document's text grows by more */
    struct buffer values;
    struct buffer locations;
    struct json_list edits;
};

void json_update_begin(struct json_update *update, struct call *call);
void json_update_end(struct json_update *update);
/* Looks the key up for writing. A missing key is no error. */
bool json_update_open(struct json_update *update, struct span key);

/* ---- the operand ---- */

bool json_update_parse(struct json_update *update, struct span text);
/* The operand becomes an array of all arguments from `first` on. */
bool json_update_parse_elements(struct json_update *update, uint32_t first);
/* The operand becomes a scalar or an empty container. */
void json_update_use(struct json_update *update, enum json_kind kind, struct span content);
struct json_value json_update_operand(const struct json_update *update);

/* ---- edits ---- */

struct json_intent {
    enum json_edit_kind kind;
    const struct json_match *match; /* NULL: the operand becomes the whole document */
    const struct json_step *step;   /* from the match to the edit's location, or NULL */
    size_t number;
};

bool json_update_plan(struct json_update *update, const struct json_intent *intent);
/* Sorts the edits from index `first` on, and drops repeated ones. With drops_inner, also drops the
 * edits inside another edit's location. */
void json_update_order(struct json_update *update, size_t first, bool drops_inner);
struct json_edit json_update_edit(const struct json_update *update, size_t index);
void json_update_emit_edit(struct json_update *update, const struct json_edit *edit,
                           enum event event);
/* Emits all edits. The last one carries the event. */
void json_update_emit(struct json_update *update, enum event event);

/* ---- commands that change each match of some kinds, and reply for each ---- */

struct json_changer {
    unsigned kinds;       /* JSON_KIND_BIT() */
    const char *no_match; /* the error of a legacy path without a match of these kinds */
    enum event event;
    /* Plans the edits for one match, and replies for the match. */
    bool (*change)(struct json_update *update, const struct json_match *match, const void *context);
    const void *context;
};

/* Opens the command's key, which must exist, and selects the path's matches. */
bool json_update_select(struct json_update *update, struct span path);
/* Selects, changes and emits. A JSONPath gets an array, with null for matches of other kinds. A
 * legacy path gets the reply for its last match. */
void json_update_each(struct json_update *update, struct span path,
                      const struct json_changer *changer);

#endif
