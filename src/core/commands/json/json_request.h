/* JSON request: the steps that all JSON commands share.
 *
 *     json_request_begin()
 *     json_request_read(), _compile(), _select(), ...    each returns false after an error
 *     json_request_end()
 *
 * An error replaces all that the command has replied so far. Commands that write use
 * json_update.h around a request.
 */
#ifndef TARN_COMMANDS_JSON_REQUEST_H
#define TARN_COMMANDS_JSON_REQUEST_H

#include "core/commands/call.h"
#include "core/commands/json/json_selection.h"
#include "core/store/json/json_printer.h"

/* The JSON text in one reply. */
#define JSON_REPLY_BYTES_MAX ((size_t)1024 * 1024 * 1024)

#define JSON_ERROR_NO_KEY "ERR could not perform this operation on a key that doesn't exist"
#define JSON_ERROR_NO_PATH "ERR Path does not exist"
#define JSON_ERROR_EXPECTED "WRONGTYPE wrong type of path value - expected "
#define JSON_ERROR_NO_INTEGER "Couldn't parse as integer"
#define JSON_ERROR_WORK                                                                            \
    "ERR JSON path is too expensive to evaluate or has too many matches in this document"

/* How a value is replied. All but the last are names of FORMAT. */
enum json_format {
    JSON_FORMAT_STRING,  /* all matches as one text */
    JSON_FORMAT_STRINGS, /* each match as a text */
    JSON_FORMAT_EXPAND1, /* numbers, booleans and null as types of RESP3, other values as text */
    JSON_FORMAT_EXPAND,  /* all as types of RESP3 */
    JSON_FORMAT_RESP,    /* as JSON.RESP */
};

struct json_request {
    struct call *call;
    struct reply_mark start;
    bool has_document;
    bool has_failed;
    bool is_rounded; /* json_request_parse() has rounded a number */
    enum json_format format;
    struct json_style style;
    size_t text_bytes; /* that the reply has been granted */
    struct json_path path;
    struct json_selection selection;
};

void json_request_begin(struct json_request *request, struct call *call);
void json_request_end(struct json_request *request);
/* Replies with the error, and returns false. */
bool json_request_fail(struct json_request *request, const char *error);
bool json_request_fail_arity(struct json_request *request);

/* Argument i, or the legacy root if the command has fewer arguments. */
static inline struct span json_path_argument(const struct call *call, uint32_t i) {
    return i < call->args_count ? call->args[i] : span_of(".", 1);
}

/* Makes the entry's value the request's document. NULL: there is no such key. */
void json_request_open(struct json_request *request, const struct entry *entry);
/* Looks the key up for reading, and opens it. A missing key is no error. */
bool json_request_read(struct json_request *request, struct span key);
bool json_request_compile(struct json_request *request, struct span path);
/* Runs the compiled path on the document. */
bool json_request_select(struct json_request *request);
bool json_request_spend(struct json_request *request, size_t work);
/* Appends the pack of an argument, and raises *depth to the argument's nesting. */
bool json_request_parse(struct json_request *request, struct span text, struct buffer *pack,
                        size_t *depth);
/* Sets the format from the word behind FORMAT. The command does not offer `refused`. */
bool json_request_set_format(struct json_request *request, struct span word,
                             enum json_format refused);

static inline size_t json_request_count(const struct json_request *request) {
    return request->selection.matches.count;
}

static inline const struct json_value *json_request_value(const struct json_request *request,
                                                          size_t index) {
    return &json_selection_at(&request->selection, index)->value;
}

/* ---- replies (json_reply.c) ---- */

/* Checks before printing that the value, with its indentation, fits the reply's size limit. */
bool json_reply_grant(struct json_request *request, const struct json_value *value);
/* The same for all matches. */
bool json_reply_grant_matches(struct json_request *request);

/* A bulk string that is printed straight into the reply's buffer, between these two calls. */
struct json_bulk {
    size_t header; /* offsets in the buffer */
    size_t text;
};
/* The text need not move if its length has as many digits as likely_bytes. */
struct json_bulk json_bulk_begin(struct reply *reply, size_t likely_bytes);
void json_bulk_end(struct reply *reply, struct json_bulk bulk);

/* Replies with one value in the request's format and style. */
void json_reply_value(const struct json_request *request, const struct json_value *value);
/* Replies with a member's name as a bulk string. */
void json_reply_name(struct reply *reply, struct span stored);
/* Replies with an integer or a double. */
void json_reply_number(struct reply *reply, struct span stored);

#endif
