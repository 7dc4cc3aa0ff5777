#include "core/snapshot/rdb_module.h"

static enum rdb_status read_zeros(struct span *left, size_t count, bool *is_zero) {
    static const char zeros[sizeof(double)] = {0};
    if (left->length < count) {
        return RDB_INCOMPLETE;
    }
    *is_zero = memcmp(left->bytes, zeros, count) == 0;
    *left = span_of(left->bytes + count, left->length - count);
    return RDB_DONE;
}

/* Reads what follows OPCODE. Of a string only the first byte is needed: an empty one is a zero. */
static enum rdb_status read_item(struct span *left, uint64_t opcode, bool *is_zero) {
    uint64_t number = 0;
    enum rdb_status status = RDB_DAMAGED;
    if (opcode == RDB_ITEM_SIGNED || opcode == RDB_ITEM_UNSIGNED) {
        status = rdb_number_read(left, &number);
        *is_zero = number == 0;
    } else if (opcode == RDB_ITEM_FLOAT || opcode == RDB_ITEM_DOUBLE) {
        status =
            read_zeros(left, opcode == RDB_ITEM_FLOAT ? sizeof(float) : sizeof(double), is_zero);
    } else if (opcode == RDB_ITEM_STRING) {
        status = read_zeros(left, 1, is_zero);
    }
    return status;
}

enum rdb_status rdb_module_head_read(struct span *left) {
    uint64_t numbers[3];
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        enum rdb_status status = rdb_number_read(left, &numbers[i]);
        if (status != RDB_DONE) {
            return status;
        }
    }
    return numbers[1] == RDB_ITEM_UNSIGNED ? RDB_DONE : RDB_DAMAGED;
}

enum rdb_status rdb_module_record_read(struct span *left, bool *is_empty) {
    enum rdb_status status = rdb_module_head_read(left);
    *is_empty = true;
    for (size_t count = 0; status == RDB_DONE && *is_empty; count++) {
        uint64_t opcode = RDB_ITEM_END;
        status = rdb_number_read(left, &opcode);
        if (status != RDB_DONE || opcode == RDB_ITEM_END) {
            break;
        }
        status = read_item(left, opcode, is_empty);
        *is_empty = *is_empty && count < RDB_MODULE_EMPTY_ITEMS_MAX;
    }
    return status;
}

enum rdb_status rdb_module_item_read(struct span *left, struct rdb_scratch *scratch,
                                     struct rdb_module_item *item) {
    uint64_t opcode = RDB_ITEM_END;
    const enum rdb_status status = rdb_number_read(left, &opcode);
    if (status != RDB_DONE || opcode > RDB_ITEM_STRING) {
        return status == RDB_DONE ? RDB_DAMAGED : status;
    }
    *item = (struct rdb_module_item){.kind = (enum rdb_item_kind)opcode};
    bool is_zero;
    switch (item->kind) {
    case RDB_ITEM_END:
        return RDB_DONE;
    case RDB_ITEM_SIGNED:
    case RDB_ITEM_UNSIGNED:
        return rdb_number_read(left, &item->number);
    case RDB_ITEM_STRING:
        return rdb_text_read(left, scratch, &item->text);
    default:
        return read_item(left, opcode, &is_zero);
    }
}
