/* The commit that this program was built from, as reported by utils/source-commit.
 *
 * The Makefile generates the definition and links it directly into the installed programs. Test
 * programs get the placeholder in build_commit.c from libbase.a instead, so a new commit changes
 * no library and relinks no test.
 */
#ifndef TARN_BASE_BUILD_COMMIT_H
#define TARN_BASE_BUILD_COMMIT_H

struct build_commit {
    const char *name; /* "2dece86a", "2dece86a-dirty" or "unknown" */
    const char *sha;  /* 8 hex digits; all zeros if unknown, as in Redis */
    bool is_dirty;    /* the source code had uncommitted changes */
};

extern const struct build_commit build_commit;

#endif
