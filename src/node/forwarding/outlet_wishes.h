/* Outlet wishes: the owner's side of tracking, events and MONITOR for a client of another node
 * (standing.h). Each function takes one word of the front (tunnel_words.h), and returns false if
 * the word makes no sense.
 *
 * The owner checks each wish against its own user of the client's name. If it lacks that user or
 * the right, it tells the front, which asks again later.
 *
 * Thread: the connection's home. outlet_take_stand() needs a stop of all workers.
 */
#ifndef TARN_FORWARDING_OUTLET_WISHES_H
#define TARN_FORWARDING_OUTLET_WISHES_H

#include "node/forwarding/outlet.h"

bool outlet_take_stand(const struct word *word);
bool outlet_take_listen(const struct word *word);
bool outlet_take_unlisten(const struct word *word);
bool outlet_take_confirm(const struct word *word);

#endif
