/* Script reach: what scripts may use if a client sees one server, and several shards own slots.
 * Whether two slots share a shard is chance, and changes with each migration. So the rules go by
 * slots, and a script that would fail for some keys fails for all of them.
 *
 *  1. A script uses only one slot: that of its declared keys, or SLOT_ANCHOR if it has none or runs
 *     in an unsharded database. node/worker/admission/slot_admission.c checks each call.
 *  2. A script does not begin if its declared keys break rule 1. Neither does a script that writes,
 *     or a transaction with a script, if the source and the arguments show that a call breaks it.
 *  3. A transaction over several slots does not begin unless all its scripts are known to keep
 *     rule 1. Otherwise it could commit around a refused script.
 *
 * With cluster-allow-cross-slot, only rule 3 applies, and only to cross-shard transactions.
 *
 * Pure functions.
 */
#ifndef TARN_EXECUTE_SCRIPT_REACH_H
#define TARN_EXECUTE_SCRIPT_REACH_H

#include "core/execute/script_traits.h"

#define SCRIPT_DECLARES_SLOTS                                                                      \
    "CROSSSLOT The keys of the script belong to different hash slots. Give them a common hash "    \
    "tag, or use an unsharded database"
/* The next two errors end with a period, because " script: NAME" may follow. */
#define SCRIPT_SPANS_SHARDS                                                                        \
    "CROSSSLOT A script cannot access the keys of all shards. Run it in an unsharded database."
#define SCRIPT_LEAVES_SLOT                                                                         \
    "CROSSSLOT The script uses a key outside its hash slot. Pass its keys in KEYS and give them "  \
    "a common hash tag, or use an unsharded database."

/* The rules that apply to a request. */
struct script_rules {
    bool keeps_one_slot;   /* rules 1 and 2 */
    bool needs_prediction; /* rule 3 */
};

/* One script of a request that has not begun. */
struct script_trial {
    struct script_rules rules;
    struct script_traits traits; /* empty if the script is not at hand */
    struct script_arguments arguments;
    bool is_sharded;    /* its database */
    bool leaves_writes; /* writes of the request could remain if the script failed */
    bool uses_any_slot; /* by its traits alone, without the templates */
};

/* Returns the error if the request breaks rule 2 or 3 because of this script, or nullptr. */
[[nodiscard]] const char *script_reach_refusal(const struct script_trial *trial);

#endif
