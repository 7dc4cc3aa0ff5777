#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* memmem() */
#endif

#include "base/protocol/error_code.h"

static const char *const builtin_codes[ERROR_CODES_BUILTIN_MAX] = {
    "ASK",         "BUSY",       "BUSYGROUP",    "BUSYKEY",   "CLUSTERDOWN", "CROSSSLOT",
    "DENIED",      "ERR",        "EXECABORT",    "IDONTKNOW", "INPROG",      "INVALIDOBJ",
    "IOERR",       "LOADING",    "MASTERDOWN",   "MISCONF",   "MOVED",       "NOAUTH",
    "NOGOODSLAVE", "NOGROUP",    "NOMASTERLINK", "NOPERM",    "NOPROTO",     "NOQUORUM",
    "NOREPLICAS",  "NOSCRIPT",   "NOTBUSY",      "OOM",       "PINNED",      "READONLY",
    "REDIRECT",    "TESTFAILED", "TRYAGAIN",     "UNBLOCKED", "UNKILLABLE",  "WRONGPASS",
    "WRONGTYPE",
};

bool error_code_is_valid(struct span word) {
    for (size_t i = 0; i < word.length; i++) {
        if ((word.bytes[i] < 'A' || word.bytes[i] > 'Z') && word.bytes[i] != '_') {
            return false;
        }
    }
    return word.length > 0;
}

bool error_code_is_builtin(struct span code) {
    for (size_t i = 0; i < ERROR_CODES_BUILTIN_MAX && builtin_codes[i] != nullptr; i++) {
        if (span_equal(code, span_of_string(builtin_codes[i]))) {
            return true;
        }
    }
    return false;
}

struct span error_code_of(struct span text, size_t length_max) {
    struct span rest = text;
    struct span word;
    /* An index name can contain blanks, so its first word can look like a code. */
    const bool has_code = span_take_until(&rest, ' ', &word) && word.length <= length_max &&
                          error_code_is_valid(word) &&
                          memmem(text.bytes, text.length, ERROR_NO_SUCH_INDEX,
                                 strlen(ERROR_NO_SUCH_INDEX)) == nullptr;
    return has_code ? word : span_of_string(ERROR_CODE_GENERIC);
}
