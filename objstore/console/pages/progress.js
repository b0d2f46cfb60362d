// The progress of drives that are being rebuilt, or that receive data after a ring change.

import { element } from "./dom.js";
import { countText, durationText, sizeText } from "./text.js";

/** @typedef {import("./cluster.js").Transfer} Transfer */

const DRIVES_NAMED = 3;

/** Returns a short text such as "rebuilding, 40 %", or "" for a drive that has all its data. @param {import("./cluster.js").Drive} drive */
export function activityOf({ stale_partitions: stale, progress }) {
    const activity = stale ? "rebuilding" : progress ? "filling" : "";
    return progress?.total_bytes && progress.done_bytes < progress.total_bytes ? `${activity}, ${percentOf(progress)} %` : activity;
}

/** Returns "draining", "drained" once the drive can be removed, or "". @param {import("./cluster.js").Drive} drive */
export function drainState({ is_drained: hasNoWeight, is_unused: isUnused }) {
    return hasNoWeight ? (isUnused ? "drained" : "draining") : "";
}

/** A change has one remaining time for all its steps, which another would contradict. @param {import("./cluster.js").ClusterReport} report */
export function progressViews({ progress, change }) {
    return progress.map((each) => progressView(change ? { ...each, left_s: null } : each, each.drives));
}

/**
 * @param {Transfer} transfer
 * @param {string[]} drives their names, or none in the dialog of a drive
 */
export function progressView(transfer, drives) {
    const names = drives.length > DRIVES_NAMED ? countText(drives.length, "drive") : drives.join(", ");
    const title = transfer.kind === "rebuild" ? `Rebuilding ${names || "the drive"}` : `Moving data to ${names || "the drive"}`;
    const bar = element("progress", { "aria-label": title, ...(transfer.total_bytes ? { max: transfer.total_bytes, value: transfer.done_bytes } : {}) });
    return element("div", { class: "transfer" }, element("p", {}, `${title}: ${progressText(transfer)}.`), bar);
}

/** @param {Transfer} transfer */
function progressText(transfer) {
    const { done_bytes: done, total_bytes: total, bytes_per_s: rate, left_s: left } = transfer;
    if (total !== null && done >= total) {
        return `${sizeText(done)} copied, checking for the rest`;
    }
    const size = total ? `${sizeText(done)} of about ${sizeText(total)} (${percentOf(transfer)} %)` : `${sizeText(done)} copied`;
    return rate ? `${size}, ${sizeText(rate)}/s${left ? `, about ${durationText(left)} left` : ""}` : `${size}, waiting for data`;
}

/** @param {Transfer} transfer */
const percentOf = ({ done_bytes: done, total_bytes: total }) => Math.floor((100 * done) / (total || 1));
