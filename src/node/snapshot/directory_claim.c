#include "node/snapshot/directory_claim.h"

#include "base/hash/hash.h"
#include "base/io/disk_guard.h"
#include "base/logger.h"
#include "base/memory.h"
#include "core/cluster/member/formats/member_file.h"
#include "core/oplog/segments.h"
#include "core/undo/bases.h"
#include "node/config/data_folder.h"
#include "node/snapshot/claim_step.h"
#include "node/snapshot/log_folder.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sysexits.h>
#include <unistd.h>

#define DEFAULT_DBFILENAME "dump.rdb"
/* Another program may hold the directory's lock indefinitely, so the wait is limited. */
#define LOCK_TRIES 500
#define LOCK_RETRY_US 10000

/* ---- names ---- */

/* Writes "dbfilename-". The end of a long name is replaced with a hash of the name. */
static void derive_prefix(const char *dbfilename, char prefix[DISK_PREFIX_BYTES]) {
    if ((size_t)snprintf(prefix, DISK_PREFIX_BYTES, "%s-", dbfilename) >= DISK_PREFIX_BYTES) {
        const size_t end_bytes = sizeof(".01234567-");
        snprintf(prefix + DISK_PREFIX_BYTES - end_bytes, end_bytes, ".%08x-",
                 (uint32_t)hash_bytes(span_of_string(dbfilename), 0));
    }
}

void directory_claim_temporary_prefix(const char *dbfilename, char prefix[DISK_PREFIX_BYTES]) {
    prefix[0] = '\0';
    if (strcmp(dbfilename, DEFAULT_DBFILENAME) != 0) {
        derive_prefix(dbfilename, prefix);
    }
}

/* Returns what identifies a server with these options. */
static struct owner owner_of(const struct options *options) {
    struct owner owner;
    const long long port = options_main_port(options);
    if (port != 0) {
        snprintf(owner.address, sizeof(owner.address), "%lld", port);
    } else {
        snprintf(owner.address, sizeof(owner.address), "%s", options->server.unixsocket);
    }
    snprintf(owner.dbfilename, sizeof(owner.dbfilename), "%s", options->server.dbfilename);
    /* The owner file has one value on each line. */
    owner.address[strcspn(owner.address, "\n")] = '\0';
    owner.dbfilename[strcspn(owner.dbfilename, "\n")] = '\0';
    return owner;
}

static bool ends_with(const char *name, const char *suffix) {
    return strlen(name) >= strlen(suffix) &&
           strcmp(name + strlen(name) - strlen(suffix), suffix) == 0;
}

/* ---- the survey of the directory ---- */

struct candidate {
    struct disk home; /* borrows the directory, and has the prefix of the set */
    struct owner_found found;
    bool has_wal;
};

struct survey {
    const struct directory_claim *claim;
    const struct claim_request *request;
    const struct disk *home;
    struct candidate *candidates;
    struct name_set *sets; /* one for each candidate */
    size_t count;
    struct disk_name other_rdb; /* an RDB file with another name, or "" */
};

/* Whether the WAL continues the server's snapshot. A replica's snapshot has the history of its
 * primary's WAL, so the node IDs are compared too. */
static bool continues_snapshot(const struct disk *home, const char *snapshot) {
    struct snapshot_header header;
    struct snapshot_end end;
    struct disk log;
    if (snapshot_reader_peek(home, snapshot, &header, &end) <= 0 ||
        disk_open_inside(&log, home, disk_name(home, SAVING_LOG).text) != 0) {
        return false;
    }
    const struct past_files files = {
        .home = home, .snapshot = snapshot, .log = &log, .log_end = OPLOG_READ_ALL};
    struct segments segments = SEGMENTS_EMPTY;
    struct bases bases = {.count = 0};
    struct buffer ignored = BUFFER_EMPTY;
    bool continues = false;
    if (segments_read(&segments, &log) == 0 && segments.count > 0 &&
        segments.found[0].problem == NULL &&
        memcmp(segments.found[0].header.node_id, header.node_id, sizeof(header.node_id)) == 0) {
        (void)bases_list(&files, &bases, &ignored);
    }
    for (size_t i = 0; i < bases.count; i++) {
        continues |= bases.list[i].place == BASE_LAST;
    }
    buffer_free(&ignored);
    bases_free(&bases);
    segments_free(&segments);
    disk_close(&log);
    return continues;
}

/* Whether the set has the state of a cluster node. */
static bool has_member(const struct disk *home) {
    char path[2 * DISK_NAME_BYTES_MAX];
    snprintf(path, sizeof(path), "%s/" MEMBER_FILE_NAME, disk_name(home, CLUSTER_FOLDER).text);
    return faccessat(disk_directory_fd(home), path, F_OK, 0) == 0 || errno == EACCES;
}

/* Whether the set has what a WAL leaves behind when it is turned off or moved away. */
static bool has_leftovers(const struct disk *home) {
    return !disk_lacks(home, disk_name(home, SAVING_LOG_OLD).text) ||
           !disk_lacks(home, disk_name(home, BASES_FOLDER).text);
}

/* Whether two servers use the same snapshot file, as those named "queue" and "queue.rdb" do. */
static bool has_same_snapshot(const struct owner *one, const struct owner *other) {
    char names[2][DISK_NAME_BYTES_MAX];
    saving_file_name(one->dbfilename, names[0]);
    saving_file_name(other->dbfilename, names[1]);
    return strcmp(names[0], names[1]) == 0;
}

/* Collects the facts about one set of names. */
static struct name_set examine(const struct survey *survey, struct candidate *candidate) {
    const struct disk *home = &candidate->home;
    const struct claim_request *request = survey->request;
    const struct owner *self = &survey->claim->self;
    struct log_folder log;
    struct buffer ignored = BUFFER_EMPTY;
    const int code = log_folder_check(home, disk_name(home, SAVING_LOG).text, &log, &ignored);
    buffer_free(&ignored);
    candidate->found = owner_file_read(home);
    /* A directory that cannot be read, such as an unmounted disk, may have a WAL. */
    candidate->has_wal = log.segments > 0 || code == EX_IOERR;
    const struct owner *owner = &candidate->found.owner;
    struct name_set set = {
        .has_owner = candidate->found.status == OWNER_KNOWN,
        .is_locked = candidate->found.is_locked,
        .is_unrelated = code == EX_CANTCREAT || candidate->found.status == OWNER_UNRELATED,
    };
    set.has_data = candidate->has_wal || has_member(home) ||
                   (set.has_owner && !set.is_unrelated && has_leftovers(home));
    set.has_same_name = set.has_owner && has_same_snapshot(owner, self);
    if (request->is_startup && set.has_owner && !set.has_same_name && !set.is_locked) {
        set.continues_snapshot = candidate->has_wal && continues_snapshot(home, request->snapshot);
        /* Containers that share a volume have the same port, so weak evidence overrules it. */
        set.has_same_address = strcmp(owner->address, self->address) == 0 &&
                               (request->needs_wal || request->needs_cluster) &&
                               (!candidate->has_wal || (disk_lacks(home, request->snapshot) &&
                                                        disk_lacks(home, self->dbfilename)));
    }
    return set;
}

static void add_set(struct survey *survey, struct span prefix) {
    const size_t index = survey->count++;
    survey->candidates =
        memory_realloc(survey->candidates, survey->count * sizeof(*survey->candidates));
    survey->sets = memory_realloc(survey->sets, survey->count * sizeof(*survey->sets));
    struct candidate *candidate = &survey->candidates[index];
    candidate->home = *survey->home;
    snprintf(candidate->home.prefix, DISK_PREFIX_BYTES, "%.*s", (int)prefix.length, prefix.bytes);
    survey->sets[index] = examine(survey, candidate);
}

/* Notes the owner files and RDB files of other servers. */
static void note_file(void *context, const char *name) {
    struct survey *survey = context;
    if (ends_with(name, "-" OWNER_FILE_NAME)) {
        const struct span prefix = span_of(name, strlen(name) - strlen(OWNER_FILE_NAME));
        const char *derived = survey->candidates[NAME_SET_DERIVED].home.prefix;
        if (prefix.length < DISK_PREFIX_BYTES && !span_equal(prefix, span_of_string(derived))) {
            add_set(survey, prefix);
        }
    } else if (ends_with(name, ".rdb") && strcmp(name, survey->claim->self.dbfilename) != 0 &&
               !span_starts_with(span_of_string(name), span_of_string(SAVING_TEMPORARY_PREFIX))) {
        snprintf(survey->other_rdb.text, sizeof(survey->other_rdb.text), "%s", name);
    }
}

/* Examines all sets of names in the directory. Returns 0 or a negative errno. */
static int survey_run(struct survey *survey) {
    char derived[DISK_PREFIX_BYTES];
    derive_prefix(survey->claim->self.dbfilename, derived);
    add_set(survey, span_of_string(""));
    add_set(survey, span_of_string(derived));
    return survey->home->list(survey->home->context, note_file, survey);
}

static void survey_free(struct survey *survey) {
    memory_free(survey->candidates);
    memory_free(survey->sets);
}

/* ---- messages ---- */

/* Appends the name of a directory that the set occupies, and its owner. */
static void describe(const struct candidate *candidate, const struct name_set *set,
                     struct buffer *text) {
    const struct disk *home = &candidate->home;
    const bool is_log = candidate->has_wal || !has_member(home);
    const char *usual = candidate->found.status == OWNER_UNRELATED ? OWNER_FILE_NAME
                        : is_log                                   ? SAVING_LOG
                                                                   : CLUSTER_FOLDER;
    buffer_format(text, "%s ", disk_name(home, usual).text);
    if (set->has_owner && (set->has_data || set->is_locked)) {
        buffer_format(text, "belongs to the %s server with dbfilename %s at %s",
                      set->is_locked ? "running" : "stopped", candidate->found.owner.dbfilename,
                      candidate->found.owner.address);
    } else {
        buffer_append_string(text, set->is_unrelated ? "belongs to another program"
                                                     : "belongs to another server");
    }
}

/* Names the sets that the server leaves alone, where the user may expect it to load them. */
static void warn_of_others(const struct survey *survey, struct claim_choice choice) {
    const struct disk *home = &survey->candidates[choice.set].home;
    for (size_t i = 0; i < survey->count; i++) {
        const struct name_set *set = &survey->sets[i];
        const bool is_taken = set->has_data || set->is_locked || set->is_unrelated;
        const bool is_expected =
            i < NAME_SETS_MIN || (choice.verdict == CLAIM_FREE && !set->is_locked);
        if (i == choice.set || !is_taken || !is_expected) {
            continue;
        }
        struct buffer text = BUFFER_EMPTY;
        describe(&survey->candidates[i], set, &text);
        log_warning(
            "The data directory is shared: %.*s, and is left alone. This server uses the "
            "name %s for %s.",
            (int)text.length, text.bytes,
            disk_name(home, survey->request->needs_cluster ? CLUSTER_FOLDER : SAVING_LOG).text,
            survey->request->needs_cluster ? "its cluster state" : "its WAL, if that is on");
        buffer_free(&text);
    }
}

/* Warns if the server takes data that may have belonged to another dbfilename. */
static void warn_of_takeover(const struct survey *survey, size_t index) {
    const struct candidate *candidate = &survey->candidates[index];
    const struct name_set *set = &survey->sets[index];
    const struct owner *self = &survey->claim->self;
    const struct disk_name name =
        disk_name(&candidate->home, candidate->has_wal ? SAVING_LOG : CLUSTER_FOLDER);
    if (set->has_data && set->has_owner &&
        strcmp(candidate->found.owner.dbfilename, self->dbfilename) != 0) {
        log_warning("Taking over %s from dbfilename %s, because %s. If that is another server, "
                    "stop this one before it accepts writes, and give it a dir of its own.",
                    name.text, candidate->found.owner.dbfilename,
                    set->has_same_name || set->continues_snapshot ? "the snapshot is the same"
                                                                  : "the port is the same");
    } else if (candidate->has_wal && !set->has_owner && index == NAME_SET_USUAL &&
               strcmp(self->dbfilename, DEFAULT_DBFILENAME) != 0) {
        log_warning("Taking %s for dbfilename %s, because no owner is recorded. This is expected "
                    "once after an upgrade. If it belongs to another server, stop this one before "
                    "it accepts writes.",
                    name.text, self->dbfilename);
    }
}

/* Explains why the server cannot use the directory. Returns the exit code. */
static int refuse(const struct survey *survey, struct claim_choice choice, struct buffer *report) {
    const bool is_in_use = choice.verdict == CLAIM_IN_USE;
    const size_t index = is_in_use ? choice.set : NAME_SET_DERIVED;
    buffer_append_string(report, is_in_use ? "the directory is in use by another server: " : "");
    describe(&survey->candidates[index], &survey->sets[index], report);
    buffer_append_string(report, ". Give each server its own dbfilename or dir");
    return is_in_use ? EX_UNAVAILABLE : EX_CANTCREAT;
}

/* ---- the claim ---- */

static void close_fd(int *fd) {
    if (*fd >= 0) {
        close(*fd);
        *fd = -1;
    }
}

void directory_claim_init(struct directory_claim *claim, const struct options *options) {
    *claim =
        (struct directory_claim){.self = owner_of(options), .owner_fd = -1, .directory_fd = -1};
}

void directory_claim_free(struct directory_claim *claim) {
    close_fd(&claim->directory_fd);
    close_fd(&claim->owner_fd);
}

/* Waits for other servers that are choosing their names. Without locks, returns at once. */
static void lock_directory(struct directory_claim *claim, const struct disk *home) {
    ASSERT(claim->directory_fd < 0);
    claim->directory_fd = openat(disk_directory_fd(home), ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    for (int i = 0; i < LOCK_TRIES && flock(claim->directory_fd, LOCK_EX | LOCK_NB) != 0 &&
                    errno == EWOULDBLOCK;
         i++) {
        usleep(LOCK_RETRY_US);
    }
}

/* Applies a successful choice to the claim and to HOME. */
static void accept_choice(struct directory_claim *claim, const struct survey *survey,
                          struct claim_choice choice, struct disk *home) {
    const struct claim_request *request = survey->request;
    const struct candidate *chosen = &survey->candidates[choice.set];
    claim->had_owner = choice.verdict == CLAIM_OWN && survey->sets[choice.set].has_owner;
    claim->needs_record =
        request->needs_wal || request->needs_cluster || claim->had_owner || chosen->has_wal;
    const struct name_set *set = &survey->sets[choice.set];
    claim->is_by_port = claim->had_owner && !set->has_same_name && !set->continues_snapshot;
    claim->has_member = has_member(&chosen->home);
    claim->neighbor = survey->other_rdb;
    for (size_t i = 0; i < survey->count; i++) {
        if (i != choice.set && survey->sets[i].has_owner) {
            claim->neighbor = disk_name(&survey->candidates[i].home, OWNER_FILE_NAME);
        }
    }
    memcpy(home->prefix, chosen->home.prefix, sizeof(home->prefix));
    if (!claim->needs_record && claim->neighbor.text[0] != '\0' && home->prefix[0] == '\0') {
        /* Neighbors without a claim must not share their status files and markers. */
        directory_claim_temporary_prefix(claim->self.dbfilename, home->prefix);
    }
}

int directory_claim_choose(struct directory_claim *claim, struct disk *home,
                           const struct claim_request *request, struct buffer *report) {
    struct survey survey = {.claim = claim, .request = request, .home = home};
    lock_directory(claim, home);
    const int error = survey_run(&survey);
    const struct claim_choice choice = claim_choose(survey.sets, survey.count);
    int code = 0;
    if (error != 0) {
        buffer_format(report, "cannot read the directory: %s", strerror(-error));
        code = EX_IOERR;
    } else if (choice.verdict == CLAIM_IN_USE || choice.verdict == CLAIM_NONE) {
        code = refuse(&survey, choice, report);
        memcpy(home->prefix, survey.candidates[choice.set].home.prefix, sizeof(home->prefix));
    } else {
        warn_of_others(&survey, choice);
        warn_of_takeover(&survey, choice.set);
        accept_choice(claim, &survey, choice, home);
    }
    if (code != 0) {
        directory_claim_cancel(claim);
    }
    survey_free(&survey);
    return code;
}

/* Whether the set has a WAL directory that a server has locked before. A replica's directory has no
 * segments before its first sync, and at the start of a full sync. */
static bool has_wal_lock(const struct disk *home) {
    char path[2 * DISK_NAME_BYTES_MAX];
    snprintf(path, sizeof(path), "%s/" DISK_LOCK_NAME, disk_name(home, SAVING_LOG).text);
    return faccessat(disk_directory_fd(home), path, F_OK, 0) == 0;
}

bool directory_claim_finds_wal(const struct options *options, const struct disk *home) {
    char snapshot[DISK_NAME_BYTES_MAX];
    saving_file_name(options->server.dbfilename, snapshot);
    const struct claim_request request = {
        .snapshot = snapshot, .needs_wal = true, .is_startup = true};
    struct directory_claim claim;
    directory_claim_init(&claim, options);
    struct survey survey = {.claim = &claim, .request = &request, .home = home};
    (void)survey_run(&survey); /* directory_claim_choose() reports the error. */
    const struct claim_choice choice = claim_choose(survey.sets, survey.count);
    const struct candidate *chosen = &survey.candidates[choice.set];
    const bool is_found = (choice.verdict == CLAIM_OWN || choice.verdict == CLAIM_IN_USE) &&
                          (chosen->has_wal || has_wal_lock(&chosen->home));
    survey_free(&survey);
    directory_claim_free(&claim);
    return is_found;
}

void directory_claim_cancel(struct directory_claim *claim) {
    close_fd(&claim->directory_fd);
    claim->needs_record = false;
}

/* Locks and writes the owner file, as far as that is still to do. Returns 0 or a negative errno. */
static int write_owner(struct directory_claim *claim, const struct disk *home) {
    if (claim->owner_fd < 0) {
        claim->owner_fd =
            owner_file_read(home).status == OWNER_UNRELATED ? -EEXIST : owner_file_lock(home);
    }
    const int error = claim->owner_fd < 0 ? claim->owner_fd
                                          : owner_file_write(home, claim->owner_fd, &claim->self);
    claim->is_written = error == 0;
    return error;
}

void directory_claim_record(struct directory_claim *claim, const struct disk *home) {
    if (claim->needs_record) {
        close_fd(&claim->owner_fd);
        claim->is_owner = true;
        const int error = write_owner(claim, home);
        if (error != 0) {
            log_warning("Cannot write %s, which keeps other servers in this directory away from "
                        "this server's files: %s. Retrying in the background.",
                        disk_name(home, OWNER_FILE_NAME).text, strerror(-error));
        }
    }
    directory_claim_cancel(claim);
}

void directory_claim_renew(struct directory_claim *claim, const struct disk *home) {
    if (claim->is_owner && disk_lacks(home, disk_name(home, OWNER_FILE_NAME).text)) {
        close_fd(&claim->owner_fd);
        claim->is_written = false;
    }
    if (claim->is_owner && !claim->is_written) {
        (void)write_owner(claim, home);
    }
}

bool directory_claim_may_clean(const struct directory_claim *claim, const struct disk *home) {
    return claim->is_owner || disk_lacks(home, disk_name(home, OWNER_FILE_NAME).text);
}

bool directory_claim_is_held(const struct options *options, const struct disk *home) {
    const struct owner_found found = owner_file_read(home);
    return found.status == OWNER_KNOWN && found.is_locked &&
           strcmp(found.owner.address, owner_of(options).address) == 0;
}
