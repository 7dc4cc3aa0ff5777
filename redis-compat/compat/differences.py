"""The allowed differences: rows of allowed-differences.txt, each with its reason.

A row that has patterns allows a differing reply wherever all of them match. A row without patterns is
used by name, by `>differs NAME "reply"` in a script. A row may also list names: INFO fields and options
that Tarn lacks, options whose default differs.

A row with `decimals` allows only replies that are equal once their numbers are rounded to so many decimals.
A row with `added` allows only texts that are equal once that pattern is removed from Tarn's.

A row with `versions` holds only beside a reference of these versions. Beside others it is as if it were not
there, and `>differs` compares the two replies. Likewise, a row with `arrangements` holds only in these, and
a row with `architecture` only beside a reference that was built for it.
"""

import re

from .server import reference_architecture

NAME_LISTS = ("info-missing", "config-missing", "config-differs")
FIELDS = ("command", "redis", "tarn", "reason", "versions", "arrangements", "architecture", "decimals",
          "added") + NAME_LISTS


class DifferencesError(Exception):
    """A row that cannot be read."""


def rounded(reply: bytes, decimals: int) -> bytes:
    """The raw reply with every fraction written with so many decimals, and without its length."""
    return re.sub(rb"(?:\$\d+\r\n|,)(-?\d+(?:\.\d+)?(?:e-\d+)?)\r\n",
                  lambda match: b"%.*f\r\n" % (decimals, float(match.group(1))), reply)


def without_length(reply: bytes) -> bytes:
    """The raw reply behind its first line."""
    return reply.partition(b"\r\n")[2]


class Row:
    def __init__(self, name, line):
        self.name = name
        self.line = line
        self.fields = {}
        self.used = 0
        self.is_in_force = True

    @property
    def has_patterns(self):
        return "tarn" in self.fields

    def holds(self, version):
        """Whether the row is about a reference of that version, a tuple of numbers."""
        words = self.fields.get("versions", "").split()
        for word, bound in zip(words[::2], words[1::2]):
            if word not in ("from", "before"):
                raise DifferencesError("line %d: versions are `from 7.4`, `before 7.2`, or both" % self.line)
            is_older = version < tuple(int(number) for number in bound.split("."))
            if is_older != (word == "before"):
                return False
        return True

    def allows(self, command, reference, subject):
        if not self.has_patterns or not self.is_in_force:
            return False
        decimals = int(self.fields.get("decimals", 0))
        if decimals and rounded(reference, decimals) != rounded(subject, decimals):
            return False
        if "added" in self.fields and without_length(reference) != re.sub(
                self.fields["added"].encode(), b"", without_length(subject)):
            return False
        texts = {"command": command, "redis": reference, "tarn": subject}
        return all(re.fullmatch(self.fields[field].encode(), text, re.DOTALL | (
            re.IGNORECASE if field == "command" else 0))
            for field, text in texts.items() if field in self.fields)


class Differences:
    """All rows of the file, for a reference of that version, and for the arrangement of that name."""

    def __init__(self, path, version, arrangement="alone"):
        self.rows = {}
        with open(path, encoding="utf-8") as lines:
            self.read(lines)
        for row in self.rows.values():
            if "reason" not in row.fields:
                raise DifferencesError("line %d: %s has no reason" % (row.line, row.name))
            row.is_in_force = (row.holds(version) and
                               row.fields.get("architecture") in (None, reference_architecture()) and
                               arrangement in row.fields.get("arrangements", arrangement).split())

    def read(self, lines):
        row = None
        field = None
        for number, line in enumerate(lines, 1):
            text = line.rstrip()
            if not text or text.startswith("#"):
                continue
            if not text.startswith(" "):
                row = Row(text.strip(), number)
                if row.name in self.rows:
                    raise DifferencesError("line %d: %s is there twice" % (number, row.name))
                self.rows[row.name] = row
                continue
            match = re.fullmatch(r"  ([a-z-]+):\s*(.*)", text)
            if match and match.group(1) in FIELDS:
                field = match.group(1)
                row.fields[field] = match.group(2)
            elif field:
                row.fields[field] += " " + text.strip()
            else:
                raise DifferencesError("line %d: %s" % (number, text))

    def allowed(self, args, reference, subject):
        """The row that allows these two raw replies to this command, or None."""
        command = b" ".join(args)[:200]
        for row in self.rows.values():
            if row.allows(command, reference, subject):
                row.used += 1
                return row
        return None

    def named(self, name):
        row = self.rows.get(name)
        if row is None:
            raise DifferencesError("allowed-differences.txt has no row %s" % name)
        row.used += 1
        return row

    def names(self, field):
        """All names in the lists of that field."""
        names = set()
        for row in filter(lambda row: row.is_in_force, self.rows.values()):
            names.update(row.fields.get(field, "").replace(",", " ").split())
        return names

    def unused(self):
        return [row.name for row in self.rows.values()
                if row.is_in_force and not row.used and not any(n in row.fields for n in NAME_LISTS)]
