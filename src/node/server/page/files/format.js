// Numbers, times and names as people read them.

const DECODER = new TextDecoder("utf-8", { ignoreBOM: true });
const ENCODER = new TextEncoder();

// A run of well-formed UTF-8 (RFC 3629), or else one byte.
const UTF8_OR_BYTE = new RegExp(`((?:${[
    "[\\0-\\x7f]", "[\\xc2-\\xdf][\\x80-\\xbf]", "(?:\\xe0[\\xa0-\\xbf]|\\xed[\\x80-\\x9f]|[\\xe1-\\xec\\xee\\xef][\\x80-\\xbf])[\\x80-\\xbf]",
    "(?:\\xf0[\\x90-\\xbf]|\\xf4[\\x80-\\x8f]|[\\xf1-\\xf3][\\x80-\\xbf])[\\x80-\\xbf]{2}",
].join("|")})+)|[^]`, "g");
// The first bytes of a character, at the end of a text.
const SPLIT_CHARACTER = /(?:[\xc2-\xdf]|[\xe0-\xef][\x80-\xbf]?|[\xf0-\xf4][\x80-\xbf]{0,2})$/;
// These characters are invisible, or reverse the direction of the line.
const INVISIBLE = /[\p{C}\p{Zl}\p{Zp}]/gu;

/** @type {Record<number, string>} */
const SHORT_ESCAPES = { 9: "\\t", 10: "\\n", 13: "\\r" };

/** Stands where a figure is not known. */
export const UNKNOWN = "–";

/** @param {number} byte */
const escaped = (byte) => SHORT_ESCAPES[byte] ?? `\\x${byte.toString(16).padStart(2, "0")}`;

/**
 * Removes the incomplete character that truncation can leave at the end.
 * @param {string} bytes One character for each byte, as in all texts of a report.
 */
export const wholeCharacters = (bytes) => bytes.replace(SPLIT_CHARACTER, "");

/**
 * @param {string} bytes
 * @returns {{text: string, hasEscapes: boolean}}
 */
function decode(bytes) {
    let hasEscapes = false;
    /** @param {Iterable<number>} values */
    const escapes = (values) => {
        hasEscapes = true;
        return Array.from(values, escaped).join("");
    };
    const text = bytes.replace(UTF8_OR_BYTE, (found, run) => {
        const values = Uint8Array.from(found, (byte) => byte.charCodeAt(0));
        return run === undefined ? escapes(values) : DECODER.decode(values).replace(INVISIBLE, (one) => escapes(ENCODER.encode(one)));
    });
    return { text, hasEscapes };
}

/**
 * Decodes a text of a report. Only invisible characters, and bytes that are not UTF-8, become escapes. The server marks
 * its own truncations with three dots.
 * @param {string} bytes
 */
export const readable = (bytes) => decode(bytes.replace(/[\x80-\xff]+(?=\.\.\.)/g, wholeCharacters)).text;

/**
 * The same for source code, which keeps its line breaks and tabs.
 * @param {string} bytes
 */
export const lines = (bytes) => bytes.replace(/[^\t\n\r]+/g, readable);

/**
 * Returns the double-quoted form that redis-cli reads.
 * @param {string} bytes
 */
const quoted = (bytes) => `"${decode(bytes.replace(/["\\]/g, "\\$&")).text}"`;

/**
 * Returns a name, such as a key, for copying. It is verbatim, unless it needs escapes or would look quoted.
 * @param {string} bytes
 */
export function name(bytes) {
    const { text, hasEscapes } = decode(bytes);
    return hasEscapes || /^$|^["\s]|\s$/.test(text) ? quoted(bytes) : text;
}

/**
 * Returns an argument as redis-cli reads it, with the fewest escapes.
 * @param {string} bytes
 */
export function argument(bytes) {
    const { text, hasEscapes } = decode(bytes);
    if (!hasEscapes && /^[^ "']+$/.test(text)) {
        return text;
    }
    return !hasEscapes && /["\\]/.test(text) && !/'|\\$/.test(text) ? `'${text}'` : quoted(bytes);
}

/**
 * @param {number} value
 * @param {number} base
 * @param {string[]} units
 */
function scaled(value, base, units) {
    let unit = 0;
    for (; value >= 999.5 && unit < units.length - 1; unit++) {
        value /= base;
    }
    const digits = unit === 0 || value >= 100 ? 0 : value >= 10 ? 1 : 2;
    return Number(value.toFixed(digits)) + units[unit];
}

/** @param {number} value */
export const count = (value) => scaled(value, 1000, ["", "k", "M", "G", "T"]);

/** @param {number} value */
export const keys = (value) => `${count(value)} key${value === 1 ? "" : "s"}`;

/** @param {number} value */
export const exact = (value) => value.toLocaleString("en-US");

/** @param {number} value */
export const bytes = (value) => scaled(value, 1024, [" B", " KiB", " MiB", " GiB", " TiB"]);

/** @param {number} us */
export const duration = (us) => scaled(us, 1000, [" µs", " ms", " s"]);

/** @param {number} ms */
export const lag = (ms) => scaled(ms, 1000, [" ms", " s"]);

/** @param {number} share From 0 to 1. */
export const percent = (share) => `${Number((100 * share).toFixed(share < 0.1 ? 1 : 0))} %`;

/** @param {number} ms Since 1970. */
export const clock = (ms) => new Date(ms).toLocaleTimeString("en-GB");

/**
 * @param {number} value
 * @param {string} noun
 */
export const several = (value, noun) => `${exact(value)} ${noun}${value === 1 ? "" : "s"}`;

/** @param {Shard[]} list */
export const shards = (list) => `shard${list.length > 1 ? "s" : ""} ${list.map((shard) => shard.letter).join(", ")}`;

/** @param {number} seconds */
export function age(seconds) {
    if (seconds < 120) {
        return `${Math.max(0, Math.floor(seconds))} s`;
    }
    if (seconds < 2 * 3600) {
        return `${Math.floor(seconds / 60)} min`;
    }
    return seconds < 2 * 86400 ? `${Math.floor(seconds / 3600)} h` : `${Math.floor(seconds / 86400)} days`;
}

/**
 * @param {string} host
 * @param {number | string} port
 */
export const address = (host, port) => (host.includes(":") ? `[${host}]:${port}` : `${readable(host)}:${port}`);
