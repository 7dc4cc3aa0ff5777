/* Lists: LPUSH, LRANGE and their relatives. The structure of a list is in
 * core/store/list/list_value.h.
 *
 *     list.c          by place: LPUSH, LINDEX, LRANGE, LSET, LTRIM ...
 *     list_search.c   by value: LPOS, LINSERT, LREM
 *     list_pop.c      from an end: LPOP, LMPOP, BLPOP ...
 *     list_move.c     from one list to another: LMOVE, BLMOVE ...
 *
 * Each element that comes is an effect, elements that go at once are one. The last effect carries
 * the command's event.
 */
#ifndef TARN_COMMANDS_LIST_H
#define TARN_COMMANDS_LIST_H

#include "core/commands/command.h"
#include "core/store/list/list_value.h"

extern const struct command list_commands[];
extern const struct command list_search_commands[];
extern const struct command list_pop_commands[];
extern const struct command list_move_commands[];

enum list_end { LIST_LEFT, LIST_RIGHT };

/* Parses argument i as LEFT or RIGHT. False: the reply says that it is neither. */
bool list_parse_end(struct call *call, uint32_t i, enum list_end *end);

static inline uint64_t list_end_index(const struct entry *entry, enum list_end end) {
    return end == LIST_LEFT ? 0 : list_value_length(entry) - 1;
}

/* Adds an element; the list is made if it was not there. */
void list_push(struct call *call, struct place *place, enum list_end end,
               const struct sequence_element *element, enum event event);
/* Removes so many, which there are, with the events of a pop. */
void list_pop(struct call *call, struct place *place, enum list_end end, uint64_t count);

/* Long elements by reference. */
void list_reply_element(struct reply *reply, const struct sequence_element *element);
/* An array of so many elements, which there are, from that index on. */
void list_reply_elements(struct reply *reply, const struct entry *entry, uint64_t index,
                         uint64_t count, bool goes_back);

#endif
