/* Analyzer: splits text into words and tags, in the same way for documents and for queries.
 *
 * A result points into the input or into the analyzer, and is valid until the same function is
 * called again. One thread at a time.
 */
#ifndef TARN_SEARCH_ANALYZER_H
#define TARN_SEARCH_ANALYZER_H

#include "core/search/syntax/index_definition.h"

struct analyzer;

/* This is cheap, because the stemmer is created at its first use. */
struct analyzer *analyzer_new(void);
void analyzer_free(struct analyzer *analyzer);

/* Takes the next word that is no stop word from the front of `text`, unescaped and case folded.
 * Returns false at the end of the text. */
bool analyzer_next_word(struct analyzer *analyzer, const struct index_definition *definition,
                        struct span *text, struct span *word);
/* Returns the stem of a case-folded word. That may be the word itself. */
struct span analyzer_stem(struct analyzer *analyzer, struct span word);
/* Takes the next tag from the front of a field's value, trimmed, and case folded unless the field
 * is case sensitive. Empty tags are skipped. Returns false at the end of the value. */
bool analyzer_next_tag(struct analyzer *analyzer, const struct index_field *field,
                       struct span *value, struct span *tag);
/* Returns the text case folded. Bytes that are not valid UTF-8 stay as they are. */
struct span analyzer_fold(struct analyzer *analyzer, struct span text);

#endif
