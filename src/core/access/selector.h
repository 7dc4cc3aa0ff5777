/* Selector: one set of commands, keys, channels and databases. A user may run a command if a single
 * one of the user's selectors allows all of it.
 *
 * Lifecycle: selector_new(), selector_apply() for each rule, selector_settle(), any number of
 * questions from any thread, selector_free().
 */
#ifndef TARN_ACCESS_SELECTOR_H
#define TARN_ACCESS_SELECTOR_H

#include "core/access/command_set.h"
#include "core/access/patterns.h"

struct selector {
    struct command_set commands;
    struct patterns keys;
    struct patterns channels;
    bool has_all_databases;
    uint32_t *databases; /* otherwise these, in ascending order */
    size_t databases_count;
};

/* Allows no command and no key, in all databases. */
struct selector selector_new(bool has_all_channels);
const char *selector_apply(struct selector *selector, const struct command_table *commands,
                           struct span rule);
/* Prepares the selector for questions, once all rules are applied. */
void selector_settle(struct selector *selector, const struct command_table *commands);
struct selector selector_copy(const struct selector *selector);
void selector_free(struct selector *selector);

bool selector_has_database(const struct selector *selector, uint32_t database);
bool selector_allows_all(const struct selector *selector);

/* These append the fields of ACL GETUSER: "~a* %R~b*", "&news", "db=0,1". */
void selector_describe_keys(const struct selector *selector, struct buffer *text);
void selector_describe_channels(const struct selector *selector, struct buffer *text);
void selector_describe_databases(const struct selector *selector, struct buffer *text);
/* Appends rules that make the same selector again. Databases appear only if they are limited, so
 * that redis-server can read the rules, too. */
void selector_describe(const struct selector *selector, struct buffer *text);

#endif
