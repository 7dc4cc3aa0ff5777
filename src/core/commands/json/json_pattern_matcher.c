/* A submatch is an atomic group or an assertion. The outcome of a state is either failure, or the
 * position at which the innermost submatch ends.
 *
 * 1. The outcome depends only on the fields of struct state.
 * 2. No state leads to itself, because an empty iteration ends its loop. So a choice can be marked
 *    as failed as soon as it is tried.
 * 3. Inside a submatch, the stack keeps every choice on the current path. When the submatch
 *    succeeds, their marks are replaced by its end.
 */
#include "core/commands/json/json_pattern_matcher.h"

#include "base/memory.h"

#define WORD_BITS 64
#define ALLOCATION_WORK 8
#define ALLOCATED_BYTES_PER_WORK 8
#define FRAMES_MIN 64

struct state {
    uint32_t index; /* of the instruction */
    uint32_t position;
    uint16_t groups;      /* the tested groups that have matched */
    uint16_t empty_loops; /* enclosing iterations that have not matched a character yet */
};

/* The state of a SPLIT, of an ENTER, or after the characters of a REPEAT. */
struct frame {
    struct state state;
    union {
        uint32_t is_exhausted;  /* SPLIT: the second alternative is running */
        uint32_t last_position; /* REPEAT: the last end to try */
        uint32_t outer;         /* ENTER: the previous value of matcher.submatch */
    };
};

/* How a submatch ended. */
struct ending {
    uint32_t position;
    uint16_t groups;
    bool is_known;
};

/* The outcomes of the states that differ only in their position. */
struct memo {
    struct memo *next; /* of the same instruction */
    uint16_t groups;
    uint16_t empty_loops;
    uint32_t run_start; /* REPEAT: the atom matches from here to before run_end */
    uint32_t run_end;
    struct ending *endings; /* NULL until a submatch succeeds */
    uint64_t failed[];      /* one bit for each position */
};

struct matcher {
    struct json_program *program;
    struct json_subject subject;
    struct state state;
    struct memo **memos; /* a list for each instruction */
    uint32_t memo_capacity;
    struct frame *frames;
    uint32_t frame_count;
    uint32_t frame_capacity;
    uint32_t submatch; /* the number of frames up to the innermost ENTER, or 0 */
    size_t allocated_bytes;
};

enum step { STEP_CONTINUE, STEP_FAIL, STEP_MATCH, STEP_ABORT };

/* ---- memory ---- */

/* Grows an allocation, and zeroes the new part. On failure, returns NULL and keeps the old one. */
static void *grow(struct matcher *matcher, void *old, size_t old_bytes, size_t added_bytes) {
    matcher->allocated_bytes += added_bytes;
    if (matcher->allocated_bytes > JSON_MATCHER_BYTES_MAX) {
        return NULL;
    }
    matcher->subject.work_left -=
        ALLOCATION_WORK + (int64_t)(added_bytes / ALLOCATED_BYTES_PER_WORK);
    char *bytes =
        matcher->subject.work_left < 0 ? NULL : memory_try_realloc(old, old_bytes + added_bytes);
    if (bytes != NULL) {
        memset(bytes + old_bytes, 0, added_bytes);
    }
    return bytes;
}

/* Provides a list of memos for each instruction. Returns false if memory is exhausted. */
static bool reserve_memos(struct matcher *matcher) {
    const uint32_t added = matcher->program->length;
    if (matcher->memos != NULL && added <= matcher->memo_capacity) {
        return true;
    }
    struct memo **memos =
        grow(matcher, matcher->memos, matcher->memo_capacity * sizeof(struct memo *),
             added * sizeof(struct memo *));
    if (memos != NULL) {
        matcher->memos = memos;
        matcher->memo_capacity += added;
    }
    return memos != NULL;
}

/* Returns the memo of a state, and creates it if necessary. NULL: memory is exhausted. */
static inline struct memo *memo_of(struct matcher *matcher, const struct state *state) {
    struct memo **link = &matcher->memos[state->index];
    for (; *link != NULL; link = &(*link)->next, matcher->subject.work_left--) {
        if ((*link)->groups == state->groups && (*link)->empty_loops == state->empty_loops) {
            return *link;
        }
    }
    const size_t words = matcher->subject.length / WORD_BITS + 1;
    *link = grow(matcher, NULL, 0, sizeof(struct memo) + words * sizeof(uint64_t));
    if (*link != NULL) {
        (*link)->groups = state->groups;
        (*link)->empty_loops = state->empty_loops;
    }
    return *link;
}

/* Pushes a frame. Returns false if memory is exhausted. */
static inline bool push(struct matcher *matcher, struct frame frame) {
    if (matcher->frame_count == matcher->frame_capacity) {
        const uint32_t added = FRAMES_MIN + matcher->frame_capacity / 2;
        struct frame *frames = grow(matcher, matcher->frames,
                                    matcher->frame_capacity * sizeof(frame), added * sizeof(frame));
        if (frames == NULL) {
            return false;
        }
        matcher->frames = frames;
        matcher->frame_capacity += added;
    }
    matcher->frames[matcher->frame_count++] = frame;
    return true;
}

/* Returns the bit of a position within its word of memo.failed. */
static inline uint64_t bit_of(uint32_t position) {
    return UINT64_C(1) << position % WORD_BITS;
}

/* Tells whether the state at this position has failed, or is being tried. */
static inline bool has_failed(const struct memo *memo, uint32_t position) {
    return (memo->failed[position / WORD_BITS] & bit_of(position)) != 0;
}

/* ---- submatches ---- */

/* Records the current state as the outcome of a choice. Returns false if memory is exhausted. */
static bool record_ending(struct matcher *matcher, const struct state *choice) {
    struct memo *memo = memo_of(matcher, choice);
    if (memo->endings == NULL) {
        memo->endings =
            grow(matcher, NULL, 0, ((size_t)matcher->subject.length + 1) * sizeof(struct ending));
    }
    if (memo->endings == NULL) {
        return false;
    }
    memo->failed[choice->position / WORD_BITS] &= ~bit_of(choice->position);
    memo->endings[choice->position] = (struct ending){
        .position = matcher->state.position, .groups = matcher->state.groups, .is_known = true};
    return true;
}

/* Ends the innermost submatch successfully, and discards its remaining alternatives. */
static enum step leave(struct matcher *matcher) {
    if (matcher->submatch == 0) {
        return STEP_MATCH;
    }
    while (matcher->frame_count > matcher->submatch) {
        matcher->subject.work_left--;
        if (!record_ending(matcher, &matcher->frames[--matcher->frame_count].state)) {
            return STEP_ABORT;
        }
    }
    const struct frame *entered = &matcher->frames[--matcher->frame_count];
    const struct json_code *code = &matcher->program->codes[entered->state.index];
    struct state *state = &matcher->state;
    matcher->submatch = entered->outer;
    state->index = entered->state.index + (uint32_t)code->jump + 1;
    state->position = code->is_assertion ? entered->state.position : state->position;
    state->empty_loops =
        state->position == entered->state.position ? entered->state.empty_loops : 0;
    return STEP_CONTINUE;
}

/* Begins a submatch. */
static enum step enter(struct matcher *matcher) {
    if (!push(matcher, (struct frame){.state = matcher->state, .outer = matcher->submatch})) {
        return STEP_ABORT;
    }
    matcher->submatch = matcher->frame_count;
    matcher->state.index++;
    matcher->state.empty_loops = 0;
    return STEP_CONTINUE;
}

/* ---- choices ---- */

/* Tries a choice that has not failed before, and continues `jump` instructions after it. If its
 * outcome is known, ends the submatch at once. */
static inline enum step choose(struct matcher *matcher, struct memo *memo, struct frame frame,
                               int32_t jump) {
    const uint32_t position = frame.state.position;
    if (memo->endings != NULL && memo->endings[position].is_known) {
        matcher->state.position = memo->endings[position].position;
        matcher->state.groups = memo->endings[position].groups;
        return leave(matcher);
    }
    memo->failed[position / WORD_BITS] |= bit_of(position);
    matcher->state = frame.state;
    matcher->state.index += (uint32_t)jump;
    return push(matcher, frame) ? STEP_CONTINUE : STEP_ABORT;
}

/* Tells whether a counted group has already been at this position with one more iteration left,
 * which covers every match from here. Not inside a submatch, where the order of matches matters. */
static bool is_covered(struct matcher *matcher, const struct json_code *code) {
    if (code->number == 0 || matcher->submatch != 0) {
        return false;
    }
    struct state earlier = matcher->state;
    earlier.index -= code->number;
    const struct memo *memo = memo_of(matcher, &earlier);
    return memo != NULL && has_failed(memo, earlier.position);
}

/* Tries the first alternative of a SPLIT. In a list of words, most fail at their first atom, and
 * those need neither a memo nor a frame. A loop always needs its memo. */
static enum step split(struct matcher *matcher, const struct json_code *code) {
    struct state *state = &matcher->state;
    if (code->jump > 0 && !code->is_reversed && code[1].kind == JSON_CODE_ATOM &&
        json_atom_match(code[1].atom, &matcher->subject, state->position) == JSON_ATOM_MISMATCH) {
        state->index += (uint32_t)code->jump;
        return STEP_CONTINUE;
    }
    struct memo *memo = memo_of(matcher, state);
    if (memo == NULL) {
        return STEP_ABORT;
    }
    if (has_failed(memo, state->position) || is_covered(matcher, code)) {
        memo->failed[state->position / WORD_BITS] |= bit_of(state->position);
        return STEP_FAIL;
    }
    return choose(matcher, memo, (struct frame){.state = *state},
                  code->is_reversed ? code->jump : 1);
}

/* Tries the first end of a REPEAT, from the frame's position on, that has not failed before. */
static enum step choose_end(struct matcher *matcher, struct memo *memo, struct frame frame) {
    const bool ascends = matcher->program->codes[frame.state.index].is_reversed;
    int64_t position = frame.state.position;
    while (ascends ? position <= frame.last_position : position >= frame.last_position) {
        const uint64_t word = ~memo->failed[position / WORD_BITS];
        const int shift = (int)(position % WORD_BITS);
        const uint64_t open = ascends ? word >> shift : word << (WORD_BITS - 1 - shift);
        if (!has_failed(memo, (uint32_t)position)) {
            frame.state.position = (uint32_t)position;
            return choose(matcher, memo, frame, 1);
        }
        if (ascends) {
            position += open == 0 ? WORD_BITS - shift : __builtin_ctzll(open);
        } else {
            position -= open == 0 ? shift + 1 : __builtin_clzll(open);
        }
        matcher->subject.work_left--;
    }
    return STEP_FAIL;
}

/* Returns the furthest end of a REPEAT. Reuses the characters that its previous scan accepted. */
static uint32_t scan(struct matcher *matcher, struct memo *memo, const struct json_code *code) {
    const uint32_t start = matcher->state.position;
    const uint32_t limit = start + code->max;
    uint32_t end = start;
    while (end < limit && --matcher->subject.work_left >= 0) {
        if (end >= memo->run_start && end < memo->run_end) {
            end = memo->run_end;
        } else if (json_atom_match(code->atom, &matcher->subject, end) != JSON_ATOM_MISMATCH) {
            end++;
        } else {
            break;
        }
    }
    memo->run_start = start >= memo->run_start && start < memo->run_end ? memo->run_start : start;
    memo->run_end = end;
    return end < limit ? end : limit;
}

/* Matches a counted repetition of one character. */
static enum step repeat(struct matcher *matcher, const struct json_code *code) {
    struct frame frame = {.state = matcher->state};
    frame.state.empty_loops = 0;
    struct memo *memo = memo_of(matcher, &frame.state);
    if (memo == NULL) {
        return STEP_ABORT;
    }
    const uint32_t nearest = frame.state.position + code->min;
    const uint32_t furthest = scan(matcher, memo, code);
    frame.state.position = code->is_reversed ? nearest : furthest;
    frame.last_position = code->is_reversed ? furthest : nearest;
    return choose_end(matcher, memo, frame);
}

/* Pops a frame after a failure, and tries its next alternative. */
static enum step retry(struct matcher *matcher) {
    struct frame *frame = &matcher->frames[--matcher->frame_count];
    const struct json_code *code = &matcher->program->codes[frame->state.index];
    if (code->kind == JSON_CODE_REPEAT) {
        return choose_end(matcher, memo_of(matcher, &frame->state), *frame);
    }
    matcher->state = frame->state;
    if (code->kind == JSON_CODE_ENTER) {
        matcher->submatch = frame->outer;
        matcher->state.index += (uint32_t)code->jump;
        return STEP_CONTINUE;
    }
    if (frame->is_exhausted) {
        return STEP_FAIL;
    }
    frame->is_exhausted = true;
    matcher->frame_count += matcher->submatch != 0;
    matcher->state.index += code->is_reversed ? 1 : (uint32_t)code->jump;
    return STEP_CONTINUE;
}

/* ---- searching ---- */

/* Matches one atom. */
static enum step advance(struct matcher *matcher, const struct json_code *code) {
    struct state *state = &matcher->state;
    const uint32_t end = json_atom_match(code->atom, &matcher->subject, state->position);
    state->empty_loops = end == state->position ? state->empty_loops : 0;
    state->position = end;
    state->index++;
    return end == JSON_ATOM_MISMATCH ? STEP_FAIL : STEP_CONTINUE;
}

/* Continues in the copy of the called group. */
static enum step call(struct matcher *matcher) {
    struct json_program *program = matcher->program;
    const uint32_t index = matcher->state.index;
    if (program->codes[index].jump == 0 &&
        !(json_program_expand(program, index, &matcher->subject.work_left) &&
          reserve_memos(matcher))) {
        return STEP_ABORT;
    }
    matcher->state.index += (uint32_t)program->codes[index].jump;
    return STEP_CONTINUE;
}

/* Executes the current instruction. */
static enum step execute(struct matcher *matcher) {
    struct state *state = &matcher->state;
    const struct json_code *code = &matcher->program->codes[state->index];
    switch (code->kind) {
    case JSON_CODE_ATOM:
        return advance(matcher, code);
    case JSON_CODE_REPEAT:
        return repeat(matcher, code);
    case JSON_CODE_SPLIT:
        return split(matcher, code);
    case JSON_CODE_ENTER:
        return enter(matcher);
    case JSON_CODE_LEAVE:
        return leave(matcher);
    case JSON_CODE_CALL:
        return call(matcher);
    case JSON_CODE_FAIL:
        return STEP_FAIL;
    case JSON_CODE_JUMP:
        state->index += (uint32_t)code->jump;
        return STEP_CONTINUE;
    case JSON_CODE_ITERATE:
        state->empty_loops++;
        break;
    case JSON_CODE_ITERATED:
        if (state->empty_loops > 0) {
            state->empty_loops--;
            state->index++;
        }
        break;
    case JSON_CODE_OPEN:
        break;
    case JSON_CODE_CLOSE:
        state->groups |= json_group_bit(code->number) & matcher->program->tested_groups;
        break;
    case JSON_CODE_IF_SET:
        state->index += (state->groups & json_group_bit(code->number)) != 0;
        break;
    case JSON_CODE_BACK:
        if (state->position < code->number) {
            return STEP_FAIL;
        }
        state->position -= code->number;
        break;
    }
    state->index++;
    return STEP_CONTINUE;
}

/* Tries each starting position in turn. The memos stay valid from one to the next. */
static enum json_verdict search(struct matcher *matcher) {
    uint32_t start = 0;
    enum step step = STEP_CONTINUE;
    while (step != STEP_ABORT && --matcher->subject.work_left >= 0) {
        if (step == STEP_MATCH) {
            return JSON_VERDICT_MATCH;
        }
        if (step == STEP_CONTINUE) {
            step = execute(matcher);
        } else if (matcher->frame_count > 0) {
            step = retry(matcher);
        } else if (start < matcher->subject.length && !matcher->program->is_anchored) {
            matcher->state = (struct state){.index = 1, .position = ++start};
            step = execute(matcher);
        } else {
            return JSON_VERDICT_NO_MATCH;
        }
    }
    return JSON_VERDICT_UNDECIDED;
}

/* Finds the byte offset of each character. Returns false if memory is exhausted. */
static bool index_subject(struct matcher *matcher) {
    struct json_subject *subject = &matcher->subject;
    subject->offsets = grow(matcher, NULL, 0, (subject->text.length + 1) * sizeof(uint32_t));
    if (subject->offsets == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < subject->text.length; i++) {
        subject->offsets[subject->length] = i;
        subject->length += ((unsigned char)subject->text.bytes[i] & 0xc0) != 0x80;
    }
    subject->offsets[subject->length] = (uint32_t)subject->text.length;
    return true;
}

enum json_verdict json_matcher_search(struct json_program *program, struct span text,
                                      pcre2_match_data *match, int64_t *work_left) {
    struct matcher matcher = {.program = program,
                              .subject = {.text = text, .match = match, .work_left = *work_left}};
    const enum json_verdict verdict = index_subject(&matcher) && reserve_memos(&matcher)
                                          ? search(&matcher)
                                          : JSON_VERDICT_UNDECIDED;
    for (uint32_t i = 0; i < matcher.memo_capacity; i++) {
        while (matcher.memos[i] != NULL) {
            struct memo *memo = matcher.memos[i];
            matcher.memos[i] = memo->next;
            memory_free(memo->endings);
            memory_free(memo);
        }
    }
    memory_free(matcher.memos);
    memory_free(matcher.frames);
    memory_free(matcher.subject.offsets);
    *work_left = matcher.subject.work_left;
    return verdict;
}
