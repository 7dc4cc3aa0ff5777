/* The fronts of forwarding_simulation.c: clients, their pipelines, and flights. */
#include "tests/simulation/forwarding_world.h"

#include <stdlib.h>

/* ---- clients ---- */

/* Closes the inlet's tunnel, if it has one, and makes the inlet as new. */
static void inlet_close(struct inlet *inlet) {
    mux_close(&inlet->tunnel, MUX_CLOSE);
    outbox_free(&inlet->outbox);
    reply_reader_free(&inlet->reader);
    *inlet = (struct inlet){.client = NULL};
}

void front_close(struct client *client) {
    for (size_t node = 0; node < NODES; node++) {
        inlet_close(&client->inlets[node]);
    }
    *client =
        (struct client){.world = client->world, .front = (uint16_t)below(client->world, NODES)};
}

/* Gives the client a new pipeline. Most requests have the key of the one before. */
static void begin_pipeline(struct client *client) {
    struct world *world = client->world;
    const bool is_stuck = client == &world->clients[0];
    uint32_t key = below(world, EMPTY_KEY);
    client->next = world->requests_count;
    client->end = client->next + 1 + (is_stuck ? 0 : below(world, PIPELINE_MAX));
    ASSERT(client->end <= REQUESTS_IN_ALL_MAX);
    for (; world->requests_count < client->end; world->requests_count++) {
        key = below(world, 2) == 0 ? key : below(world, EMPTY_KEY);
        world->requests[world->requests_count] = (struct request){
            .kind = is_stuck ? REQUEST_POP : (enum request_kind)below(world, REQUEST_KINDS),
            .key = is_stuck ? EMPTY_KEY : key,
            .padding_bytes = below(world, below(world, 100) == 0 ? PADDING_BYTES_MAX : 8),
            .has_predecessor = world->requests_count > client->next,
        };
    }
}

/* The client's next request is over. */
static void end_request(struct client *client) {
    client->next++;
    client->refusal = FLIGHT_NOT_REFUSED;
    client->outage = (struct outage){.since_ms = 0};
}

/* Gives the client the result of a run of its next request. */
static void take_answer(struct client *client, uint32_t run) {
    expect(client->world, run > client->last_run, "a pipeline has lost its order");
    client->last_run = run;
    client->world->totals->answers++;
    end_request(client);
}

/* The client's next request has not run at the node. It pauses, or gets an error. */
static void try_again(struct client *client, uint16_t node) {
    struct world *world = client->world;
    struct request *request = &world->requests[client->next];
    const int64_t pause_ms = flight_pause_ms(&(struct flight_failure){
        .of_request = &client->outage,
        .of_node = &world->nodes[client->front].outages[node],
        .now_ms = world->now_ms,
        .timeout_ms = FORWARD_TIMEOUT_MS,
    });
    if (pause_ms != FLIGHT_GIVE_UP) {
        client->paused_until_ms = world->now_ms + pause_ms;
        return;
    }
    expect(world, request->kind == REQUEST_LENGTH || request->runs == 0,
           "an error says that a write has not run, but it has");
    expect(world, client->outage.since_ms < FAULTS_MS + 2 * FORWARD_TIMEOUT_MS,
           "a request gets an error, though all is well");
    request->has_given_up = true;
    world->totals->timeouts++;
    end_request(client);
}

/* ---- sending ---- */

/* Returns the primary that has the request's slot, by the front's map. */
static uint16_t owner_of(const struct client *client, const struct request *request) {
    return map_slot_owner(map_of(client->world, client->front),
                          (uint16_t)(request->key % USED_SLOTS));
}

/* Whether the request can run at the front without a tunnel. */
static bool runs_here(const struct client *client, const struct request *request) {
    const struct map *map = map_of(client->world, client->front);
    return owner_of(client, request) == client->front && request->kind != REQUEST_POP &&
           map->slots[request->key % USED_SLOTS].migrating_to == MAP_NOBODY &&
           owner_is_fit(client->world, client->front);
}

/* Sends the client's next request, and those behind it that can go with it. */
static void send_flight(struct inlet *inlet, bool is_asking) {
    struct client *client = inlet->client;
    struct world *world = client->world;
    const struct request *first = &world->requests[client->next];
    struct reply requests;
    reply_init(&requests, 2);
    if ((inlet->needs_go && world->weakness != WEAKNESS_NEVER_SAYS_GO) ||
        inlet->is_asking != is_asking) {
        reply_integer(&requests, is_asking);
    }
    inlet->is_asking = is_asking;
    inlet->flight = (struct flight){.requests = 0};
    for (uint32_t number = client->next; number < client->end; number++) {
        const struct request *request = &world->requests[number];
        if (request != first &&
            (is_asking || first->kind == REQUEST_POP || request->kind == REQUEST_POP ||
             owner_of(client, request) != owner_of(client, first) || runs_here(client, request))) {
            break;
        }
        inlet->link->routed_map[number] = (uint16_t)world->nodes[client->front].map;
        flight_add(&inlet->flight, request->kind != REQUEST_LENGTH);
        reply_array(&requests, 2);
        reply_integer(&requests, number);
        reply_bulk_block(&requests, world->padding, 0, request->padding_bytes + 1);
    }
    outbox_send(&inlet->outbox, &inlet->tunnel, &requests);
    reply_free(&requests);
    client->is_flying = true;
}

/* Sends the client's next request to the node that the front's map names. */
static void depart(struct client *client) {
    struct world *world = client->world;
    const struct request *request = &world->requests[client->next];
    const struct map_slot *slot = &map_of(world, client->front)->slots[request->key % USED_SLOTS];
    const struct flight_owner owner = {
        map_of(world, client->front)->shards[slot->owner].config_epoch, slot->owner};
    if (!flight_note_owner(&client->owner, owner)) {
        client->refusal = FLIGHT_NOT_REFUSED;
    }
    const uint16_t importer = slot->migrating_to;
    const bool asks = importer != MAP_NOBODY &&
                      (client->refusal == FLIGHT_ASK || world->weakness == WEAKNESS_ALWAYS_ASKS);
    const uint16_t node = asks ? importer : owner_of(client, request);
    struct inlet *inlet = &client->inlets[node];
    if (inlet->tunnel.mux == NULL) {
        inlet->link = cluster_link(world, client->front, node);
        if (inlet->link == NULL || !mux_open(&inlet->link->front.mux, &inlet->tunnel)) {
            try_again(client, node);
            return;
        }
        inlet->client = client;
    }
    world->totals->asks += asks;
    send_flight(inlet, asks);
}

/* With WEAKNESS_MIXES_SHARDS: runs the client's last request at the front, beside a flight. */
static void run_ahead(struct client *client) {
    struct request *last = &client->world->requests[client->end - 1];
    if (client->end - client->next > PIPELINE_MAX / 2 && last->runs == 0 &&
        runs_here(client, last)) {
        owner_run(client->world, client->front, last);
    }
}

void front_step(struct client *client) {
    struct world *world = client->world;
    if (client->is_flying && world->weakness == WEAKNESS_MIXES_SHARDS) {
        run_ahead(client);
    }
    if (client->is_flying || world->now_ms < client->paused_until_ms) {
        return;
    }
    if (below(world, 16) == 0) {
        inlet_close(&client->inlets[below(world, NODES)]); /* as if it had been idle */
    }
    if (client->next == client->end && world->now_ms < 2 * FAULTS_MS && below(world, 8) == 0) {
        begin_pipeline(client);
    }
    while (client->next < client->end && runs_here(client, &world->requests[client->next])) {
        take_answer(client, owner_run(world, client->front, &world->requests[client->next]));
    }
    if (client->next < client->end) {
        depart(client);
    }
}

/* ---- receiving ---- */

/* Ends a flight whose last reply has come. The owner's first ASK is followed at once. */
static void land(struct inlet *inlet) {
    struct client *client = inlet->client;
    const enum flight_refusal refusal = inlet->flight.refusal;
    const bool is_hint = refusal == FLIGHT_ASK && client->refusal != FLIGHT_ASK;
    inlet->needs_go = refusal != FLIGHT_NOT_REFUSED;
    client->is_flying = false;
    client->refusal = refusal;
    client->world->totals->refusals += inlet->needs_go;
    if (inlet->needs_go && !is_hint) {
        try_again(client, inlet->link->owner.node);
    }
}

/* Checks that a reply is whole and is for the client's next request, and passes it on. */
static void take_reply(struct inlet *inlet, const struct reply *reply) {
    struct client *client = inlet->client;
    struct world *world = client->world;
    char *at = NULL;
    const uint64_t number = strtoul(reply->buffer.bytes + strlen("*3\r\n:"), &at, 10);
    const uint64_t run = strtoul(at + strlen("\r\n:"), &at, 10);
    const size_t padding_bytes = strtoul(at + strlen("\r\n$"), &at, 10);
    const char *padding = reply->blocks_count > 0 ? reply->blocks[0].block->bytes : at + 2;
    expect(world, number == client->next, "a client gets the reply to another request");
    expect(world,
           padding_bytes == world->requests[number].padding_bytes &&
               memcmp(padding, world->padding->bytes, padding_bytes) == 0,
           "a reply has other bytes than were sent");
    world->nodes[client->front].outages[inlet->link->owner.node].since_ms = 0;
    take_answer(client, (uint32_t)run);
}

/* Takes the owner's bytes, reply by reply. */
static void take(struct tunnel *tunnel, struct span bytes) {
    struct inlet *inlet = LIST_ENTRY(tunnel, struct inlet, tunnel);
    struct world *world = inlet->client->world;
    while (bytes.length > 0 && world->failure == NULL) {
        struct reply reply;
        const enum reply_reader_status status = reply_reader_take(&inlet->reader, &bytes, &reply);
        expect(world, status != REPLY_READER_BROKEN, "a reply is damaged");
        expect(world, !flight_has_landed(&inlet->flight), "a reply comes without a request");
        if (status != REPLY_READER_WHOLE || world->failure != NULL) {
            continue;
        }
        const char *text = reply.buffer.bytes;
        if (flight_take(&inlet->flight, text[0] == FLIGHT_REFUSAL_TYPE
                                            ? (enum flight_refusal)text[1]
                                            : FLIGHT_NOT_REFUSED) == FLIGHT_ANSWERS) {
            take_reply(inlet, &reply);
        }
        if (flight_has_landed(&inlet->flight)) {
            land(inlet);
        }
    }
}

/* Sends a lost flight again if it is harmless, and closes the client otherwise. */
static void ended(struct tunnel *tunnel, enum mux_frame frame) {
    struct inlet *inlet = LIST_ENTRY(tunnel, struct inlet, tunnel);
    struct client *client = inlet->client;
    struct world *world = client->world;
    const uint16_t node = inlet->link->owner.node;
    const uint32_t unanswered = inlet->flight.requests;
    const bool is_harmless = flight_lose(&inlet->flight) || !inlet->link->was_up ||
                             world->weakness == WEAKNESS_REPEATS_LOST_WRITES;
    (void)frame;
    inlet_close(inlet);
    if (unanswered > 0 && is_harmless) {
        world->totals->repeats++;
        client->is_flying = false;
        client->refusal = FLIGHT_NOT_REFUSED;
        try_again(client, node);
    } else if (unanswered > 0) {
        bool has_write = false;
        for (uint32_t i = 0; i < unanswered; i++) {
            has_write |= world->requests[client->next + i].kind != REQUEST_LENGTH;
        }
        expect(world, has_write, "a client is closed without an unknown write");
        world->totals->closings++;
        front_close(client);
    }
}

static void has_room(struct tunnel *tunnel) {
    outbox_go_on(&LIST_ENTRY(tunnel, struct inlet, tunnel)->outbox, tunnel);
}

const struct mux_functions front_functions = {.take = take, .ended = ended, .has_room = has_room};
