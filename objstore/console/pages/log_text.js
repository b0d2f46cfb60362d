// Turns the most frequent lines of the logs into sentences. Any other line is shown as it was written.

import { shownName } from "./account_names.js";
import { countText, roleText, sizeText } from "./text.js";

/** @typedef {import("./account.js").Session} Session */
/** @typedef {{text: string, details?: string}} ReadableLine */

/** The default log_msg_template (proxy/middleware/monitoring/access_line.py). */
const REQUEST = /^(?<client>\S+) \S+ \S+ (?<method>[A-Z]+) (?<target>\S+) HTTP\S+ (?<status>\d{3}) \S+ (?<agent>\S+) \S+ (?<received>\d+|-) (?<sent>\d+|-) \S+ \S+ \S+ (?<seconds>[\d.]+)( \S+){5}$/;
const PASS = /^pass ended daemon=(?<name>\S+) jobs=\d+ elapsed_s=(?<seconds>[\d.]+) complete=(?<complete>yes|no)(?<counts>( \w+=\S+)*)$/;
const SERVER = /^(serving|stopped) role=(?<name>\S+) node=\S+( address=(?<address>\S+))?( worker=\d+)?$/;
const RUNNING = /^(running node=\S+ daemons=(?<names>\S+)|stopped node=\S+)$/;
const CHANGE = /^author="(?<author>[^"\\]*)" did="(?<action>[^"\\]*)"$/;
/** The parameters that only page a listing or sign a request. The others say what was requested. */
const INCIDENTAL = /^(format|limit|marker|prefix|delimiter|encoding-type|list-type|max-keys|continuation-token|x-id|method|temp_url_.*|x-amz-.*)$/i;
const OUTCOMES = /** @type {Record<string, string>} */ ({
    304: "not modified", 400: "invalid request", 401: "not authenticated", 403: "access denied", 404: "not found", 409: "conflict",
    412: "condition not met", 413: "too large", 429: "throttled", 499: "the client disconnected", 501: "not supported", 503: "unavailable", 507: "no space",
});

/** The wording of the sentences, each with the texts of the lines that it stands for. @type {[string, string[]][]} */
const WORDING = [
    ...Object.entries({ ...OUTCOMES, 2: "OK", 3: "redirected", 4: "refused", 5: "failed" }).map(
        ([status, text]) => /** @type {[string, string[]]} */ ([text, [` HTTP/1.1 ${status}`, ` HTTP/1.0 ${status}`]]),
    ),
    ["received sent from with ms", [" HTTP/1."]],
    ["a browser", ["Mozilla/"]],
    ["finished a pass in ms", ["complete=yes"]],
    ["could not complete a pass in ms", ["complete=no"]],
    ["started on", ["serving role="]],
    ["background task background tasks started", ["running node="]],
    ["a process has ended", ["stopped role=", "stopped node="]],
    ["background tasks", ["stopped node="]],
    ["made a change", [" did="]],
    ["bucket", ["container"]],
];

/**
 * Returns a term of the log query for each word of a search: the word itself, and the texts that are shown as it.
 *
 * @param {string} search
 */
export function searchTerms(search) {
    const words = search.split(/\s+/).map((word) => word.replace(/^\(|[):,.]+$/g, "")).filter(Boolean);
    return words.map((word) => [word, ...WORDING.filter(([text]) => text.toLowerCase().split(" ").includes(word.toLowerCase())).flatMap(([, lines]) => lines)]);
}

/**
 * @param {import("./logs.js").LogLine} line
 * @param {Session} session
 * @returns {ReadableLine | null}
 */
export function readableLine({ logger, message }, session) {
    let found;
    if (logger === "objstore.access" && (found = message.match(REQUEST)?.groups)) {
        return requestLine(found, session);
    }
    if ((found = message.match(PASS)?.groups)) {
        const counts = found.counts.split(" ").filter(Boolean).map((count) => count.replaceAll("_", " ").replace("=", ": "));
        return { text: `${roleText(found.name)} ${found.complete === "yes" ? "finished a pass" : "could not complete a pass"} in ${elapsedText(found.seconds)}.`, details: counts.join(", ") };
    }
    if ((found = message.match(SERVER)?.groups)) {
        return { text: `${roleText(found.name)}${found.address ? ` started on ${found.address}` : ": a process has ended"}.` };
    }
    if ((found = message.match(RUNNING)?.groups)) {
        return { text: found.names ? `${countText(found.names.split(",").length, "background task")} started.` : "Background tasks: a process has ended." };
    }
    found = message.match(CHANGE)?.groups;
    return found ? { text: `${found.author} made a change: ${found.action}` } : null;
}

/**
 * @param {Record<string, string>} fields those of REQUEST
 * @param {Session} session
 */
function requestLine({ client, method, target, status, agent, received, sent, seconds }, session) {
    const [path, query] = target.split(/\?(.*)/);
    const place = path.startsWith("/v1/") ? shownName(session, decoded(path.slice("/v1/".length))) : decoded(path);
    const parameters = (query ?? "").split("&").map((pair) => decoded(pair.split("=")[0])).filter((name) => name && !INCIDENTAL.test(name));
    const outcome = OUTCOMES[status] ?? (status < "300" ? "OK" : status < "400" ? "redirected" : status < "500" ? "refused" : "failed");
    const size = (/** @type {string} */ bytes, /** @type {string} */ verb) => (Number(bytes) ? `${sizeText(Number(bytes))} ${verb}` : "");
    const program = decoded(agent).split(/[/ ]/)[0].replace(/^Mozilla$/, "a browser");
    return {
        text: `${method} ${place}${parameters.length > 0 ? ` (${parameters.join(", ")})` : ""}: ${status} ${outcome}`,
        details: [size(received, "received"), size(sent, "sent"), elapsedText(seconds), `from ${client}${agent === "-" ? "" : ` with ${program}`}`].filter(Boolean).join(", "),
    };
}

/** @param {string} seconds */
const elapsedText = (seconds) => (Number(seconds) < 1 ? `${Math.max(1, Math.round(Number(seconds) * 1000))} ms` : `${Number(seconds).toFixed(1)} s`);

/**
 * Decodes a percent-encoded field, except for characters that are invisible or change the writing direction.
 *
 * @param {string} text
 */
function decoded(text) {
    try {
        return decodeURIComponent(text).replace(/[\p{C}\p{Zl}\p{Zp}]/gu, encodeURIComponent);
    } catch {
        return text; // A client has sent bytes that are not UTF-8.
    }
}
