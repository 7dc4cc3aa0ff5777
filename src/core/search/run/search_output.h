/* Search output: turns the sorted and loaded hits of a search, or its pipeline, into the reply. A
 * search on one node and the merge of several shards both end here.
 *
 * Lifecycle: search_output_init(); matches go to `hits` or to search_output_feed(); hits_sort();
 * search_output_write() until it returns true; search_output_reply(); search_output_free().
 */
#ifndef TARN_SEARCH_OUTPUT_H
#define TARN_SEARCH_OUTPUT_H

#include "core/search/run/search_request.h"

struct search_output {
    const struct search_request *request;
    bool is_part;   /* the answer for an entry node: search_part.h */
    bool may_seal;  /* nobody parses the reply, as a script would: reply_seal() */
    uint64_t total; /* of the matches */
    struct hits hits;

    bool has_begun;
    size_t next;             /* the next hit to write */
    size_t written_count;    /* of hits */
    struct reply written;    /* the hits, or the bytes of the part */
    struct property *inputs; /* scratch space for the pipeline */
};

void search_output_init(struct search_output *output, const struct search_request *request);
void search_output_free(struct search_output *output);
/* Returns the memory of the hits, the pipeline and the reply. */
size_t search_output_bytes(const struct search_output *output);

/* Whether a hit's content (row_reader.h) from another node is well formed. */
bool search_output_accepts(const struct search_output *output, struct span content);
/* Adds a match to the pipeline. */
void search_output_feed(struct search_output *output, struct span key, struct span content);

/* Returns the range of the sorted hits that the reply has, and that must be loaded. */
size_t search_output_first(const struct search_output *output);
size_t search_output_end(const struct search_output *output);

/* Returns false if the work ran out first. */
bool search_output_write(struct search_output *output, int protocol, int64_t *work_left);
void search_output_reply(const struct search_output *output, struct reply *reply);

#endif
