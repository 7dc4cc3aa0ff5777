/* RDB batches: turns an RDB file into pipelines of commands, for `tarn-cluster restore`.
 *
 * The standard input assigns the slots to groups: one line for each slot, with a number below
 * SLOTS. The standard output is a series of records. Each is one line, and BYTES bytes behind it:
 *
 *   keys DATABASE GROUP COUNT KEYS BYTES   COUNT commands in RESP, which make KEYS keys of GROUP
 *   functions 0 0 COUNT 0 BYTES            the payload for FUNCTION RESTORE, with COUNT libraries
 *   index DATABASE 0 NAME 0 BYTES          a search index: NAME bytes of its name, then its source
 *
 * A key becomes a RESTORE. With --set, small strings become SET, MSET or MSETNX, which cost less.
 * Keys that have expired and empty collections are left out, as by a server that loads the file.
 * With --skip-unsupported, data that Tarn lacks is left out too; --count and --check list it on the
 * standard error.
 * A final `--now MS` gives the target's Unix time for that decision, in place of this machine's.
 * Memory: one batch for each group and database, up to a limit, and the largest value.
 */
#ifndef TARN_TOOLS_RDB_BATCHES_H
#define TARN_TOOLS_RDB_BATCHES_H

/* Runs `tarn-snapshot batches FILE [--replace] [--set] [--count | --check]`. With --count the tool
 * only checks the file's structure, and prints the number of its keys. With --check it also decodes
 * each value, and then prints the results of rdb_check.h. Returns the exit code. */
int rdb_batches_run(int argc, char **argv);

#endif
