/* RDB batches: turns an RDB file into pipelines of RESTORE commands, for `tarn-cluster restore`.
 *
 * The standard input assigns the slots to groups: one line for each slot, with a number below
 * SLOTS. The standard output is a series of records. Each is one line, and BYTES bytes behind it:
 *
 *   keys DATABASE GROUP COUNT BYTES   COUNT commands in RESP, for keys of that database and group
 *   functions 0 0 COUNT BYTES         the payload for FUNCTION RESTORE, with COUNT libraries
 *
 * Keys that have expired and empty collections are left out, as by a server that loads the file.
 * Memory: one batch for each group, and the largest value.
 */
#ifndef TARN_TOOLS_RDB_BATCHES_H
#define TARN_TOOLS_RDB_BATCHES_H

/* Runs `tarn-snapshot batches FILE [--replace | --count]`. With --count it only checks the file,
 * and prints the number of its keys. Returns the exit code. */
int rdb_batches_run(int argc, char **argv);

#endif
