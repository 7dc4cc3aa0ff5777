/* The bodies of the balancer's two messages (core/cluster/member/formats/member_bus.h). Numbers are
 * little endian.
 *
 * A report goes from the leader to each node, once per period, unless the balancer is off. It also
 * asks the primaries for their figures.
 *   OFFSET  SIZE  MEANING
 *   0       1     enum balance_mode
 *   1       1     enum balance_state
 *   2       4     period in ms
 *   6       4     slots that the plan has yet to begin to move
 *   10      8     their bytes
 *   18      ...   a sentence (length 1 before it)
 *   ...     ...   moves up to the end, as many as fit into BALANCE_REPORT_BYTES_MAX: the source's
 *                 primary 20, the target's 20, bytes 8, ranges (length 4 before them; each: first
 *                 slot 2, last slot 2)
 *
 * Figures go from a primary to the leader, in answer to a report.
 *   0       2     weight
 *   2       8     time of the measurement in ms, by the sender's clock
 *   10      ...   slots up to the end, ascending, four varints each: how many slots were skipped,
 *                 bytes, operations, processor time in microseconds. The last two are running
 *                 totals, so a lost message loses nothing
 */
#ifndef TARN_MEMBER_BALANCE_BUS_H
#define TARN_MEMBER_BALANCE_BUS_H

#include "core/cluster/member/formats/balance_settings.h"
#include "core/cluster/raft/fields.h"
#include "core/store/slot.h"

#define BALANCE_REPORT_BYTES_MAX 16384
#define BALANCE_SENTENCE_BYTES 256 /* with its zero */
#define BALANCE_RANGE_BYTES 4
#define BALANCE_MOVE_BYTES (2 * RAFT_ID_BYTES + 12) /* without its ranges */
/* Figures travel modulo this number, which bounds a message. */
#define BALANCE_FIGURE_LIMIT ((uint64_t)1 << 49)
#define BALANCE_FIGURES_BYTES_MAX (10 + SLOTS * (1 + 3 * 7))

/* ---- report ---- */

/* Permanent. */
enum balance_state {
    BALANCE_IS_OFF,
    BALANCE_IS_WAITING,   /* for figures, or for something that the sentence names */
    BALANCE_IS_EVEN,      /* all shards are near their shares */
    BALANCE_IS_UNEVEN,    /* they are not, and no move helps */
    BALANCE_IS_SUGGESTED, /* there is a plan, which is not carried out */
    BALANCE_IS_MOVING,
    BALANCE_STATES,
};

struct balance_report {
    enum balance_mode mode;
    enum balance_state state;
    uint32_t period_ms;
    uint32_t slots;
    uint64_t bytes;
    char sentence[BALANCE_SENTENCE_BYTES];
    struct span moves; /* for balance_report_take_move() */
};

struct balance_report_move {
    struct raft_id source;
    struct raft_id target;
    uint64_t bytes;
    struct span ranges;
};

void balance_report_write(const struct balance_report *report, struct buffer *out);
void balance_report_put_move(const struct balance_report_move *move, struct buffer *moves);
/* The report points into the bytes. False: they are no report. */
bool balance_report_read(struct span bytes, struct balance_report *report);
/* Takes the first of the moves. False: there is no whole one. */
bool balance_report_take_move(struct span *moves, struct balance_report_move *move);

/* ---- figures ---- */

struct balance_figure {
    uint16_t slot;
    uint64_t bytes;
    uint64_t operations;
    uint64_t cpu_us;
};

struct balance_figures {
    uint16_t weight;
    uint64_t measured_ms;
    struct span rest;   /* the slots that were not taken yet */
    uint32_t next_slot; /* the one behind the last that was taken */
};

/* Encodes the weight and the time of `head`, and then the slots. The slots must be sorted. */
void balance_figures_write(const struct balance_figures *head, const struct balance_figure *slots,
                           size_t count, struct buffer *out);
/* The figures point into the bytes. False: they are none. */
bool balance_figures_read(struct span bytes, struct balance_figures *figures);
/* Takes the next slot. False: there is no whole one. */
bool balance_figures_take(struct balance_figures *figures, struct balance_figure *figure);

#endif
