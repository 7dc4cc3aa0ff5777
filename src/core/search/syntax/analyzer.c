#include "core/search/syntax/analyzer.h"

#include "base/memory.h"
#include "core/search/syntax/case_folding.h"

#include <libstemmer.h>

struct analyzer {
    struct sb_stemmer *stemmer; /* NULL before its first use */
    struct buffer unescaped;
    struct buffer word;
    struct buffer tag;
    struct buffer folded;
};

struct analyzer *analyzer_new(void) {
    return memory_alloc_zeroed(sizeof(struct analyzer));
}

void analyzer_free(struct analyzer *analyzer) {
    if (analyzer == NULL) {
        return;
    }
    sb_stemmer_delete(analyzer->stemmer);
    buffer_free(&analyzer->unescaped);
    buffer_free(&analyzer->word);
    buffer_free(&analyzer->tag);
    buffer_free(&analyzer->folded);
    memory_free(analyzer);
}

/* Takes the next word from a nonempty text, and unescapes it. The result is empty if there is no
 * further word. */
static struct span take_word(struct analyzer *analyzer, struct span *text) {
    const char *at = text->bytes;
    const char *const end = at + text->length;
    while (at < end && !analyzer_is_word_byte(*at) && *at != '\\') {
        at++;
    }
    const char *const start = at;
    while (at < end && analyzer_is_word_byte(*at)) {
        at++;
    }
    struct span word = span_of(start, (size_t)(at - start));
    if (at < end && *at == '\\') {
        buffer_clear(&analyzer->unescaped);
        buffer_append_span(&analyzer->unescaped, word);
        while (at < end && (analyzer_is_word_byte(*at) || *at == '\\')) {
            at += *at == '\\';
            if (at < end) {
                buffer_append_byte(&analyzer->unescaped, *at++);
            }
        }
        word = buffer_span(&analyzer->unescaped);
    }
    *text = span_of(at, (size_t)(end - at));
    return word;
}

bool analyzer_next_word(struct analyzer *analyzer, const struct index_definition *definition,
                        struct span *text, struct span *word) {
    while (text->length > 0) {
        *word = case_fold(&analyzer->word, take_word(analyzer, text));
        if (word->length > 0 && !index_definition_is_stop_word(definition, *word)) {
            return true;
        }
    }
    return false;
}

struct span analyzer_stem(struct analyzer *analyzer, struct span word) {
    return word.length < ANALYZER_STEMMED_BYTES_MIN ? word
                                                    : analyzer_stem_query_word(analyzer, word);
}

struct span analyzer_stem_query_word(struct analyzer *analyzer, struct span word) {
    if (word.length == 0 || word.length > ANALYZER_STEMMED_BYTES_MAX) {
        return word;
    }
    /* The library fails only if the machine has no memory left. */
    if (analyzer->stemmer == NULL) {
        analyzer->stemmer = sb_stemmer_new("english", "UTF_8");
        ASSERT(analyzer->stemmer != NULL);
    }
    const sb_symbol *stem =
        sb_stemmer_stem(analyzer->stemmer, (const sb_symbol *)word.bytes, (int)word.length);
    ASSERT(stem != NULL);
    const size_t length = (size_t)sb_stemmer_length(analyzer->stemmer);
    return length == 0 ? word : span_of(stem, length);
}

static struct span trim(struct span text) {
    while (text.length > 0 && byte_is_space(text.bytes[0])) {
        text = span_of(text.bytes + 1, text.length - 1);
    }
    while (text.length > 0 && byte_is_space(text.bytes[text.length - 1])) {
        text.length--;
    }
    return text;
}

bool analyzer_next_tag(struct analyzer *analyzer, const struct index_field *field,
                       struct span *value, struct span *tag) {
    const bool is_split = field->separator != '\0';
    while (value->length > 0) {
        if (!is_split || !span_take_until(value, field->separator, tag)) {
            *tag = *value;
            *value = span_of(value->bytes + value->length, 0);
        }
        *tag = is_split ? trim(*tag) : *tag;
        if (tag->length > 0) {
            *tag = field->is_case_sensitive ? *tag : case_fold(&analyzer->tag, *tag);
            return true;
        }
    }
    return false;
}

struct span analyzer_fold(struct analyzer *analyzer, struct span text) {
    return case_fold(&analyzer->folded, text);
}
