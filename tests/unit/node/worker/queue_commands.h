/* Commands that wait, for tests: a string is a queue of words, each ended by a comma. APPEND adds
 * some.
 *
 *   TAKE key [key ...] seconds      the first word, from the first key that has one   (BLPOP)
 *   PASS source target seconds      takes a word and appends it to the target         (BLMOVE)
 *   FOLLOW key milliseconds         the words that came since it was called; an error (XREADGROUP)
 *                                   when the key goes
 *   AGAIN key runs                  the number, when it has run so often         (XREADGROUP CLAIM)
 */
#ifndef TARN_TESTS_UNIT_WORKER_QUEUE_COMMANDS_H
#define TARN_TESTS_UNIT_WORKER_QUEUE_COMMANDS_H

#include "core/commands/command.h"

extern const struct command queue_commands[];

#endif
