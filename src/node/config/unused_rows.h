/* Short forms for the rows of options that have no field. Only the tables of such rows include
 * it. */
#ifndef TARN_CONFIG_UNUSED_ROWS_H
#define TARN_CONFIG_UNUSED_ROWS_H

#include "base/option.h"

#define ROW(row_name, row_alias, row_flags, row_default, row_help)                                 \
    .name = (row_name), .alias = (row_alias), .flags = (row_flags), .offset = OPTION_NO_FIELD,     \
    .default_text = (row_default), .help = (row_help)
#define BOOL(name, alias, flags, normal, help)                                                     \
    { ROW(name, alias, flags, normal, help), .type = OPTION_BOOL }
#define INTEGER(name, alias, flags, normal, least, most, help)                                     \
    { ROW(name, alias, flags, normal, help), .type = OPTION_INTEGER, .min = (least), .max = (most) }
#define MEMORY(name, alias, flags, normal, least, most, help)                                      \
    { ROW(name, alias, flags, normal, help), .type = OPTION_MEMORY, .min = (least), .max = (most) }
#define ENUM(name, alias, flags, normal, known, help)                                              \
    { ROW(name, alias, flags, normal, help), .type = OPTION_ENUM, .words = (known) }
#define STRING(name, alias, flags, normal, settler, help)                                          \
    { ROW(name, alias, flags, normal, help), .type = OPTION_STRING, .settle = (settler) }
#define LIST(name, alias, flags, normal, settler, help)                                            \
    { ROW(name, alias, flags, normal, help), .type = OPTION_LIST, .settle = (settler) }

#endif
