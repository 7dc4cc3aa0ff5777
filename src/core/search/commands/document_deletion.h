/* Document deletion: the steps of FT.DROPINDEX DD. It walks over the rows of the index in each
 * store, and deletes their keys as DEL does. A document that is written meanwhile may remain.
 */
#ifndef TARN_SEARCH_DOCUMENT_DELETION_H
#define TARN_SEARCH_DOCUMENT_DELETION_H

#include "core/search/run/search_host.h"
#include "core/search/syntax/index_definition.h"

/* Does one run's work, with all stores following the catalog. Returns true when the documents are
 * gone. Otherwise the command has been paused, or has an error reply. */
bool document_deletion_run(struct call *call, struct index_definition *definition);
/* Lists the command in the history of point-in-time recovery, with this number of keys. */
void document_deletion_note(const struct call *call, uint64_t keys);

#endif
