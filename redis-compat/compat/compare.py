"""Says whether two replies agree, exactly or as an annotation allows."""

import collections
import re

from .resp import Frame


def replies_agree(comparison, reference, subject):
    """`comparison` is (name, argument); the frames are of the two sides."""
    name, argument = comparison
    if name == "regex":
        # The reference must match as well: a pattern that Redis itself does not match proves nothing.
        return all(re.fullmatch(argument.encode(), f.raw, re.DOTALL) for f in (reference, subject))
    if reference.raw == subject.raw:
        return True
    if name == "exact":
        return False
    return COMPARERS[name](reference, subject, argument)


def same_type(reference, subject, _):
    return reference.kind == subject.kind and reference.is_null == subject.is_null


def same_shape(reference, subject, _=None):
    if not same_type(reference, subject, None):
        return False
    if reference.children is None or subject.children is None:
        return True
    return len(reference.children) == len(subject.children) and all(
        same_shape(a, b) for a, b in zip(reference.children, subject.children))


def same_error(reference, subject, _):
    return (reference.is_error and subject.is_error and
            reference.payload.split(b" ")[0] == subject.payload.split(b" ")[0])


def same_near(reference, subject, tolerance):
    if reference.kind != subject.kind or (reference.children is None) != (subject.children is None):
        return False
    if reference.children is not None:
        return len(reference.children) == len(subject.children) and all(
            same_near(a, b, tolerance) for a, b in zip(reference.children, subject.children))
    if reference.raw == subject.raw:
        return True
    try:
        return abs(float(reference.payload) - float(subject.payload)) <= float(tolerance)
    except (TypeError, ValueError):
        return False


# XINFO tells when a consumer last got entries since Redis 7.2, and counts what a group has read and has left
# in another way since 8.8.
SINCE_7_2 = (b"inactive", b"active-time")
SINCE_8_8 = (b"entries-read", b"lag")


def is_idle_consumer(frame):
    """One of XINFO that has nothing pending."""
    names = [child.payload for child in frame.children or ()]
    return (b"idle" in names or b"seen-time" in names) and any(
        name in (b"pending", b"pel-count") and value == b"0" for name, value in zip(names, names[1:]))


# Tarn tells these only of a stream that has producers.
OF_PRODUCERS = (b"idmp-duration", b"idmp-maxsize", b"pids-tracked", b"iids-tracked", b"iids-added",
                b"iids-duplicates")


def without_unused(frame: Frame, unused: tuple[bytes, ...]) -> Frame:
    """The frame of XINFO without these fields, and without a `nacked-count` of 0."""
    if frame.children is None:
        return frame
    children = [without_unused(child, unused) for child in frame.children]
    for i in range(len(children) - 2, -1, -1):
        if children[i].payload in unused or (children[i].payload, children[i + 1].payload) == (b"nacked-count", b"0"):
            del children[i:i + 2]
    return Frame(frame.kind, None, children, b"")


def told_before(frame, is_older):
    """The frame of XINFO without what Redis 8.8 changed, and without what 7.2 did if the reference is older."""
    if frame.children is None:
        return frame
    left_out = SINCE_8_8 + (SINCE_7_2 if is_older else ())
    names = [None] + [child.payload for child in frame.children]
    return Frame(frame.kind, None, [
        told_before(child, is_older) for child, before in zip(frame.children, names)
        if child.payload not in left_out and before not in left_out and
        not (is_older and is_idle_consumer(child))], b"")


def same_stream(reference, subject, tolerance):
    """What XINFO tells of a stream in all versions. Redis 7.0 does not know a consumer that got nothing."""
    is_older = not any(name in reference.raw for name in SINCE_7_2)
    reference = without_unused(reference, () if OF_PRODUCERS[0] in subject.raw else OF_PRODUCERS)
    return same_near(told_before(reference, is_older), told_before(subject, is_older), tolerance)


def with_active_times(frame: Frame) -> Frame:
    """The reply to XINFO STREAM FULL, with a consumer's seen-time in place of an active-time of -1."""
    if frame.children is None:
        return frame
    children = [with_active_times(child) for child in frame.children]
    for i in range(2, len(children)):
        if (children[i - 1].payload, children[i].payload) == (b"active-time", b"-1"):
            children[i] = children[i - 2]
    return Frame(frame.kind, frame.payload, children, frame.raw)


def same_copied_stream(reference: Frame, subject: Frame, tolerance: int) -> bool:
    """Compares streams that may be copies. A serialized copy has each consumer's seen-time as its active-time."""
    return same_stream(with_active_times(reference), with_active_times(subject), tolerance)


def same_unordered(reference, subject, _):
    if reference.kind != subject.kind or reference.children is None or subject.children is None:
        return False
    return (collections.Counter(f.raw for f in reference.children) ==
            collections.Counter(f.raw for f in subject.children))


def same_scores(reference, subject, _=None):
    """Redis 7.0 writes a score with 17 digits, 7.2 with as many as tell it from all others, or as the
    integer that it is."""
    if reference.raw == subject.raw:
        return True
    if reference.kind != subject.kind or (reference.children is None) != (subject.children is None):
        return False
    if reference.children is not None:
        return len(reference.children) == len(subject.children) and all(
            same_scores(a, b) for a, b in zip(reference.children, subject.children))
    try:
        return (reference.payload == b"%.17g" % float(subject.payload) and
                (len(subject.payload) < len(reference.payload) or subject.payload.isdigit()))
    except (TypeError, ValueError):
        return False


def pairs_of(frame):
    items = frame.children
    return collections.Counter((items[i].raw, items[i + 1].raw) for i in range(0, len(items) - 1, 2))


def same_pairs(reference, subject, _):
    if reference.kind != subject.kind or reference.children is None or subject.children is None:
        return False
    return (len(reference.children) == len(subject.children) and
            pairs_of(reference) == pairs_of(subject))


def normal_form(frame):
    if frame.children is None:
        return frame.raw
    if frame.kind == b"%":
        items = [normal_form(c) for c in frame.children]
        return b"%" + b"".join(sorted(a + b for a, b in zip(items[::2], items[1::2])))
    return frame.kind + b"".join(sorted(normal_form(c) for c in frame.children))


def same_deep(reference, subject, _):
    return normal_form(reference) == normal_form(subject)


def same_keys(reference, subject, _):
    if reference.kind != subject.kind or reference.children is None or subject.children is None:
        return False
    return [c.raw for c in reference.children[::2]] == [c.raw for c in subject.children[::2]]


# Fields that are there for what has happened before.
INFO_HISTORY = (b"cmdstat_", b"errorstat_", b"latency_percentiles_usec_", b"db")


def info_fields(frame):
    """The set of section titles and field names of an INFO text."""
    names = set()
    for line in frame.payload.split(b"\r\n"):
        if line.startswith(b"#"):
            names.add(line)
        elif b":" in line and not line.startswith(INFO_HISTORY):
            names.add(line.split(b":", 1)[0])
    return names


def same_info(reference, subject, allowed):
    """Every field of the reference is there. `allowed` is a set of names that may be missing."""
    if reference.kind != subject.kind or subject.payload is None:
        return False
    return not info_missing(reference, subject, allowed)


def info_missing(reference, subject, allowed):
    missing = info_fields(reference) - info_fields(subject)
    return sorted(n.decode() for n in missing if n.decode().lstrip("# ") not in (allowed or ()))


def client_fields(frame):
    """The lines of CLIENT INFO or LIST as lists of (name, value)."""
    return [[tuple(word.split(b"=", 1)) for word in line.split(b" ")]
            for line in frame.payload.splitlines()]


# Fields that CLIENT INFO has since 7.2, 7.4 and 8.0.
CLIENT_FIELDS_NEW = (b"lib-name", b"lib-ver", b"watch", b"omem-shared", b"omem-unshared", b"io-thread",
                     b"tot-net-in", b"tot-net-out", b"tot-cmds", b"read-events", b"avg-pipeline-len-sum",
                     b"avg-pipeline-len-cnt")
# The names of the fields that only Tarn has begin like this.
CLIENT_FIELDS_OWN = (b"cmd-usec", b"wait")


def same_client(reference, subject, argument):
    if reference.kind != subject.kind or reference.payload is None or subject.payload is None:
        return False
    valued = set(argument.encode().split(b",")) if argument != "-" else set()
    sides = []
    for frame in (reference, subject):
        try:
            sides.append([[(n, v if n in valued else None) for n, v in line
                           if n not in CLIENT_FIELDS_NEW and not n.startswith(CLIENT_FIELDS_OWN)]
                          for line in client_fields(frame)])
        except ValueError:
            return False
    return sides[0] == sides[1]


TIPS_INDEX = 7


def same_tips(reference, subject, _=None):
    """COMMAND INFO: all is equal but the tips, of which Redis 7.2 has some more."""
    if reference.raw == subject.raw:
        return True
    if (reference.kind != subject.kind or not reference.children or not subject.children or
            len(reference.children) != len(subject.children)):
        return False
    if len(reference.children) != 10 or reference.children[1].kind != b":":
        return all(same_tips(a, b) for a, b in zip(reference.children, subject.children))
    for i, (one, other) in enumerate(zip(reference.children, subject.children)):
        if i == TIPS_INDEX:
            tips = [{tip.raw for tip in frame.children} for frame in (one, other)]
            if not tips[0] <= tips[1]:
                return False
        elif not same_tips(one, other):
            return False
    return True


COMPARERS = {
    "unordered": same_unordered,
    "pairs": same_pairs,
    "deep": same_deep,
    "type": same_type,
    "shape": same_shape,
    "error": same_error,
    "near": same_near,
    "stream": same_stream,
    "copied-stream": same_copied_stream,
    "scores": same_scores,
    "info": same_info,
    "client": same_client,
    "keys": same_keys,
    "tips": same_tips,
    "ignore": lambda reference, subject, argument: True,
}
