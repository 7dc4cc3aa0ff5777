#include "core/commands/families.h"

const struct command *const data_command_families[] = {DATA_COMMAND_FAMILIES};
const size_t data_command_families_count =
    sizeof(data_command_families) / sizeof(data_command_families[0]);
