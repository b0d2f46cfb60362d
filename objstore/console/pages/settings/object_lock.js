// A bucket's object lock and its default retention. The locks of single versions are in ../version_lock.js.

import { objstore } from "../commands.js";
import { commandNote, openForm, unlessChanged } from "../dialogs.js";
import { element, nameOf } from "../dom.js";
import { orIfAbsent, s3Request, tag } from "../s3.js";
import { checkUnchanged, settingWriter } from "../stale.js";
import { countText } from "../text.js";
import { checkField, choiceField, textIn } from "./fields.js";

/** @typedef {import("./table.js").Feature} Feature */
/** @typedef {import("../account.js").Account} Account */
/** @typedef {{mode: string, count: number, unit: string}} DefaultRetention mode is "" if there is no default */

export const [GOVERNANCE, COMPLIANCE] = ["GOVERNANCE", "COMPLIANCE"];
export const MODES = { "": "None", [GOVERNANCE]: "Governance: a permitted user can lift it", [COMPLIANCE]: "Compliance: nobody can lift it" };
const NO_DEFAULT = { mode: "", count: 30, unit: "Days" };

/** @param {DefaultRetention} retention */
const periodText = ({ count, unit }) => countText(count, unit === "Days" ? "day" : "year");

/** @type {Feature["state"]} */
export async function state(account, bucket) {
    const stored = await storedDefault(account, bucket);
    return !stored ? "Off" : stored.mode ? `New versions are retained for ${periodText(stored)} in ${stored.mode.toLowerCase()} mode` : "On, without a default retention";
}

/** @type {Feature["edit"]} */
export async function edit(account, bucket, changed) {
    const opened = await storedDefault(account, bucket);
    const fields = lockFields(opened);
    const command = commandNote(async () => (fields.isChanged() ? objstore(account, "bucket", "set", bucket, "--lock", fields.option()) : []));
    openForm({
        title: "Object lock",
        content: [element("p", {}, nameOf(bucket, "whole")), fields.node, command.node],
        action: "Save",
        whyDisabled: () => (command.update(), fields.whyDisabled() || unlessChanged(fields.isChanged())),
        async run() {
            const write = await settingWriter(account, bucket, "object-lock");
            checkUnchanged(opened, await storedDefault(account, bucket));
            // Versioning may have been enabled even if the lock was refused.
            await fields.save(account, bucket, write).finally(changed);
        },
    });
}

/**
 * Creates the fields for a bucket's object lock. The form must call whyDisabled() on each input.
 *
 * @param {DefaultRetention | null} stored null if the bucket has no object lock
 */
export function lockFields(stored) {
    const before = stored ?? NO_DEFAULT;
    const enabled = checkField("Enable object lock", stored !== null);
    enabled.input.disabled = stored !== null;
    const mode = choiceField("Default retention", MODES, before.mode);
    const count = element("input", { type: "number", min: 1, required: true, value: before.count });
    const unit = choiceField("Unit", { Days: "Days", Years: "Years" }, before.unit);
    const note = "The default applies to new versions only.";
    const period = element("div", { class: "fields" }, element("label", {}, "Period", count), unit.node, element("p", { class: "faint" }, note));
    const confirmation = complianceConfirmation();
    const permanence = element("p", { class: "faint" }, "Object lock cannot be disabled, and it keeps versioning on.");
    const details = element("div", { class: "fields" }, permanence, mode.node, period, confirmation.node);
    const wanted = () => ({ mode: mode.value(), count: count.valueAsNumber || 0, unit: unit.value() });
    const option = () => (!enabled.isOn() ? "off" : mode.value() ? `${mode.value()}:${wanted().count}${unit.value()[0]}`.toLowerCase() : "on");
    const optionBefore = option();
    const isChanged = () => option() !== optionBefore;

    function whyDisabled() {
        details.hidden = !enabled.isOn();
        period.hidden = count.disabled = details.hidden || !mode.value();
        const needsConfirmation = enabled.isOn() && mode.value() === COMPLIANCE && isChanged();
        return confirmation.whyDisabled(needsConfirmation ? `a new version for ${periodText(wanted())}` : "");
    }

    /**
     * Enables versioning and object lock. Throws S3Error.
     *
     * @param {Account} account
     * @param {string} bucket
     * @param {(request: {body: string}) => Promise<unknown>} [write] stores the configuration
     */
    async function save(account, bucket, write = (request) => s3Request(account, "PUT", bucket, "object-lock", request)) {
        if (!stored) {
            await s3Request(account, "PUT", bucket, "versioning", { body: tag("VersioningConfiguration", tag("Status", "Enabled")) });
        }
        const rule = mode.value() && tag("Rule", tag("DefaultRetention", tag("Mode", mode.value()) + tag(unit.value(), String(wanted().count))));
        await write({ body: tag("ObjectLockConfiguration", tag("ObjectLockEnabled", "Enabled") + rule) });
    }

    return { node: element("div", { class: "fields" }, enabled.node, details), isOn: enabled.isOn, option, isChanged, whyDisabled, save };
}

/** Creates the warning and the checkbox with which the user accepts compliance mode. */
export function complianceConfirmation() {
    const warning = element("p", { class: "doubtful" });
    const accepted = checkField("I understand that this cannot be undone");
    const node = element("div", { class: "fields" }, warning, accepted.node);
    let shown = "";

    /**
     * Shows the warning and returns "" if it is accepted. A different warning must be accepted again.
     *
     * @param {string} subject what cannot be deleted, and for how long; "" if no confirmation is needed
     */
    function whyDisabled(subject) {
        if (subject !== shown) {
            [shown, accepted.input.checked] = [subject, false];
            warning.textContent = `Nobody, not even an administrator, will be able to delete ${subject}.`;
        }
        node.hidden = !subject;
        return !subject || accepted.isOn() ? "" : "Tick the box to confirm compliance mode.";
    }

    return { node, whyDisabled };
}

/**
 * Returns null if the bucket has no object lock.
 *
 * @param {Account} account
 * @param {string} bucket
 * @returns {Promise<DefaultRetention | null>}
 */
async function storedDefault(account, bucket) {
    const response = await s3Request(account, "GET", bucket, "object-lock").catch(orIfAbsent("ObjectLockConfigurationNotFoundError"));
    const period = response?.xml?.querySelector("Days, Years");
    return response && (period ? { mode: textIn(response.xml, "Mode"), count: Number(period.textContent), unit: period.localName } : NO_DEFAULT);
}
