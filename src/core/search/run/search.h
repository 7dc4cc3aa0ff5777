/* Search: runs FT.SEARCH or FT.AGGREGATE on the stores of one node, in steps (search_host.h).
 *
 *   count -> scan -> sort -> load -> write
 *              ^               |
 *              +---------------+  a hit of the page has changed
 *
 *   count  adds up the statistics for scores, if the search needs any
 *   scan   walks the matches of one store after the other, and keeps the best hits. With a vector
 *          clause, it computes exact distances only for rows whose codes leave them a chance
 *   load   reads the content of the hits that the reply has
 *
 * A shard may leave the loading of hits to a later question (search_question.h). For that question,
 * it finds the named hits instead of scanning.
 *
 * Invariants
 *  1. A key that matches throughout is considered exactly once. All ranks come from one scan.
 *  2. A result's rank and content come from one state of its document, which matched. If a winner
 *     has changed its rank or has gone before it is loaded, the scan is repeated. It then loads the
 *     hits around the page as soon as it finds them. page_window.h bounds the repetitions.
 *  3. Between steps, a search has row numbers and copies, but no address in a store.
 *  4. A step of count or scan needs one store. The reply is written with all stores, so that the
 *     gates know every change that it may show.
 */
#ifndef TARN_SEARCH_SEARCH_H
#define TARN_SEARCH_SEARCH_H

#include "core/search/run/search_host.h"
#include "core/search/run/search_request.h"

/* A run stops once it awaits this many values from disk. */
#define SEARCH_AWAITED_VALUES_MAX 64

/* Does the first run of the call's command, which may be a question for one shard (search_merge.h).
 * The call has all stores, and each of them has an index with this definition. */
void search_begin(struct call *call, enum search_kind kind, struct index_definition *definition);
/* Does a later run, for a host that has a state. If the index has been dropped or replaced, or
 * the user has gained or lost access to all its keys, the search asks for a run without a state. */
void search_resume(struct call *call);

#endif
