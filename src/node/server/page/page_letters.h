/* Page letters: the letter by which the page names each shard. Letter 0 is A.
 *
 *  1. A new shard gets the lowest free letter, and keeps the letter while the shard exists.
 *  2. Until all slots have had an owner, the letters are dealt anew for each map. So the shards of
 *     a new cluster are A, B, C, whichever nodes become replicas. They follow the order of
 *     cluster-peers, or else of the nodes' addresses.
 *  3. Letters are neither in the map nor on disk. A node offers its table to other nodes after each
 *     change, and the table that was dealt first wins. So a restarted node gets its letters back.
 *  4. Of two tables with the same origin, the first to have all shards wins. So a node that was cut
 *     off, and has missed some maps, renames no shard.
 *
 * Pure functions. A zeroed struct has no letters, and there is nothing to free.
 */
#ifndef TARN_SERVER_PAGE_LETTERS_H
#define TARN_SERVER_PAGE_LETTERS_H

#include "core/cluster/map/map.h"

#define PAGE_LETTER_TEXT_BYTES 4

struct page_letters {
    unsigned char group[MAP_ID_BYTES];
    uint64_t dealt_ms; /* wall clock; 0: rule 2 holds */
    uint64_t grown_ms; /* when a shard last got a letter */
    uint16_t count;    /* the highest letter in use, plus 1 */
    unsigned char shards[MAP_NODES_MAX]
                        [MAP_ID_BYTES]; /* the table: ids by letter; zeros are free */
    uint16_t of_shard[MAP_NODES_MAX];   /* letters by the shards of the last map */
};

/* Gives each shard of the map its letter. Returns true if there is a new table to offer. */
bool page_letters_follow(struct page_letters *letters, const struct map *map, uint64_t now_ms);

/* The table as other nodes get it. */
struct letter_table {
    uint64_t dealt_ms;
    uint64_t grown_ms;
    struct span shards;
};
/* The result points into `letters`. */
struct letter_table page_letters_table(const struct page_letters *letters);

enum page_offer {
    PAGE_OFFER_IGNORED, /* the same table, or a table of other shards than the map's */
    PAGE_OFFER_TAKEN,
    PAGE_OFFER_BEATEN, /* the other node should get this node's table */
};
/* Takes another node's table if that table wins. `map` was followed last. */
enum page_offer page_letters_consider(struct page_letters *letters, const struct map *map,
                                      struct letter_table table);

/* A to Z, then AA. Returns a place in `text`. */
const char *page_letter_format(char text[PAGE_LETTER_TEXT_BYTES], uint16_t letter);

#endif
