// Numbers, times and names as people read them.

const UTF8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Stands where a figure is not known. */
export const UNKNOWN = "–";

/** @param {string} character */
function escaped(character) {
    const code = character.codePointAt(0) ?? 0;
    return code < 256 ? `\\x${code.toString(16).padStart(2, "0")}` : `\\u{${code.toString(16)}}`;
}

/**
 * Decodes a text of a report. Bytes that are no UTF-8, and characters that are invisible or would
 * turn the line around, are written as escapes.
 * @param {string} bytes One character for each byte.
 */
export function readable(bytes) {
    const plain = bytes.replaceAll("\\", "\\\\");
    try {
        const text = UTF8.decode(Uint8Array.from(plain, (byte) => byte.charCodeAt(0)));
        return text.replace(/[\p{C}\p{Zl}\p{Zp}]/gu, escaped);
    } catch {
        return plain.replace(/[^ -~]/g, escaped);
    }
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
