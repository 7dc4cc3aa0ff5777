/* JSON coverage: tells from an edit alone whether it can have changed what an index reads from a
 * document. The cost depends on the paths and the edit, but not on the document.
 */
#ifndef TARN_SEARCH_JSON_COVERAGE_H
#define TARN_SEARCH_JSON_COVERAGE_H

#include "core/search/syntax/index_definition.h"
#include "core/store/json/json_edit.h"

/* Returns false only if the path has the same matches after the edit as before. `is_of_scalar` says
 * that the edit's location had no container before the edit, and has none now. */
[[nodiscard]] bool json_path_covers(const struct json_path *path, const struct json_edit *edit,
                                    bool is_of_scalar);

#endif
