// Pages describe their elements with `h`, and `patchChildren` applies the differences. This preserves focus, selection
// and scroll positions across updates. Strings only ever become text nodes or attribute values, never markup.

const svgNamespace = "http://www.w3.org/2000/svg";

/** Describes an element. `selector` is a tag with optional classes, such as "p.hint". `attributes` may be left out;
    its `key` identifies an item of a list. Children are descriptions, strings, numbers or arrays of these. */
function h(selector, ...children) {
    const first = children[0];
    const hasAttributes = first?.constructor === Object && !first.isElement;
    const { key, ...attributes } = hasAttributes ? children.shift() : {};
    const [tag, ...classes] = selector.split(".");
    attributes.class = [...classes, attributes.class].filter(Boolean).join(" ") || null;
    return { isElement: true, tag, key, attributes, children };
}

const isAbsent = value => value === null || value === undefined || value === false;

/** Flattens `children` into a map by identity. Absent children keep their position, so their siblings keep theirs. */
function identifyChildren(children, prefix = "", found = new Map()) {
    children.forEach((child, index) => {
        if (Array.isArray(child)) return identifyChildren(child, `${prefix}${index}.`, found);
        if (isAbsent(child)) return;
        const identity = `${prefix}${child.key ?? index} ${child.tag ?? "#text"}`;
        found.set(found.has(identity) ? `${identity} ${index}` : identity, child);
    });
    return found;
}

function patchChildren(parent, children) {
    const wanted = identifyChildren(children);
    const kept = new Map();
    for (const node of [...parent.childNodes]) {
        if (wanted.has(node.identity)) kept.set(node.identity, node);
        else node.remove();
    }
    let cursor = parent.firstChild;
    for (const [identity, child] of wanted) {
        const node = kept.get(identity) ?? createNode(parent, child);
        node.identity = identity;
        if (node === cursor) cursor = cursor.nextSibling;
        else parent.insertBefore(node, cursor);
        if (child.isElement) {
            patchChildren(node, child.children);
            patchAttributes(node, child.attributes);
        } else if (node.data !== String(child)) {
            node.data = child;
        }
    }
}

function createNode(parent, child) {
    if (!child.isElement) return document.createTextNode("");
    return document.createElementNS(child.tag === "svg" ? svgNamespace : parent.namespaceURI, child.tag);
}

function patchAttributes(element, attributes) {
    const previous = element.described ?? {};
    element.described = attributes;
    for (const name of Object.keys({ ...previous, ...attributes })) {
        const value = attributes[name];
        if (value === previous[name]) continue;
        if (name.startsWith("on") || name === "value") element[name] = value ?? null;
        else if (isAbsent(value)) element.removeAttribute(name);
        else element.setAttribute(name, value === true ? "" : value);
    }
}
