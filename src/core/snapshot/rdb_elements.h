/* RDB elements: a collection whose elements come one by one, while nobody knows how many there are.
 * An RDB file says that before the first one, so they wait here: in memory, and in a file without a
 * name from SCRATCH_BLOCK_BYTES on.
 *
 *     rdb_elements_open()
 *     rdb_elements_begin(), rdb_elements_add() for each, rdb_elements_write()    again and again
 *     rdb_elements_close()
 *
 * For types that have such a form (struct type: rdb_elements). One thread at a time.
 */
#ifndef TARN_SNAPSHOT_RDB_ELEMENTS_H
#define TARN_SNAPSHOT_RDB_ELEMENTS_H

#include "core/snapshot/rdb_writer.h"
#include "core/snapshot/scratch.h"

struct rdb_elements {
    struct scratch scratch;
    struct scratch_run run; /* the elements in their form */
    struct buffer element;  /* room for one */
    struct buffer name;     /* of the key */
    struct image_key key;
    uint64_t count;
    const struct rdb_writer *writer; /* whose file they are for */
    bool is_begun;
};

/* name: of a file that is there only while it is made. */
void rdb_elements_open(struct rdb_elements *elements, const struct disk *disk, const char *name,
                       const struct rdb_writer *writer);
void rdb_elements_close(struct rdb_elements *elements);

void rdb_elements_begin(struct rdb_elements *elements, const struct image_key *key);
void rdb_elements_add(struct rdb_elements *elements, struct span name, struct span value);
/* Writes the key with its value; then none is begun any more. 0, or a negative errno of the file
 * without a name. */
int rdb_elements_write(struct rdb_elements *elements, struct rdb_writer *writer,
                       const struct store *store);

#endif
