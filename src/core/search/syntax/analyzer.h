/* Analyzer: splits text into words and tags, in the same way for documents and for queries.
 *
 * Words are separated by white space, control characters and all ASCII punctuation except "_". A
 * backslash makes the next byte part of the word. Stems are those of Snowball's English stemmer.
 *
 * A result points into the input or into the analyzer, and is valid until the same function is
 * called again. A stem is valid until the next stem is requested. One thread at a time.
 */
#ifndef TARN_SEARCH_ANALYZER_H
#define TARN_SEARCH_ANALYZER_H

#include "core/search/syntax/index_definition.h"

/* Shorter and longer words of documents are their own stems. The minimum is RediSearch's. */
#define ANALYZER_STEMMED_BYTES_MIN 4
#define ANALYZER_STEMMED_BYTES_MAX 256

struct analyzer;

/* Whether a byte is part of a word without being escaped. */
static inline bool analyzer_is_word_byte(char byte) {
    const unsigned value = (unsigned char)byte;
    return (value | 0x20) - 'a' < 26 || value - '0' < 10 || value == '_' || value >= 0x80;
}

/* This is cheap, because the stemmer is created at its first use. */
struct analyzer *analyzer_new(void);
void analyzer_free(struct analyzer *analyzer);

/* Takes the next word that is no stop word from the front of `text`, unescaped and case folded.
 * Returns false at the end of the text. */
bool analyzer_next_word(struct analyzer *analyzer, const struct index_definition *definition,
                        struct span *text, struct span *word);
/* Returns the stem of a case-folded word. That may be the word itself. */
struct span analyzer_stem(struct analyzer *analyzer, struct span word);
/* The same for a word in a query, which is stemmed however short it is: "cry" finds "cries". */
struct span analyzer_stem_query_word(struct analyzer *analyzer, struct span word);
/* Takes the next tag from the front of a field's value, case folded unless the field is case
 * sensitive, and trimmed if it has a separator. Empty tags are skipped. Returns false at the end of
 * the value. */
bool analyzer_next_tag(struct analyzer *analyzer, const struct index_field *field,
                       struct span *value, struct span *tag);
/* Returns the text case folded. Bytes that are not valid UTF-8 stay as they are. */
struct span analyzer_fold(struct analyzer *analyzer, struct span text);

#endif
