// The Settings dialog of a bucket, which shows the state of each feature and opens its editor.
//
// To add a feature, write a module in this folder that exports state() and edit(), and add a row to FEATURES.

import { openDialog } from "../dialogs.js";
import { element, nameOf } from "../dom.js";
import * as cors from "./cors.js";
import * as encryption from "./encryption.js";
import * as events from "./events.js";
import * as lifecycle from "./lifecycle.js";
import * as objectLock from "./object_lock.js";
import * as policy from "./policy.js";
import * as publicAccess from "./public_access.js";
import * as publicPrefixes from "./public_prefixes.js";
import * as quota from "./quota.js";
import * as replication from "./replication.js";
import * as sharing from "./sharing.js";
import * as snapshots from "./snapshots.js";
import * as tags from "./tags.js";
import * as trash from "./trash.js";
import * as versioning from "./versioning.js";
import * as website from "./website.js";

/** @typedef {import("../account.js").Account} Account */

/**
 * The module of a feature. Both functions throw RequestError if the setting cannot be read.
 *
 * @typedef {object} Feature
 * @property {(account: Account, bucket: string) => Promise<string | HTMLElement>} state describes the current setting in a few words
 * @property {(account: Account, bucket: string, changed: () => void) => Promise<void>} edit opens the editor, which calls changed() after it has saved
 */

/** @type {Record<string, Feature>} */
const FEATURES = {
    "Public access": publicAccess,
    "Public prefixes": publicPrefixes,
    Sharing: sharing,
    Policy: policy,
    Versioning: versioning,
    Trash: trash,
    Snapshots: snapshots,
    "Object lock": objectLock,
    Lifecycle: lifecycle,
    Encryption: encryption,
    Events: events,
    Replication: replication,
    Website: website,
    CORS: cors,
    Quota: quota,
    Tags: tags,
};

/**
 * @param {Account} account
 * @param {string} bucket
 * @param {() => void} changed called after each change
 */
export function openSettings(account, bucket, changed) {
    // One setting can affect another, as a policy affects public access, so every change reloads all rows.
    const rows = Object.entries(FEATURES).map(([name, feature]) => featureRow(account, bucket, name, feature, () => (reload(), changed())));
    const reload = () => rows.forEach((row) => void row.load());
    openDialog("Settings", element("p", {}, nameOf(bucket, "whole")), element("ul", { class: "features" }, ...rows.map((row) => row.node)));
    reload();
}

/**
 * Creates a row. A setting that cannot be read shows its error there, and does not affect the other rows.
 *
 * @param {Account} account
 * @param {string} bucket
 * @param {string} name
 * @param {Feature} feature
 * @param {() => void} changed
 */
function featureRow(account, bucket, name, feature, changed) {
    const state = element("span", { class: "faint", dir: "auto" }, "Loading …");
    const button = element("button", { type: "button", "aria-label": `Edit ${name.toLowerCase()}`, click: edit }, "Edit");
    let [latest, isOpening] = [0, false];

    /** @param {string | HTMLElement | Error} result */
    function show(result) {
        state.className = result instanceof Error ? "wrong" : "faint";
        state.replaceChildren(result instanceof Error ? result.message : result);
    }

    async function load() {
        const request = ++latest;
        const result = await feature.state(account, bucket).catch((/** @type {Error} */ error) => error);
        if (request === latest) {
            show(result);
        }
    }

    async function edit() {
        if (!isOpening) {
            isOpening = true;
            await feature.edit(account, bucket, changed).catch(show);
            isOpening = false;
        }
    }

    return { node: element("li", {}, element("div", {}, element("strong", {}, name), state), button), load };
}
