// The administration page for the cluster's settings. The server never sends a secret.

import { administrationView } from "./administration.js";
import { commandNote, openDialog, openForm, unlessEntered } from "./dialogs.js";
import { announce, element, icon, nameOf, searchField } from "./dom.js";
import { RowList } from "./row_list.js";

/**
 * @typedef {{version: number, author: string, time: number}} Change
 * @typedef {{name: string, value: string, source: string, is_secret: boolean, default: string, expected: string, description: string, fixed: string, change: Change | null}} Setting
 * @typedef {{name: string, must_agree: boolean, cluster: string | null, values: {value: string, nodes: string[]}[]}} Difference
 * @typedef {{version: number, nodes: {name: string, state: string, text: string}[]}} Outcome
 * @typedef {import("./administration.js").Administration} Administration
 */

const SOURCES = /** @type {Record<string, string>} */ ({ file: "This node's file", default: "Default" });
const APPLYING = "Applying the change on all nodes …";

/**
 * @param {Administration} administration
 * @returns {import("./workspace.js").View}
 */
export function configurationView(administration) {
    /** @type {RowList<Setting>} */
    const list = new RowList({
        label: "Settings",
        noun: "setting",
        columns: ["Setting", "Value", "Source", ""],
        cells,
        more: async (last) => (last ? [] : rows()),
        empty: () => element("div", { class: "nothing" }, icon("sliders"), element("p", {}, "No setting matches.")),
    });
    const search = searchField("Search by name or description", () => void list.load());
    const keys = element("p", { class: "faint" });
    const differences = element("div", {});

    /** Returns the matching settings, beginning with those that were changed. @returns {Promise<Setting[]>} */
    async function rows() {
        /** @type {{settings: Setting[], keys: string[]}} */
        const found = await administration.ask("GET", "settings");
        const wanted = search.input.value.trim().toLowerCase();
        const rank = (/** @type {Setting} */ row) => (row.change ? 0 : 2) + (row.name.includes(wanted) ? 0 : 1);
        keys.textContent = found.keys.length > 0 ? `Named encryption keys: ${found.keys.join(", ")}` : "";
        return found.settings.filter(({ name, description }) => `${name} ${description}`.toLowerCase().includes(wanted)).sort((one, other) => rank(one) - rank(other));
    }

    /** @param {Setting} row */
    function cells(row) {
        const open = element("button", { type: "button", class: "link", click: () => edit(row) }, nameOf(row.name));
        const reset = element("button", { type: "button", class: "quiet", "aria-label": `Unset ${row.name}`, click: () => unset(row) }, "Unset");
        return [
            element("span", { class: "main-cell" }, open),
            element("span", { class: "number" }, nameOf(row.value)),
            element("span", { class: "date" }, row.source === "cluster" ? `Version ${row.change?.version}, ${row.change?.author}` : SOURCES[row.source]),
            element("span", { class: "actions" }, row.change ? reset : null),
        ];
    }

    /** @param {Setting} row */
    function edit(row) {
        const about = [element("p", {}, nameOf(row.name, "whole")), element("p", {}, row.description)];
        if (row.fixed) {
            openDialog("Setting", ...about, element("p", {}, `It cannot be changed here: ${row.fixed}.`));
            return;
        }
        const value = element("input", { type: row.is_secret ? "password" : "text", autocomplete: "off", spellcheck: "false", value: row.is_secret ? "" : row.value });
        const command = commandNote(() => administration.command("config set", `${row.name}=${row.is_secret ? "-" : value.value}`));
        const hint = element("p", { class: "faint" }, `Expected: ${row.expected}. Default: ${row.default || "empty"}.`);
        openForm({
            title: "Change setting",
            content: [...about, element("label", {}, "Value", value), hint, command.node],
            action: "Apply",
            whyDisabled: () => (command.update(), row.is_secret ? unlessEntered(value.value, "the secret") : ""),
            run: (say) => send(say, "settings", { values: { [row.name]: value.value } }),
        });
    }

    /** @param {Setting} row */
    function unset({ name }) {
        const command = commandNote(() => administration.command("config unset", name));
        command.update();
        openForm({
            title: "Unset this setting?",
            content: [element("p", {}, nameOf(name, "whole")), element("p", {}, "Each node returns to the value that it had before."), command.node],
            action: "Apply",
            run: (say) => send(say, "settings", { values: { [name]: null } }),
        });
    }

    function addKey() {
        const id = element("input", { autocomplete: "off", autocapitalize: "none", spellcheck: "false", required: true, placeholder: "finance" });
        const command = commandNote(() => administration.command("config add-key", id.value || "ID"));
        const warning = "Clients name the key in SSE-KMS requests. It cannot be removed. Renew your copy of etc/keymaster.conf afterwards.";
        openForm({
            title: "New encryption key",
            content: [element("label", {}, "ID", id), element("p", {}, warning), command.node],
            action: "Create",
            whyDisabled: () => (command.update(), unlessEntered(id.value, "an ID")),
            run: (say) => send(say, "encryption-keys", { id: id.value }),
        });
    }

    /**
     * @param {(text: string) => void} say
     * @param {string} path
     * @param {object} body
     */
    async function send(say, path, body) {
        say(APPLYING);
        /** @type {Outcome} */
        const { version, nodes } = await administration.ask("POST", path, body);
        const lines = nodes.filter(({ text }) => text).map(({ name, state, text }) => element("p", { class: state === "refused" ? "wrong" : null }, `${name}: ${text}`));
        announce(`Version ${version} is stored.`);
        if (lines.length > 0) {
            openDialog("Not all nodes have applied the change", ...lines);
        }
        await Promise.all([list.load({ isSame: true }), compare()]);
    }

    async function compare() {
        /** @type {{differences: Difference[], silent: {name: string, problem: string}[]}} */
        const found = await administration.ask("GET", "setting-differences");
        const silent = found.silent.map(({ name }) => element("p", { class: "faint" }, `${name} was not compared, because it does not respond.`));
        differences.replaceChildren(...found.differences.map(differenceText), ...silent);
    }

    const add = element("button", { type: "button", click: addKey }, icon("key"), "New encryption key");
    void list.load();
    compare().catch(() => {}); // The list shows the same error.
    return administrationView("Configuration", differences, element("div", { class: "bar tools" }, search.node, add), keys, list.node);
}

/** @param {Difference} difference */
function differenceText({ name, must_agree: mustAgree, cluster, values }) {
    const found = values.map(({ value, nodes }) => `${value || "empty"} on ${nodes.join(", ")}`);
    const all = [...(cluster === null ? [] : [`${cluster || "empty"} in the cluster's configuration`]), ...found].join("; ");
    return element("p", { class: mustAgree ? "wrong" : "faint" }, `${name} ${mustAgree ? "must be the same everywhere, but is" : "differs:"} ${all}`);
}
