/* Watch: a thread that makes scripts look up which run for longer than a moment.
 *
 * SCRIPT KILL and busy-reply-threshold need a running script to look at the clients now and then.
 * Lua can call back after a number of instructions, but its loops are a tenth slower while it
 * counts them. So a run begins without that, and this thread switches it on for runs that take
 * long.
 *
 * Only for a node with one worker: with several, others may wait for a script after much less time.
 */
#ifndef TARN_SCRIPTS_WATCH_H
#define TARN_SCRIPTS_WATCH_H

#include "base/interpreter/interpreter.h"

struct watch;

/* Starts the thread. NULL: there is none, and the interpreter counts always. */
struct watch *watch_new(struct interpreter *interpreter);
/* Before the interpreter is freed. NULL is allowed. */
void watch_free(struct watch *watch);

#endif
