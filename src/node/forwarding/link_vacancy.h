/* Link vacancy: carries out core/forwarding/vacancy.h on the node that makes the promises.
 *
 * The output of subscribers waits while any link of any worker is bound. A link increments
 * node_counters.vacancy_promises before it reads client_topics, and a subscriber does the reverse.
 * So at least one of the two sees the other.
 *
 * Thread: the link's worker.
 */
#ifndef TARN_FORWARDING_LINK_VACANCY_H
#define TARN_FORWARDING_LINK_VACANCY_H

/* A node promises nothing for this long after its last subscriber has left. Short-lived
 * subscriptions would otherwise each wait for a round trip. */
#define LINK_VACANCY_DELAY_MS 1000

struct forward_link;

/* Makes, revokes or ends the link's promise. Call it before writing the link, and after its end. */
void link_vacancy_step(struct forward_link *link);

#endif
