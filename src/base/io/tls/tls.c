#include "base/io/tls/tls.h"

#include "base/io/clock.h"
#include "base/io/mutex_ranks.h"
#include "base/io/tls/tls_transport.h"
#include "base/logger.h"
#include "base/memory.h"
#include "base/units.h"

#include <dirent.h>
#include <fnmatch.h>
#include <sys/stat.h>

#define DAY_MS ((int64_t)SECONDS_PER_DAY * MS_PER_SECOND)
/* The clock of the authority may be so far ahead. */
#define CLOCK_SKEW_MS ((int64_t)60 * 1000)

struct tls {
    /* Held while files are read. It guards all fields, and is taken before `swapping`. */
    struct mutex loading;
    struct tls_options options; /* of the last tls_configure() that succeeded */
    struct buffer tried_stamps; /* of the files when they were last loaded, or refused */
    struct buffer seen_stamps;  /* of the files at the last check */
    int64_t checks;
    int64_t warned_ms; /* wall clock */
    int64_t retry_ms;  /* wall clock: when the refused files become valid; 0: they do not */

    /* `contexts` changes under both mutexes, so one of them is enough to read it. */
    struct mutex swapping;
    struct tls_contexts contexts;
    uint64_t loads; /* changes with `contexts` */
};

static const char *const option_of_use[TLS_CERTIFICATE_USES] = {
    [TLS_OF_SERVER] = "tls-cert-file",
    [TLS_OF_CLIENT] = "tls-client-cert-file",
    [TLS_OF_AUTHORITY] = "tls-ca-cert-file",
};

struct tls *tls_new(void) {
    struct tls *tls = memory_alloc_zeroed(sizeof(*tls));
    mutex_init(&tls->loading, MUTEX_TLS_LOADING);
    mutex_init(&tls->swapping, MUTEX_TLS_SWAPPING);
    option_table_init(&tls_option_table, &tls->options);
    return tls;
}

void tls_free(struct tls *tls) {
    tls_contexts_free(&tls->contexts);
    option_table_clear(&tls_option_table, &tls->options);
    buffer_free(&tls->tried_stamps);
    buffer_free(&tls->seen_stamps);
    mutex_destroy(&tls->swapping);
    mutex_destroy(&tls->loading);
    memory_free(tls);
}

/* ---- expiry ---- */

static bool is_valid(const struct tls_certificate *certificate, int64_t wall_ms) {
    return certificate->serial[0] != '\0' && certificate->expires_ms > wall_ms &&
           certificate->begins_ms <= wall_ms + CLOCK_SKEW_MS;
}

/* When a certificate that is not valid yet will count as valid. 0 for one that has expired. */
static int64_t valid_from_ms(const struct tls_certificate *certificate, int64_t wall_ms) {
    return certificate->expires_ms > wall_ms ? certificate->begins_ms - CLOCK_SKEW_MS : 0;
}

static void warn_of_expiry(struct tls *tls, int64_t wall_ms) {
    for (int use = 0; use < TLS_CERTIFICATE_USES; use++) {
        const struct tls_certificate *certificate = &tls->contexts.certificates[use];
        int64_t left_ms = certificate->expires_ms - wall_ms;
        if (certificate->serial[0] == '\0' || left_ms > TLS_WARNING_DAYS * DAY_MS) {
            continue;
        }
        if (left_ms <= 0) {
            log_warning("TLS: the certificate %s in %s has expired.", certificate->serial,
                        option_of_use[use]);
        } else {
            log_warning("TLS: the certificate %s in %s expires in %.1f days.", certificate->serial,
                        option_of_use[use], (double)left_ms / (double)DAY_MS);
        }
        tls->warned_ms = wall_ms;
    }
}

/* One try to load the files. */
struct attempt {
    const struct tls_options *options;
    int64_t wall_ms;
    struct buffer *error;
    int64_t retry_ms; /* set if a certificate is refused only because it is not valid yet */
};

/* Whether new contexts would replace a valid certificate of this server by one that has expired or
 * is not valid yet. Then the attempt's error says which. */
static bool spoils(const struct tls_contexts *old, const struct tls_contexts *fresh,
                   struct attempt *attempt) {
    const struct tls_options *options = attempt->options;
    struct buffer *error = attempt->error;
    const char *files[] = {
        [TLS_OF_SERVER] = options->server.cert_file, [TLS_OF_CLIENT] = options->client.cert_file};
    int64_t wall_ms = attempt->wall_ms;
    for (int use = TLS_OF_SERVER; use <= TLS_OF_CLIENT; use++) {
        if (files[use][0] != '\0' && is_valid(&old->certificates[use], wall_ms) &&
            !is_valid(&fresh->certificates[use], wall_ms)) {
            buffer_format(error, "%s ", option_of_use[use]);
            option_quote(span_of_string(files[use]), error);
            buffer_append_string(error, fresh->certificates[use].expires_ms > wall_ms
                                            ? ": certificate is not yet valid"
                                            : ": certificate has expired");
            attempt->retry_ms = valid_from_ms(&fresh->certificates[use], wall_ms);
            return true;
        }
    }
    return false;
}

/* ---- loading ---- */

static void stamp_file(const struct stat *status, struct buffer *stamps) {
    buffer_format(stamps, "%llu %lld %lld.%ld ", (unsigned long long)status->st_ino,
                  (long long)status->st_size, (long long)status->st_ctim.tv_sec,
                  status->st_ctim.tv_nsec);
}

/* Stamps the CRLs in tls-ca-cert-dir, which `openssl rehash` names HASH.r0, HASH.r1 and so on. The
 * folder's own stamp stays the same when a CRL is written over. */
static void stamp_revocation_lists(const char *path, struct buffer *stamps) {
    DIR *folder = opendir(path);
    if (folder == NULL) {
        return;
    }
    for (const struct dirent *entry; (entry = readdir(folder)) != NULL;) {
        struct stat status;
        if (fnmatch("*.r[0-9]*", entry->d_name, 0) == 0 &&
            /* NOLINTNEXTLINE(*.StdCLibraryFunctions): dirfd() cannot fail for an open directory. */
            fstatat(dirfd(folder), entry->d_name, &status, 0) == 0) {
            stamp_file(&status, stamps);
        }
    }
    closedir(folder);
}

/* Writes a text that changes whenever one of the files is written, replaced or removed. */
static void stamp_files(struct tls_options *options, struct buffer *stamps) {
    buffer_clear(stamps);
    for (size_t i = 0; i < tls_option_table.count; i++) {
        const struct option *row = &tls_option_table.rows[i];
        struct stat status;
        if ((row->flags & OPTION_NAMES_FILE) != 0 &&
            stat(*(char **)option_place(row, options), &status) == 0) {
            buffer_format(stamps, "%zu ", i);
            stamp_file(&status, stamps);
        }
    }
    stamp_revocation_lists(options->ca_cert_dir, stamps);
}

/* Whether servers with these contexts can open the links that the options enable, in both
 * directions. If not, appends the reason. */
static bool can_link(const struct tls_contexts *one, const struct tls_contexts *other,
                     const struct tls_options *options, struct buffer *reason) {
    /* The bus checks everything that the client port does. */
    const enum tls_side side = options->cluster ? TLS_ACCEPTS_NODE : TLS_ACCEPTS_CLIENT;
    return tls_contexts_try(one, side, other, reason) &&
           (one == other || tls_contexts_try(other, side, one, reason));
}

/* Warns if a server with the new or the previous settings could not link with this one. The real
 * peers may have other settings, so this is no reason to refuse the files. */
static void warn_of_rejection(const struct tls_contexts *old, const struct tls_contexts *fresh,
                              const struct tls_options *options) {
    if (!options->cluster && !options->replication) {
        return;
    }
    struct buffer reason = BUFFER_EMPTY;
    const char *which = NULL;
    if (!can_link(fresh, fresh, options, &reason)) {
        which = "same";
    } else if (old->sides[TLS_CONNECTS] != NULL && !can_link(old, fresh, options, &reason) &&
               can_link(old, old, options, &reason)) {
        which = "previous";
    }
    if (which != NULL) {
        log_warning("TLS: this server cannot link with servers that have the %s certificates and "
                    "TLS options: %.*s. The next restart or failover may fail.",
                    which, (int)reason.length, reason.bytes);
    }
    buffer_free(&reason);
}

/* Loads new contexts and puts them in the place of the old ones. With the mutex `loading`. */
static bool replace_contexts(struct tls *tls, struct attempt *attempt) {
    ASSERT_HELD(&tls->loading);
    struct tls_contexts fresh;
    struct tls_contexts old = tls->contexts;
    if (!tls_contexts_load(&fresh, attempt->options, attempt->error) ||
        spoils(&old, &fresh, attempt)) {
        tls_contexts_free(&fresh);
        return false;
    }
    mutex_lock(&tls->swapping);
    tls->contexts = fresh;
    tls->loads++;
    mutex_unlock(&tls->swapping);
    warn_of_rejection(&old, &fresh, attempt->options);
    tls_contexts_free(&old);
    warn_of_expiry(tls, attempt->wall_ms);
    return true;
}

/* If TLS is switched off the contexts stay, because other threads learn of that later. */
bool tls_configure(struct tls *tls, const struct tls_options *options, struct buffer *error) {
    struct tls_options copy;
    struct buffer stamps = BUFFER_EMPTY;
    tls_options_copy(&copy, options);
    mutex_lock(&tls->loading);
    stamp_files(&copy, &stamps); /* before they are read, so that no change is missed */
    struct attempt attempt = {.options = &copy, .wall_ms = clock_wall_ms(), .error = error};
    bool is_done = !tls_options_are_on(&copy) || replace_contexts(tls, &attempt);
    if (is_done) {
        tls->retry_ms = 0;
        option_table_clear(&tls_option_table, &tls->options);
        tls_options_copy(&tls->options, options);
        buffer_clear(&tls->tried_stamps);
        buffer_append_span(&tls->tried_stamps, buffer_span(&stamps));
    }
    mutex_unlock(&tls->loading);
    option_table_clear(&tls_option_table, &copy);
    buffer_free(&stamps);
    return is_done;
}

/* Loads the files of the current options, and logs the outcome. */
static void reload(struct tls *tls, int64_t wall_ms) {
    struct buffer error = BUFFER_EMPTY;
    struct attempt attempt = {.options = &tls->options, .wall_ms = wall_ms, .error = &error};
    if (replace_contexts(tls, &attempt)) {
        log_notice("TLS: the files have changed, and the certificates were reloaded.");
    } else if (attempt.retry_ms != 0) {
        log_warning("TLS: the files have changed but cannot be loaded, so the old certificates "
                    "remain in use: %.*s. Retrying in %lld seconds.",
                    (int)error.length, error.bytes,
                    (long long)((attempt.retry_ms - wall_ms + 999) / 1000));
    } else {
        log_warning("TLS: the files have changed but cannot be loaded, so the old certificates "
                    "remain in use: %.*s",
                    (int)error.length, error.bytes);
    }
    tls->retry_ms = attempt.retry_ms;
    buffer_free(&error);
}

/* Reloads files that have changed and then stood still, or whose certificate has become valid. */
static void reload_if_changed(struct tls *tls, int64_t wall_ms) {
    struct buffer stamps = BUFFER_EMPTY;
    if (tls->retry_ms != 0 && wall_ms >= tls->retry_ms) {
        tls->retry_ms = 0;
        buffer_clear(&tls->tried_stamps);
    }
    stamp_files(&tls->options, &stamps);
    if (span_equal(buffer_span(&stamps), buffer_span(&tls->tried_stamps))) {
        tls->checks = 0;
    } else if (span_equal(buffer_span(&stamps), buffer_span(&tls->seen_stamps))) {
        buffer_clear(&tls->tried_stamps);
        buffer_append_span(&tls->tried_stamps, buffer_span(&stamps));
        reload(tls, wall_ms);
    }
    buffer_free(&tls->seen_stamps);
    tls->seen_stamps = stamps;
}

void tls_check_files(struct tls *tls, int64_t wall_ms) {
    mutex_lock(&tls->loading);
    if (tls_options_are_on(&tls->options)) {
        int64_t interval_ms = tls->options.auto_reload_interval * 1000;
        if (interval_ms != 0 && ++tls->checks * TLS_CHECK_MS >= interval_ms) {
            reload_if_changed(tls, wall_ms);
        }
        if (wall_ms - tls->warned_ms >= DAY_MS) {
            warn_of_expiry(tls, wall_ms);
        }
    }
    mutex_unlock(&tls->loading);
}

/* ---- use ---- */

void tls_begin(struct tls *tls, struct transport *transport, enum tls_side side) {
    mutex_lock(&tls->swapping);
    tls_transport_begin(transport, &tls->contexts, side);
    mutex_unlock(&tls->swapping);
}

void tls_dial(struct tls *tls, struct transport *transport, const char *host) {
    tls_begin(tls, transport, TLS_CONNECTS);
    tls_transport_name_server(transport, host);
}

uint64_t tls_version(struct tls *tls, int64_t wall_ms) {
    mutex_lock(&tls->swapping);
    uint64_t version = tls->loads;
    for (int use = 0; use < TLS_CERTIFICATE_USES; use++) {
        const int64_t expires_ms = tls->contexts.certificates[use].expires_ms;
        version = version << 1 | (wall_ms > expires_ms);
        version = version << 1 | (wall_ms > expires_ms + CLOCK_SKEW_MS);
    }
    mutex_unlock(&tls->swapping);
    return version;
}

struct tls_certificate tls_certificate(struct tls *tls, enum tls_certificate_use use) {
    mutex_lock(&tls->swapping);
    struct tls_certificate certificate = tls->contexts.certificates[use];
    mutex_unlock(&tls->swapping);
    return certificate;
}
