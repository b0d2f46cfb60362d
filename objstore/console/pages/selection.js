// The selected rows of a list of objects. The selection is kept by name, so that it survives scrolling and reloading.

import { element } from "./dom.js";

/** @typedef {import("./account.js").ObjectRow | import("./account.js").FolderRow} Row */

/** @param {Row} row */
export function keyOf(row) {
    return "subdir" in row ? row.subdir : row.name;
}

export class Selection {
    /** @type {Set<string>} */
    #keys = new Set();
    /** @type {string | null} The row from which a click with Shift extends the selection. */
    #anchor = null;

    /**
     * @param {() => Row[]} listed returns the rows that are loaded
     * @param {() => void} changed
     */
    constructor(listed, changed) {
        this.listed = listed;
        this.changed = changed;
        this.all = element("input", { type: "checkbox", "aria-label": "Select all", change: () => this.#set(this.listed(), this.all.checked) });
    }

    /** The selected rows, in the order of the list. */
    get rows() {
        return this.#keys.size > 0 ? this.listed().filter((row) => this.#keys.has(keyOf(row))) : [];
    }

    /**
     * Creates the checkbox of a row.
     *
     * @param {Row} row
     * @param {string} name
     */
    box(row, name) {
        const key = keyOf(row);
        const box = element("input", { type: "checkbox", "aria-label": `Select ${name}`, value: key, checked: this.#keys.has(key) });
        box.addEventListener("click", ({ shiftKey }) => {
            const rows = this.listed();
            const ends = [key, (shiftKey && this.#anchor) || key].map((each) => rows.findIndex((found) => keyOf(found) === each));
            this.#anchor = key;
            this.#set(ends.includes(-1) ? [row] : rows.slice(Math.min(...ends), Math.max(...ends) + 1), box.checked);
        });
        return box;
    }

    clear() {
        this.#keys.clear();
        this.update();
    }

    /** Makes the checkboxes show the selection. Call it after the list has changed. */
    update() {
        const count = this.rows.length;
        this.all.checked = count > 0 && count === this.listed().length;
        this.all.indeterminate = count > 0 && !this.all.checked;
        for (const box of this.all.closest("[role=table]")?.querySelectorAll("input") ?? []) {
            if (box !== this.all) {
                box.checked = this.#keys.has(box.value);
            }
        }
        this.changed();
    }

    /**
     * @param {Row[]} rows
     * @param {boolean} isSelected
     */
    #set(rows, isSelected) {
        rows.forEach((row) => (isSelected ? this.#keys.add(keyOf(row)) : this.#keys.delete(keyOf(row))));
        this.update();
    }
}
