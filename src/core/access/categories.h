/* Categories: the sets of commands that rules of users name, such as @write. They come from the
 * rows of the command table: what a row says itself, and what follows from its flags and group. */
#ifndef TARN_ACCESS_CATEGORIES_H
#define TARN_ACCESS_CATEGORIES_H

#include "core/commands/command.h"

struct category {
    unsigned flag;    /* enum command_category */
    const char *name; /* without '@' */
};

/* All of them in Redis' order, ended by a row without name. */
extern const struct category categories[];

/* enum command_category of this command. */
unsigned categories_of(const struct command *command);
/* The flag of the category with this name, in any case and without '@'; 0: there is none. */
unsigned category_named(struct span name);

#endif
