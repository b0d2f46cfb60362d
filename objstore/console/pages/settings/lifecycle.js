// The editor of a bucket's lifecycle rules. A rule that has more than the form can show is saved unchanged.

import { aws } from "../commands.js";
import { commandNote, openForm, unlessChanged } from "../dialogs.js";
import { element, nameOf } from "../dom.js";
import { escaped, orIfAbsent, s3Request, serialized, tag } from "../s3.js";
import { settingWriter } from "../stale.js";
import { countText } from "../text.js";
import { ruleBox, ruleList } from "./fields.js";

/** @typedef {import("./table.js").Feature} Feature */

/** The actions that the form edits: the label, the XML element, and its child that holds the days. */
const ACTIONS = [
    ["Expire objects after (days)", "Expiration", "Days"],
    ["Delete noncurrent versions after (days)", "NoncurrentVersionExpiration", "NoncurrentDays"],
    ["Abort unfinished uploads after (days)", "AbortIncompleteMultipartUpload", "DaysAfterInitiation"],
];
/** The same for transitions, which also have a storage class. The form shows at most one of each. */
const TRANSITIONS = [
    ["Move objects after (days)", "Transition", "Days", "Storage class for objects"],
    ["Move noncurrent versions after (days)", "NoncurrentVersionTransition", "NoncurrentDays", "Storage class for noncurrent versions"],
];
const MINIMUM_SIZE = "x-amz-transition-default-minimum-object-size";
const EDITABLE = [
    ...["ID", "Status", "Prefix", "Filter", "Filter/Prefix"],
    ...[...ACTIONS, ...TRANSITIONS].map(([, action, days]) => `${action}/${days}`),
    ...TRANSITIONS.map(([, action]) => `${action}/StorageClass`),
];

/** @typedef {{node: HTMLElement, xml: () => string, hasAction: () => boolean}} RuleForm */

/** @type {Feature["state"]} */
export async function state(account, bucket) {
    const { rules } = await storedRules(account, bucket);
    const disabled = rules.filter((rule) => rule.querySelector("Status")?.textContent === "Disabled").length;
    return rules.length === 0 ? "No rules" : countText(rules.length, "rule") + (disabled ? `, ${disabled} disabled` : "");
}

/** @type {Feature["edit"]} */
export async function edit(account, bucket, saved) {
    const isEditable = (/** @type {Element} */ stored) => leaves(stored).every((path, index, all) => EDITABLE.includes(path) && all.indexOf(path) === index);
    const rules = ruleList((await storedRules(account, bucket)).rules, (stored) => (stored && !isEditable(stored) ? keptRule(stored) : editableRule(stored)));
    const before = rules.xml();
    const command = commandNote(async () => aws(account, bucket, "s3api", "put-bucket-lifecycle-configuration", "--bucket", bucket, "--lifecycle-configuration", "file://lifecycle.json"));
    const note = element("p", { class: "faint" }, "Rules also apply to existing objects. Without versioning, an expired object is permanently deleted.");
    const dialog = openForm({
        title: "Lifecycle rules",
        content: [element("p", {}, nameOf(bucket, "whole")), note, rules.node, command.node],
        action: "Save",
        whyDisabled: () => (command.update(), unlessChanged(rules.xml() !== before)),
        async run() {
            if (!rules.forms().every((rule) => rule.hasAction())) {
                throw new Error("Each rule needs at least one number of days.");
            }
            const write = await settingWriter(account, bucket, "lifecycle");
            const { rules: current, headers } = await storedRules(account, bucket);
            const merged = rules.merged(current);
            await write({ body: merged && tag("LifecycleConfiguration", merged), headers });
            saved();
        },
    });
    dialog.classList.add("wide");
}

/**
 * Returns the rules, and the headers with which a PUT keeps the rest of the configuration.
 *
 * @param {import("../account.js").Account} account
 * @param {string} bucket
 * @returns {Promise<{rules: Element[], headers: Record<string, string>}>}
 */
async function storedRules(account, bucket) {
    const response = await s3Request(account, "GET", bucket, "lifecycle").catch(orIfAbsent("NoSuchLifecycleConfiguration"));
    if (response?.xml === null) {
        throw new Error("The lifecycle rules cannot be read.");
    }
    const minimum = response?.header(MINIMUM_SIZE);
    return { rules: [...(response?.xml.querySelectorAll("Rule") ?? [])], headers: minimum ? { [MINIMUM_SIZE]: minimum } : {} };
}

/**
 * Returns the paths of the innermost elements, such as "Expiration/Days".
 *
 * @param {Element} parent
 * @returns {string[]}
 */
function leaves(parent) {
    return [...parent.children].flatMap((child) => (child.children.length > 0 ? leaves(child).map((path) => `${child.localName}/${path}`) : [child.localName]));
}

/**
 * @param {Element | null} stored null for a new rule
 * @returns {RuleForm}
 */
function editableRule(stored) {
    const known = (/** @type {string} */ selector) => stored?.querySelector(selector)?.textContent ?? "";
    const prefix = element("input", { autocomplete: "off", autocapitalize: "none", spellcheck: "false", placeholder: "all objects", value: known("Prefix") });
    const isEnabled = element("input", { type: "checkbox", checked: known("Status") !== "Disabled" });
    const days = ACTIONS.map(([, action]) => element("input", { type: "number", min: 1, placeholder: "never", value: known(`${action} > *`) }));
    const labels = ACTIONS.map(([label], index) => element("label", {}, label, days[index]));
    const moves = TRANSITIONS.map(([label, action, child, classLabel]) => {
        const after = element("input", { type: "number", min: 0, placeholder: "never", value: known(`${action} > ${child}`) });
        const target = element("input", { autocomplete: "off", spellcheck: "false", placeholder: "such as COLD", value: known(`${action} > StorageClass`) });
        labels.push(element("label", {}, label, after), element("label", {}, classLabel, target));
        const content = () => tag(child, String(after.valueAsNumber)) + tag("StorageClass", escaped(target.value.trim().toUpperCase()));
        after.addEventListener("input", () => (target.required = after.value !== ""));
        target.addEventListener("input", () => (after.required = target.value !== ""));
        return () => (after.value ? tag(action, content()) : "");
    });
    const node = ruleBox(known("ID") || "New rule", element("label", {}, "Prefix", prefix), ...labels, element("label", { class: "check" }, isEnabled, "Enabled"));

    function edited() {
        const actions = ACTIONS.map(([, action, child], index) => (days[index].value ? tag(action, tag(child, String(days[index].valueAsNumber))) : ""));
        const id = known("ID") && tag("ID", escaped(known("ID")));
        return tag("Rule", id + tag("Filter", tag("Prefix", escaped(prefix.value))) + tag("Status", isEnabled.checked ? "Enabled" : "Disabled") + actions.join("") + moves.map((xml) => xml()).join(""));
    }

    return { node, xml: edited, hasAction: () => days.some(({ value }) => value) || moves.some((xml) => xml()) };
}

/**
 * @param {Element} stored
 * @returns {RuleForm}
 */
function keptRule(stored) {
    const note = element("p", { class: "faint" }, "This rule has settings that only an S3 client can edit. It is kept unchanged.");
    return { node: ruleBox(stored.querySelector("ID")?.textContent ?? "Rule", note), xml: () => serialized(stored), hasAction: () => true };
}
