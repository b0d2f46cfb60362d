// Creation of DOM nodes. Strings always become text and never markup, because object names can contain anything.

/** @typedef {Node | string | null} Child */

/**
 * Creates an element. In `properties`, a function is an event listener, true is an attribute without a value, and false
 * and null are omitted. A button's click listener is guarded by onceAtATime().
 *
 * @template {keyof HTMLElementTagNameMap} K
 * @param {K} name
 * @param {Record<string, string | number | boolean | null | ((event: any) => void)>} [properties]
 * @param {...Child} children
 * @returns {HTMLElementTagNameMap[K]}
 */
export function element(name, properties = {}, ...children) {
    const made = document.createElement(name);
    for (const [key, value] of Object.entries(properties)) {
        if (typeof value === "function") {
            made.addEventListener(key, name === "button" && key === "click" ? onceAtATime(value) : value);
        } else if (value !== false && value !== null) {
            made.setAttribute(key, value === true ? "" : String(value));
        }
    }
    made.append(...children.filter((child) => child !== null));
    return made;
}

/**
 * Ignores the second click of a double click, and any click while the promise that the listener returned is pending.
 *
 * @param {(event: MouseEvent) => unknown} listener
 * @returns {(event: any) => void}
 */
function onceAtATime(listener) {
    let isBusy = false;
    return (event) => {
        if (isBusy || event.detail > 1) {
            event.preventDefault();
            return;
        }
        const result = listener(event);
        if (result instanceof Promise) {
            isBusy = true;
            void result.finally(() => (isBusy = false));
        }
    };
}

const SVG = "http://www.w3.org/2000/svg";

/**
 * Creates an SVG element.
 *
 * @template {keyof SVGElementTagNameMap} K
 * @param {K} name
 * @param {Record<string, string | number>} attributes
 * @param {...(Node | string)} children
 * @returns {SVGElementTagNameMap[K]}
 */
export function drawing(name, attributes, ...children) {
    const made = document.createElementNS(SVG, name);
    for (const [key, value] of Object.entries(attributes)) {
        made.setAttribute(key, String(value));
    }
    made.append(...children);
    return made;
}

const ICONS = {
    bucket: "M4.5 6.5c0-1.4 3.4-2.5 7.5-2.5s7.5 1.1 7.5 2.5-3.4 2.5-7.5 2.5-7.5-1.1-7.5-2.5l1.8 11.5c.2 1.2 2.7 2 5.7 2s5.5-.8 5.7-2l1.8-11.5",
    overview: "M4 4h7v9H4zM14 4h6v5h-6zM14 12h6v8h-6zM4 16h7v4H4z",
    nodes: "M4 4.5h16v6H4zM4 13.5h16v6H4zM7.5 7.5h.5M7.5 16.5h.5",
    drive: "M3.5 13 6 5.5h12l2.5 7.5v5.5h-17zM3.5 13h17M16.5 15.8h.5",
    chart: "M4 4v16h16M7.5 15l4-5 3 3 5-6.5",
    gauge: "M5.5 18.5a8.5 8.5 0 1 1 13 0zM12 14l4-5",
    ring: "M12 3.5a8.5 8.5 0 1 0 0 17 8.5 8.5 0 0 0 0-17M12 8a4 4 0 1 0 0 8 4 4 0 0 0 0-8M12 3.5V8M15.5 14l3.9 2.2M8.5 14l-3.9 2.2",
    sliders: "M4 7h9M17 7h3M4 17h3M11 17h9M15 5a2 2 0 1 0 0 4 2 2 0 0 0 0-4M9 15a2 2 0 1 0 0 4 2 2 0 0 0 0-4",
    logo: "M4 7.5 12 3l8 4.5v9L12 21l-8-4.5zM4 7.5l8 4.5m0 0 8-4.5M12 12v9",
    folder: "M3.5 6.5h6l2 2.5h9v9.5h-17z",
    object: "M6 3.5h8l4.5 4.5v12.5H6zM14 3.5V8h4.5",
    remove: "M4.5 7h15M9.5 7V4.5h5V7M6.5 7l.8 12.5h9.4L17.5 7M10.2 10.5v5.5M13.8 10.5v5.5",
    upload: "M12 16V4.5M7.5 9 12 4.5 16.5 9M4.5 15v4.5h15V15",
    download: "M12 4.5V16M7.5 11.5 12 16l4.5-4.5M4.5 15v4.5h15V15",
    preview: "M2.5 12S6 5.5 12 5.5 21.5 12 21.5 12 18 18.5 12 18.5 2.5 12 2.5 12M12 9a3 3 0 1 0 0 6 3 3 0 0 0 0-6",
    add: "M12 5v14M5 12h14",
    menu: "M4 7h16M4 12h16M4 17h16",
    more: "M5.5 11.3a.7.7 0 1 0 0 1.4.7.7 0 0 0 0-1.4M12 11.3a.7.7 0 1 0 0 1.4.7.7 0 0 0 0-1.4M18.5 11.3a.7.7 0 1 0 0 1.4.7.7 0 0 0 0-1.4",
    close: "m6 6 12 12M18 6 6 18",
    search: "M10.5 4a6.5 6.5 0 1 0 0 13 6.5 6.5 0 0 0 0-13M15.3 15.3 20 20",
    user: "M12 4a4 4 0 1 0 0 8 4 4 0 0 0 0-8M4.5 20c.6-4 3.6-6 7.5-6s6.9 2 7.5 6",
    users: "M9.5 5a3.5 3.5 0 1 0 0 7 3.5 3.5 0 0 0 0-7M3 19.5c.5-3.5 3.1-5 6.5-5s6 1.5 6.5 5M15.5 5.3a3.5 3.5 0 0 1 0 6.4M18 15c1.7.8 2.7 2.3 3 4.5",
    key: "M8 11.5a4 4 0 1 0 0 8 4 4 0 0 0 0-8M10.9 12.6 19 4.5M16 7.5l3 3M13.5 10l2 2",
    link: "M10 14a4 4 0 0 0 5.7 0l3.1-3.1a4 4 0 0 0-5.7-5.7L12 6.3M14 10a4 4 0 0 0-5.7 0l-3.1 3.1a4 4 0 0 0 5.7 5.7L12 17.7",
};

/**
 * Creates a decorative icon, which screen readers skip.
 *
 * @param {keyof typeof ICONS} name
 */
export function icon(name) {
    const attributes = { viewBox: "0 0 24 24", "aria-hidden": "true", class: `icon icon-${name}` };
    return drawing("svg", attributes, drawing("path", { d: ICONS[name] }));
}

/**
 * Creates a name with bidirectional isolation, so that right-to-left text cannot reorder its surroundings.
 *
 * @param {string} name
 * @param {string} [kind] additional CSS classes
 */
export function nameOf(name, kind = "") {
    return element("bdi", { class: `name ${kind}`.trim(), title: name }, name);
}

/**
 * Creates an icon button whose label is read by screen readers but not displayed.
 *
 * @param {keyof typeof ICONS} picture
 * @param {string} label
 * @param {(event: MouseEvent) => void} click
 */
export function iconButton(picture, label, click) {
    return element("button", { type: "button", class: "quiet", "aria-label": label, title: label, click }, icon(picture));
}

/**
 * Creates an icon button that reveals what a small screen has no room for. The style sheet decides what that is, by
 * the button's aria-expanded, and hides the button on larger screens.
 *
 * @param {keyof typeof ICONS} picture
 * @param {string} label
 */
export function revealButton(picture, label) {
    const button = iconButton(picture, label, () => (button.ariaExpanded = String(button.ariaExpanded !== "true")));
    button.classList.add("reveal");
    button.ariaExpanded = "false";
    return button;
}

const TYPING_MS = 200;

/**
 * Creates a search field.
 *
 * @param {string} label
 * @param {() => void} search called when the user pauses typing
 */
export function searchField(label, search) {
    let timer = 0;

    function typed() {
        clearTimeout(timer);
        timer = window.setTimeout(search, TYPING_MS);
    }

    const input = element("input", { type: "search", placeholder: `${label} …`, "aria-label": label, dir: "auto", input: typed });
    return { input, node: element("label", { class: "search" }, icon("search"), input) };
}

const announcer = element("div", { class: "unseen", role: "status" });

/**
 * Announces a visible change to screen readers.
 *
 * @param {string} text
 */
export function announce(text) {
    if (!announcer.isConnected) {
        document.body.append(announcer);
    }
    announcer.textContent = text;
}
