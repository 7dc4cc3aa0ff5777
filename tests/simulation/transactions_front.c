/* The fronts of transactions_simulation.c. They follow node/transactions/crossing.c, and each has
 * one client. A tunnel lasts for one try, or from WATCH to the end of EXEC's try. */
#include "base/assertion.h"
#include "tests/simulation/transactions_world.h"

#define PAUSE_MAX 10
#define CALM_REQUEST_MAX PIN_TIMEOUT /* the longest time of a request when no fault is left */

/* ---- requests and tries ---- */

static unsigned some_slots(struct world *world) {
    unsigned slots = 0;
    for (uint32_t count = 1 + below(world, 4); count > 0; count--) {
        slots |= 1U << below(world, USED_SLOTS);
    }
    return slots;
}

static void begin_request(struct world *world, struct client *client) {
    static const enum coordinator_way ways[] = {
        COORDINATOR_WATCHES, COORDINATOR_READS, COORDINATOR_READS,
        COORDINATOR_PINS,    COORDINATOR_PINS,  COORDINATOR_LOOKS_FIRST,
    };
    client->request = ++world->requests_count;
    client->request_begin = world->now;
    client->way = ways[below(world, sizeof(ways) / sizeof(ways[0]))];
    client->slots = some_slots(world);
    client->writes = 0;
    client->watched = 0;
    if (client->way == COORDINATOR_PINS) {
        client->writes =
            client->slots & (below(world, 2) == 0 ? ~0U : below(world, 1U << USED_SLOTS));
    }
}

static void begin_try(struct world *world, struct client *client) {
    ASSERT(world->tries_count < TRIES_MAX);
    client->try = world->tries_count++;
    struct try *try = &world->tries[client->try];
    if (client->watched != 0) {
        *try = client->watch;
    } else if (below(world, 2) == 0 || world->now >= FAULTS_END) {
        memcpy(client->owners, world->owners, sizeof(client->owners));
    }
    try->request = client->request;
    try->begin = world->now;
    try->end = NEVER;
    try->answered = 0;
    try->writes = client->writes;
    const bool descends =
        world->weakness == WEAKNESS_PINS_IN_ANY_ORDER && (client - world->clients) % 2 == 0;
    uint32_t count = 0;
    for (uint32_t i = 0; i < SHARDS; i++) {
        const uint32_t shard = descends ? SHARDS - 1 - i : i;
        unsigned slots = 0;
        for (uint32_t slot = 0; slot < USED_SLOTS; slot++) {
            slots |= (unsigned)(client->owners[slot] == shard) << slot;
        }
        client->shard_of[count] = shard;
        client->slots_of[count] = slots & (client->slots | client->watched);
        client->parts[count].writes = (slots & client->writes) != 0;
        count += client->slots_of[count] != 0;
    }
    client->looks_left = 1 + below(world, 2);
    coordinator_begin(&client->coordinator, client->way, client->parts, count);
}

static void close_tunnels(struct world *world, struct client *client) {
    for (uint32_t i = 0; i < SHARDS; i++) {
        tunnel_close(world, &client->tunnels[i]);
    }
}

void front_die(struct world *world, struct client *client) {
    close_tunnels(world, client);
    client->try = 0;
    client->request = 0;
}

/* Goes on to EXEC behind WATCH, tries again, or ends the request. */
static void end_try(struct world *world, struct client *client) {
    struct try *try = &world->tries[client->try];
    const enum coordinator_phase end = client->coordinator.phase;
    world->totals->ends[end]++;
    expect(world, end != COORDINATOR_IN_DOUBT || try->begin < CALM_BEGIN,
           "a try ends in doubt, though all is well");
    expect(world,
           end != COORDINATOR_SUCCEEDED || try->answered == (client->slots | client->watched),
           "a try has succeeded without the reply of a part");
    client->try = 0;
    client->is_stopped_until = within(world, PAUSE_MAX);
    try->has_failed = end == COORDINATOR_FAILED;
    if (end == COORDINATOR_SUCCEEDED && client->way == COORDINATOR_WATCHES) {
        client->watch = *try; /* EXEC's try counts as the reader of the watched keys. */
        client->watched = client->slots;
        client->way = COORDINATOR_PINS_FIRST;
        client->slots = some_slots(world);
        client->writes = client->slots;
        return;
    }
    try->end = end == COORDINATOR_SUCCEEDED ? world->now : NEVER;
    close_tunnels(world, client);
    if (!try->has_failed || client->watched != 0) {
        client->request = 0;
    } else if (client->way == COORDINATOR_READS) {
        client->way = COORDINATOR_PINS;
    }
}

/* Plans the next look, or the writes. Some requests are refused when their data is known. */
static void plan(struct world *world, struct client *client) {
    struct try *try = &world->tries[client->try];
    const bool looks = client->looks_left-- > 0;
    if (below(world, 20) == 0) {
        coordinator_give_up(&client->coordinator);
        return;
    }
    try->writes = looks ? 0 : client->slots & ~some_slots(world);
    for (uint32_t i = 0; i < client->coordinator.count; i++) {
        client->parts[i].looks = looks && (i == 0 || below(world, 2) == 0);
        client->parts[i].writes = (client->slots_of[i] & try->writes) != 0;
    }
    coordinator_plan(&client->coordinator);
}

/* ---- steps ---- */

/* Notes the try's transaction id, and checks that no other try has had the same. */
static void note_id(struct world *world, struct try *try, const struct promise_id *id) {
    for (uint32_t i = 1; try->id.holder == 0 && i < world->tries_count; i++) {
        const struct promise_id *other = &world->tries[i].id;
        expect(world,
               other->holder != id->holder || other->epoch != id->epoch ||
                   other->slot != id->slot ||
                   memcmp(other->shard, id->shard, PROMISE_SHARD_BYTES) != 0,
               "two transactions have the same id");
    }
    try->id = *id;
}

/* Writes the step's arguments: the transaction's id, and for DECIDE the other shards that write. */
static void put_arguments(struct world *world, const struct client *client, struct tunnel *tunnel) {
    const struct coordinator *coordinator = &client->coordinator;
    const enum step step = tunnel->flight.steps[tunnel->flight.count - 1];
    buffer_clear(&tunnel->first);
    buffer_clear(&tunnel->second);
    if (step_writes_records(step)) {
        const struct promise_id *id = &client->ids[client->shard_of[coordinator->decider]];
        note_id(world, &world->tries[client->try], id);
        promise_id_write(id, buffer_reserve(&tunnel->first, PROMISE_ID_BYTES));
        buffer_commit(&tunnel->first, PROMISE_ID_BYTES);
    }
    for (uint32_t i = coordinator->decider + 1; step == STEP_DECIDE && i < coordinator->count;
         i++) {
        if (client->parts[i].writes) {
            buffer_append(&tunnel->second, client->ids[client->shard_of[i]].shard,
                          PROMISE_SHARD_BYTES);
        }
    }
}

static void send_step(struct world *world, struct client *client, uint32_t part,
                      enum coordinator_step step) {
    static const struct flight flights[] = {
        [COORDINATOR_READ] = {.steps = {STEP_READ}, .count = 1},
        [COORDINATOR_CHECK] = {.steps = {STEP_CHECK}, .count = 1},
        [COORDINATOR_PIN] = {.steps = {STEP_PIN}, .count = 1},
        [COORDINATOR_PIN_AND_PREPARE] = {.steps = {STEP_PIN, STEP_PREPARE}, .count = 2},
        [COORDINATOR_LOOK] = {.steps = {STEP_LOOK}, .count = 1},
        [COORDINATOR_PREPARE] = {.steps = {STEP_PREPARE}, .count = 1},
        [COORDINATOR_RUN] = {.steps = {STEP_RUN}, .count = 1},
        [COORDINATOR_DECIDE] = {.steps = {STEP_DECIDE}, .count = 1},
        [COORDINATOR_COMMIT] = {.steps = {STEP_COMMIT}, .count = 1},
    };
    struct try *try = &world->tries[client->try];
    const uint32_t shard = client->shard_of[part];
    if (client->tunnels[shard] == NULL) {
        client->tunnels[shard] = tunnel_open(world, shard);
    }
    struct tunnel *tunnel = client->tunnels[shard];
    struct flight *flight = &tunnel->flight;
    tunnel->queue = (struct queue){.try = client->try,
                                   .slots = client->slots_of[part],
                                   .writes = client->slots_of[part] & try->writes};
    *flight = flights[step];
    flight->keeps = coordinator_needs_keep(step);
    put_arguments(world, client, tunnel);
    try->has_decision |= step == COORDINATOR_DECIDE;
    tunnel_send(world, tunnel);
    if (tunnel->front_loses != NEVER) {
        flight->arrives = NEVER;
    }
}

/* Notes what a step has read. All reads of one try agree. */
static void note_reads(struct world *world, struct try *try, const struct flight *flight) {
    for (uint32_t slot = 0; slot < USED_SLOTS; slot++) {
        if (has_bit(flight->reads, slot)) {
            expect(world, !has_bit(try->reads, slot) || try->seen[slot] == flight->seen[slot],
                   "a watched or pinned key has changed");
            try->seen[slot] = flight->seen[slot];
        }
    }
    try->reads |= flight->reads;
}

/* Tells the coordinator what has become of a part's step, if that is known by now. */
static void take_replies(struct world *world, struct client *client, uint32_t part) {
    struct tunnel *tunnel = client->tunnels[client->shard_of[part]];
    struct flight *flight = &tunnel->flight;
    if (tunnel->front_loses != NEVER) {
        if (world->now >= tunnel->front_loses) {
            coordinator_take(&client->coordinator, part, COORDINATOR_IS_LOST);
        }
        return;
    }
    if (world->now >= flight->pin_lands) {
        flight->pin_lands = NEVER;
        coordinator_take(&client->coordinator, part, COORDINATOR_HAS_PIN);
    }
    if (world->now < flight->lands) {
        return;
    }
    flight->count = 0;
    if (flight->has_failed) {
        coordinator_take(&client->coordinator, part,
                         flight->next == 0 ? COORDINATOR_HAS_FAILED : COORDINATOR_IS_LOST);
        return;
    }
    if (flight->steps[0] == STEP_PIN) {
        ASSERT(tunnel->answer.length == STEP_PIN_BYTES);
        promise_id_read(span_of(tunnel->answer.bytes, PROMISE_ID_BYTES),
                        &client->ids[tunnel->shard]);
    }
    note_reads(world, &world->tries[client->try], flight);
    if (flight->steps[0] != STEP_LOOK) {
        world->tries[client->try].answered |= flight->reads;
    }
    coordinator_take(&client->coordinator, part, COORDINATOR_IS_DONE);
}

/* Stops the front until its pins time out. Some of its steps have not left yet. */
static void stop(struct world *world, struct client *client) {
    world->stop_phase = COORDINATOR_PLANNING;
    client->is_stopped_until = within(world, PIN_TIMEOUT / 2) + PIN_TIMEOUT;
    for (uint32_t i = 0; i < SHARDS; i++) {
        struct tunnel *tunnel = client->tunnels[i];
        if (tunnel != NULL && tunnel->flight.arrives > world->now && below(world, 2) == 0) {
            tunnel->flight.arrives = client->is_stopped_until;
        }
    }
}

void front_step(struct world *world, struct client *client) {
    struct coordinator *coordinator = &client->coordinator;
    if (world->now < client->is_stopped_until ||
        (client->request == 0 && world->now >= REQUESTS_END)) {
        return;
    }
    if (client->request == 0) {
        begin_request(world, client);
    }
    expect(world,
           world->now - client->request_begin <= CALM_REQUEST_MAX ||
               world->now <= CALM_BEGIN + CALM_REQUEST_MAX,
           "a request starves");
    if (client->try == 0) {
        begin_try(world, client);
    }
    for (uint32_t i = 0; i < coordinator->count; i++) {
        if (client->parts[i].is_busy) {
            take_replies(world, client, i);
        }
    }
    uint32_t part;
    enum coordinator_step step;
    for (;;) {
        if (coordinator_next(coordinator, &part, &step)) {
            send_step(world, client, part, step);
        } else if (coordinator->phase == COORDINATOR_PLANNING) {
            plan(world, client);
        } else {
            break;
        }
    }
    if (coordinator_has_ended(coordinator)) {
        end_try(world, client);
    } else if (coordinator->phase == world->stop_phase && world->now < FAULTS_END) {
        stop(world, client);
    }
}
