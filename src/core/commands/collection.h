/* Code that commands of several types share: walks by a cursor, elements by chance, and results
 * that become the value of a key. It knows the types by core/store/type.h only.
 */
#ifndef TARN_COMMANDS_COLLECTION_H
#define TARN_COMMANDS_COLLECTION_H

#include "core/commands/call.h"
#include "core/store/image/builder.h"

/* Writes the parts of an element into a reply; context is the struct reply. */
struct collection_reply {
    enum value_type type;
    element_visit *name;
    element_visit *value;     /* NULL: elements have none */
    element_visit *scanned;   /* the value of a large collection in a scan; NULL: as `value` */
    const char *value_option; /* "withvalues": asks for values, too; or NULL */
};

extern const struct collection_reply collection_of_hash;
extern const struct collection_reply collection_of_set;
extern const struct collection_reply collection_of_sorted_set;

/* HSCAN, SSCAN, ZSCAN: key cursor [MATCH pattern] [COUNT count], and NOVALUES or NOSCORES */
void collection_scan(struct call *call, const struct collection_reply *what);
/* HRANDFIELD, SRANDMEMBER, ZRANDMEMBER: key [count [value_option]] */
void collection_random(struct call *call, const struct collection_reply *what);

/* A result for the key (SINTERSTORE, SORT and the like) is built where the key's slot is, and then
 * takes the place of what the key has, in one effect; a result without elements deletes the key.
 * The builder is closed afterwards. Answers how many elements there are. */
void collection_build(const struct call *call, struct span key, enum value_type type,
                      struct builder *builder);
size_t collection_put(struct call *call, struct span key, struct builder *builder,
                      enum event event);
/* For results that no key gets. */
void collection_drop(struct builder *builder);

#endif
