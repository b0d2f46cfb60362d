// The administration page for the usage of buckets and users, and for their limits.

import { commandBucketName, fullBucketName, shownName } from "./account_names.js";
import { administrationView } from "./administration.js";
import { commandNote, openForm, unlessChanged, unlessEntered } from "./dialogs.js";
import { announce, element, icon, nameOf, searchField } from "./dom.js";
import { changedFields } from "./stale.js";
import { countText, numberText, sizeText } from "./text.js";

/**
 * @typedef {{name: string, requests: number, throttled: number, received_bytes: number, sent_bytes: number, stored_bytes: number, objects: number}} Usage
 * @typedef {{kind: string, name: string, requests: number, bandwidth: number}} Limit
 * @typedef {{name: string, policy: string | null, stored_bytes: number}} ClassUsage
 * @typedef {{buckets: Usage[], users: Usage[], classes: ClassUsage[], notes: string[]}} Report
 */

const MIB = 1024 * 1024;
const ROWS_MAX = 200;
const PERIODS = { today: "Today (UTC)", "7-days": "Last 7 days", "30-days": "Last 30 days", month: "This month", "last-month": "Last month" };
const KINDS = { user: "User", account: "Account", bucket: "Bucket" };

/**
 * @param {import("./administration.js").Administration} administration
 * @returns {import("./workspace.js").View}
 */
export function usageView(administration) {
    /** @type {[Report, {limits: Limit[]}] | null} */
    let loaded = null;
    let generation = 0;
    const content = element("div", { class: "sheet usage" }, element("p", { class: "faint" }, "Loading …"));
    const period = element("select", { "aria-label": "Period", change: refresh }, ...options(PERIODS, "30-days"));
    const search = searchField("Search by name", draw);

    async function refresh() {
        const own = ++generation;
        try {
            const found = await Promise.all([administration.ask("GET", `usage/${period.value}`), administration.ask("GET", "limits")]);
            if (own === generation) {
                loaded = found;
                draw();
            }
        } catch (error) {
            content.replaceChildren(element("p", { class: "wrong", role: "alert" }, error instanceof Error ? error.message : String(error)));
        }
    }

    function draw() {
        if (loaded === null) {
            return;
        }
        const [{ users, classes, notes }] = loaded;
        const shortened = (/** @type {string} */ name) => shownName(administration.session, name);
        const buckets = loaded[0].buckets.map((row) => ({ ...row, name: shortened(row.name) }));
        const limits = loaded[1].limits.map((row) => (row.kind === "bucket" ? { ...row, name: shortened(row.name) } : row));
        const wanted = search.input.value.trim().toLowerCase();
        const matches = (/** @type {{name: string}} */ { name }) => name.toLowerCase().includes(wanted);
        content.replaceChildren(
            ...notes.map((note) => element("p", { class: "wrong" }, note)),
            section("Buckets", USAGE_HEADINGS, buckets.filter(matches), usageCells),
            section("Users", USAGE_HEADINGS, users.filter(matches), usageCells),
            element("p", { class: "notes" }, "A user's stored bytes are those of the buckets that the user created. They follow changes within a minute."),
            ...(classes.length > 1 ? [section("Storage classes", ["Policy", "Stored"], classes.filter(matches), (row) => [row.policy ?? "-", sizeText(row.stored_bytes)])] : []),
            section("Limits", ["Kind", "Requests", "Bandwidth", ""], limits.filter(matches), limitCells),
        );
    }

    /** @param {Limit} limit */
    function limitCells(limit) {
        const change = element("button", { type: "button", class: "quiet", "aria-label": `Change the limit of ${limit.name}`, click: () => edit(limit) }, "Change");
        return [limit.kind, limit.requests ? `${numberText(limit.requests)}/s` : "no limit", limit.bandwidth ? `${sizeText(limit.bandwidth)}/s` : "no limit", change];
    }

    /** @param {Limit} [limit] the limit to change, if it is not a new one */
    function edit(limit) {
        const kind = element("select", { disabled: limit !== undefined }, ...options(KINDS, limit?.kind ?? "user"));
        const name = element("input", { required: true, autocomplete: "off", spellcheck: "false", disabled: limit !== undefined, value: limit?.name ?? "" });
        const requests = element("input", { type: "number", min: 0, placeholder: "no limit", value: limit?.requests || "" });
        const bandwidth = element("input", { type: "number", min: 0, step: "any", placeholder: "no limit", value: limit?.bandwidth ? limit.bandwidth / MIB : "" });
        const rates = () => ({ requests: Number(requests.value), bandwidth: Math.round(Number(bandwidth.value) * MIB) });
        const opened = rates();
        const changes = () => changedFields(opened, rates());
        const words = () => Object.entries(changes()).flatMap(([rate, value]) => [`--${rate}`, String(value)]);
        const subject = () => (kind.value === "bucket" ? fullBucketName(administration.session, name.value.trim()) : name.value.trim());
        const command = commandNote(() => administration.command("limit set", `--${kind.value}`, (kind.value === "bucket" ? commandBucketName(administration.session, name.value) : name.value) || "NAME", ...words()));
        const hint = "Name a user as account:user. Each node applies the limit separately. Empty rates remove the limit.";
        openForm({
            title: limit ? "Change limit" : "New limit",
            content: [
                element("label", {}, "Applies to", kind),
                element("label", {}, "Name", name),
                element("label", {}, "Requests per second", requests),
                element("label", {}, "Bandwidth (MiB/s)", bandwidth),
                element("p", { class: "faint" }, hint),
                command.node,
            ],
            action: "Apply",
            whyDisabled: () => (command.update(), unlessEntered(name.value, "a name") || unlessChanged(words().length > 0)),
            run: async () => {
                /** @type {{nodes: {name: string, text: string}[], warnings: string[]}} */
                const { nodes, warnings } = await administration.ask("POST", "limits", { kind: kind.value, name: subject(), ...changes() });
                announce("The limit is stored.");
                await refresh();
                content.prepend(...nodes.filter(({ text }) => text).map((node) => element("p", { class: "wrong" }, `${node.name}: ${node.text}`)));
                content.prepend(...warnings.map((text) => element("p", { class: "wrong" }, `Warning: ${text}.`)));
            },
        });
    }

    void refresh();
    const add = element("button", { type: "button", click: () => edit() }, icon("add"), "New limit");
    const view = administrationView("Usage", element("div", { class: "bar tools" }, search.node, period), content);
    view.node.firstElementChild?.append(add);
    return view;
}

const USAGE_HEADINGS = ["Stored", "Objects", "Requests", "Throttled", "Received", "Sent"];

/** @param {Usage} row */
function usageCells(row) {
    return [sizeText(row.stored_bytes), ...[row.objects, row.requests, row.throttled].map(numberText), sizeText(row.received_bytes), sizeText(row.sent_bytes)];
}

/**
 * @template {{name: string}} T
 * @param {string} title
 * @param {string[]} headings of the columns after the name
 * @param {T[]} rows
 * @param {(row: T) => (string | Node)[]} cells
 */
function section(title, headings, rows, cells) {
    const head = element("tr", {}, ...["Name", ...headings].map((text) => (text ? element("th", { scope: "col" }, text) : element("td"))));
    const body = rows.slice(0, ROWS_MAX).map((row) => element("tr", {}, element("th", { scope: "row" }, nameOf(row.name)), ...cells(row).map((cell) => element("td", {}, cell))));
    const table = element("table", { "aria-label": title }, element("thead", {}, head), element("tbody", {}, ...body));
    const rest = rows.length > ROWS_MAX ? element("p", { class: "faint" }, `Search to find the other ${countText(rows.length - ROWS_MAX, "row")}.`) : null;
    return element("section", {}, element("h2", {}, title), rows.length > 0 ? element("div", { class: "scrolled", tabindex: 0 }, table) : element("p", { class: "faint" }, "None."), rest);
}

/**
 * @param {Record<string, string>} texts by value
 * @param {string} chosen
 */
function options(texts, chosen) {
    return Object.entries(texts).map(([value, text]) => element("option", { value, selected: value === chosen }, text));
}
