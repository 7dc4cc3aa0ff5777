#include "core/commands/json/json_request.h"

#include "core/commands/command.h"
#include "core/store/json/json_parser.h"

void json_request_begin(struct json_request *request, struct call *call) {
    request->call = call;
    request->start = reply_mark_here(call->reply);
    request->has_document = false;
    request->has_failed = false;
    request->is_rounded = false;
    request->format = JSON_FORMAT_STRING;
    request->style = (struct json_style){.level = 0};
    request->text_bytes = 0;
    json_path_init(&request->path);
    request->path.is_of_valkey = call->dialect == DIALECT_VALKEY;
    json_selection_init(&request->selection, (call->command->flags & COMMAND_WRITE) != 0,
                        call->environment->options->json_path_work_limit);
}

void json_request_end(struct json_request *request) {
    json_path_free(&request->path);
    json_selection_free(&request->selection);
}

/* Drops the command's reply, and returns the writer for the error. */
static struct reply *begin_error(struct json_request *request) {
    request->has_failed = true;
    reply_rewind(request->call->reply, request->start);
    return request->call->reply;
}

bool json_request_fail(struct json_request *request, const char *error) {
    reply_error(begin_error(request), error);
    return false;
}

bool json_request_fail_arity(struct json_request *request) {
    begin_error(request);
    call_reply_wrong_arity(request->call);
    return false;
}

void json_request_open(struct json_request *request, const struct entry *entry) {
    request->has_document = entry != NULL;
    if (entry != NULL) {
        const struct json_value root = json_root(entry);
        json_selection_open(&request->selection, &root);
    }
}

bool json_request_read(struct json_request *request, struct span key) {
    json_request_open(request,
                      call_read_typed(request->call, key, VALUE_JSON, &request->has_failed));
    return !request->has_failed;
}

bool json_request_compile(struct json_request *request, struct span path) {
    size_t offset;
    const char *error = json_path_compile(&request->path, path, &offset);
    if (error != NULL) {
        reply_error_format(begin_error(request), "ERR JSON path error at position %zu: %s",
                           offset + 1, error);
    }
    return error == NULL;
}

bool json_request_select(struct json_request *request) {
    ASSERT(request->has_document);
    return json_selection_run(&request->selection, &request->path) ||
           json_request_fail(request, JSON_ERROR_WORK);
}

bool json_request_spend(struct json_request *request, size_t work) {
    return json_selection_spend(&request->selection, work) ||
           json_request_fail(request, JSON_ERROR_WORK);
}

bool json_request_parse(struct json_request *request, struct span text, struct buffer *pack,
                        size_t *depth) {
    const struct json_parsed parsed = json_parse(text, pack);
    if (parsed.error != NULL) {
        struct buffer message = BUFFER_EMPTY;
        json_parse_explain(text, &parsed, &message);
        reply_error_format(begin_error(request), "%.*s", (int)message.length, message.bytes);
        buffer_free(&message);
        return false;
    }
    request->is_rounded |= parsed.is_rounded;
    *depth = parsed.depth > *depth ? parsed.depth : *depth;
    request->selection.work_left += JSON_WORK_PER_BYTE * (int64_t)text.length;
    return true;
}

bool json_request_set_format(struct json_request *request, struct span word,
                             enum json_format refused) {
    static const char *const names[] = {"STRING", "STRINGS", "EXPAND1", "EXPAND"};
    if (request->call->reply->protocol != 3) {
        return json_request_fail(request, "ERR FORMAT argument is not supported on RESP2");
    }
    for (enum json_format format = 0; format < JSON_FORMAT_RESP; format++) {
        if (format != refused && span_is(word, names[format])) {
            request->format = format;
            return true;
        }
    }
    return json_request_fail(request, "ERR wrong reply format");
}
