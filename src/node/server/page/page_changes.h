/* Page changes: the recent flushes and configuration changes of this node. Every node reports its
 * own, and the browser merges them with the events of the cluster (page_events.h).
 *
 *  1. Each kind has its own list, so frequent flushes do not displace a configuration change.
 *  2. No change contains the value of a secret option, or the rules or passwords of a user.
 *  3. User changes are the differences between two readings of all users. This covers every way to
 *     change a user, but misses a change that is reverted before the next reading.
 *
 * Lifecycle: a zeroed struct is empty; page_changes_free(). Thread: the listener's, but any thread
 * may call page_change_of_*().
 */
#ifndef TARN_SERVER_PAGE_CHANGES_H
#define TARN_SERVER_PAGE_CHANGES_H

#include "core/access/users.h"
#include "node/config/config.h"
#include "node/worker/store/notes.h"

#define PAGE_CHANGES_MAX 20            /* of each kind */
#define PAGE_CHANGE_WORD_BYTES_MAX 100 /* a longer name or value is truncated */
#define PAGE_CHANGE_SUMMARY_BYTES 96
#define PAGE_CHANGE_TEXT_BYTES 320

enum page_change_kind {
    PAGE_CHANGE_FLUSH,
    PAGE_CHANGE_OPTION,
    PAGE_CHANGE_USER,
    PAGE_CHANGE_KINDS
};

struct page_change {
    enum page_change_kind kind;
    uint64_t serial;                         /* set by page_changes_add() */
    uint64_t time_ms;                        /* wall clock; set by page_changes_add() */
    uint64_t keys;                           /* deleted by a flush */
    char summary[PAGE_CHANGE_SUMMARY_BYTES]; /* without option values and user names */
    char text[PAGE_CHANGE_TEXT_BYTES];       /* with them; empty if the summary is complete */
};

struct page_changes {
    uint64_t last_serial;
    /* Newest first. Unused entries have the serial 0. */
    struct page_change lists[PAGE_CHANGE_KINDS][PAGE_CHANGES_MAX];
    struct page_user *users; /* the last reading, sorted by name; NULL before the first one */
    size_t users_count;
};

struct page_change page_change_of_flush(const struct flush_report *flush);
struct page_change page_change_of_option(const struct option_report *option);
void page_changes_add(struct page_changes *changes, const struct page_change *change,
                      uint64_t now_ms);
/* Adds a change for each user that differs from the last call. The first call adds none. */
void page_changes_follow_users(struct page_changes *changes, const struct users *users,
                               uint64_t now_ms);

/* Selects the changes for one report. The browser keeps those that it received earlier. */
struct page_changes_query {
    uint64_t since_ms;  /* all changes since this time are included */
    uint32_t count_min; /* and at least this many of each kind */
    bool shows_text[PAGE_CHANGE_KINDS];
};

/* Appends the member "changes" of a report. */
void page_changes_write(const struct page_changes *changes, const struct page_changes_query *query,
                        struct buffer *out);
void page_changes_free(struct page_changes *changes);

#endif
