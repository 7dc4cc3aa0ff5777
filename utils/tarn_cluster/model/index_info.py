"""Reads a server's search indexes by FT._LIST and FT.INFO, and rebuilds the arguments of FT.CREATE from the replies of
Tarn, Redis and Valkey."""

from __future__ import annotations

from contextlib import closing
from typing import Any, Dict, Iterator, List, NamedTuple, Sequence, Tuple

from ..connection.link import DatabaseLink, Link, Refusal, RefusedError
from .database_set import is_sharded, sharded_in
from .node import named_fields, parse_info, printable

FIELD_TYPES = (b"TAG", b"NUMERIC", b"TEXT", b"VECTOR")
# In the order of FT.CREATE. RediSearch reports each as a single word, and Valkey with a value of 0 or 1.
FLAGS = (b"CASESENSITIVE", b"NOSTEM", b"WITHSUFFIXTRIE", b"INDEXEMPTY", b"INDEXMISSING", b"SORTABLE", b"UNF", b"NOINDEX")
VALKEY_FLAGS = {b"NO_STEM": b"NOSTEM", b"WITH_SUFFIX_TRIE": b"WITHSUFFIXTRIE"}
UNSUPPORTED_FLAGS = (b"INDEXEMPTY", b"INDEXMISSING")
HARMLESS_OPTIONS = (b"NOHL", b"MAXTEXTFIELDS")      # They change no result of a query that Tarn supports.
# Options of an index that Tarn lacks: the keyword of FT.CREATE, and the values that mean that the option is not set.
UNSUPPORTED_OPTIONS = {
    "filter": (b"FILTER", ()), "default_language": (b"LANGUAGE", (b"english",)), "language": (b"LANGUAGE", (b"english",)),
    "language_field": (b"LANGUAGE_FIELD", (b"__language",)), "score_field": (b"SCORE_FIELD", (b"__score",)),
    "payload_field": (b"PAYLOAD_FIELD", (b"__payload",)), "indexes_all": (b"INDEXALL", (b"false",)),
    "min_stem_size": (b"MINSTEMSIZE", (b"4",))}


class IndexInfo(NamedTuple):
    """An index, and the reply of FT.INFO for it."""

    database: int
    name: bytes
    reply: Any      # a Refusal if FT.INFO has failed


class Creation(NamedTuple):
    """How to create an index."""

    words: List[bytes]      # the arguments of FT.CREATE after the name; empty if they are unknown
    obstacles: List[str]    # why Tarn cannot create it


def database_link(server: Link, database: int) -> DatabaseLink:
    """Returns a new link to a database of the same server."""
    is_unsharded = not is_sharded(sharded_in(parse_info(server.text("INFO", "cluster"))), database)
    return DatabaseLink(server.address, server.access, database, is_unsharded=is_unsharded)


def has_search(server: Link) -> bool:
    """Whether the server has a search module. INFO is asked, because MODULE LIST is often forbidden."""
    return "module:name=search," in server.text("INFO", "modules")


def has_indexes_in_all_databases(server: Link) -> bool:
    """Redis has indexes only in database 0, but lists them in every database."""
    return bool({"tarn_version", "valkey_version"} & set(parse_info(server.text("INFO", "server"))))


def read_indexes(server: Link) -> Iterator[IndexInfo]:
    """Yields the indexes of all databases. Raises NodeError if the server has some, but refuses to list them."""
    if not has_search(server):
        return
    left = int(parse_info(server.text("INFO", "search")).get("search_number_of_indexes", -1))
    database = 0
    while left != 0 and (database == 0 or has_indexes_in_all_databases(server)):
        with closing(database_link(server, database)) as link:
            try:
                names = sorted(link.ask("FT._LIST"))
            except RefusedError as error:
                if "out of range" in str(error) or "cluster mode" in str(error):
                    return
                raise
            replies = link.ask_each([("FT.INFO", name) for name in names])
        yield from (IndexInfo(database, name, reply) for name, reply in zip(names, replies))
        left, database = left - len(names), database + 1


def _word(value: Any) -> bytes:
    return value if isinstance(value, bytes) else str(value).encode()


def _unless_one(keyword: bytes, value: Any) -> List[bytes]:
    """Returns an option whose default is 1. Equal numbers are spelled alike, whatever server has sent them."""
    return [] if float(value) == 1 else [keyword, repr(float(value)).encode()]


def _split_field(row: Sequence[Any]) -> Tuple[Dict[str, Any], List[bytes]]:
    """Returns the named values of a field, with names in lowercase, and its flags."""
    values: Dict[str, Any] = {}
    flags: List[bytes] = []
    rest = list(row)
    while rest:
        name = rest.pop(0)
        name = VALKEY_FLAGS.get(name, name)
        if name not in FLAGS:
            values[name.decode().lower()] = rest.pop(0)
        elif not rest or rest[0] not in (b"0", b"1") or rest.pop(0) == b"1":
            flags.append(name)
    return values, flags


def _vector_words(values: Dict[str, Any]) -> List[bytes]:
    """Returns the algorithm and its parameters. Valkey nests them."""
    if "index" in values:
        values = named_fields(values["index"])
        inner = named_fields(values["algorithm"])
        values = {**values, **inner, "algorithm": inner["name"], "dim": values["dimensions"]}
    words = [b"TYPE", values["data_type"], b"DIM", _word(values["dim"]), b"DISTANCE_METRIC", values["distance_metric"].upper()]
    for name in ("m", "ef_construction") if values["algorithm"] == b"HNSW" else ():
        words += [name.upper().encode(), _word(values[name])] if name in values else []
    return [values["algorithm"], _word(len(words)), *words]


def _add_field(creation: Creation, row: Sequence[Any]) -> None:
    """Appends a field of the schema."""
    values, flags = _split_field(row)
    identifier, name, kind = values["identifier"], values["attribute"], values["type"]
    options: List[bytes] = []
    lacking = [] if kind in FIELD_TYPES else [kind]
    if kind == b"VECTOR":
        options = _vector_words(values)
        lacking += [word for word in (options[0], options[3]) if word not in (b"FLAT", b"HNSW", b"FLOAT32")]
    elif kind == b"TEXT":
        options = _unless_one(b"WEIGHT", values.get("weight", 1))
    elif values.get("separator", b"").strip(b"\0"):
        options = [b"SEPARATOR", values["separator"]]
    elif "coord_system" in values:
        options = [values["coord_system"]]
    if kind == b"NUMERIC" or b"CASESENSITIVE" in flags:
        flags = [flag for flag in flags if flag != b"UNF"]      # SORTABLE implies it there.
    creation.words.extend([identifier, *([b"AS", name] if name != identifier else []), kind, *options,
                           *(flag for flag in FLAGS if flag in flags)])
    creation.obstacles.extend(f'{printable(word)} of the field "{printable(name)}" is not supported'
                              for word in [*lacking, *(flag for flag in flags if flag in UNSUPPORTED_FLAGS)])


def _add_options(creation: Creation, info: Dict[str, Any]) -> None:
    """Appends the options that precede the schema."""
    definition = named_fields(info["index_definition"])
    prefixes = definition.pop("prefixes")
    creation.words.extend([b"ON", definition.pop("key_type")])
    if prefixes and prefixes != [b""]:
        creation.words.extend([b"PREFIX", _word(len(prefixes)), *prefixes])
    creation.words.extend(_unless_one(b"SCORE", definition.pop("default_score", 1)))
    definition.update((name, info[name]) for name in ("language", "min_stem_size") if name in info)
    for name, value in definition.items():
        keyword, unset = UNSUPPORTED_OPTIONS.get(name, (name.upper().encode(), ()))
        if _word(value) not in (b"", *unset):
            creation.words.extend([keyword, b"ENABLE" if keyword == b"INDEXALL" else _word(value)])
            creation.obstacles.append(f"{printable(keyword)} {printable(_word(value))} is not supported")
    options = info.get("index_options")
    for option in options if isinstance(options, list) else []:
        if option not in HARMLESS_OPTIONS:
            creation.words.append(option)
            creation.obstacles.append(f"{printable(option)} is not supported")
    if (stop_words := info.get("stopwords_list", info.get("stop_words"))) is not None:
        creation.words.extend([b"STOPWORDS", _word(len(stop_words)), *sorted(stop_words)])


def creation_of(reply: Any) -> Creation:
    """Translates a RESP2 reply of FT.INFO. It does not show aliases, PHONETIC, TEMPORARY or most tuning options."""
    if isinstance(reply, Refusal):
        return Creation([], [f"FT.INFO failed: {printable(str(reply).encode())}"])
    creation = Creation([], [])
    try:
        info = named_fields(reply)
        _add_options(creation, info)
        creation.words.append(b"SCHEMA")
        for row in info["attributes"]:
            _add_field(creation, row)
    except (AttributeError, LookupError, TypeError, ValueError):
        return Creation([], ["FT.INFO does not show its complete definition in a known format"])
    return creation
