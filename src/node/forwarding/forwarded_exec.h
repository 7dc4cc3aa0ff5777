/* Forwarded EXEC: transactions and scripts of a client whose keys are on another node.
 *
 *  1. The front queues the commands of MULTI itself, since only EXEC shows which shard they need.
 *     Then MULTI, the queue and EXEC leave as one flight.
 *  2. WATCH runs at the owners, in the client's tunnels. If EXEC cannot take the same tunnels, it
 *     answers nil, as if a key had changed.
 *  3. Queued commands about the client's own connection, such as CLIENT SETNAME, run at the front
 *     once the owner has answered. Their replies take their places among the owner's.
 *  4. The front keeps the text of each script that it has forwarded, and sends it to an owner that
 *     lacks it. So EVALSHA works on every shard, and after a failover.
 *  5. If INFO or LASTSAVE is queued, the front reads the save status of all primaries before EXEC
 *     (fanout_info.c), and corrects the replies of those commands.
 *
 * Thread: the connection's home.
 */
#ifndef TARN_FORWARDING_FORWARDED_EXEC_H
#define TARN_FORWARDING_FORWARDED_EXEC_H

#include "node/forwarding/inlet.h"

/* Whether keys are watched elsewhere than in this inlet. Then the transaction is marked as lost. */
bool forwarded_exec_has_lost_watch(const struct inlet *inlet);
/* Adds MULTI, the queue and EXEC to the flight. With attempt.needs_scripts, the text of each script
 * precedes its command. */
void forwarded_exec_add(struct inlet *inlet, const struct queued_command *exec);
/* Adds the text of the command's script, if the command is EVALSHA and this node has the text. */
void forwarded_exec_add_script(struct inlet *inlet, const struct queued_command *command);

/* Takes the owner's reply to a queued command. */
void forwarded_exec_take_queued(struct connection *connection, const struct reply *reply);
/* Takes the owner's reply to a session command: EXEC, WATCH, a script, or any other. True: the
 * client's output has the reply. False: EXEC is still to run its commands at the front. */
bool forwarded_exec_take_reply(struct inlet *inlet, const struct request *request,
                               const struct reply *reply);
/* The client watches the key, and perhaps others, in the inlet with this number. */
void forwarded_exec_note_watch(struct connection *connection, uint32_t inlet, struct span key);
/* Other nodes have run the queue, but for commands that the front is still to run. Returns the
 * place for the replies that are there, in their order. The caller must then pass each queued
 * command to forwarded_exec_requeue(). */
struct reply *forwarded_exec_begin_answers(struct connection *connection);
/* Adds a queued command to the needs of the run at the front. A command whose reply is already
 * there loses its arguments, and becomes ECHO, which needs no store. */
void forwarded_exec_requeue(const struct connection *connection, struct queued_command *queued,
                            bool is_answered);
/* The owner has not run EXEC. */
void forwarded_exec_refused(struct connection *connection, enum flight_refusal refusal);

#endif
