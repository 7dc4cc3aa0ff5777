/* cjson.decode(): pushes the values of a JSON text as it reads them. */
#include "base/interpreter/libraries.h"

#include "base/hex.h"

#include <lauxlib.h>
#include <stdlib.h>
#include <strings.h>

/* Whole numbers of so many digits are exact in a double. */
#define EXACT_DIGITS 15

struct decoder {
    lua_State *lua;
    const char *begin;
    const char *at; /* the text ends at the first zero byte, as in Redis */
    const struct json_options *options;
    int depth;
};

static void read_value(struct decoder *decoder);

static void refuse(const struct decoder *decoder, const char *expected, const char *found) {
    luaL_error(decoder->lua, "Expected %s but found %s at character %d", expected, found,
               (int)(decoder->at - decoder->begin) + 1);
}

static void skip_spaces(struct decoder *decoder) {
    while (*decoder->at == ' ' || *decoder->at == '\n' || *decoder->at == '\r' ||
           *decoder->at == '\t') {
        decoder->at++;
    }
}

/* ---- strings ---- */

/* Four digits behind "\u", or -1. */
static int read_unit(const char *text) {
    int unit = 0;
    for (int i = 0; i < 4; i++) {
        int digit = hex_digit(text[i]);
        if (digit < 0) {
            return -1;
        }
        unit = unit << 4 | digit;
    }
    return unit;
}

static char *write_utf8(char *place, int code) {
    if (code < 0x80) {
        *place++ = (char)code;
    } else if (code < 0x800) {
        *place++ = (char)(0xC0 | code >> 6);
        *place++ = (char)(0x80 | (code & 0x3F));
    } else if (code < 0x10000) {
        *place++ = (char)(0xE0 | code >> 12);
        *place++ = (char)(0x80 | (code >> 6 & 0x3F));
        *place++ = (char)(0x80 | (code & 0x3F));
    } else {
        *place++ = (char)(0xF0 | code >> 18);
        *place++ = (char)(0x80 | (code >> 12 & 0x3F));
        *place++ = (char)(0x80 | (code >> 6 & 0x3F));
        *place++ = (char)(0x80 | (code & 0x3F));
    }
    return place;
}

/* "\uXXXX", or two of them for one character. Answers it, or -1. *text goes behind it. */
static int read_code(const char **text) {
    int code = read_unit(*text + 2);
    if (code < 0 || (code & 0xFC00) == 0xDC00) {
        return -1;
    }
    *text += 6;
    if ((code & 0xF800) == 0xD800) {
        int low = (*text)[0] == '\\' && (*text)[1] == 'u' ? read_unit(*text + 2) : -1;
        if (low < 0 || (low & 0xFC00) != 0xDC00) {
            return -1;
        }
        code = 0x10000 + ((code & 0x3FF) << 10 | (low & 0x3FF));
        *text += 6;
    }
    return code;
}

static char unescape(char letter) {
    switch (letter) {
    case '"':
    case '\\':
    case '/':
        return letter;
    case 'b':
        return '\b';
    case 't':
        return '\t';
    case 'n':
        return '\n';
    case 'f':
        return '\f';
    case 'r':
        return '\r';
    default:
        return '\0';
    }
}

/* Looks through the string that begins with the quote at `at`. Answers the error message for the
 * first fault, and sets *text to it. NULL: there is none, and *text is the closing quote. */
static const char *find_fault(const char *at, const char **text, bool *has_escapes) {
    *has_escapes = false;
    for (*text = at + 1; **text != '"';) {
        const char *escape = *text;
        if (*escape == '\0') {
            return "unexpected end of string";
        }
        if (LIKELY(*escape != '\\')) {
            ++*text;
            continue;
        }
        *has_escapes = true;
        if (escape[1] != 'u') {
            if (unescape(escape[1]) == '\0') {
                return "invalid escape code";
            }
            *text += 2;
        } else if (read_code(text) < 0) {
            *text = escape;
            return "invalid unicode escape code";
        }
    }
    return NULL;
}

/* The slow half: there are escapes between `text` and the closing quote, and they are valid. */
static void push_escaped(lua_State *lua, const char *text, const char *closing) {
    struct buffer *output = interpreter_output(lua);
    char *start = buffer_reserve(output, (size_t)(closing - text));
    char *place = start;
    while (text < closing) {
        if (*text != '\\') {
            *place++ = *text++;
        } else if (text[1] == 'u') {
            place = write_utf8(place, read_code(&text));
        } else {
            *place++ = unescape(text[1]);
            text += 2;
        }
    }
    lua_pushlstring(lua, start, (size_t)(place - start));
}

/* `at` is the opening quote. */
static void read_text(struct decoder *decoder, const char *expected) {
    const char *first = decoder->at + 1;
    bool has_escapes;
    const char *fault = find_fault(decoder->at, &decoder->at, &has_escapes);
    if (fault != NULL) {
        refuse(decoder, expected, fault);
    }
    if (LIKELY(!has_escapes)) {
        lua_pushlstring(decoder->lua, first, (size_t)(decoder->at - first));
    } else {
        push_escaped(decoder->lua, first, decoder->at);
    }
    decoder->at++;
}

/* ---- numbers and words ---- */

/* Only digits, as most numbers are. */
static bool read_whole_number(struct decoder *decoder) {
    const char *text = decoder->at;
    bool is_negative = *text == '-';
    text += is_negative;
    const char *first = text;
    int64_t number = 0;
    while (*text >= '0' && *text <= '9' && text - first < EXACT_DIGITS) {
        number = number * 10 + (*text++ - '0');
    }
    bool is_plain = text > first && (*first != '0' || text == first + 1) && *text != '.' &&
                    *text != 'e' && *text != 'E' && *text != 'x' && *text != 'X' &&
                    !(*text >= '0' && *text <= '9') && !(is_negative && number == 0);
    if (is_plain) {
        lua_pushnumber(decoder->lua, (double)(is_negative ? -number : number));
        decoder->at = text;
    }
    return is_plain;
}

/* Numbers that strtod() takes and JSON does not: a plus, hexadecimal, leading zeros, inf, nan. */
static bool is_invalid_number(const char *text) {
    if (*text == '+') {
        return true;
    }
    text += *text == '-';
    if (*text == '0') {
        return text[1] == 'x' || text[1] == 'X' || (text[1] >= '0' && text[1] <= '9');
    }
    return strncasecmp(text, "inf", 3) == 0 || strncasecmp(text, "nan", 3) == 0;
}

static bool begins_number(const struct decoder *decoder) {
    return (*decoder->at >= '0' && *decoder->at <= '9') || *decoder->at == '-' ||
           (!decoder->options->refuses_invalid_numbers && is_invalid_number(decoder->at));
}

/* Takes a number by strtod(). False: there is none. */
static bool take_number(struct decoder *decoder, double *number) {
    char *end = NULL;
    if (!decoder->options->refuses_invalid_numbers || !is_invalid_number(decoder->at)) {
        *number = strtod(decoder->at, &end);
    }
    if (end == NULL || end == decoder->at) {
        return false;
    }
    decoder->at = end;
    return true;
}

static void read_number(struct decoder *decoder) {
    double number = 0;
    if (LIKELY(read_whole_number(decoder))) {
        return;
    }
    if (!take_number(decoder, &number)) {
        refuse(decoder, "value", "invalid number");
    }
    lua_pushnumber(decoder->lua, number);
}

static bool take_word(struct decoder *decoder, const char *word, size_t length) {
    if (strncmp(decoder->at, word, length) != 0) {
        return false;
    }
    decoder->at += length;
    return true;
}

/* ---- errors ---- */

/* The name that cjson's error messages give to the next token. If the token is invalid, the reason,
 * and `at` moves to the fault. */
static const char *name_of_next(struct decoder *decoder) {
    static const char *const marks[256] = {
        ['\0'] = "T_END",    ['{'] = "T_OBJ_BEGIN", ['}'] = "T_OBJ_END", ['['] = "T_ARR_BEGIN",
        [']'] = "T_ARR_END", [','] = "T_COMMA",     [':'] = "T_COLON",
    };
    const char *at = decoder->at;
    if (marks[(unsigned char)*at] != NULL) {
        return marks[(unsigned char)*at];
    }
    if (*at == '"') {
        const char *text;
        bool has_escapes;
        const char *fault = find_fault(at, &text, &has_escapes);
        decoder->at = fault == NULL ? at : text;
        return fault == NULL ? "T_STRING" : fault;
    }
    if (strncmp(at, "true", 4) == 0 || strncmp(at, "false", 5) == 0) {
        return "T_BOOLEAN";
    }
    if (strncmp(at, "null", 4) == 0) {
        return "T_NULL";
    }
    if (begins_number(decoder)) {
        struct decoder ahead = *decoder;
        double number;
        return take_number(&ahead, &number) ? "T_NUMBER" : "invalid number";
    }
    return "invalid token";
}

static void refuse_next(struct decoder *decoder, const char *expected) {
    const char *found = name_of_next(decoder);
    refuse(decoder, expected, found);
}

static void read_word(struct decoder *decoder) {
    if (take_word(decoder, "true", 4)) {
        lua_pushboolean(decoder->lua, 1);
    } else if (take_word(decoder, "false", 5)) {
        lua_pushboolean(decoder->lua, 0);
    } else if (take_word(decoder, "null", 4)) {
        lua_pushlightuserdata(decoder->lua, NULL);
    } else {
        if (!begins_number(decoder)) {
            refuse_next(decoder, "value");
        }
        read_number(decoder);
    }
}

/* ---- arrays and objects ---- */

static void go_down(struct decoder *decoder) {
    if (++decoder->depth > decoder->options->decode_depth_max || !lua_checkstack(decoder->lua, 4)) {
        luaL_error(decoder->lua, "Found too many nested data structures (%d) at character %d",
                   decoder->depth, (int)(decoder->at - decoder->begin) + 1);
    }
    decoder->at++;
    skip_spaces(decoder);
}

/* Behind an element: true if another one follows. */
static bool goes_on(struct decoder *decoder, char closing, const char *expected) {
    skip_spaces(decoder);
    if (*decoder->at == closing) {
        decoder->at++;
        decoder->depth--;
        return false;
    }
    if (*decoder->at != ',') {
        refuse_next(decoder, expected);
    }
    decoder->at++;
    skip_spaces(decoder);
    return true;
}

/* Marks the table on the top of the stack as an array. Each array gets a metatable of its own, so a
 * script that changes one changes nothing that other scripts see. */
static void mark_array(lua_State *lua) {
    lua_createtable(lua, 0, 1);
    lua_pushboolean(lua, 1);
    lua_setfield(lua, -2, JSON_ARRAY_MARK);
    lua_setmetatable(lua, -2);
}

/* Pushes the array whose opening bracket is next. */
static void read_array(struct decoder *decoder) {
    go_down(decoder);
    lua_newtable(decoder->lua);
    if (decoder->options->marks_arrays) {
        mark_array(decoder->lua);
    }
    if (*decoder->at == ']') {
        decoder->at++;
        decoder->depth--;
        return;
    }
    int i = 1;
    do {
        read_value(decoder);
        lua_rawseti(decoder->lua, -2, i++);
    } while (goes_on(decoder, ']', "comma or array end"));
}

static void read_object(struct decoder *decoder) {
    static const char key[] = "object key string";
    go_down(decoder);
    lua_newtable(decoder->lua);
    if (*decoder->at == '}') {
        decoder->at++;
        decoder->depth--;
        return;
    }
    do {
        if (*decoder->at != '"') {
            refuse_next(decoder, key);
        }
        read_text(decoder, key);
        skip_spaces(decoder);
        if (*decoder->at != ':') {
            refuse_next(decoder, "colon");
        }
        decoder->at++;
        skip_spaces(decoder);
        read_value(decoder);
        lua_rawset(decoder->lua, -3);
    } while (goes_on(decoder, '}', "comma or object end"));
}

static void read_value(struct decoder *decoder) {
    switch (*decoder->at) {
    case '"':
        read_text(decoder, "value");
        break;
    case '{':
        read_object(decoder);
        break;
    case '[':
        read_array(decoder);
        break;
    case '-':
    case '0' ... '9':
        read_number(decoder);
        break;
    default:
        read_word(decoder);
    }
}

int json_decode(lua_State *lua) {
    luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
    size_t length;
    const char *text = luaL_checklstring(lua, 1, &length);
    if (length >= 2 && (text[0] == '\0' || text[1] == '\0')) {
        return luaL_error(lua, "JSON parser does not support UTF-16 or UTF-32");
    }
    struct decoder decoder = {
        .lua = lua,
        .begin = text,
        .at = text,
        .options = &interpreter_of(lua)->json,
    };
    skip_spaces(&decoder);
    read_value(&decoder);
    skip_spaces(&decoder);
    if (*decoder.at != '\0') {
        refuse_next(&decoder, "the end");
    }
    return 1;
}
