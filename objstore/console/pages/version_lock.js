// The retention and the legal hold of one version, and the deletion of a version that they may protect.

import { aws } from "./commands.js";
import { commandNote, openForm, unlessChanged } from "./dialogs.js";
import { element, nameOf } from "./dom.js";
import { BYPASS, deleteVersion } from "./removal.js";
import { orIfForbidden } from "./requests.js";
import { orIfAbsent, s3Request, tag } from "./s3.js";
import { checkField, choiceField, textIn } from "./settings/fields.js";
import { COMPLIANCE, GOVERNANCE, MODES, complianceConfirmation } from "./settings/object_lock.js";
import { checkUnchanged, settingWriter } from "./stale.js";
import { dateText } from "./text.js";

/** @typedef {import("./account.js").Account} Account */
/** @typedef {import("./account.js").VersionRow} VersionRow */
/** @typedef {{mode: string, until: Date, isRetained: boolean, isHeld: boolean}} Lock mode is "" without a retention */

const NEEDS_BYPASS = "Tick the box to bypass the retention.";
const BYPASS_LABEL = "Bypass the governance retention";
const BYPASS_OPTION = "--bypass-governance-retention";

/** @param {Date} date */
const timeText = (date) => dateText(date.toISOString());
/** Formats a date as the value of a datetime-local field. @param {Date} date */
const localValue = (date) => new Date(date.getTime() - date.getTimezoneOffset() * 60000).toISOString().slice(0, 16);
/** @param {VersionRow} version */
const heading = (version) => [element("p", {}, nameOf(version.name, "whole")), element("p", { class: "faint" }, `Version of ${dateText(version.last_modified, { hasSeconds: true })}`)];
/** @type {(bucket: string, version: VersionRow) => string[]} */
const awsTarget = (bucket, version) => ["--bucket", bucket, `--key=${version.name}`, "--version-id", version.version_id];

/**
 * Reads the lock of a version, by default the current one, in a bucket with object lock. Throws S3Error.
 *
 * @param {Account} account
 * @param {string} bucket
 * @param {{name: string, version_id?: string}} version
 * @returns {Promise<Lock>}
 */
export async function lockOf(account, bucket, { name: key, version_id: versionId }) {
    const read = (/** @type {string} */ name) => s3Request(account, "GET", bucket, name, { key, ...(versionId && { versionId }) }).catch(orIfAbsent("NoSuchObjectLockConfiguration"));
    const [retention, hold] = await Promise.all([read("retention"), read("legal-hold")]);
    const until = new Date(textIn(retention?.xml, "RetainUntilDate") || 0);
    return { mode: textIn(retention?.xml, "Mode"), until, isRetained: until > new Date(), isHeld: textIn(hold?.xml, "Status") === "ON" };
}

/** Describes a lock for the details of an object. @param {Lock} lock */
export function lockFacts({ mode, until, isRetained, isHeld }) {
    const retention = isRetained ? `Until ${timeText(until)}, in ${mode.toLowerCase()} mode` : mode ? `Ended on ${timeText(until)}` : "None";
    return { Retention: retention, "Legal hold": isHeld ? "On" : "Off" };
}

/**
 * Opens the form that changes the lock of a version. Throws S3Error if the lock cannot be read.
 *
 * @param {Account} account
 * @param {string} bucket
 * @param {VersionRow} version
 * @param {() => void} changed
 */
export async function openLock(account, bucket, version, changed) {
    let lock = await lockOf(account, bucket, version);
    const [modeBefore, untilBefore] = lock.isRetained ? [lock.mode, localValue(lock.until)] : ["", ""];
    const mode = choiceField("Retention", MODES, modeBefore);
    mode.input.disabled = modeBefore === COMPLIANCE;
    const until = element("input", { type: "datetime-local", required: true, max: "9999-12-30T00:00", min: mode.input.disabled && untilBefore, value: untilBefore });
    const untilLabel = element("label", {}, "Retain until (your local time)", until);
    const note = element("p", { class: "faint", hidden: !mode.input.disabled }, "A retention in compliance mode can only be extended.");
    const [bypass, hold, confirmation] = [checkField(BYPASS_LABEL), checkField("Legal hold, which lasts until it is released", lock.isHeld), complianceConfirmation()];
    // The field has no seconds, so the stored date is used unless the field was edited.
    const end = () => (!mode.value() || !until.value || !until.validity.valid ? null : until.value === untilBefore ? lock.until : new Date(until.value));
    const changesRetention = () => mode.value() !== modeBefore || (modeBefore !== "" && until.value !== untilBefore);
    const changesHold = () => hold.isOn() !== lock.isHeld;
    const status = () => (hold.isOn() ? "ON" : "OFF");
    const command = commandNote(async () => {
        const retention = mode.value() ? `Mode=${mode.value()},RetainUntilDate=${end()?.toISOString() ?? "DATE"}` : "{}";
        return [
            ...(changesRetention() ? aws(account, bucket, "s3api", "put-object-retention", ...awsTarget(bucket, version), "--retention", retention, ...(bypass.isOn() ? [BYPASS_OPTION] : [])) : []),
            ...(changesHold() ? aws(account, bucket, "s3api", "put-object-legal-hold", ...awsTarget(bucket, version), "--legal-hold", `Status=${status()}`) : []),
        ];
    });
    openForm({
        title: "Retention and legal hold",
        content: [...heading(version), mode.node, untilLabel, note, bypass.node, confirmation.node, hold.node, command.node],
        action: "Save",
        whyDisabled() {
            untilLabel.hidden = until.disabled = !mode.value();
            const date = end();
            bypass.node.hidden = modeBefore !== GOVERNANCE || (mode.value() === GOVERNANCE && (date === null || date >= lock.until));
            const unconfirmed = confirmation.whyDisabled(date && mode.value() === COMPLIANCE && changesRetention() ? `this version before ${timeText(date)}` : "");
            command.update();
            return unlessChanged(changesRetention() || changesHold()) || unconfirmed || (bypass.node.hidden || bypass.isOn() ? "" : NEEDS_BYPASS);
        },
        async run() {
            const target = { key: version.name, versionId: version.version_id };
            const date = end();
            if (changesRetention()) {
                // The user's consent to a bypass applies only to the retention that the form shows.
                const write = await settingWriter(account, bucket, "retention", target);
                const current = await lockOf(account, bucket, version);
                checkUnchanged([lock.mode, lock.until], [current.mode, current.until]);
                const body = tag("Retention", date ? tag("Mode", mode.value()) + tag("RetainUntilDate", date.toISOString()) : "");
                await write({ body, headers: bypass.isOn() ? BYPASS : {} });
                lock = { ...(await lockOf(account, bucket, version)), isHeld: lock.isHeld }; // For another attempt, if the hold fails.
                changed();
            }
            if (changesHold()) {
                await s3Request(account, "PUT", bucket, "legal-hold", { ...target, body: tag("LegalHold", tag("Status", status())) });
                changed();
            }
        },
    });
}

/**
 * Asks for confirmation and deletes a version permanently, or explains what protects it. Throws S3Error.
 *
 * @param {Account} account
 * @param {string} bucket
 * @param {VersionRow} version
 * @param {boolean} mayBeLocked
 * @param {() => void} deleted
 */
export async function openVersionRemoval(account, bucket, version, mayBeLocked, deleted) {
    // A user who may not read the lock learns the reason from the server's refusal.
    const lock = mayBeLocked ? await lockOf(account, bucket, version).catch(orIfForbidden(null)) : null;
    const mode = lock?.isRetained ? lock.mode : "";
    const isRefused = lock?.isHeld || mode === COMPLIANCE;
    const reasons = [
        ...(lock?.isHeld ? ["This version is under a legal hold. It cannot be deleted until the hold is released."] : []),
        ...(lock && mode === COMPLIANCE ? [`This version is retained in compliance mode. Nobody can delete it before ${timeText(lock.until)}.`] : []),
        ...(lock && mode === GOVERNANCE ? [`This version is retained in governance mode until ${timeText(lock.until)}. Deleting it earlier needs the permission to bypass the retention.`] : []),
    ];
    const bypass = checkField(BYPASS_LABEL);
    bypass.node.hidden = isRefused || mode !== GOVERNANCE;
    const effect = `The version will be permanently deleted. It does not go to a trash.${version.is_latest ? " The previous version, if there is one, becomes the current one." : ""}`;
    const command = commandNote(async () => (isRefused ? [] : aws(account, bucket, "s3api", "delete-object", ...awsTarget(bucket, version), ...(bypass.isOn() ? [BYPASS_OPTION] : []))));
    openForm({
        title: isRefused ? "This version cannot be deleted" : "Delete this version?",
        content: [...heading(version), ...reasons.map((text) => element("p", { class: "doubtful" }, text)), element("p", { hidden: isRefused }, effect), bypass.node, command.node],
        action: "Delete",
        isDangerous: true,
        whyDisabled: () => (command.update(), isRefused ? "The version is locked." : bypass.node.hidden || bypass.isOn() ? "" : NEEDS_BYPASS),
        async run() {
            await deleteVersion(account, bucket, version, bypass.isOn());
            deleted();
        },
    });
}
