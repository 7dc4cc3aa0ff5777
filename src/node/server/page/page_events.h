/* Page events: the recent failovers, moves and joins, as sentences.
 *
 *  1. In a cluster, events are the differences between the maps of two surveys. So an event is
 *     dated up to one period late, and a change that is undone within a period is missed.
 *  2. Without a cluster, events are the changes of the node's role.
 *  3. Slots that go between the same two shards in quick succession are one event.
 *
 * Lifecycle: a zeroed struct has no events; page_events_free(). Thread: the listener's.
 */
#ifndef TARN_SERVER_PAGE_EVENTS_H
#define TARN_SERVER_PAGE_EVENTS_H

#include "node/server/info/survey.h"
#include "node/server/page/page_letters.h"
#include "node/server/page/page_names.h"

#define PAGE_EVENTS_MAX 40
#define PAGE_EVENT_TEXT_BYTES 320 /* a longer sentence is cut */
#define PAGE_EVENT_MERGE_MS 30000 /* rule 3 */

struct page_event {
    uint64_t time_ms; /* wall clock */
    const char *kind; /* a word of NodeEvent in files/types.d.ts */
    uint32_t slots;   /* of a move; the page puts the number before the text */
    char text[PAGE_EVENT_TEXT_BYTES];
};

struct page_events {
    uint64_t since_ms; /* when the watching began; 0: not yet */
    uint32_t count;
    struct page_event list[PAGE_EVENTS_MAX]; /* the newest first */
    struct map *map;                         /* the last one, borrowed; or NULL */
    uint16_t letters[MAP_NODES_MAX];         /* of that map's shards */
    const struct page_names *names;          /* set by the owner; NULL: events use addresses */
};

/* Notes how the map differs from the last one. `letters` has followed the map. The map of another
 * cluster begins a new list. */
void page_events_follow_map(struct page_events *events, struct map *map,
                            const struct page_letters *letters, uint64_t now_ms);
/* Notes the role of a node without a cluster, if the role has changed. */
void page_events_follow_role(struct page_events *events, const struct survey *survey,
                             uint64_t now_ms);
/* Appends the member "events" of a report, once the watching has begun. */
void page_events_write(const struct page_events *events, struct buffer *out);
void page_events_free(struct page_events *events);

#endif
