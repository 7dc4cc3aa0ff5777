/* Promise text: the records of transactions over shards (promise.h), as tools show them.
 *
 * No state, any thread. The bytes may be damaged.
 */
#ifndef TARN_TRANSACTIONS_PROMISE_TEXT_H
#define TARN_TRANSACTIONS_PROMISE_TEXT_H

#include "core/transactions/promise.h"

/* Appends " kind=part transaction=ID" and the fields of the value, each behind a space. The value
 * may be NULL. Returns false, and appends nothing, if name or value have no form of promise.h. */
bool promise_record_format(struct span name, const struct span *value, struct buffer *text);

/* Appends a valid list of slots as ranges: "5,10-12". */
void promise_slots_format(struct span slots, struct buffer *text);

#endif
