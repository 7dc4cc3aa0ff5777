/* Matcher: finds and scores the rows that pass a query's filter. The vector clause is not part of
 * the filter.
 *
 * One matcher serves a search in all stores. Each step calls matcher_attach() with a settled index,
 * and then uses the other functions while that index does not change.
 */
#ifndef TARN_SEARCH_MATCHER_H
#define TARN_SEARCH_MATCHER_H

#include "core/search/index/search_index.h"
#include "core/search/syntax/query.h"

/* The cursor after the last row. A walk begins at 0. */
#define MATCHER_END UINT32_MAX

struct matcher;

/* The query and the definition must outlive the matcher. */
struct matcher *matcher_new(const struct query *query, const struct index_definition *definition);
void matcher_free(struct matcher *matcher);
/* Returns the matcher's memory, with the rows that it has gathered. */
size_t matcher_bytes(const struct matcher *matcher);
void matcher_attach(struct matcher *matcher, const struct search_index *index);

/* Writes up to `rows_max` matching rows from `*cursor` on, in ascending order, and advances the
 * cursor. Returns their number, which can be 0 before the end. The first calls of a walk may leave
 * the cursor as it is, but each call with work left makes progress. A walk skips the rows that
 * are created after its first call, so it returns no key twice. */
size_t matcher_next(struct matcher *matcher, uint32_t *cursor, uint32_t *rows, size_t rows_max,
                    int64_t *work_left);
/* Whether the row matches. Returns false for a number that no row has. */
bool matcher_accepts(struct matcher *matcher, uint32_t row);
/* The same for a row that the last matcher_next() has returned. It checks only a changed row,
 * and returns false if the number now belongs to a new row. */
bool matcher_still_accepts(struct matcher *matcher, uint32_t row);
/* Prefetches a row that is about to be checked or scored. Accepts any number. */
void matcher_prefetch(const struct matcher *matcher, uint32_t row);

/* ---- scores ---- */

/* Only words that are not negated have scores. A word, its stem, and its stem as a word each count
 * as a term. A prefix, suffix or infix counts as one term that only one document has. If a query
 * has no such words, each row has the definition's score. */
enum search_scorer { SCORER_BM25, SCORER_TFIDF };

/* Scores depend on counts over all stores and shards, such as the documents that contain a word.
 * These counts are an array of integers, and the arrays of stores and shards add up. Returns its
 * length, which is 0 if the scores of this query need no counts. */
size_t matcher_counts_length(const struct matcher *matcher);
/* Adds the counts of the attached index, and advances the cursor as matcher_next() does. */
void matcher_count(struct matcher *matcher, uint32_t *cursor, uint64_t *counts, int64_t *work_left);
/* Makes matcher_count() leave out the keys for which `is_hidden` returns true. That takes a walk of
 * all rows. With NULL, all keys count. The choice must not change while an index is counted. */
void matcher_hide(struct matcher *matcher, bool (*is_hidden)(void *context, struct span key),
                  void *context);
/* Returns an estimate of the work of matcher_score() for a row. */
int64_t matcher_score_work(const struct matcher *matcher, uint32_t row);
/* Returns the score of a matching row. */
double matcher_score(struct matcher *matcher, uint32_t row, enum search_scorer scorer,
                     const uint64_t *counts);

#endif
