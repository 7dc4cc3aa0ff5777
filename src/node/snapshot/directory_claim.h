/* A server's claim on a set of file names in `dir`, which it may share with other servers and with
 * a project. claim_step.h decides; this module reads the directory and holds the locks.
 *
 *   directory_claim_init() -> choose -> record or cancel -> renew ... -> directory_claim_free()
 *
 * The directory itself is locked from the choice until it is recorded or canceled, so servers that
 * start together choose one after the other. A server without a WAL or a cluster records nothing,
 * and leaves the usual names to a server that needs them. It chooses again when it turns the WAL
 * on.
 *
 * Temporary files always have a prefix that depends on dbfilename alone, so they need no claim.
 *
 * Thread: the main thread during startup, then the saving thread. The functions block.
 */
#ifndef TARN_SAVING_DIRECTORY_CLAIM_H
#define TARN_SAVING_DIRECTORY_CLAIM_H

#include "base/io/owner_file.h"
#include "node/config/options.h"

struct directory_claim {
    struct owner self;
    bool is_owner; /* of the names in the server's home directory */
    bool is_written;
    int owner_fd;     /* of the locked owner file, or -1 */
    int directory_fd; /* of the locked directory, or -1 */
    /* The results of the latest choice. */
    bool needs_record;
    bool had_owner;            /* the names were recorded before, so this version has used them */
    bool is_by_port;           /* only the port says that the data is this server's */
    bool has_member;           /* the names have the state of a cluster node */
    struct disk_name neighbor; /* an owner file or RDB file that suggests another server, or "" */
};

struct claim_request {
    const char *snapshot; /* the name of the server's snapshot */
    bool needs_wal;
    bool needs_cluster;
    bool is_startup; /* the server will load the data, so it may take files of its former name */
};

void directory_claim_init(struct directory_claim *claim, const struct options *options);
void directory_claim_free(struct directory_claim *claim);

/* Sets the prefix of HOME, and warns of the files that the server leaves alone. Changes no file.
 * Returns 0, or an exit code with the reason in the report. */
int directory_claim_choose(struct directory_claim *claim, struct disk *home,
                           const struct claim_request *request, struct buffer *report);
/* Writes and locks the owner file if the server needs one, and releases an earlier one. A failure
 * is logged, and retried by directory_claim_renew(). */
void directory_claim_record(struct directory_claim *claim, const struct disk *home);
/* Drops the choice. An earlier claim stays. */
void directory_claim_cancel(struct directory_claim *claim);
/* Writes the owner file again if it is missing. */
void directory_claim_renew(struct directory_claim *claim, const struct disk *home);

/* Whether the server may remove old files with the names of HOME. Without a claim, it may do so
 * until another server takes these names. */
bool directory_claim_may_clean(const struct directory_claim *claim, const struct disk *home);

/* Whether a server with these options has a WAL in HOME, or is about to begin it again. Takes no
 * lock, and logs nothing. */
bool directory_claim_finds_wal(const struct options *options, const struct disk *home);
/* Whether the running server with these options has locked the names of HOME. Any thread. */
bool directory_claim_is_held(const struct options *options, const struct disk *home);
/* Writes the prefix of the temporary files of a server. It is empty for the default dbfilename. */
void directory_claim_temporary_prefix(const char *dbfilename, char prefix[DISK_PREFIX_BYTES]);

#endif
