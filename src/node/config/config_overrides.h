/* Options that the cluster overrides. SIGHUP does not change such an option, and CONFIG REWRITE
 * leaves its lines as they are.
 *
 * Thread: as for node/config/config.h.
 */
#ifndef TARN_CONFIG_CONFIG_OVERRIDES_H
#define TARN_CONFIG_CONFIG_OVERRIDES_H

#include "node/config/config.h"

/* Returns the row of the option with this name or alias, or NULL. */
const struct option *config_row(const struct config *config, struct span name);
/* Returns the flags of the option with this name or alias, or 0. Any thread. */
unsigned config_option_flags(struct span name);
/* Returns the row at INDEX, or NULL after the last one. */
const struct option *config_row_at(const struct config *config, size_t index);
/* Returns the value that the file, the command line or the default gives the option. It is valid
 * until the next reload or rewrite. */
struct span config_own_value(const struct config *config, const struct option *row);
/* Records whether the option has an override. Does not change its value. */
void config_mark_overridden(struct config *config, const struct option *row, bool is_overridden);
/* As config_set(), for values that result from a new or removed override. Pending edits of these
 * options stay pending. */
bool config_set_by_override(struct config *config, const struct span *pairs, size_t count,
                            struct buffer *error);
/* At startup: gives an OPTION_RETENTION its previous value, if the file or the command line lowers
 * it without a unit, and no override hides that. Returns whether it has done so. */
[[nodiscard]] bool config_keep_for_lack_of_unit(struct config *config, const char *name,
                                                int64_t previous);
/* Appends the complete value that results from setting the valid TEXT, which may name only a part
 * of it. The other parts come from BASE, or from the current value if BASE is NULL. */
void config_complete_value(const struct config *config, const struct option *row,
                           const struct span *base, struct span text, struct buffer *value);

#endif
