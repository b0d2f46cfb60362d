// The administration page for the cluster's settings: the common ones by topic, and a list of all. The server never
// sends a secret.

import { administrationView, replaceContent } from "./administration.js";
import { commandNote, commandText, openDialog, openForm, unlessEntered } from "./dialogs.js";
import { announce, element, icon, nameOf, searchField } from "./dom.js";
import { RowList } from "./row_list.js";
import { choiceField } from "./settings/fields.js";
import { staleError } from "./stale.js";

/**
 * @typedef {{version: number, author: string, time: number}} Change
 * @typedef {{name: string, value: string, source: string, is_secret: boolean, default: string, expected: string, description: string, fixed: string, change: Change | null}} Setting
 * @typedef {{title: string, names: string[], meaning: string}} CommonSetting
 * @typedef {{settings: Setting[], keys: string[], topics: {title: string, settings: CommonSetting[]}[]}} Listing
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
    /** @type {Promise<Listing> | null} */
    let listing = null;
    /** @returns {Promise<Listing>} */
    const listed = () => (listing ??= administration.ask("GET", "settings").catch((error) => ((listing = null), Promise.reject(error))));

    /** @type {RowList<Setting>} */
    const list = new RowList({
        label: "Settings",
        noun: "setting",
        columns: ["Setting", "Value", "Source", ""],
        cells,
        more: async (last) => (last ? [] : rows()),
        empty: () => element("div", { class: "nothing" }, icon("sliders"), element("p", {}, "No setting matches.")),
    });
    list.node.classList.add("settings");
    const search = searchField("Search all settings", () => show(true));
    const common = element("div", { class: "sheet" }, element("p", { class: "faint" }, "Loading …"));
    const tabs = ["Common", "All"].map((text, index) => element("button", { type: "button", "aria-label": `${text} settings`, click: () => show(index === 1) }, text));
    const body = element("div", { class: "contents" });
    const differences = element("div", { class: "differences" });

    /** @param {boolean} isAll */
    function show(isAll) {
        tabs.forEach((tab, index) => tab.setAttribute("aria-pressed", String(index === Number(isAll))));
        body.replaceChildren(isAll ? list.node : common);
        search.input.value = isAll ? search.input.value : "";
        void (isAll ? list.load() : fillCommon());
    }

    async function fillCommon() {
        try {
            const { settings, topics, keys } = await listed();
            const named = (/** @type {string[]} */ names) => settings.filter(({ name }) => names.includes(name));
            const sections = topics.map(({ title, settings: own }) => section(title, own.map((each) => commonItem(each, named(each.names)))));
            replaceContent(common, [...sections, section("Encryption keys", [keysItem(keys)])]);
        } catch (error) {
            common.replaceChildren(element("p", { class: "wrong", role: "alert" }, error instanceof Error ? error.message : String(error)));
        }
    }

    /** @param {CommonSetting} setting @param {Setting[]} parts the setting in each server that has it */
    function commonItem({ title, meaning }, parts) {
        const change = element("button", { type: "button", "aria-label": `Change ${title}`, click: () => edit(parts, title, meaning) }, "Change");
        return item(title, meaning, valueOf(parts), [resetButton(parts, title), change]);
    }

    /** @param {string[]} keys */
    function keysItem(keys) {
        const add = element("button", { type: "button", "aria-label": "New encryption key", click: addKey }, "New key");
        return item("Named keys", "Clients name these keys in SSE-KMS requests, and a bucket can use one by default.", keys.join(", "), [add]);
    }

    /** Returns the matching settings, beginning with those that were changed. @returns {Promise<Setting[]>} */
    async function rows() {
        const { settings } = await listed();
        const wanted = search.input.value.trim().toLowerCase();
        const rank = (/** @type {Setting} */ row) => (row.change ? 0 : 2) + (row.name.includes(wanted) ? 0 : 1);
        return settings.filter(({ name, description }) => `${name} ${description}`.toLowerCase().includes(wanted)).sort((one, other) => rank(one) - rank(other));
    }

    /** @param {Setting} row */
    function cells(row) {
        const open = element("button", { type: "button", class: "link", click: () => edit([row], row.name, row.description) }, nameOf(row.name));
        return [
            element("span", { class: "main-cell" }, open),
            element("span", { class: "number" }, nameOf(row.value)),
            element("span", { class: "date" }, row.source === "cluster" ? `Version ${row.change?.version}, ${row.change?.author}` : SOURCES[row.source]),
            element("span", { class: "actions" }, resetButton([row], row.name)),
        ];
    }

    /** @param {Setting[]} parts @param {string} title @param {string} meaning */
    async function edit(parts, title, meaning) {
        const [{ fixed, is_secret: isSecret, expected, default: preset }] = parts;
        const about = [element("p", {}, nameOf(title, "whole")), element("p", {}, meaning)];
        const commandFor = (/** @type {string} */ text) => administration.command("config set", ...namesForCommand(parts).map((name) => `${name}=${text}`));
        if (fixed) {
            const command = fixed.includes("run objstore config") ? commandText(await commandFor("VALUE"), "Run on a node") : null;
            openDialog("Setting", ...about, element("p", {}, `It cannot be changed here: ${fixed}.`), command);
            return;
        }
        const options = optionsIn(expected);
        const { node, input } = options ? choiceField("Value", options, valueOf(parts).toLowerCase()) : valueField(isSecret, valueOf(parts));
        const command = commandNote(() => commandFor(isSecret ? "-" : input.value));
        const hint = element("p", { class: "faint" }, `${options ? "" : `Expected: ${expected}. `}Default: ${preset || "empty"}.`);
        openForm({
            title: "Change setting",
            content: [...about, node, hint, command.node],
            action: "Apply",
            whyDisabled: () => (command.update(), isSecret ? unlessEntered(input.value, "the secret") : ""),
            async run(say) {
                listing = null;
                const current = (await listed()).settings.filter(({ name }) => parts.some((part) => part.name === name));
                if (valueOf(current) !== valueOf(parts)) {
                    await redraw();
                    throw staleError();
                }
                await store(say, parts, input.value);
            },
        });
    }

    /** Returns null unless the cluster's configuration has the setting. @param {Setting[]} parts @param {string} title */
    function resetButton(parts, title) {
        const changed = parts.filter(({ change }) => change);
        return changed.length > 0 ? element("button", { type: "button", class: "quiet", "aria-label": `Unset ${title}`, click: () => unset(changed, title) }, "Unset") : null;
    }

    /** @param {Setting[]} parts @param {string} title */
    function unset(parts, title) {
        const command = commandNote(() => administration.command("config unset", ...namesForCommand(parts)));
        command.update();
        openForm({
            title: "Unset this setting?",
            content: [element("p", {}, nameOf(title, "whole")), element("p", {}, "Each node returns to the value that it had before."), command.node],
            action: "Apply",
            run: (say) => store(say, parts, null),
        });
    }

    /**
     * Sets or unsets settings, unless they have changed since the page loaded them.
     *
     * @param {(text: string) => void} say
     * @param {Setting[]} parts
     * @param {string | null} value
     */
    async function store(say, parts, value) {
        const values = Object.fromEntries(parts.map(({ name }) => [name, value]));
        const versions = Object.fromEntries(parts.map(({ name, change }) => [name, change?.version ?? 0]));
        await send(say, "settings", { values, if_versions: versions }).catch(async (error) => {
            listing = null;
            await redraw().catch(() => {}); // The form shows the first error.
            throw error;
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
     * @param {object} request
     */
    async function send(say, path, request) {
        say(APPLYING);
        /** @type {Outcome} */
        const { version, nodes } = await administration.ask("POST", path, request);
        const lines = nodes.filter(({ text }) => text).map(({ name, state, text }) => element("p", { class: state === "refused" ? "wrong" : null }, `${name}: ${text}`));
        announce(`Version ${version} is stored.`);
        if (lines.length > 0) {
            openDialog("Not all nodes have applied the change", ...lines);
        }
        listing = null;
        await redraw();
    }

    const redraw = () => Promise.all([list.node.isConnected ? list.load({ isSame: true }) : fillCommon(), compare()]);

    async function compare() {
        /** @type {{differences: Difference[], silent: {name: string, problem: string}[]}} */
        const found = await administration.ask("GET", "setting-differences");
        const silent = found.silent.map(({ name }) => element("p", { class: "faint" }, `${name} was not compared, because it does not respond.`));
        differences.replaceChildren(...found.differences.map(differenceText), ...silent);
    }

    show(false);
    compare().catch(() => {}); // The settings show the same error.
    const choice = element("div", { class: "choice", role: "group", "aria-label": "Settings shown" }, ...tabs);
    return administrationView("Configuration", differences, element("div", { class: "bar tools" }, search.node, choice), body);
}

/** @param {string} title @param {HTMLElement[]} items */
function section(title, items) {
    return element("section", { class: "card topic", "aria-label": title }, element("h2", {}, title), element("ul", {}, ...items));
}

/** @param {string} title @param {string} meaning @param {string} value @param {(HTMLElement | null)[]} buttons */
function item(title, meaning, value, buttons) {
    const text = element("div", {}, element("h3", {}, title), element("p", { class: "faint" }, meaning));
    return element("li", {}, text, value ? element("code", {}, value) : element("span", { class: "faint" }, "None"), element("div", { class: "buttons" }, ...buttons));
}

/** @param {Setting[]} parts */
function valueOf(parts) {
    return [...new Set(parts.map(({ value }) => value))].join(" | ");
}

/** The command accepts log_level for that setting of all servers. @param {Setting[]} parts */
function namesForCommand(parts) {
    return parts.length > 1 && parts[0].name.endsWith(".log_level") ? ["log_level"] : parts.map(({ name }) => name);
}

/** Returns the options in a text such as "one of all, requested" or "yes or no", or null. @param {string} expected */
function optionsIn(expected) {
    const words = expected.match(/^one of (\w+(?:, \w+)+)$|^((?:\w+, )*yes or no)$/)?.slice(1).join("").split(/, | or /);
    return words && words.every((word) => word === word.toLowerCase()) ? Object.fromEntries(words.map((word) => [word, word])) : null;
}

/** @param {boolean} isSecret @param {string} value */
function valueField(isSecret, value) {
    const input = element("input", { type: isSecret ? "password" : "text", autocomplete: "off", spellcheck: "false", value: isSecret ? "" : value });
    return { node: element("label", {}, "Value", input), input };
}

/** @param {Difference} difference */
function differenceText({ name, must_agree: mustAgree, cluster, values }) {
    const found = values.map(({ value, nodes }) => `${value || "empty"} on ${nodes.join(", ")}`);
    const all = [...(cluster === null ? [] : [`${cluster || "empty"} in the cluster's configuration`]), ...found].join("; ");
    return element("p", { class: mustAgree ? "wrong" : "faint" }, `${name} ${mustAgree ? "must be the same everywhere, but is" : "differs:"} ${all}`);
}
