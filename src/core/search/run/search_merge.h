/* Search merge: the entry node's side of FT.SEARCH, FT.AGGREGATE or FT.INFO over several shards.
 *
 * Each round sends one question to every shard. A question is the client's command with two more
 * arguments: SEARCH_PART_WORD and a binary string. So a shard checks the user's rules as usual. It
 * answers from its own slots, with one bulk string or with an error for the client.
 *
 *   counts -> scan -> fetch -> reply
 *              ^        |
 *              +--------+  a hit has changed: page_window.h
 *
 *   counts  adds up the statistics for scores, if the search needs any
 *   scan    each shard sends the ranks of its best hits, and the contents of a few
 *   fetch   names the hits of the page that lack their contents, if there are any. A shard sends
 *           the content of a hit only if its document still has that rank
 *
 * Shards keep nothing between rounds. Without search_merge_allow_pages(), each shard sends all its
 * hits with their contents, as 0.5.0 does, and the scan is the last round.
 */
#ifndef TARN_SEARCH_MERGE_H
#define TARN_SEARCH_MERGE_H

#include "base/protocol/reply.h"

#define SEARCH_PART_WORD "_PART"
/* Replaces DD in the last round of a cross-shard FT.DROPINDEX DD. */
#define SEARCH_DELETED_WORD "_DELETED"

struct search_merge;

enum search_round {
    SEARCH_ROUND_NEXT,     /* there is another question */
    SEARCH_ROUND_LAST,     /* search_merge_reply() follows */
    SEARCH_ROUND_DIVERGED, /* the shards have different definitions of the index */
};

/* Whether these arguments are a question for one shard. */
static inline bool search_is_part(const struct span *args, uint32_t args_count) {
    return args_count >= 4 && span_is(args[args_count - 2], SEARCH_PART_WORD);
}

/* `command` is the full name in the command's row. The merge copies the arguments. */
struct search_merge *search_merge_new(const char *command, const struct span *args,
                                      uint32_t args_count);
void search_merge_free(struct search_merge *merge);
/* Tells the merge, before its first question, that the cluster has agreed on level 15. */
void search_merge_allow_pages(struct search_merge *merge);
/* Returns the memory of the merge. */
size_t search_merge_bytes(const struct search_merge *merge);

/* Returns the arguments of this round's question. */
const struct span *search_merge_question(struct search_merge *merge, uint32_t *args_count);
/* Takes the content of one shard's bulk string, which the caller can then free. */
void search_merge_add(struct search_merge *merge, struct span answer);
enum search_round search_merge_end_round(struct search_merge *merge);
/* Writes the client's reply, which can be an error. */
void search_merge_reply(struct search_merge *merge, struct reply *reply);

#endif
