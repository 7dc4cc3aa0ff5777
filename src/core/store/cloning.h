/* Cloning: copies a large collection in steps, without serializing it. The clone may belong to
 * another store.
 *
 *     cloning_begin(&cloning, target_store, entry)
 *     while (!cloning_step(&cloning, entry)) { other work }
 *     cloning_finish(&cloning, &content)                     or cloning_drop(&cloning)
 *
 * Only a position is kept between steps, so compaction may move the source. The caller must make
 * sure that the source neither changes nor becomes cold. Thread: any that has both stores;
 * cloning_drop() needs only the clone's.
 */
#ifndef TARN_STORE_CLONING_H
#define TARN_STORE_CLONING_H

#include "core/store/image/builder.h"

/* The work of one step. A byte that is added counts 1, and an element or a piece this much more. */
#define CLONING_STEP_WORK ((size_t)192 * 1024)
#define CLONING_ELEMENT_WORK ((size_t)96)

struct cloning {
    struct builder builder;
    uint64_t position; /* of the next piece; 0 before the first one and after the last one */
    size_t work;       /* of the current step */
};

void cloning_begin(struct cloning *cloning, struct store *store, const struct entry *source);
/* Copies a bounded part. Returns true if the clone is complete. */
bool cloning_step(struct cloning *cloning, const struct entry *source);
/* Ends the cloning, and moves the complete clone to the empty `content`. */
void cloning_finish(struct cloning *cloning, struct value_content *content);
/* Ends the cloning, and has the graveyard free the clone. */
void cloning_drop(struct cloning *cloning);

/* For `clone` of struct type: adds the next piece of a walk, element by element. */
void cloning_add_piece(struct cloning *cloning, const struct entry *source);

#endif
