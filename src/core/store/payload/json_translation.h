/* JSON translation: rewrites the other versions of the module value "ReJSON-RL" as version 3, which
 * is one string with the document's text. So only version 3 reaches the log.
 *
 *   VERSION  WRITER         ITEMS (module_form.h)
 *   0        RedisJSON 1    a tree. Each node is an unsigned tag and the node's content
 *   2        early 2.0      the text; an unsigned; unless that is 0, two strings about an index
 *   4        Redis 8.8      one string: CBOR (RFC 8949), with the typed arrays of RFC 8746
 *
 * The depth and the size of the text have the limits of json_pack.h. Strings are checked for UTF-8
 * later, when the text is parsed. No recursion, no state, any thread.
 */
#ifndef TARN_STORE_JSON_TRANSLATION_H
#define TARN_STORE_JSON_TRANSLATION_H

#include "core/store/json/json_type.h"
#include "core/store/payload/module_form.h"

#define JSON_ID_OF_VERSION(version) (JSON_MODULE_ID - JSON_MODULE_ID % MODULE_VERSIONS + (version))

/* Appends the payload for a body of version 0, 2 or 4, which may be hostile. Returns DONE, DAMAGED
 * or NO_MEMORY. */
enum rdb_status translate_json(struct span body, struct buffer *payload);

#endif
