// A virtualized list. Rows are loaded page by page as the user scrolls, and only the visible ones are in the document.

import { announce, element } from "./dom.js";
import { countText } from "./text.js";

const BEYOND = 8; // Rows rendered above and below the viewport, so that Tab can reach the next one.
const NEAR_END = 400; // The distance from the last loaded row at which the next page is requested.

/** @template T */
export class RowList {
    /** @type {T[]} */
    #rows = [];
    /** @type {Map<number, HTMLElement>} */
    #shown = new Map();
    #isComplete = false;
    #isLoading = false;
    #generation = 0;
    #height = 0;
    /** @type {{error: unknown, retry: () => Promise<void>} | null} */
    #failed = null;

    /**
     * @param {object} options
     * @param {string} options.label
     * @param {string} options.noun the singular name of an item, such as "object"
     * @param {string} [options.nouns] its plural, if that is irregular
     * @param {(string | Node)[]} options.columns the column headings; "" for a column without one
     * @param {(row: T) => HTMLElement[]} options.cells returns a row's cells in column order
     * @param {(last: T | undefined) => Promise<T[]>} options.more returns the next page, which is empty at the end
     * @param {() => HTMLElement} options.empty returns the content for an empty list
     * @param {() => void} [options.changed] called after rows were loaded or removed
     */
    constructor(options) {
        this.options = options;
        this.body = element("div", { class: "rows", role: "rowgroup" });
        this.notice = element("div", { class: "notice" });
        const headings = options.columns.map((text) => element("span", { role: "columnheader" }, text));
        const head = element("div", { role: "rowgroup" }, element("div", { class: "row head", role: "row" }, ...headings));
        this.table = element("div", { class: "table", role: "table", "aria-label": options.label }, head, this.body);
        this.node = element("div", { class: "list", scroll: () => this.#draw() }, this.table, this.notice);
        this.observer = new ResizeObserver(() => this.#resized());
        this.observer.observe(this.node);
    }

    /** The number of rows loaded so far. */
    get length() {
        return this.#rows.length;
    }

    /** The rows loaded so far. */
    get rows() {
        return this.#rows;
    }

    /**
     * Reloads the list from the first page.
     *
     * @param {{isSame?: boolean}} [what] with isSame, as many rows are loaded as before
     */
    async load({ isSame = false } = {}) {
        const wanted = isSame ? this.#rows.length : 0;
        const generation = ++this.#generation;
        if (!isSame) {
            this.node.scrollTop = 0;
            this.notice.replaceChildren(element("p", { class: "faint" }, "Loading …"));
        }
        /** @type {T[]} */
        let rows = [];
        await this.#fetch(generation, async () => {
            let more;
            do {
                more = await this.options.more(rows.at(-1));
                rows = rows.concat(more);
            } while (more.length > 0 && rows.length < wanted);
            return { rows, isComplete: more.length === 0 };
        });
    }

    /** Removes a deleted row. @param {T} row */
    drop(row) {
        this.#rows = this.#rows.filter((each) => each !== row);
        this.#clear();
        this.#draw();
        this.options.changed?.();
    }

    #clear() {
        for (const node of this.#shown.values()) {
            node.remove();
        }
        this.#shown.clear();
    }

    /** Requests the next page. */
    async #loadNext() {
        if (this.#isLoading || this.#isComplete) {
            return;
        }
        await this.#fetch(this.#generation, async () => {
            const more = await this.options.more(this.#rows.at(-1));
            return { rows: this.#rows.concat(more), isComplete: more.length === 0 };
        });
    }

    /**
     * @param {number} generation the result is discarded if a later load has started
     * @param {() => Promise<{rows: T[], isComplete: boolean}>} request
     */
    async #fetch(generation, request) {
        this.#isLoading = true;
        this.#failed = null;
        let found = null;
        let failed = null;
        try {
            found = await request();
        } catch (error) {
            failed = { error, retry: () => this.#fetch(generation, request) };
        }
        if (generation !== this.#generation) {
            return;
        }
        this.#isLoading = false;
        this.#failed = failed;
        if (found) {
            // If rows were only appended, keep the existing nodes.
            const isLonger = found.rows[0] === this.#rows[0];
            this.#rows = found.rows;
            this.#isComplete = found.isComplete;
            if (!isLonger) {
                this.#clear();
            }
        }
        this.#draw();
        this.options.changed?.();
    }

    #resized() {
        if (this.#height && this.#height !== this.#measured()) {
            this.#height = 0;
            this.#clear();
        }
        this.#draw();
    }

    #draw() {
        this.#note();
        this.table.hidden = this.#rows.length === 0;
        if (this.#rows.length === 0) {
            return;
        }
        this.table.setAttribute("aria-rowcount", this.#isComplete ? String(this.#rows.length + 1) : "-1");
        this.#height ||= this.#measured();
        this.body.style.height = `${this.#rows.length * this.#height}px`;
        const top = this.node.scrollTop - this.body.offsetTop;
        const first = Math.max(0, Math.floor(top / this.#height) - BEYOND);
        const last = Math.min(this.#rows.length, Math.ceil((top + this.node.clientHeight) / this.#height) + BEYOND);
        for (const [index, node] of this.#shown) {
            // Keep the row that has the keyboard focus.
            if ((index < first || index >= last) && !node.contains(document.activeElement)) {
                node.remove();
                this.#shown.delete(index);
            }
        }
        for (let index = first; index < last; index++) {
            if (!this.#shown.has(index)) {
                this.#show(index);
            }
        }
        if (!this.#failed && last > this.#rows.length - NEAR_END) {
            void this.#loadNext();
        }
    }

    /** Measures the row height that the style sheet sets. */
    #measured() {
        const row = element("div", { class: "row" });
        this.body.append(row);
        const height = row.offsetHeight;
        row.remove();
        return height;
    }

    /** @param {number} index */
    #show(index) {
        const cells = this.options.cells(this.#rows[index]);
        cells.forEach((cell) => cell.setAttribute("role", "cell"));
        const node = element("div", { class: "row", role: "row", "aria-rowindex": index + 2 }, ...cells);
        node.style.top = `${index * this.#height}px`;
        // Keep the document order equal to the visual order, so that Tab moves down.
        const next = [...this.#shown.keys()].filter((each) => each > index);
        this.body.insertBefore(node, next.length > 0 ? (this.#shown.get(Math.min(...next)) ?? null) : null);
        this.#shown.set(index, node);
    }

    #note() {
        if (this.#failed) {
            const { error, retry } = this.#failed;
            const text = error instanceof Error ? error.message : String(error);
            const again = element("button", { type: "button", click: retry }, "Try again");
            this.notice.replaceChildren(element("p", { class: "wrong", role: "alert" }, text), again);
        } else if (this.#isComplete && this.#rows.length === 0) {
            this.notice.replaceChildren(this.options.empty());
        } else if (this.#isComplete || this.#rows.length > 0) {
            const count = countText(this.#rows.length, this.options.noun, this.options.nouns) + (this.#isComplete ? "" : " so far");
            if (this.notice.textContent !== count) {
                this.notice.replaceChildren(element("p", { class: "faint count" }, count));
                announce(count);
            }
        }
    }
}
