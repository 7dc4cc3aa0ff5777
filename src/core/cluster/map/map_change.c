#include "core/cluster/map/map_change.h"

#include "base/bytes.h"
#include "core/cluster/map/map_sites.h"

#define HEAD_BYTES 5

enum field {
    FIELD_NODE = 1,
    FIELD_PEER = 2,
    FIELD_EPOCH = 4,
    FIELD_SLOT = 8,
    FIELD_FLAG = 16,
    FIELD_FACTS = 32,
    FIELD_SLOTS = 64,
    FIELD_MOVE = 128,
    FIELD_PORTS = 256,
    FIELD_LISTING = 512,
    FIELD_DATABASES = 1024,
    FIELD_SITE = 2048,
};

static const uint16_t fields_of[] = {
    [MAP_NODE_ADD] = FIELD_NODE | FIELD_PEER | FIELD_FACTS,
    [MAP_NODE_FACTS] = FIELD_NODE | FIELD_FACTS,
    [MAP_NODE_REMOVE] = FIELD_NODE,
    [MAP_NODE_HEALTH] = FIELD_NODE | FIELD_FLAG,
    [MAP_SLOTS_ADD] = FIELD_NODE | FIELD_SLOTS,
    [MAP_SLOTS_DELETE] = FIELD_NODE | FIELD_SLOTS,
    [MAP_MIGRATING] = FIELD_NODE | FIELD_PEER | FIELD_SLOT,
    [MAP_IMPORTING] = FIELD_NODE | FIELD_PEER | FIELD_SLOT,
    [MAP_STABLE] = FIELD_NODE | FIELD_SLOT,
    [MAP_SLOT_OWNER] = FIELD_NODE | FIELD_SLOT,
    [MAP_REPLICATE] = FIELD_NODE | FIELD_PEER | FIELD_FLAG,
    [MAP_PROMOTE] = FIELD_NODE | FIELD_EPOCH | FIELD_FLAG,
    [MAP_IN_SYNC] = FIELD_NODE | FIELD_EPOCH | FIELD_FLAG,
    [MAP_CONFIG_EPOCH] = FIELD_NODE | FIELD_EPOCH | FIELD_FLAG,
    [MAP_EPOCH_BUMP] = FIELD_NODE,
    [MAP_QUORUM] = FIELD_NODE | FIELD_EPOCH | FIELD_SLOT,
    [MAP_SUCCEED] = FIELD_NODE | FIELD_PEER | FIELD_EPOCH | FIELD_FLAG,
    [MAP_NO_FAILOVER] = FIELD_NODE | FIELD_FLAG,
    [MAP_MOVE_BEGIN] = FIELD_NODE | FIELD_PEER | FIELD_FLAG | FIELD_SLOTS | FIELD_MOVE,
    [MAP_MOVE_COMMIT] = FIELD_SLOTS | FIELD_MOVE,
    [MAP_MOVE_RETRY] = FIELD_MOVE,
    [MAP_MOVE_FAIL] = FIELD_MOVE,
    [MAP_MOVE_CANCEL] = FIELD_MOVE,
    [MAP_RESERVE] = FIELD_NODE | FIELD_EPOCH,
    [MAP_SPREAD] = FIELD_EPOCH,
    [MAP_ANCHOR] = FIELD_NODE | FIELD_EPOCH | FIELD_FLAG,
    [MAP_NODE_PORTS] = FIELD_NODE | FIELD_PORTS,
    [MAP_NODE_LISTING] = FIELD_NODE | FIELD_LISTING,
    [MAP_EXPECT] = FIELD_PEER | FIELD_EPOCH,
    [MAP_SHARDED] = FIELD_DATABASES,
    [MAP_NODE_SITE] = FIELD_NODE | FIELD_FLAG | FIELD_SITE,
    [MAP_SITE_HEAD] = FIELD_NODE | FIELD_PEER | FIELD_EPOCH,
    [MAP_SITE_COMPLETE] = FIELD_NODE | FIELD_PEER | FIELD_EPOCH | FIELD_FLAG,
    [MAP_SITE_SWITCH] = FIELD_FLAG | FIELD_SITE,
    [MAP_SITE_DETACH] = FIELD_NODE,
    [MAP_RELEASE] = FIELD_NODE | FIELD_PEER,
};

#define KINDS (sizeof(fields_of) / sizeof(fields_of[0]))

static void put_u64(struct buffer *out, uint64_t number) {
    bytes_store_u64(buffer_reserve(out, 8), number);
    buffer_commit(out, 8);
}

static void put_move(struct buffer *out, const struct map_move_change *move) {
    size_t error_length = strnlen(move->error, sizeof(move->error) - 1);
    buffer_append(out, move->id, MAP_ID_BYTES);
    put_u64(out, move->time_ms);
    put_u64(out, move->attempt);
    put_u64(out, move->source_epoch);
    put_u64(out, move->target_epoch);
    put_u64(out, move->bytes);
    put_u64(out, move->hold_us);
    put_u64(out, move->rate_max);
    buffer_append_byte(out, (char)error_length);
    buffer_append(out, move->error, error_length);
}

/* Appends the change, with the fields that its kind has. */
void map_change_write(const struct map_change *change, struct buffer *out) {
    ASSERT(change->kind < KINDS && fields_of[change->kind] != 0);
    unsigned fields = fields_of[change->kind];
    size_t start = out->length;
    memset(buffer_reserve(out, HEAD_BYTES), 0, HEAD_BYTES);
    buffer_commit(out, HEAD_BYTES);
    if ((fields & FIELD_NODE) != 0) {
        buffer_append(out, change->node, MAP_ID_BYTES);
    }
    if ((fields & FIELD_PEER) != 0) {
        buffer_append(out, change->peer, MAP_ID_BYTES);
    }
    if ((fields & FIELD_EPOCH) != 0) {
        put_u64(out, change->epoch);
    }
    if ((fields & FIELD_SLOT) != 0) {
        bytes_store_u16(buffer_reserve(out, 2), change->slot);
        buffer_commit(out, 2);
    }
    if ((fields & FIELD_FLAG) != 0) {
        buffer_append_byte(out, change->flag ? 1 : 0);
    }
    if ((fields & FIELD_FACTS) != 0) {
        map_facts_write(&change->facts, out);
    }
    if ((fields & FIELD_SLOTS) != 0) {
        buffer_append(out, change->slots.bits, SLOT_SET_BYTES);
    }
    if ((fields & FIELD_MOVE) != 0) {
        put_move(out, &change->move);
    }
    if ((fields & FIELD_PORTS) != 0) {
        map_ports_write(&change->ports, out);
    }
    if ((fields & FIELD_LISTING) != 0) {
        map_listing_write(&change->listing, out);
    }
    if ((fields & FIELD_DATABASES) != 0) {
        database_set_write(&change->databases, out);
    }
    if ((fields & FIELD_SITE) != 0) {
        buffer_append(out, change->site, MAP_SITE_BYTES);
    }
    out->bytes[start] = (char)change->kind;
    bytes_store_u32(out->bytes + start + 1, (uint32_t)(out->length - start - HEAD_BYTES));
}

static bool take(struct span *body, void *bytes, size_t length) {
    if (body->length < length) {
        return false;
    }
    memcpy(bytes, body->bytes, length);
    *body = span_of(body->bytes + length, body->length - length);
    return true;
}

static bool take_u64(struct span *body, uint64_t *number) {
    unsigned char bytes[8] = {0};
    bool is_there = take(body, bytes, sizeof(bytes));
    *number = bytes_load_u64(bytes);
    return is_there;
}

/* `move` is all zeros before. */
static bool take_move(struct span *body, struct map_move_change *move) {
    unsigned char error_length;
    return take(body, move->id, MAP_ID_BYTES) && take_u64(body, &move->time_ms) &&
           take_u64(body, &move->attempt) && take_u64(body, &move->source_epoch) &&
           take_u64(body, &move->target_epoch) && take_u64(body, &move->bytes) &&
           take_u64(body, &move->hold_us) && take_u64(body, &move->rate_max) &&
           take(body, &error_length, 1) && error_length < sizeof(move->error) &&
           take(body, move->error, error_length) && strlen(move->error) == error_length;
}

/* Reads the given fields. False: the body does not consist of exactly these. */
static bool read_fields(struct span body, unsigned fields, struct map_change *change) {
    unsigned char number[2];
    if (((fields & FIELD_NODE) != 0 && !take(&body, change->node, MAP_ID_BYTES)) ||
        ((fields & FIELD_PEER) != 0 && !take(&body, change->peer, MAP_ID_BYTES))) {
        return false;
    }
    if ((fields & FIELD_EPOCH) != 0 && !take_u64(&body, &change->epoch)) {
        return false;
    }
    if ((fields & FIELD_SLOT) != 0) {
        if (!take(&body, number, 2)) {
            return false;
        }
        change->slot = bytes_load_u16(number);
    }
    if ((fields & FIELD_FLAG) != 0) {
        if (!take(&body, number, 1) || number[0] > 1) {
            return false;
        }
        change->flag = number[0] == 1;
    }
    return ((fields & FIELD_FACTS) == 0 || map_facts_read(&body, &change->facts)) &&
           ((fields & FIELD_SLOTS) == 0 || take(&body, change->slots.bits, SLOT_SET_BYTES)) &&
           ((fields & FIELD_MOVE) == 0 || take_move(&body, &change->move)) &&
           ((fields & FIELD_PORTS) == 0 || map_ports_read(&body, &change->ports)) &&
           ((fields & FIELD_LISTING) == 0 || map_listing_read(&body, &change->listing)) &&
           ((fields & FIELD_DATABASES) == 0 || database_set_read(&body, &change->databases)) &&
           ((fields & FIELD_SITE) == 0 || map_site_name_read(&body, change->site)) &&
           body.length == 0 && change->slot < SLOTS;
}

bool map_change_read(struct span *entry, struct map_change *change) {
    if (entry->length < HEAD_BYTES) {
        return false;
    }
    unsigned kind = (unsigned char)entry->bytes[0];
    uint32_t length = bytes_load_u32(entry->bytes + 1);
    if (kind >= KINDS || fields_of[kind] == 0 || entry->length - HEAD_BYTES < length) {
        return false;
    }
    memset(change, 0, sizeof(*change));
    change->kind = (enum map_change_kind)kind;
    if (!read_fields(span_of(entry->bytes + HEAD_BYTES, length), fields_of[kind], change)) {
        return false;
    }
    size_t whole = HEAD_BYTES + (size_t)length;
    *entry = span_of(entry->bytes + whole, entry->length - whole);
    return true;
}

void map_change_set_sharded(struct map_change *change, const struct database_set *sharded) {
    change->epoch = database_set_threshold(sharded);
    change->kind = change->epoch != 0 ? MAP_SPREAD : MAP_SHARDED;
    change->databases = *sharded;
}
