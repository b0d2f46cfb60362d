// The part of the status page that shows how many more failures each storage policy tolerates, and the repair's progress.

import { element, nameOf } from "./dom.js";
import { countText, numberText } from "./text.js";

/**
 * @typedef {{data: number, reads: number, writes: number}} Failures A negative number means that too many have happened.
 * @typedef {{name: string, scheme: string, is_erasure_coded: boolean, drive_failures: Failures,
 *     node_failures: Failures | null, degraded_objects: number, lost_objects: number,
 *     is_upper_bound?: boolean}} PolicyState
 * @typedef {{done: number, total: number}} Progress
 */

/** Each column's key, heading, and text for the case that too many drives have failed. */
const COLUMNS = /** @type {const} */ ([
    ["data", "Data survives", "partly unavailable"],
    ["reads", "Reads tolerate", "partly failing"],
    ["writes", "Writes tolerate", "partly failing"],
]);

/**
 * @param {PolicyState[]} policies
 * @param {string[]} sharedDisks sentences about the drives that count as one
 * @param {Progress} progress
 */
export function toleranceSection(policies, sharedDisks, { done, total }) {
    if (policies.length === 0) {
        return [];
    }
    const head = ["Policy", ...COLUMNS.map(([, heading]) => heading)].map((text) => element("th", { scope: "col" }, text));
    const table = element("table", { class: "wrapping", "aria-label": "Further failures tolerated" }, element("thead", {}, element("tr", {}, ...head)), element("tbody", {}, ...policies.map(policyRow)));
    const repair = element("p", {}, `Restored ${numberText(done)} of ${countText(total, "missing fragment")}. `, element("progress", { max: total, value: done, "aria-label": "Fragments restored" }));
    const caveat = element("p", { class: "doubtful" }, "These figures may be too high, because the console could not check every replica.");
    const isUpperBound = policies.some((policy) => policy.is_upper_bound);
    return [element("div", { class: "bar" }, element("h2", {}, "Further failures tolerated")), table, ...sharedDisks.map((text) => element("p", { class: "doubtful" }, `${text}.`)), ...(isUpperBound ? [caveat] : []), ...(done < total ? [repair] : [])];
}

/** @param {PolicyState} policy */
function policyRow({ name, scheme, is_erasure_coded: isErasureCoded, drive_failures: drives, node_failures: nodes }) {
    const kind = isErasureCoded ? `erasure coding ${scheme}` : countText(Number(scheme), "replica");
    const cells = COLUMNS.map(([key, , failing]) => {
        if (drives[key] <= 0) {
            return element("td", { class: drives[key] < 0 ? "wrong" : "doubtful" }, drives[key] < 0 ? failing : "none");
        }
        const ofNodes = nodes === null ? "" : nodes[key] > 0 ? ` or ${countText(nodes[key], "node")}` : ", but no node";
        return element("td", {}, countText(drives[key], "drive") + ofNodes);
    });
    return element("tr", {}, element("th", { scope: "row" }, nameOf(name), " ", element("span", { class: "faint" }, kind)), ...cells);
}
