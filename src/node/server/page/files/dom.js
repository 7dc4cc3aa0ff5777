// Builds elements, and changes the page to match them. Strings only ever become text nodes or
// values of attributes, so nothing that a client has named can turn into markup.

/** @typedef {Node | string | false | undefined} Child */
/** @typedef {Record<string, string | number | boolean | undefined>} Attributes */

const SVG_TAGS = new Set(["svg", "g", "path", "rect", "line", "text", "pattern"]);

/**
 * @param {string} name A tag, with its classes behind dots: "td.number".
 * @param {Attributes} attributes Those that are false or undefined are left out.
 * @param {(Child | Child[])[]} children
 */
export function element(name, attributes = {}, ...children) {
    const [tag, ...classes] = name.split(".");
    const made = SVG_TAGS.has(tag)
        ? document.createElementNS("http://www.w3.org/2000/svg", tag)
        : document.createElement(tag);
    if (classes.length > 0) {
        made.classList.add(...classes);
    }
    for (const [attribute, value] of Object.entries(attributes)) {
        if (value !== undefined && value !== false) {
            made.setAttribute(attribute, value === true ? "" : String(value));
        }
    }
    for (const child of children.flat()) {
        if (child) {
            made.append(child);
        }
    }
    return made;
}

/**
 * @param {Element} old
 * @param {Element} fresh
 */
function copyAttributes(old, fresh) {
    for (const name of old.getAttributeNames()) {
        if (!fresh.hasAttribute(name)) {
            old.removeAttribute(name);
        }
    }
    for (const { name, value } of fresh.attributes) {
        if (old.getAttribute(name) !== value) {
            old.setAttribute(name, value);
        }
    }
}

/**
 * Gives the parent these children. Nodes that are there already stay, so that the focus and
 * selected text survive each update.
 * @param {Element} parent
 * @param {Node[]} children
 */
export function update(parent, children) {
    const present = [...parent.childNodes];
    children.forEach((fresh, i) => {
        const old = present[i];
        if (old === undefined) {
            parent.append(fresh);
        } else if (old.nodeName !== fresh.nodeName) {
            old.replaceWith(fresh);
        } else if (old instanceof Element && fresh instanceof Element) {
            copyAttributes(old, fresh);
            update(old, [...fresh.childNodes]);
        } else if (old.nodeValue !== fresh.nodeValue) {
            old.nodeValue = fresh.nodeValue;
        }
    });
    present.slice(children.length).forEach((old) => old.remove());
}
