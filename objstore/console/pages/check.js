// The administration page for the check: whether all data is there, and what uses the space on the drives.

import { commandBucketName, fullBucketName, shownName } from "./account_names.js";
import { administrationView, keepFresh, replaceContent } from "./administration.js";
import { verdictMark } from "./cluster.js";
import { commandNote, openForm } from "./dialogs.js";
import { element, nameOf } from "./dom.js";
import { countText, dateText, numberText, sizeText } from "./text.js";

/**
 * @typedef {{bucket: string | null, read_percent: number, repair: boolean}} Options
 * @typedef {Options & {text?: string, share?: number | null, error?: string}} Progress
 * @typedef {{severity: string, kind: string, account: string, bucket: string, key: string, version_id: string, item: string, detail: string, drives: string[], is_repaired: boolean}} Finding
 * @typedef {object} Results
 * @property {string} verdict
 * @property {number} finished_s
 * @property {Record<string, number>} checked
 * @property {{drive: string, reason: string}[]} silent
 * @property {{count: number}[]} problems
 * @property {number} repairable
 * @property {{use: string, title: string, bytes: number}[]} space
 * @property {{account: string, bucket: string, bytes: number, space: Record<string, number>}[]} buckets
 * @property {Finding[]} findings
 * @typedef {Options & Results} Report
 * @typedef {{is_running: boolean, progress: Progress | null, report: Report | null}} Status
 */

const REFRESH_MS = 2000;
/** @type {Record<string, string>} */
const VERDICTS = {
    ok: "All data is there, with all its copies.",
    degraded: "All data can be read, but copies or rows are missing.",
    damaged: "Some data cannot be read or listed.",
    incomplete: "Some drives were not checked. Run the check again when they respond.",
};
const BUCKET_USES = ["current", "old_versions", "trash", "snapshots", "uploads"];

/**
 * @param {import("./administration.js").Administration} administration
 * @returns {import("./workspace.js").View}
 */
export function checkView(administration) {
    const [running, result] = [element("div", { class: "fields" }), element("div", { class: "fields" })];
    const content = element("div", { class: "sheet usage" }, element("p", { class: "faint" }, "Loading …"));
    /** @type {number | undefined | null} The end of the report that is shown. Drawing it again would lose its scrolling. */
    let shown = null;
    const shortened = (/** @type {string} */ path) => (path.includes("/") ? shownName(administration.session, path) : path);
    const refresh = keepFresh(content, REFRESH_MS, async () => draw(await administration.ask("GET", "check")));

    /** @param {Status} status */
    function draw({ is_running: isRunning, progress, report }) {
        if (!running.isConnected) {
            content.replaceChildren(running, result);
        }
        const stop = async () => {
            await administration.ask("DELETE", "check");
            await refresh();
        };
        const canContinue = !isRunning && progress !== null && !progress.error;
        const buttons = isRunning ? [button("Stop", stop)] : [button("Start a check", () => start(null)), ...(canContinue ? [button("Continue", () => start(progress))] : [])];
        replaceContent(running, [...progressLines(isRunning, progress), element("div", { class: "bar tools" }, ...buttons)]);
        if (shown !== report?.finished_s) {
            shown = report?.finished_s;
            result.replaceChildren(...(report ? reportSections(report, shortened) : [element("p", { class: "faint" }, "No check has finished on this node yet.")]));
        }
    }

    /** @param {Options | null} earlier the options of an interrupted check */
    function start(earlier) {
        const bucket = element("input", { autocomplete: "off", spellcheck: "false", placeholder: "all buckets", value: shortened(earlier?.bucket ?? "") });
        const percent = element("input", { type: "number", min: 0, max: 100, required: true, value: String(Math.round(earlier?.read_percent ?? 0)) });
        const repair = element("input", { type: "checkbox", checked: earlier?.repair ?? false });
        const command = commandNote(() => {
            const reading = percent.value === "100" ? ["--read-data"] : Number(percent.value) > 0 ? ["--read-data-subset", `${percent.value}%`] : [];
            return administration.command("check", ...(bucket.value ? ["--bucket", commandBucketName(administration.session, bucket.value)] : []), ...reading, ...(repair.checked ? ["--repair"] : []));
        });
        openForm({
            title: "Check",
            content: [
                element("label", {}, "Bucket", bucket),
                element("label", {}, "Share of the data to read (%)", percent),
                element("label", { class: "check" }, repair, "Repair copies and rows, and remove what is proven to be unused"),
                command.node,
            ],
            action: "Start",
            whyDisabled: () => (command.update(), ""),
            run: async () => draw(await administration.ask("POST", "check", { ...(bucket.value ? { bucket: fullBucketName(administration.session, bucket.value) } : {}), read_percent: Number(percent.value), repair: repair.checked })),
        });
    }

    return administrationView("Check", content);
}

/**
 * @param {boolean} isRunning
 * @param {Progress | null} progress
 */
function progressLines(isRunning, progress) {
    if (isRunning) {
        const share = progress?.share ?? null;
        return [element("p", {}, `Running: ${progress?.text ?? "starting"}`), element("progress", { "aria-label": "Progress of the step", ...(share === null ? {} : { value: share }) })];
    }
    if (progress?.error) {
        return [element("p", { class: "wrong", role: "alert" }, "The last check failed: ", nameOf(progress.error))];
    }
    return progress ? [element("p", {}, `A check was interrupted at ${progress.text}.`)] : [];
}

/** @param {Report} report @param {(path: string) => string} shortened */
function reportSections(report, shortened) {
    const { checked, findings } = report;
    const total = report.space.reduce((sum, { bytes }) => sum + bytes, 0);
    const hidden = report.problems.reduce((sum, { count }) => sum + count, 0) - findings.length;
    const read = report.read_percent ? `It read and verified ${sizeText(checked.read_bytes)}.` : "It did not verify their bytes.";
    const titles = Object.fromEntries(report.space.map(({ use, title }) => [use, capitalized(title)]));
    const space = report.space.map(({ use, bytes }) => [titles[use], sizeText(bytes), element("meter", { "aria-label": `Share of ${titles[use]}`, value: total && bytes / total })]);
    const buckets = report.buckets.map((each) => [nameOf(shortened(`${each.account}/${each.bucket}`)), ...[each.bytes, ...BUCKET_USES.map((use) => each.space[use] ?? 0)].map((bytes) => sizeText(bytes))]);
    return [
        element("p", { class: "verdict" }, verdictMark(report.verdict === "incomplete" ? "DEGRADED" : report.verdict.toUpperCase(), report.verdict.toUpperCase()), VERDICTS[report.verdict]),
        element("p", { class: "faint" }, `The check of ${dateText(new Date(report.finished_s * 1000).toISOString())}, covered ${countText(checked.objects, "stored object")} in `, report.bucket ? nameOf(shortened(report.bucket)) : countText(checked.buckets, "bucket"), `. ${read}`),
        ...section("Not checked", ["Drive", "Reason"], report.silent.map(({ drive, reason }) => [drive, reason])),
        ...section("Findings", ["Name", "Kind", "Problem"], findings.map((each) => findingCells(each, shortened)), "findings"),
        ...(hidden > 0 ? [element("p", { class: "faint" }, `The command lists the other ${countText(hidden, "finding")} with --json.`)] : []),
        ...(report.repairable > 0 && !report.repair ? [element("p", {}, `A check with repair can fix ${numberText(report.repairable)} of the findings.`)] : []),
        ...section("Space", ["Use, with all copies", "Size", "Share"], [...space, ["Total", sizeText(total), ""]]),
        ...section("Largest buckets", ["Bucket", "Total", ...BUCKET_USES.map((use) => titles[use])], buckets),
    ];
}

/** @param {Finding} finding @param {(path: string) => string} shortened */
function findingCells({ severity, kind, account, bucket, key, version_id: version, item, detail, drives, is_repaired: isRepaired }, shortened) {
    const name = [shortened([account, bucket, key].filter(Boolean).join("/")), version && `version ${version}`, item].filter(Boolean).join(", ");
    const mark = verdictMark(isRepaired ? "OK" : severity === "damaged" ? "DAMAGED" : "DEGRADED", kind.replaceAll("_", " ") + (isRepaired ? ", repaired" : ""));
    return [nameOf(name), mark, nameOf(capitalized(detail) + (drives.length > 0 ? `; see ${drives.join(", ")}` : ""))];
}

/**
 * Returns a table with its heading, or nothing if it has no rows.
 *
 * @param {string} title
 * @param {string[]} headings
 * @param {(string | Node)[][]} rows
 */
function section(title, headings, rows, kind = "") {
    const head = element("tr", {}, ...headings.map((text) => element("th", { scope: "col" }, text)));
    const body = rows.map(([first, ...rest]) => element("tr", {}, element("th", { scope: "row" }, first), ...rest.map((cell) => element("td", {}, cell))));
    const table = element("table", { "aria-label": title }, element("thead", {}, head), element("tbody", {}, ...body));
    return rows.length > 0 ? [element("section", { class: `report ${kind}` }, element("h2", {}, title), element("div", { class: "scrolled", tabindex: 0 }, table))] : [];
}

/**
 * @param {string} text
 * @param {() => unknown} click
 */
function button(text, click) {
    return element("button", { type: "button", "aria-label": text, click }, text);
}

/** @param {string} text */
function capitalized(text) {
    return text.charAt(0).toUpperCase() + text.slice(1);
}
