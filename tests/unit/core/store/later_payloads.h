/* What later servers answered to DUMP, without the footer, and the payload that Tarn makes of
 * it. */
#ifndef TARN_TESTS_UNIT_STORE_LATER_PAYLOADS_H
#define TARN_TESTS_UNIT_STORE_LATER_PAYLOADS_H

#include "core/store/payload/value_codec.h"

#define ID_1 "\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x01"
#define ID_2 "\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x01"
#define ID_3 "\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x01"
#define READ_MS "\x9a\x84\xd4\xa1\xa2\x01\0\0"
#define NO_MS "\0\0\0\0\0\0\0\0"
#define NEVER "\xff\xff\xff\xff\xff\xff\xff\xff"

/* 1-1 f v, 2-1 f w, 3-1 f x; then one group: g, which has read up to 2-1 or 3-1. */
#define RUN                                                                                        \
    "\x01\x10" ID_1 "\x33\x33\x00\x00\x00\x14\x00\x03\x01\x00\x01\x01\x01\x81\x66\x02\x00\x01\x02" \
    "\x01\x00\x01\x00\x01\x81v\x02\x04\x01\x02\x01\x01\x01\x00\x01\x81w\x02\x04\x01\x02\x01\x02"   \
    "\x01\x00\x01\x81x\x02\x04\x01\xff\x03\x03\x01\x01\x01\x00\x00\x03\x01\x01g"

/* The ids that the group has pending: 1-1 was released by XNACK. */
#define RELEASED_1 ID_1 NO_MS "\x01"
#define READ_2 ID_2 READ_MS "\x01"
#define READ_3 ID_3 READ_MS "\x01"
#define OWNER_OF_2 "\x01\x63" READ_MS READ_MS "\x01" ID_2

/* Duration and most ids of XADD IDMP, which are 100 at first; no producer, no id, no duplicate. */
#define IDMP_UNUSED "@d@d\0\0\0"

/* Its third entry came with XADD IDMP: producer p, id i. */
#define RUN_8_6                                                                                    \
    "\x01\x10" ID_1 "<<\x00\x00\x00\x14\x00\x03\x01\x00\x01\x01\x01\x81\x66\x02\x00\x01\x02\x01"   \
    "\x00\x01\x00\x01\x81v\x02\x04\x01\x02\x01\x01\x01\x00\x01\x81w\x02\x04\x01\x02\x01\xf4\x93"   \
    "\x84\xd4\xa1\xa2\x01\x00\x00\x09\xdf\xff\x02\x81x\x02\x04\x01\xff\x03\x81\x00\x00\x01\xa2"    \
    "\xa1\xd4\x84\x94\x00\x01\x01\x00\x00\x03\x01\x01g\x01\x01\x01\x01" ID_1 READ_MS               \
    "\x01\x01\x01\x63" READ_MS READ_MS "\x01" ID_1

static const struct later_payload {
    const char *writer;
    unsigned version;
    struct span payload;
    struct span translation; /* NULL: the payload stays as it is */
    struct span for_valkey;  /* of a stream that stays */
} later_payloads[] = {
    {"Redis 8.6.2: a stream with the data of XADD IDMP",
     13,
     SPAN_LITERAL("\x1a" RUN_8_6 "@d@d\x01\x01p\x01\x01i\x81\x00\x00\x01\xa2\xa1\xd4\x84\x94\x00"
                  "\x01\x00"),
     {NULL, 0},
     SPAN_LITERAL("\x15" RUN_8_6)},
    {"Redis 8.8.0: each pending id has a consumer",
     14,
     SPAN_LITERAL("\x1b" RUN "\x02\x01\x02\x01" READ_2 "\x01" OWNER_OF_2 "\0" IDMP_UNUSED),
     SPAN_LITERAL("\x15" RUN "\x02\x01\x02\x01" READ_2 "\x01" OWNER_OF_2),
     {NULL, 0}},
    {"Redis 8.8.0: after XNACK",
     14,
     SPAN_LITERAL("\x1b" RUN "\x02\x01\x02\x02" RELEASED_1 READ_2 "\x01" OWNER_OF_2
                  "\x01" ID_1 IDMP_UNUSED),
     {NULL, 0},
     SPAN_LITERAL("\x15" RUN "\x02\x01\x02\x02" RELEASED_1 READ_2 "\x02" OWNER_OF_2 "\0" NO_MS NEVER
                  "\x01" ID_1)},
    {"Redis 8.8.0: after XNACK, and a consumer without a name has read",
     14,
     SPAN_LITERAL("\x1b" RUN "\x03\x01\x03\x03" RELEASED_1 READ_2 READ_3 "\x02\0" READ_MS READ_MS
                  "\x01" ID_3 OWNER_OF_2 "\x01" ID_1 IDMP_UNUSED),
     {NULL, 0},
     SPAN_LITERAL("\x15" RUN "\x03\x01\x03\x03" RELEASED_1 READ_2 READ_3 "\x02\0" READ_MS READ_MS
                  "\x02" ID_3 ID_1 OWNER_OF_2)},
    {"Valkey 9.0.3 and 9.1.0: a hash whose field a expires",
     80,
     SPAN_LITERAL("\x16\x02\x01\x61\xc0\x01\xe8{\x8a\xa4t\x02\0\0\x01\x62\xc0\x02" NEVER),
     SPAN_LITERAL("\x18\x01\0\0\0\0\0\0\0\x02\x81\0\0\x02t\xa4\x8a{\xe8\x01\x61\xc0\x01\0\x01\x62"
                  "\xc0\x02"),
     {NULL, 0}},
};

#endif
