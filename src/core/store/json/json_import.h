/* Reports on documents from other servers. Valkey stores numbers with all their digits and does not
 * validate UTF-8, so Tarn has to round or reject some of its documents. No state, any thread.
 */
#ifndef TARN_STORE_JSON_IMPORT_H
#define TARN_STORE_JSON_IMPORT_H

#include "base/buffer.h"

/* Writes a warning to the server log that numbers in this key's document were rounded. */
void json_import_warn_rounded(struct span key, uint32_t database);

/* If the translated payload is a document whose text is invalid, appends the reason and its
 * position, and returns true. Parses the text again, so call it only after decoding has failed. */
bool json_import_explain(struct span payload, struct buffer *reason);

#endif
