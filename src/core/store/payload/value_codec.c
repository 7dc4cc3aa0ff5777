#include "core/store/payload/value_codec.h"

#include "base/bytes.h"
#include "base/memory.h"
#include "core/store/access.h"
#include "core/store/adaptive/rebase.h"
#include "core/store/bloom/bloom_codec.h"
#include "core/store/hash/expiring_codec.h"
#include "core/store/hash/expiring_value.h"
#include "core/store/hash/hash_codec.h"
#include "core/store/hash/hash_decoding.h"
#include "core/store/hash/shaped_hash.h"
#include "core/store/image/cut.h"
#include "core/store/json/json_type.h"
#include "core/store/list/list_codec.h"
#include "core/store/payload/dump_footer.h"
#include "core/store/payload/hash_template.h"
#include "core/store/payload/json_translation.h"
#include "core/store/payload/module_form.h"
#include "core/store/payload/payload_translation.h"
#include "core/store/set/set_codec.h"
#include "core/store/sorted_set/sorted_codec.h"
#include "core/store/stream/stream_codec.h"
#include "core/store/value.h"

#include <stdckdint.h>

typedef enum value_decode_status decode_body(struct store *store, struct span body,
                                             struct value_content *content);

/* Rewrites the body of a later type as a payload of a type that can be decoded, and appends
 * that. */
typedef enum rdb_status translate_body(struct span body, struct buffer *payload);

static decode_body decode_string;

/* One row per type byte, the only place to edit. items says what the body consists of:
 *
 *   s  a string
 *   n  a number
 *   d  8 bytes, such as a score
 *   i  16 bytes: the id of a stream's entry
 *   t  a score as text: a byte, and so many behind it; from 253 on none
 *   f  4 bytes
 *   m  the items of a module's value, up to their end
 *   (  a count, which says how often the items up to the bracket's end come
 *   [  the same for a sparse array: a flag follows the count, and a number follows the flag 1
 *   v  a value of a sparse array: a tag, then a string (0, 3) or 8 bytes (1, 2)
 *   b  the length of a string in chunks
 *   c  these chunks, a plain string each
 *   g  a grid: width, depth, a number, and 8 bytes for each cell
 *
 * Tarn lacks the types that have no function. Without items, their layout is unknown too. */
struct rdb_type {
    const char *name;
    enum value_type type;
    const char *items;
    decode_body *decode;                      /* all at once, or ... */
    void (*begin)(struct decoding *decoding); /* ... in steps */
    translate_body *translate;                /* of a form that a log has only where it must */
    bool shares_commands;                     /* see rdb_type_shares_commands() */
};

#define MODULE_ITEMS "nm"

static const struct rdb_type rdb_types[RDB_TYPES] = {
    [RDB_TYPE_STRING] = {"string", VALUE_STRING, "s", .decode = decode_string},
    [RDB_TYPE_LIST] = {"list", VALUE_LIST, "(s)", .begin = list_codec_begin_strings},
    [RDB_TYPE_SET] = {"set", VALUE_SET, "(s)", .begin = set_codec_begin_strings},
    [3] = {"sorted set with scores as text", VALUE_SORTED_SET, "(st)",
           .begin = sorted_codec_begin_texts},
    [RDB_TYPE_HASH] = {"hash", VALUE_HASH, "(ss)", .begin = hash_decoding_begin},
    [RDB_TYPE_SORTED_SET] = {"sorted set", VALUE_SORTED_SET, "(sd)",
                             .begin = sorted_codec_begin_scores},
    [6] = {"module value in a legacy format", VALUE_STRING, .items = NULL},
    [RDB_TYPE_MODULE] = {"module value", VALUE_STRING, .items = MODULE_ITEMS},
    [9] = {"hash as a zipmap", VALUE_HASH, "s", .decode = hash_codec_decode_zipmap},
    [10] = {"list as a ziplist", VALUE_LIST, "s", .decode = list_codec_decode_ziplist},
    [RDB_TYPE_SET_INTEGERS] = {"set as an integer set", VALUE_SET, "s",
                               .decode = set_codec_decode_integers},
    [12] = {"sorted set as a ziplist", VALUE_SORTED_SET, "s",
            .decode = sorted_codec_decode_ziplist},
    [13] = {"hash as a ziplist", VALUE_HASH, "s", .decode = hash_codec_decode_ziplist},
    [14] = {"list of ziplists", VALUE_LIST, "(s)", .begin = list_codec_begin_ziplists},
    [15] = {"stream", VALUE_STREAM, "(ss)nnn(snn(idn)(sd(i)))", .begin = stream_codec_begin_5_0},
    [RDB_TYPE_HASH_PACK] = {"hash as a listpack", VALUE_HASH, "s",
                            .decode = hash_codec_decode_pack},
    [RDB_TYPE_SORTED_SET_PACK] = {"sorted set as a listpack", VALUE_SORTED_SET, "s",
                                  .decode = sorted_codec_decode_pack},
    [RDB_TYPE_LIST_NODES] = {"list of listpacks", VALUE_LIST, "(ns)",
                             .begin = list_codec_begin_nodes},
    [RDB_TYPE_STREAM_7_0] = {"Redis 7.0 stream", VALUE_STREAM, "(ss)nnnnnnnn(snnn(idn)(sd(i)))",
                             .begin = stream_codec_begin_7_0},
    [20] = {"set as a listpack", VALUE_SET, "s", .decode = set_codec_decode_pack},
    [RDB_TYPE_STREAM_7_2] = {"Redis 7.2 stream", VALUE_STREAM, "(ss)nnnnnnnn(snnn(idn)(sdd(i)))",
                             .begin = stream_codec_begin_7_2},
    [22] = {"hash with field expiration in a legacy format", VALUE_EXPIRING_HASH, "(nss)",
            .begin = expiring_codec_begin_absolute},
    [23] = {"listpack hash with field expiration in a legacy format", VALUE_EXPIRING_HASH, "s",
            .decode = expiring_codec_decode_pack},
    [RDB_TYPE_HASH_EXPIRING] = {"hash with field expiration", VALUE_EXPIRING_HASH, "d(nss)",
                                .begin = expiring_codec_begin_relative},
    [25] = {"listpack hash with field expiration", VALUE_EXPIRING_HASH, "ds",
            .decode = expiring_codec_decode_late_pack},
    [RDB_TYPE_STREAM_8_6] = {"Redis 8.6 stream", VALUE_STREAM,
                             "(ss)nnnnnnnn(snnn(idn)(sdd(i)))nn(s(snn))nn",
                             .begin = stream_codec_begin_8_6, .translate = translate_stream_8_6},
    [RDB_TYPE_STREAM_8_8] = {"Redis 8.8 stream", VALUE_STREAM,
                             "(ss)nnnnnnnn(snnn(idn)(sdd(i))(i))nn(s(snn))nn",
                             .begin = stream_codec_begin_8_8, .translate = translate_stream_8_8},
    [28] = {"sparse array", VALUE_STRING, .items = "[nv)"},
};

/* Types whose byte has this meaning only in a range of versions.
 *
 * Sources: Dragonfly's rdb_extensions.h and rdb_save.cc. For Redis 8.12 and Valkey 9.2, the parsers
 * of RedisShake; for Dragonfly's type 22, that of KiviDB. Redis gave type 33 to the rate limiter in
 * development versions, so the rows for Redis 8.12 do not apply to version 16. */
#define OF_DRAGONFLY 0, RDB_VERSION_7_2
#define OF_REDIS_8_12 RDB_VERSION_8_12, RDB_VERSION_8_12
#define OF_VALKEY_FROM(version) (version), RDB_VERSION_VALKEY_9_2
static const struct vendor_type {
    uint8_t type;
    unsigned first_version;
    unsigned last_version;
    struct rdb_type row;
} vendor_types[] = {
    {RDB_TYPE_VALKEY_HASH,
     OF_VALKEY_FROM(RDB_VERSION_VALKEY),
     {"Valkey hash with field expiration", VALUE_EXPIRING_HASH, "(ssd)",
      .translate = translate_valkey_hash}},
    {23, OF_VALKEY_FROM(RDB_VERSION_VALKEY_9_2), {"path hash", .items = "(s(ss))"}},
    {33, OF_REDIS_8_12, {"Roaring bitmap", .items = "ns", .shares_commands = true}},
    {34, OF_REDIS_8_12, {"set with member expiration", .items = "ds", .shares_commands = true}},
    {35, OF_REDIS_8_12, {"set with member expiration", .items = "d(ns)", .shares_commands = true}},
    {36, OF_REDIS_8_12, {"GCRA rate limiter", .items = "n"}},
    {RDB_TYPE_VALKEY_HASH,
     OF_DRAGONFLY,
     {"Dragonfly hash with field expiration", VALUE_EXPIRING_HASH, "(ssd)",
      .translate = translate_valkey_hash}},
    {30,
     OF_DRAGONFLY,
     {"Dragonfly JSON document", VALUE_JSON, "s", .translate = translate_dragonfly_json}},
    {31,
     OF_DRAGONFLY,
     {"Dragonfly hash with field expiration", VALUE_EXPIRING_HASH, "(sss)",
      .translate = translate_dragonfly_hash}},
    {32, OF_DRAGONFLY, {"Dragonfly set with member expiration", .items = "(ss)"}},
    {33, OF_DRAGONFLY, {"Dragonfly Bloom filter", .items = "nddnnn(ns)"}},
    {34, OF_DRAGONFLY, {"Dragonfly Bloom filter", .items = "nddnnn(nbc)"}},
    {35, OF_DRAGONFLY, {"Dragonfly count-min sketch", .items = "g"}},
    {36, OF_DRAGONFLY, {"Dragonfly top-k", .items = "nnnnd(sn)s"}},
    {37, OF_DRAGONFLY, {"Dragonfly cuckoo filter", .items = "nnnnnn(bc)"}},
};

/* The layout of these hashes depends on their template, so hash_template.h reads them. */
static const struct rdb_type template_hash = {"hash with a template", VALUE_HASH, .items = ""};
static const struct rdb_type unknown_type = {"value of unknown RDB type", VALUE_STRING,
                                             .items = NULL};

/* Tells whether Tarn has the type. */
static bool is_read(const struct rdb_type *type) {
    return type->decode != NULL || type->begin != NULL || type->translate != NULL ||
           type == &template_hash;
}

/* Returns the row of vendor_types for a type byte, or NULL. */
static const struct rdb_type *find_vendor_type(uint8_t type, unsigned version) {
    for (size_t i = 0; i < sizeof(vendor_types) / sizeof(vendor_types[0]); i++) {
        const struct vendor_type *vendor = &vendor_types[i];
        if (vendor->type == type && version >= vendor->first_version &&
            version <= vendor->last_version) {
            return &vendor->row;
        }
    }
    return NULL;
}

/* Returns the row for a type byte. In the newest versions of Redis and Valkey, an unknown type may
 * be valid, so it is reported as unsupported. Otherwise it indicates corruption, and its row has no
 * name. */
static const struct rdb_type *find_type(uint8_t type, unsigned version) {
    static const struct rdb_type none = {.name = NULL};
    if (type < RDB_TYPE_VALKEY_HASH) {
        return &rdb_types[type];
    }
    const struct rdb_type *vendor = find_vendor_type(type, version);
    if (vendor != NULL) {
        return vendor;
    }
    if (version >= RDB_VERSION_VALKEY) {
        return version == RDB_VERSION_VALKEY ? &none : &unknown_type;
    }
    if (rdb_version_has_templates(version) && type >= RDB_TYPES) {
        return rdb_type_has_template(type) ? &template_hash : &unknown_type;
    }
    return type < RDB_TYPES ? &rdb_types[type] : &none;
}

/* The types of modules that are read, each with a range of ids. A body begins with its id. */
static const struct module_type {
    uint64_t first_id;
    uint64_t last_id;
    struct rdb_type row;
} module_types[] = {
    {JSON_MODULE_ID,
     JSON_MODULE_ID,
     {"JSON document", VALUE_JSON, MODULE_ITEMS, .begin = json_codec_begin}},
    {JSON_ID_OF_VERSION(0),
     JSON_ID_OF_VERSION(0),
     {"JSON document as a tree", VALUE_JSON, MODULE_ITEMS, .translate = translate_json}},
    {JSON_ID_OF_VERSION(2),
     JSON_ID_OF_VERSION(2),
     {"JSON document in encoding version 2", VALUE_JSON, MODULE_ITEMS,
      .translate = translate_json}},
    {JSON_ID_OF_VERSION(4),
     JSON_ID_OF_VERSION(4),
     {"JSON document as CBOR", VALUE_JSON, MODULE_ITEMS, .translate = translate_json}},
    {BLOOM_REDIS_ID - BLOOM_REDIS_ID % MODULE_VERSIONS,
     BLOOM_REDIS_ID,
     {"Bloom filter", VALUE_BLOOM, MODULE_ITEMS, .begin = bloom_codec_begin_redis}},
    {BLOOM_VALKEY_ID,
     BLOOM_VALKEY_ID,
     {"Valkey Bloom filter", VALUE_BLOOM, MODULE_ITEMS, .begin = bloom_codec_begin_valkey}},
};

/* Returns the row for a value. For the value of a module, the start of the body decides. */
static const struct rdb_type *find_value_type(uint8_t type, unsigned version, struct span body) {
    uint64_t id;
    if (type == RDB_TYPE_MODULE && rdb_number_read(&body, &id) == RDB_DONE) {
        for (size_t i = 0; i < sizeof(module_types) / sizeof(module_types[0]); i++) {
            if (id >= module_types[i].first_id && id <= module_types[i].last_id) {
                return &module_types[i].row;
            }
        }
    }
    return find_type(type, version);
}

/* Returns the row for a payload. The row has no name if the type does not exist. */
static const struct rdb_type *find_payload_type(struct span payload, unsigned version) {
    return payload.length == 0 ? find_type(RDB_TYPES, RDB_VERSION_7_0)
                               : find_value_type((uint8_t)payload.bytes[0], version,
                                                 span_of(payload.bytes + 1, payload.length - 1));
}

bool rdb_value_is_read(uint8_t type, unsigned version, struct span body) {
    return is_read(find_value_type(type, version, body));
}

bool rdb_type_has_layout(uint8_t type, unsigned version) {
    return find_type(type, version)->items != NULL;
}

bool rdb_type_shares_commands(uint8_t type, unsigned version) {
    return find_type(type, version)->shares_commands;
}

/* Tells whether we can read this RDB version. The numbers between Redis' newest and Valkey's are
 * reserved for later versions of Redis. */
bool rdb_version_is_read(unsigned version) {
    return version <= RDB_VERSION_8_12 ||
           (version >= RDB_VERSION_VALKEY && version <= RDB_VERSION_VALKEY_9_2);
}

bool rdb_version_has_templates(unsigned version) {
    return version >= RDB_VERSION_8_10 && version <= RDB_VERSION_8_12;
}

const char *rdb_type_name(uint8_t type, unsigned version) {
    return find_type(type, version)->name;
}

/* Appends the name of a module's type. Its 64-bit id has nine characters of six bits each, then ten
 * bits of version. */
void rdb_module_name_append(struct span bytes, struct buffer *text) {
    static const char letters[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    uint64_t number;
    if (rdb_number_read(&bytes, &number) != RDB_DONE || number <= UINT32_MAX) {
        return;
    }
    for (int shift = 58; shift >= 10; shift -= 6) {
        buffer_append_byte(text, letters[number >> shift & 0x3f]);
    }
}

void rdb_type_describe(uint8_t type, unsigned version, struct span body, struct buffer *text) {
    buffer_append_string(text, rdb_type_name(type, version));
    if (find_type(type, version) == &unknown_type) {
        buffer_format(text, " %u", type);
    }
    struct buffer module = BUFFER_EMPTY;
    if (type == RDB_TYPE_MODULE) {
        rdb_module_name_append(body, &module);
    }
    if (module.length > 0) {
        buffer_format(text, " of type \"%.*s\"", (int)module.length, module.bytes);
    }
    buffer_free(&module);
}

bool value_payload_needs_8_8(struct span payload) {
    const uint8_t type = payload.length == 0 ? RDB_TYPES : (uint8_t)payload.bytes[0];
    return type == RDB_TYPE_STREAM_8_6 || type == RDB_TYPE_STREAM_8_8;
}

uint16_t value_payload_version(struct span payload) {
    uint8_t type = payload.length == 0 ? RDB_TYPE_STRING : (uint8_t)payload.bytes[0];
    return type <= RDB_TYPE_STREAM_7_0   ? RDB_VERSION_7_0
           : type <= RDB_TYPE_STREAM_7_2 ? RDB_VERSION_7_2
           : type < RDB_TYPE_STREAM_8_6  ? RDB_VERSION_7_4
                                         : RDB_VERSION_8_8;
}

/* ---- how far a body reaches ---- */

void value_extent_begin(struct value_extent *extent, uint8_t type, unsigned version) {
    *extent = (struct value_extent){.item = find_type(type, version)->items};
    ASSERT(extent->item != NULL);
}

/* Passes over so many bytes. */
static enum rdb_status pass(struct span *left, size_t length, size_t *missing) {
    if (left->length < length) {
        *missing = length - left->length;
        return RDB_INCOMPLETE;
    }
    *left = span_of(left->bytes + length, left->length - length);
    return RDB_DONE;
}

static enum rdb_status pass_text(struct span *left, size_t *missing) {
    const unsigned char longest = 252;
    if (left->length == 0) {
        return RDB_INCOMPLETE;
    }
    unsigned char length = (unsigned char)left->bytes[0];
    return pass(left, 1 + (size_t)(length <= longest ? length : 0), missing);
}

static enum rdb_status pass_string(struct span *left, size_t *missing) {
    struct rdb_string string;
    enum rdb_status status = rdb_string_read(left, &string);
    if (status == RDB_INCOMPLETE && string.stored_bytes > left->length) {
        *missing = string.stored_bytes - left->length;
    }
    return status;
}

/* Passes over a tagged value of a sparse array, whole or not at all. */
static enum rdb_status pass_array_value(struct span *left, size_t *missing) {
    enum { TAG_STRING, TAG_INTEGER, TAG_REAL, TAG_SHORT_STRING };
    struct span rest = *left;
    uint64_t tag;
    enum rdb_status status = rdb_number_read(&rest, &tag);
    if (status != RDB_DONE) {
        return status;
    }
    if (tag == TAG_INTEGER || tag == TAG_REAL) {
        status = pass(&rest, sizeof(uint64_t), missing);
    } else {
        status = tag > TAG_SHORT_STRING ? RDB_DAMAGED : pass_string(&rest, missing);
    }
    *left = status == RDB_DONE ? rest : *left;
    return status;
}

/* Passes over the counters of Dragonfly's count-min sketch, whole or not at all. */
static enum rdb_status pass_grid(struct span *left, size_t *missing) {
    struct span rest = *left;
    uint64_t numbers[3]; /* width, depth, total count */
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        const enum rdb_status status = rdb_number_read(&rest, &numbers[i]);
        if (status != RDB_DONE) {
            return status;
        }
    }
    uint64_t cells;
    if (ckd_mul(&cells, numbers[0], numbers[1]) || cells > RDB_LENGTH_MAX) {
        return RDB_DAMAGED;
    }
    const enum rdb_status status = pass(&rest, (size_t)cells * sizeof(uint64_t), missing);
    *left = status == RDB_DONE ? rest : *left;
    return status;
}

/* Passes over one item that needs no state. If INCOMPLETE: at least so many bytes are missing. */
static enum rdb_status pass_item(char item, struct span *left, size_t *missing) {
    uint64_t number;
    *missing = 1;
    switch (item) {
    case 'n':
        return rdb_number_read(left, &number);
    case 'd':
        return pass(left, sizeof(uint64_t), missing);
    case 'f':
        return pass(left, sizeof(float), missing);
    case 'i':
        return pass(left, 2 * sizeof(uint64_t), missing);
    case 't':
        return pass_text(left, missing);
    case 'v':
        return pass_array_value(left, missing);
    case 'g':
        return pass_grid(left, missing);
    default:
        return pass_string(left, missing);
    }
}

/* Passes over one item of a module's value with its opcode, or over the end of these items. */
static enum rdb_status pass_module_item(struct value_extent *extent, struct span *left,
                                        size_t *missing) {
    static const char items[] = {[MODULE_SIGNED] = 'n',
                                 [MODULE_UNSIGNED] = 'n',
                                 [MODULE_FLOAT] = 'f',
                                 [MODULE_DOUBLE] = 'd',
                                 [MODULE_STRING] = 's'};
    struct span rest = *left;
    enum rdb_status status = pass(&rest, 1, missing);
    if (status != RDB_DONE) {
        return status;
    }
    const unsigned char opcode = (unsigned char)left->bytes[0];
    if (opcode == MODULE_END) {
        extent->item++;
    } else {
        status = opcode < sizeof(items) ? pass_item(items[opcode], &rest, missing) : RDB_DAMAGED;
    }
    *left = status == RDB_DONE ? rest : *left;
    return status;
}

/* Passes over the next chunk of a string, or over the item once no bytes of the string are left. */
static enum rdb_status pass_chunk(struct value_extent *extent, struct span *left, size_t *missing) {
    if (extent->chunked_bytes == 0) {
        extent->item++;
        return RDB_DONE;
    }
    struct span rest = *left;
    uint64_t length;
    *missing = 1;
    enum rdb_status status = rdb_length_read(&rest, &length);
    if (status == RDB_DONE) {
        status = length == 0 || length > extent->chunked_bytes
                     ? RDB_DAMAGED
                     : pass(&rest, (size_t)length, missing);
    }
    if (status == RDB_DONE) {
        extent->chunked_bytes -= length;
        *left = rest;
    }
    return status;
}

/* Reads the count of a sparse array and its optional insert position, whole or not at all. */
static enum rdb_status read_array_head(struct span *left, uint64_t *count) {
    struct span rest = *left;
    uint64_t number = 0;
    enum rdb_status status = rdb_length_read(&rest, count);
    if (status == RDB_DONE) {
        status = rdb_number_read(&rest, &number);
    }
    if (status == RDB_DONE && number != 0) {
        status = number == 1 ? rdb_number_read(&rest, &number) : RDB_DAMAGED;
    }
    *left = status == RDB_DONE ? rest : *left;
    return status;
}

/* Reads a count. Without rounds, what is counted is passed over. */
static enum rdb_status begin_rounds(struct value_extent *extent, struct span *left) {
    uint64_t rounds;
    enum rdb_status status =
        *extent->item == '[' ? read_array_head(left, &rounds) : rdb_length_read(left, &rounds);
    if (status != RDB_DONE) {
        return status;
    }
    extent->item++;
    if (rounds != 0) {
        ASSERT(extent->depth < VALUE_EXTENT_DEPTH);
        extent->rounds[extent->depth++] =
            (struct value_extent_round){.first = extent->item, .left = rounds};
        return RDB_DONE;
    }
    for (unsigned open = 1; open > 0; extent->item++) {
        open += *extent->item == '(';
        open -= *extent->item == ')';
    }
    return RDB_DONE;
}

static void end_round(struct value_extent *extent) {
    struct value_extent_round *round = &extent->rounds[extent->depth - 1];
    if (--round->left != 0) {
        extent->item = round->first;
    } else {
        extent->depth--;
        extent->item++;
    }
}

enum rdb_status value_extent_find(struct value_extent *extent, struct span bytes) {
    ASSERT(bytes.length >= extent->length);
    struct span left = span_of(bytes.bytes + extent->length, bytes.length - extent->length);
    enum rdb_status status = RDB_DONE;
    size_t missing = 1;
    while (status == RDB_DONE && *extent->item != '\0') {
        if (*extent->item == ')') {
            end_round(extent);
        } else if (*extent->item == '(' || *extent->item == '[') {
            status = begin_rounds(extent, &left);
        } else if (*extent->item == 'b') {
            status = rdb_length_read(&left, &extent->chunked_bytes);
            extent->item += status == RDB_DONE;
        } else if (*extent->item == 'c') {
            status = pass_chunk(extent, &left, &missing);
        } else if (*extent->item == 'm') {
            status = pass_module_item(extent, &left, &missing);
        } else {
            status = pass_item(*extent->item, &left, &missing);
            extent->item += status == RDB_DONE;
        }
    }
    extent->length = bytes.length - left.length;
    extent->needed = bytes.length + (status == RDB_INCOMPLETE ? missing : 0);
    return status;
}

/* ---- writing ---- */

size_t value_encoded_bytes_max(const struct entry *entry) {
    if (value_type_of(entry) != VALUE_STRING && type_of(entry)->encoded_bytes_max != NULL) {
        return type_of(entry)->encoded_bytes_max(entry);
    }
    size_t size = 1 + 2 * RDB_STRING_MORE_BYTES_MAX;
    if (value_type_of(entry) != VALUE_STRING && !entry_kind_is_large(entry_kind(entry))) {
        size += entry_is_shaped_hash(entry) ? shaped_hash_pack_bytes(entry)
                                            : entry_content(entry).length;
        /* Numbers of a pack may be written as text, which is longer by so much at most. */
        return size + value_elements(entry) * RDB_STRING_MORE_BYTES_MAX;
    }
    size += value_content_bytes(entry, SIZE_MAX);
    return size + value_elements(entry) * 2 * RDB_STRING_MORE_BYTES_MAX;
}

static void encode_string(const struct entry *entry, bool compresses, struct buffer *payload) {
    buffer_append_byte(payload, RDB_TYPE_STRING);
    if (entry_kind(entry) == ENTRY_INTEGER) {
        rdb_integer_append(payload, entry_integer(entry));
    } else {
        rdb_string_append(payload, value_string(entry, NULL), compresses);
    }
}

struct encoder {
    const struct type *type;
    struct buffer *payload;
    bool compresses;
};

static void encode_element(struct span name, struct span value, void *context) {
    const struct encoder *encoder = context;
    encoder->type->encode_element(name, value, encoder->compresses, encoder->payload);
}

uint64_t value_encode_elements(const struct entry *entry, uint64_t position, bool compresses,
                               struct buffer *payload) {
    struct encoder encoder = {.type = type_of(entry), .payload = payload, .compresses = compresses};
    if (position == 0) {
        buffer_append_byte(payload, (char)encoder.type->rdb_elements);
        buffer_append_span(payload, encoder.type->rdb_front);
        rdb_length_append(payload, encoder.type->count(entry));
    }
    return encoder.type->walk(entry, position, encode_element, &encoder);
}

uint64_t value_encode_piece(const struct entry *entry, uint64_t position, bool compresses,
                            struct buffer *payload) {
    if (value_type_of(entry) == VALUE_STRING) {
        encode_string(entry, compresses, payload);
        return 0;
    }
    return type_of(entry)->encode(entry, position, compresses, payload);
}

void value_encode(const struct entry *entry, bool compresses, struct buffer *payload) {
    uint64_t position = 0;
    do {
        position = value_encode_piece(entry, position, compresses, payload);
    } while (position != 0);
}

/* ---- reading ---- */

static enum value_decode_status decode_block(const struct rdb_string *string,
                                             struct value_content *content) {
    struct block *block = block_try_new(string->length);
    if (block == NULL) {
        return VALUE_NO_MEMORY;
    }
    if (!rdb_string_copy(string, block->bytes)) {
        block_release(block);
        return VALUE_DAMAGED;
    }
    block->length = string->length;
    content->kind = ENTRY_BLOCK;
    content->fixed = (uint64_t)(uintptr_t)block;
    return VALUE_DECODED;
}

static enum value_decode_status decode_string(struct store *store, struct span body,
                                              struct value_content *content) {
    (void)store;
    struct rdb_string string;
    if (rdb_string_read(&body, &string) != RDB_DONE || body.length != 0) {
        return VALUE_DAMAGED;
    }
    if (string.form == RDB_STRING_NUMBER) {
        content->kind = ENTRY_INTEGER;
        content->fixed = (uint64_t)string.number;
        return VALUE_DECODED;
    }
    if (string.length >= BLOCK_BYTES_MIN) {
        return decode_block(&string, content);
    }
    struct rdb_scratch scratch = RDB_SCRATCH_EMPTY;
    enum rdb_status status = rdb_string_text(&string, &scratch, &content->bytes);
    if (status != RDB_DONE) {
        rdb_scratch_free(&scratch);
        return value_decode_failure(status);
    }
    content->kind = ENTRY_BYTES;
    content->owned = scratch.bytes;
    return VALUE_DECODED;
}

enum value_decode_status value_translate(struct span *payload, unsigned version,
                                         struct buffer *room) {
    const struct rdb_type *type = find_payload_type(*payload, version);
    if (type->name == NULL) {
        return VALUE_DAMAGED;
    }
    if (type == &template_hash) {
        return hash_template_translate(&(struct hash_templates){.root = NULL}, payload, room);
    }
    if (type->translate == NULL) {
        return is_read(type) ? VALUE_DECODED : VALUE_UNSUPPORTED;
    }
    size_t start = room->length;
    enum rdb_status status =
        type->translate(span_of(payload->bytes + 1, payload->length - 1), room);
    if (status != RDB_DONE) {
        return value_decode_failure(status);
    }
    *payload = span_of(room->bytes + start, room->length - start);
    return VALUE_DECODED;
}

/* Begins to decode a payload whose type has steps. */
static void begin_steps(struct store *store, struct span payload, bool wants_large,
                        struct decoding *decoding) {
    const struct rdb_type *type = find_payload_type(payload, RDB_VERSION_8_8);
    *decoding = (struct decoding){.left = span_of(payload.bytes + 1, payload.length - 1),
                                  .status = VALUE_DECODED,
                                  .wants_large = wants_large};
    builder_open(&decoding->builder, store, type->type);
    type->begin(decoding);
}

bool value_decode_begin(struct store *store, struct span payload, struct decoding *decoding) {
    bool has_steps = find_payload_type(payload, RDB_VERSION_8_8)->begin != NULL;
    if (has_steps) {
        begin_steps(store, payload, false, decoding);
    }
    return has_steps;
}

bool value_decode_has_steps(struct span payload) {
    return find_payload_type(payload, RDB_VERSION_8_8)->begin != NULL;
}

void value_decode_begin_as(struct store *store, struct span payload, bool wants_large,
                           struct decoding *decoding) {
    ASSERT(value_decode_has_steps(payload));
    begin_steps(store, payload, wants_large, decoding);
}

/* Decodes the whole payload with the decoder of its type. */
static enum value_decode_status decode(struct store *store, struct span payload,
                                       struct value_content *content) {
    const struct rdb_type *type = find_payload_type(payload, RDB_VERSION_8_8);
    if (type->name == NULL) {
        return VALUE_DAMAGED;
    }
    if (type->begin != NULL) {
        struct decoding decoding;
        begin_steps(store, payload, content->wants_large, &decoding);
        return decoding_finish(&decoding, content);
    }
    if (type->decode == NULL) {
        return VALUE_UNSUPPORTED;
    }
    return type->decode(store, span_of(payload.bytes + 1, payload.length - 1), content);
}

enum value_decode_status value_decode(struct store *store, struct span payload,
                                      struct value_content *content) {
    *content = VALUE_CONTENT_EMPTY;
    return decode(store, payload, content);
}

enum value_decode_status value_decode_large(struct store *store, struct span payload,
                                            struct value_content *content) {
    *content = VALUE_CONTENT_EMPTY;
    content->wants_large = true;
    return decode(store, payload, content);
}

void value_content_free(struct store *store, struct value_content *content) {
    if (content->kind == ENTRY_BLOCK) {
        block_release((struct block *)(uintptr_t)content->fixed); // NOLINT
    } else if (content->kind != ENTRY_KINDS && entry_kind_is_large(content->kind)) {
        store_bury_large(store, value_types[entry_kind_type(content->kind)],
                         (void *)(uintptr_t)content->fixed); // NOLINT
    }
    memory_free(content->owned);
    *content = VALUE_CONTENT_EMPTY;
}

struct value_content value_content_take(struct place *place) {
    struct entry *entry = place_entry(place);
    cut_before_change(place->store, place->database, place->slot, place->hash);
    struct value_content content = {.kind = entry_kind(entry)};
    ASSERT(content.kind > ENTRY_BLOCK);
    if (entry_kind_is_large(content.kind)) {
        /* The emptied entry is no hash, so deleting its key will not lower this count. */
        if (entry_is_expiring_hash(entry)) {
            store_expiring_changed(place->store, place->database, place->slot, -1);
        }
        content.fixed = entry_fixed(entry);
        entry_empty(entry);
    } else {
        content.bytes = entry_content(entry);
        if (entry_is_shaped_hash(entry)) { /* The entry that gets the bytes needs a reference. */
            shapes_hold(&place->store->shapes, shaped_hash_shape(entry));
        }
    }
    return content;
}

static void put_string(struct place *place, const struct value_content *content,
                       int64_t expiry_ms) {
    char text[NUMBER_TEXT_BYTES_MAX];
    struct string_put string = {.bytes = content->bytes, .expiry_ms = expiry_ms};
    if (content->kind == ENTRY_INTEGER) {
        string.bytes = span_of(text, number_format(text, (int64_t)content->fixed));
    } else if (content->kind == ENTRY_BLOCK) {
        string.block = (struct block *)(uintptr_t)content->fixed; // NOLINT
        string.bytes = block_span(string.block);
    }
    place->cell = value_string_put(place->store, place->database, place->slot, place->hash,
                                   place->key, place->cell, &string);
}

/* What the key had goes first: a collection is never rewritten in its entry. */
static void put_collection(struct place *place, const struct value_content *content,
                           int64_t expiry_ms) {
    if (place->cell != NULL) {
        store_remove(place->store, place->database, place->slot, place->hash, place->cell);
    }
    struct entry_plan plan = {
        .kind = content->kind,
        .expiry_ms = expiry_ms,
        .key = place->key,
        .value = content->bytes,
        .fixed = content->fixed,
    };
    place->cell = store_add(place->store, place->database, place->slot, place->hash,
                            entry_new(&place->store->heap, &plan));
    shaped_hash_enter(place->store, place->cell);
}

void value_content_put(struct place *place, const struct value_content_put *put) {
    struct value_content *content = put->content;
    ASSERT(content->kind < ENTRY_KINDS);
    if (content->kind <= ENTRY_BLOCK) {
        put_string(place, content, put->expiry_ms);
    } else {
        put_collection(place, content, put->expiry_ms);
        expiring_value_end(place); /* A payload may have the form without such a field. */
        /* The entry has the table now. */
        content->kind = ENTRY_KINDS;
    }
    entry_set_access(table_cell_element(*place->cell),
                     put->access == VALUE_ACCESS_NEW
                         ? store_access_new(place->store)
                         : rebase_import(place->store, (uint32_t)put->access));
    place->change_count = place->store->change_count;
    value_content_free(place->store, content);
}
