// The administration page that searches and follows the logs of all nodes, as `objstore logs` does.
//
// Its address can have the conditions, as in #/cluster/logs?node=n1&process=daemons&level=warning.

import { administrationView } from "./administration.js";
import { element, searchField } from "./dom.js";
import { readableLine, searchTerms } from "./log_text.js";
import { dateText } from "./text.js";

/**
 * @typedef {{time: string, node: string, process: string, level: string, logger: string, pid: number, message: string}} LogLine
 * @typedef {{lines: LogLine[], cursors: Record<string, string>, nodes: string[], processes: string[], problems: Record<string, string>,
 *     unsearched: Record<string, string>, has_gap: boolean, has_more: boolean}} LogPage
 */

const ADDRESS = "#/cluster/logs";
const LINES_MAX = 300;
const POLL_MS = 2000;
const LEVELS = { "": "All levels", info: "Info and above", warning: "Warnings and errors", error: "Errors" };
const COLOURS = /** @type {Record<string, string>} */ ({ warning: "doubtful", error: "wrong", critical: "wrong" });
const COMMAND = /^objstore logs .*?((?: --(?:node|process|level) \S+)*)$/;

/**
 * Creates a link to the lines that a suggested command prints, or returns null if that is not `objstore logs`.
 *
 * @param {string} command
 */
export function logsLink(command) {
    const options = command.match(COMMAND)?.[1];
    if (options === undefined) {
        return null;
    }
    const conditions = new URLSearchParams([...options.matchAll(/--(\w+) (\S+)/g)].map(([, name, value]) => [name, value]));
    return element("p", {}, element("a", { href: `${ADDRESS}?${conditions}` }, "Show the log"));
}

/**
 * @param {import("./administration.js").Administration} administration
 * @returns {import("./workspace.js").View}
 */
export function logsView(administration) {
    const given = new URLSearchParams(location.hash.replace(/^[^?]*/, ""));
    const search = searchField("Search the logs", () => restart());
    search.input.value = given.get("text") ?? "";
    const choices = {
        level: choice("Level", Object.entries(LEVELS), given.get("level"), () => restart()),
        node: choice("Node", [["", "All nodes"]], given.get("node"), () => restart()),
        process: choice("Process", [["", "All logs"]], given.get("process"), () => restart()),
    };
    const isFollowing = element("input", { type: "checkbox", checked: true, change: () => isFollowing.checked && restart() });
    const isOriginal = element("input", { type: "checkbox", checked: given.has("original"), change: () => restart() });
    const notes = element("div", { class: "notes" });
    const list = element("ol", {});
    const earlier = element("button", { type: "button", class: "link", hidden: true, click: showEarlier }, "Show earlier lines");
    const region = element("div", { class: "list log", tabindex: 0, role: "region", "aria-label": "Log lines" }, list, earlier);
    /** @type {Record<string, string> | null} It is null until the current search has returned. */
    let cursors = null;
    let until = "";
    let earliest = "";
    let hasGap = false;
    /** Identifies the current search. The response to an earlier one is dropped. */
    let generation = 0;
    let wake = () => {};

    function conditions() {
        return { text: search.input.value.trim(), level: choices.level.value, node: choices.node.value, process: choices.process.value };
    }

    function restart(time = "") {
        const query = new URLSearchParams(Object.entries({ ...conditions(), original: isOriginal.checked ? "yes" : "" }).filter(([, value]) => value)).toString();
        if (region.isConnected) {
            history.replaceState(null, "", query ? `${ADDRESS}?${query}` : ADDRESS);
        }
        [cursors, until, generation] = [null, time, generation + 1];
        wake();
    }

    function showEarlier() {
        isFollowing.checked = false;
        restart(earliest);
    }

    /** Sends one query at a time, because each can occupy a thread of the console while a node does not respond. */
    async function poll() {
        do {
            const own = generation;
            if (cursors === null || (isFollowing.checked && !document.hidden)) {
                try {
                    // An idle cluster logs little but its routine passes, which would bury everything else.
                    const omitsRoutine = !(isOriginal.checked || conditions().text || conditions().process);
                    const page = await administration.ask("POST", "log-queries", { ...conditions(), ...(!isOriginal.checked && { text: "", terms: searchTerms(conditions().text) }), omits_routine: omitsRoutine, until, last: LINES_MAX, cursors: cursors ?? {} });
                    if (own === generation) {
                        show(page);
                    }
                } catch (error) {
                    notes.replaceChildren(element("p", { class: "wrong", role: "alert" }, error instanceof Error ? error.message : String(error)));
                }
            }
            if (own === generation) {
                await new Promise((resolve) => window.setTimeout((wake = () => resolve(null)), POLL_MS));
            }
        } while (region.isConnected);
    }

    /** @param {LogPage} page */
    function show(page) {
        hasGap = page.has_gap || (hasGap && cursors !== null);
        if (cursors === null) {
            list.replaceChildren();
            region.scrollTop = 0;
            earliest = Object.values(page.unsearched).sort().at(-1) ?? "";
        }
        // A new search shows the latest lines sooner than a backlog would.
        cursors = page.has_more || Object.keys(page.cursors).length === 0 ? null : page.cursors;
        for (const line of page.lines.slice(-LINES_MAX)) {
            const older = [...list.children].find((item) => timeOf(item) <= line.time);
            list.insertBefore(lineItem(line, isOriginal.checked ? null : administration.session), older ?? null);
        }
        [...list.children].slice(LINES_MAX).forEach((item) => item.remove());
        const isFull = list.children.length === LINES_MAX;
        const texts = Object.entries(page.problems).map(([name, problem]) => `The logs of ${name} are not included: ${problem}`);
        texts.push(...(earliest && !isFull ? [`The search has reached ${dateText(earliest, { hasSeconds: true })}.`] : []));
        texts.push(...(hasGap ? ["Some lines may be missing, because their file was deleted before it was read."] : []));
        texts.push(...(list.children.length === 0 ? ["No line matches."] : []));
        earliest = isFull ? [earliest, timeOf(list.children[LINES_MAX - 1])].sort()[1] : earliest;
        earlier.hidden = !earliest;
        notes.replaceChildren(...texts.map((text) => element("p", {}, text)));
        page.nodes.forEach((name) => offer(choices.node, name));
        page.processes.forEach((name) => offer(choices.process, name, logName(name)));
    }

    void poll();
    const follow = element("label", { class: "line" }, isFollowing, "Follow");
    const original = element("label", { class: "line", title: "Show all lines as they are in the files, including routine background passes." }, isOriginal, "Raw");
    return administrationView("Logs", element("div", { class: "log-tools" }, search.node, follow, original, ...Object.values(choices)), notes, region);
}

/**
 * @param {string} label
 * @param {string[][]} options pairs of a value and its text
 * @param {string | null} value
 * @param {() => void} change
 */
function choice(label, options, value, change) {
    const select = element("select", { "aria-label": label, change }, ...options.map(([each, text]) => element("option", { value: each }, text)));
    offer(select, value ?? "");
    select.value = value ?? "";
    return select;
}

/**
 * @param {HTMLSelectElement} select
 * @param {string} value
 * @param {string} [text]
 */
function offer(select, value, text = value) {
    if (![...select.options].some((option) => option.value === value)) {
        select.append(element("option", { value }, text));
    }
}

/** @param {string} process */
const logName = (process) => process.replace(/^container-/, "bucket-");

/** @param {Element} item */
function timeOf(item) {
    return item.getAttribute("data-time") ?? "";
}

/**
 * @param {LogLine} line
 * @param {import("./account.js").Session | null} session null for the original text
 */
function lineItem(line, session) {
    const { time, node, process, level, logger, pid } = line;
    const when = element("time", { datetime: time, title: time }, dateText(time, { hasSeconds: true }));
    const name = session ? logName(process) : process;
    const source = element("span", { title: `${logger} ${pid || ""}`.trim() }, node ? `${node}/${name}` : name);
    const head = element("p", { class: "faint" }, when, source, element("span", { class: COLOURS[level] ?? null }, level));
    const readable = session && readableLine(line, session);
    if (readable) {
        return element("li", { "data-time": time }, head, element("p", {}, element("bdi", {}, readable.text), element("bdi", { class: "faint" }, readable.details ?? "")));
    }
    // A traceback is one line in the file, with \n for each line break.
    const text = line.message.replace(/ traceback=".*/, (traceback) => traceback.replaceAll("\\n", "\n"));
    return element("li", { "data-time": time }, head, element("samp", {}, text));
}
