// The administration page that searches the recent records of requests on all nodes, and follows new ones.

import { shownName } from "./account_names.js";
import { administrationView } from "./administration.js";
import { openDialog } from "./dialogs.js";
import { element, nameOf, searchField } from "./dom.js";
import { countText } from "./text.js";

/**
 * @typedef {Record<string, string | number> & {time: string, duration_us: number}} RequestRecord
 * @typedef {{records: RequestRecord[], cursors: Record<string, string>, problems: Record<string, string>, is_audited: boolean, missed: number}} RecordPage
 */

const ROWS_MAX = 200;
const POLL_MS = 2000;
const COLUMNS = ["Time", "Action", "Target", "User", "Client", "Status", "Duration"];
const UNAUDITED = "The audit log is off, so requests are recorded only while this page or a trace is open.";

/**
 * @param {import("./administration.js").Administration} administration
 * @returns {import("./workspace.js").View}
 */
export function recordsView(administration) {
    const search = searchField("Search by key, user, address or request ID", restart);
    const errorsOnly = element("input", { type: "checkbox", change: restart });
    const isFollowing = element("input", { type: "checkbox", checked: true });
    const rows = element("tbody", {});
    const notes = element("div", { class: "notes" });
    /** Identifies the current search. The responses to earlier ones are dropped. */
    let generation = 0;
    let skipped = 0;

    function restart() {
        void poll((generation += 1), null);
    }

    /**
     * @param {number} own
     * @param {Record<string, string> | null} cursors null for a new search
     */
    async function poll(own, cursors) {
        if (cursors === null || (isFollowing.checked && !document.hidden)) {
            const filter = { text: search.input.value.trim(), errors_only: errorsOnly.checked };
            try {
                /** @type {RecordPage} */
                const page = await administration.ask("POST", "record-queries", cursors ? { filter, cursors } : { filter, recent: ROWS_MAX });
                if (own === generation) {
                    show(page, cursors === null);
                }
                cursors = page.cursors;
            } catch (error) {
                notes.replaceChildren(element("p", { class: "wrong", role: "alert" }, error instanceof Error ? error.message : String(error)));
            }
        }
        window.setTimeout(() => own === generation && rows.isConnected && poll(own, cursors), POLL_MS);
    }

    /**
     * @param {RecordPage} page
     * @param {boolean} isNew
     */
    function show(page, isNew) {
        if (isNew) {
            rows.replaceChildren();
        }
        skipped = (isNew ? 0 : skipped) + page.missed;
        rows.prepend(...page.records.slice(-ROWS_MAX).reverse().map((record) => recordRow({ ...record, account: shownName(administration.session, String(record.account ?? "")) })));
        [...rows.children].slice(ROWS_MAX).forEach((row) => row.remove());
        const texts = Object.entries(page.problems).map(([node, problem]) => `The requests of ${node} are not included: ${problem}`);
        texts.push(...(skipped > 0 ? [`Skipped, because they arrived too quickly: ${countText(skipped, "record")}.`] : []));
        texts.push(...(rows.children.length === 0 ? ["No record matches."] : []), ...(page.is_audited ? [] : [UNAUDITED]));
        notes.replaceChildren(...texts.map((text) => element("p", {}, text)));
    }

    const options = [element("label", { class: "check" }, errorsOnly, "Errors only"), element("label", { class: "check" }, isFollowing, "Follow")];
    const head = element("thead", {}, element("tr", {}, ...COLUMNS.map((text) => element("th", { scope: "col" }, text))));
    const table = element("div", { class: "list records", tabindex: 0, role: "region", "aria-label": "Records" }, element("table", {}, head, rows));
    restart();
    return administrationView("Activity", element("div", { class: "bar tools" }, search.node, ...options), notes, table);
}

/** @param {RequestRecord} record */
function recordRow(record) {
    const time = element("button", { type: "button", class: "link", click: () => openRecord(record) }, momentText(new Date(record.time)));
    const target = [record.bucket, record.key].filter(Boolean).join("/") || String(record.detail).replace(/^path=\/v1\/[^/]*\//, "");
    const texts = [`${record.api} ${String(record.action).replace("Container", "Bucket")}`, target, `${record.user || record.access_key || "anonymous"}${record.session ? ` (${record.session})` : ""}`, record.client];
    return element(
        "tr",
        {},
        element("th", { scope: "row" }, time),
        ...texts.map((text) => element("td", {}, nameOf(String(text)))),
        element("td", { class: record.error ? "wrong" : null }, `${record.status} ${record.error}`.trim()),
        element("td", {}, `${(record.duration_us / 1000).toFixed(1)} ms`),
    );
}

/** Leaves out today's date, for which a phone has no room. @param {Date} time */
function momentText(time) {
    const isToday = time.toDateString() === new Date().toDateString();
    return time.toLocaleString("en-GB", { dateStyle: isToday ? undefined : "medium", timeStyle: "medium" });
}

/** @param {RequestRecord} record */
function openRecord(record) {
    const fields = Object.entries(record).filter(([, value]) => value !== "");
    openDialog("Record", element("dl", {}, ...fields.flatMap(([name, value]) => [element("dt", {}, name), element("dd", {}, nameOf(String(value), "whole"))])));
}
