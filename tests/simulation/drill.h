/* Drill: runs the stores of a simulation with all values on disk, if the environment has
 * TARN_TEST_COLD=yes (core/store/cold/cold_drill.h). The values have a disk of their own, which
 * never fails. Without the variable these functions do nothing.
 */
#ifndef TARN_TESTS_SIMULATION_DRILL_H
#define TARN_TESTS_SIMULATION_DRILL_H

#include "core/store/store.h"

/* Gives an empty store a space, and returns the store. */
struct store *drill_attach(struct store *store);
/* Spills and writes all that has become warm, and compacts. `store` may be NULL. */
void drill_step(struct store *store);
/* store_free() that frees the space, too. */
void drill_store_free(struct store *store);

/* For a store that other code frees: get the space before, and free the space afterwards. */
struct cold_space *drill_space_of(const struct store *store);
void drill_space_free(struct cold_space *space);

#endif
