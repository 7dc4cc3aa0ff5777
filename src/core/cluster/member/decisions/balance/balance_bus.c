#include "core/cluster/member/decisions/balance/balance_bus.h"

#include "base/varint.h"

#define FIGURE_NUMBERS 4

/* ---- report ---- */

void balance_report_write(const struct balance_report *report, struct buffer *out) {
    fields_put_u8(out, report->mode);
    fields_put_u8(out, report->state);
    fields_put_u32(out, report->period_ms);
    fields_put_u32(out, report->slots);
    fields_put_u64(out, report->bytes);
    fields_put_text(out, report->sentence);
    buffer_append_span(out, report->moves);
}

void balance_report_put_move(const struct balance_report_move *move, struct buffer *moves) {
    fields_put_id(moves, &move->source);
    fields_put_id(moves, &move->target);
    fields_put_u64(moves, move->bytes);
    fields_put_span(moves, move->ranges);
}

bool balance_report_take_move(struct span *moves, struct balance_report_move *move) {
    struct fields fields = {.rest = *moves};
    move->source = fields_take_id(&fields);
    move->target = fields_take_id(&fields);
    move->bytes = fields_take_u64(&fields);
    move->ranges = fields_take_span(&fields);
    if (fields.is_bad || move->ranges.length % BALANCE_RANGE_BYTES != 0) {
        return false;
    }
    *moves = fields.rest;
    return true;
}

bool balance_report_read(struct span bytes, struct balance_report *report) {
    struct fields fields = {.rest = bytes};
    report->mode = (enum balance_mode)fields_take_u8(&fields);
    report->state = (enum balance_state)fields_take_u8(&fields);
    report->period_ms = fields_take_u32(&fields);
    report->slots = fields_take_u32(&fields);
    report->bytes = fields_take_u64(&fields);
    fields_take_text(&fields, report->sentence, sizeof(report->sentence));
    report->moves = fields.rest;
    struct balance_report_move move;
    while (balance_report_take_move(&fields.rest, &move)) {
    }
    return fields_end(&fields) && report->mode < BALANCE_MODES && report->state < BALANCE_STATES &&
           bytes.length <= BALANCE_REPORT_BYTES_MAX;
}

/* ---- figures ---- */

void balance_figures_write(const struct balance_figures *head, const struct balance_figure *slots,
                           size_t count, struct buffer *out) {
    fields_put_u16(out, head->weight);
    fields_put_u64(out, head->measured_ms);
    uint32_t next_slot = 0;
    for (const struct balance_figure *figure = slots; figure < slots + count; figure++) {
        ASSERT(figure->slot >= next_slot);
        char *begin = buffer_reserve(out, (size_t)FIGURE_NUMBERS * VARINT_BYTES_MAX);
        char *end = varint_write(begin, figure->slot - next_slot);
        end = varint_write(end, figure->bytes % BALANCE_FIGURE_LIMIT);
        end = varint_write(end, figure->operations % BALANCE_FIGURE_LIMIT);
        end = varint_write(end, figure->cpu_us % BALANCE_FIGURE_LIMIT);
        buffer_commit(out, (size_t)(end - begin));
        next_slot = figure->slot + 1U;
    }
}

bool balance_figures_take(struct balance_figures *figures, struct balance_figure *figure) {
    struct span rest = figures->rest;
    uint64_t numbers[FIGURE_NUMBERS];
    for (int i = 0; i < FIGURE_NUMBERS; i++) {
        if (!varint_read(&rest, &numbers[i]) || numbers[i] >= BALANCE_FIGURE_LIMIT) {
            return false;
        }
    }
    if (figures->next_slot + numbers[0] >= SLOTS) {
        return false;
    }
    *figure = (struct balance_figure){.slot = (uint16_t)(figures->next_slot + numbers[0]),
                                      .bytes = numbers[1],
                                      .operations = numbers[2],
                                      .cpu_us = numbers[3]};
    figures->rest = rest;
    figures->next_slot = figure->slot + 1U;
    return true;
}

bool balance_figures_read(struct span bytes, struct balance_figures *figures) {
    struct fields fields = {.rest = bytes};
    figures->weight = fields_take_u16(&fields);
    figures->measured_ms = fields_take_u64(&fields);
    figures->rest = fields.rest;
    figures->next_slot = 0;
    struct balance_figures all = *figures;
    struct balance_figure figure;
    while (balance_figures_take(&all, &figure)) {
    }
    return !fields.is_bad && all.rest.length == 0;
}
