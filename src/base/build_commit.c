/* The placeholder for test programs. Define nothing else here: the linker would then pull this
 * file into the installed programs, which have their own definition. */
#include "base/build_commit.h"

const struct build_commit build_commit = {.name = "unknown", .sha = "00000000", .is_dirty = false};
