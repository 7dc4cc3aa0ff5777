/* The shards of transactions_simulation.c. They admit steps, and run them with the server's
 * core/transactions/participation.h. */
#include "tests/simulation/transactions_world.h"

enum outcome { OUTCOME_DONE, OUTCOME_WAITS, OUTCOME_FAILS };

/* ---- admission ---- */

unsigned shard_pinned(struct shard *shard) {
    const struct pins *pins = &shard->processes[shard->primary].pins;
    unsigned pinned = state_of(shard)->recorded;
    for (uint16_t slot = 0; slot < USED_SLOTS; slot++) {
        pinned |= (unsigned)pins_has(pins, slot) << slot;
    }
    return pinned;
}

/* Whether an older step waits for one of the slots. */
static bool has_older_mark(const struct world *world, const struct tunnel *tunnel, unsigned slots) {
    for (uint32_t i = 0; i < world->tunnels_count; i++) {
        const struct tunnel *other = &world->tunnels[i];
        if (other->ticket != 0 && other->ticket < tunnel->ticket && other->shard == tunnel->shard &&
            (other->queue.slots & slots) != 0) {
            return true;
        }
    }
    return false;
}

/* Admits READ, CHECK or PIN by the map, the move and the pins. */
static enum outcome admit(struct world *world, struct tunnel *tunnel, enum step step) {
    const unsigned slots = tunnel->queue.slots | tunnel->watched;
    for (uint32_t slot = 0; slot < USED_SLOTS; slot++) {
        if (has_bit(slots, slot) && world->owners[slot] != tunnel->shard) {
            return OUTCOME_FAILS;
        }
    }
    if (step == STEP_PIN && (world->move.held & slots) != 0) {
        tunnel->ticket = 0; /* The marks are not renewed. */
        return OUTCOME_WAITS;
    }
    if (tunnel->ticket == 0) {
        tunnel->ticket = ++world->last_ticket;
    }
    return (shard_pinned(&world->shards[tunnel->shard]) & slots) != 0 ||
                   (step == STEP_PIN && has_older_mark(world, tunnel, slots))
               ? OUTCOME_WAITS
               : OUTCOME_DONE;
}

/* ---- steps ---- */

static struct process *process_of(struct world *world, const struct tunnel *tunnel) {
    return &world->shards[tunnel->shard].processes[tunnel->member];
}

/* Returns the topology of the node to which the tunnel leads. */
static const struct view *view_of(const struct world *world, const struct tunnel *tunnel) {
    const struct shard *shard = &world->shards[tunnel->shard];
    return tunnel->member == shard->primary ? &shard->view : &shard->deposed.view;
}

/* Whether the tunnel's node considers itself a primary that may serve. */
static bool is_fit(const struct world *world, const struct tunnel *tunnel) {
    const struct shard *shard = &world->shards[tunnel->shard];
    return tunnel->member == shard->primary
               ? world->now >= shard->is_down_until
               : world->now < shard->deposed.until && tunnel->resolver != NULL;
}

/* Makes a step behave as in 2dece86: ASK ignores the tenure, and PREPARE accepts any epoch. */
static void imitate_release(struct participation_input *input, struct view *view) {
    struct promise_id id;
    if (input->step == STEP_ASK) {
        input->first.length -= input->first.length % PROMISE_ID_BYTES;
    } else if (input->step == STEP_PREPARE && promise_id_read(input->first, &id)) {
        view->epochs[id.shard[0]] = id.epoch;
    }
}

bool shard_run(struct world *world, struct tunnel *tunnel, enum step step) {
    struct shard *shard = &world->shards[tunnel->shard];
    struct process *process = process_of(world, tunnel);
    struct view view = *view_of(world, tunnel);
    struct store_access access = {.world = world, .tunnel = tunnel, .state = state_of(shard)};
    struct participation_input input = {
        .step = step,
        .first = buffer_span(&tunnel->first),
        .second = buffer_span(&tunnel->second),
        .now_ms = world->now,
        .shard = shard->id,
        .epoch = view.epochs[tunnel->shard],
        .topology = topology_of(&view),
        .pins = &process->pins,
        .last_holder = &process->last_holder,
        .host = &store_host,
        .host_context = &access,
        .answer = &tunnel->answer,
    };
    if (tunnel->member != shard->primary) {
        /* A deposed primary cannot list its successor's parts. Its verdicts must still be right. */
        for (uint32_t at = shard->kept; at <= shard->end; at++) {
            store_excuse(world, &shard->log[at % UNKEPT_MAX], RECORD_PART);
        }
        access.state = &shard->deposed.state;
    }
    if (shard->is_released) {
        imitate_release(&input, &view);
    }
    const enum participation_result result = participation_step(&tunnel->core, &input);
    expect(world, result != PARTICIPATION_REFUSED || !access.has_written, "a refused step writes");
    if (result != PARTICIPATION_CONTINUES) {
        participation_release(&tunnel->core, &process->pins);
    }
    return result != PARTICIPATION_REFUSED;
}

/* Releases the locks of an interrupted transaction. Other clients may then see a decided part that
 * is not kept yet, as they may see any write. */
static void abandon(struct world *world, struct tunnel *tunnel) {
    struct pins *pins = &process_of(world, tunnel)->pins;
    if (participation_release(&tunnel->core, pins) == PARTICIPATION_DECIDED) {
        world->tries[tunnel->queue.try].is_shown_early = true;
    }
}

/* Runs `keep`. A shard without heirs depends on its disk. */
static enum outcome keep(struct world *world, struct tunnel *tunnel) {
    const struct shard *shard = &world->shards[tunnel->shard];
    if (!tunnel->core.is_keeping) {
        tunnel->kept_position = shard->end;
    }
    const struct participation_wal wal = {.at_heirs = shard->has_heirs ? shard->kept : UINT64_MAX,
                                          .has_disk = true,
                                          .synced = shard->kept,
                                          .safe = shard->end};
    const bool may_serve = is_fit(world, tunnel);
    const struct view *view = may_serve ? view_of(world, tunnel) : &shard->view;
    const struct tenure tenure = tenure_of(view->group, view->epochs[tunnel->shard]);
    const enum participation_result result = participation_keep(
        &tunnel->core, may_serve ? &tenure : NULL,
        participation_durability(&wal, tunnel->kept_position) == DURABILITY_KEPT);
    if (result == PARTICIPATION_REFUSED) {
        abandon(world, tunnel);
        return OUTCOME_FAILS;
    }
    if (result == PARTICIPATION_ENDS) {
        participation_release(&tunnel->core, &process_of(world, tunnel)->pins);
    }
    return tunnel->core.is_keeping ? OUTCOME_WAITS : OUTCOME_DONE;
}

/* Runs the flight's next step, or its `keep`. */
static enum outcome take_word(struct world *world, struct tunnel *tunnel) {
    if (tunnel->flight.next == tunnel->flight.count) {
        return keep(world, tunnel);
    }
    if (!is_fit(world, tunnel)) {
        return OUTCOME_FAILS;
    }
    const enum step step = tunnel->flight.steps[tunnel->flight.next];
    const enum outcome admission =
        step_needs_admission(step) ? admit(world, tunnel, step) : OUTCOME_DONE;
    if (admission != OUTCOME_DONE) {
        return admission;
    }
    return shard_run(world, tunnel, step) ? OUTCOME_DONE : OUTCOME_FAILS;
}

void shard_drop(struct world *world, struct tunnel *tunnel) {
    abandon(world, tunnel);
    tunnel->ticket = 0;
    tunnel->is_at_shard = false;
}

void participant_step(struct world *world, struct tunnel *tunnel) {
    struct flight *flight = &tunnel->flight;
    if (world->now >= tunnel->shard_loses) {
        shard_drop(world, tunnel);
        return;
    }
    const struct participation_wait wait = {.idle_ms = world->now - tunnel->stepped,
                                            .timeout_ms = PIN_TIMEOUT,
                                            .has_silent_coordinator =
                                                world->now < tunnel->is_silent_until};
    if (participation_has_expired(&tunnel->core, wait)) {
        expect(world, tunnel->stepped < CALM_BEGIN, "a pin times out, though all is well");
        cluster_count(world, tunnel->shard, FAULT_PIN_TIMEOUT);
        abandon(world, tunnel);
    }
    while (flight->count != 0 && world->now >= flight->arrives && flight->lands == NEVER) {
        if (cluster_interrupt(world, tunnel)) {
            return;
        }
        const enum outcome outcome = take_word(world, tunnel);
        if (outcome == OUTCOME_WAITS) {
            return;
        }
        tunnel->ticket = 0;
        tunnel->stepped = world->now;
        flight->has_failed = outcome == OUTCOME_FAILS;
        flight->next += outcome == OUTCOME_DONE;
        if (flight->has_failed || flight->next == flight->count + flight->keeps) {
            flight->lands = within(world, 2);
        } else if (flight->steps[flight->next - 1] == STEP_PIN) {
            flight->pin_lands = world->now + 1;
        }
    }
}
