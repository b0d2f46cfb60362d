// The editor of a bucket's replication rules, with the state of each destination.

import { keepFresh, replaceContent } from "../administration.js";
import { objstore } from "../commands.js";
import { commandText, openForm, unlessChanged } from "../dialogs.js";
import { announce, element, nameOf } from "../dom.js";
import { orIfForbidden } from "../requests.js";
import { escaped, orIfAbsent, s3Request, serialized, tag } from "../s3.js";
import { settingWriter } from "../stale.js";
import { countText, numberText, sizeText } from "../text.js";
import { checkField, choiceField, ruleBox, ruleList, textField, textIn } from "./fields.js";

/**
 * @typedef {import("./table.js").Feature} Feature
 * @typedef {import("../account.js").Account} Account
 * @typedef {{name: string, kind: string, bucket: string}} Target
 * @typedef {{checked_count: number, missing_count: number, missing: string[][], ended_s: number | null}} Comparison
 * @typedef {{destination: string, arn: string, recovery_point_s: number | null, pending_count: number, pending_bytes: number,
 *     failed_count: number, failures: {key: string, reason: string}[], copying: string, is_paused: boolean, has_daemon: boolean,
 *     error: string, verification: Comparison | null}} Status
 */

const ABSENT = "ReplicationConfigurationNotFoundError";
const STATUS_MS = 2000;
const SWITCHES = { ExistingObjectReplication: "Copy existing objects", DeleteMarkerReplication: "Copy delete markers", DeleteReplication: "Copy permanent deletions" };
const moment = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium", timeStyle: "medium" });

/** @type {Feature["state"]} */
export async function state(account, bucket) {
    const count = (await configurationOf(account, bucket))?.querySelectorAll("Rule").length ?? 0;
    if (count === 0) {
        return "No rules";
    }
    const hasProblem = (await statusesOf(account, bucket)).some((each) => each.error || each.failed_count > 0);
    return element("span", { class: hasProblem ? "wrong" : null }, countText(count, "rule") + (hasProblem ? ", with failures" : ""));
}

/** @type {Feature["edit"]} */
export async function edit(account, bucket, saved) {
    const [stored, offered] = await Promise.all([configurationOf(account, bucket), s3Request(account, "GET", bucket, "replication-targets")]);
    const targets = [...(offered.xml?.querySelectorAll("Target") ?? [])].map((each) => ({ name: textIn(each, "Name"), kind: textIn(each, "Kind"), bucket: textIn(each, "Bucket") }));
    const storedRules = [...(stored?.querySelectorAll("Rule") ?? [])];
    let priority = Math.max(0, ...storedRules.map((each) => Number(textIn(each, "Priority"))));
    const rules = ruleList(storedRules, (rule) => ruleForm(rule, targets, bucket, rule ? textIn(rule, "Priority") : String(++priority)));
    const before = rules.xml();
    rules.addButton.hidden = targets.length === 0;
    const note = element("p", {}, "This bucket has no target. Only the cluster's operator can add one, on the page Replication.");
    const statuses = element("div", { class: "fields" });
    const dialog = openForm({
        title: "Replication rules",
        content: [element("p", {}, nameOf(bucket, "whole")), ...(targets.length > 0 ? [] : [note]), statuses, rules.node, commandText(objstore(account, "replicate", "list", bucket))],
        action: "Save",
        whyDisabled: () => unlessChanged(rules.xml() !== before),
        async run(say) {
            say("Checking the destinations …");
            const write = await settingWriter(account, bucket, "replication");
            const current = await configurationOf(account, bucket);
            const merged = rules.merged([...(current?.querySelectorAll("Rule") ?? [])]);
            const body = tag("ReplicationConfiguration", tag("Role", escaped(textIn(current, "Role"))) + merged);
            await write({ body: merged && body });
            saved();
        },
    });
    dialog.classList.add("wide");
    if (stored) {
        const refresh = keepFresh(statuses, STATUS_MS, async () => replaceContent(statuses, (await statusesOf(account, bucket)).map((each) => statusBox(each, compare))));

        /** @type {(subresource: string, arn: string) => Promise<void>} */
        const compare = async (subresource, arn) => {
            await s3Request(account, "PUT", bucket, subresource, { arn });
            announce("The comparison has started.");
            await refresh();
        };
    }
}

/** @type {(account: Account, bucket: string) => Promise<Document | null>} */
const configurationOf = async (account, bucket) => (await s3Request(account, "GET", bucket, "replication").catch(orIfAbsent(ABSENT)))?.xml ?? null;

/** The status names keys, so a user who may not list the bucket gets none. @type {(account: Account, bucket: string) => Promise<Status[]>} */
const statusesOf = (account, bucket) => s3Request(account, "GET", bucket, "replication-status").then(({ text }) => JSON.parse(text).destinations, orIfForbidden([]));

/**
 * @param {Status} status
 * @param {(subresource: string, arn: string) => Promise<void>} compare
 */
function statusBox(status, compare) {
    const { destination, recovery_point_s: point, verification } = status;
    const notes = [
        point === null ? "There is no recovery point yet." : `Everything acknowledged before ${moment.format(point * 1000)} is at the target.`,
        status.is_paused && "The rules are disabled, so changes wait.",
        !status.has_daemon && "No node has reported on the replication recently.",
        status.copying && `The ${status.copying} is running.`,
        status.pending_count > 0 && `Pending: ${countText(status.pending_count, "change")}, ${sizeText(status.pending_bytes)}.`,
        verification && (verification.ended_s === null ? "The verification is running." : `Verified at ${moment.format(verification.ended_s * 1000)}: ${numberText(verification.missing_count)} of ${countText(verification.checked_count, "version")} missing.`),
    ];
    const problems = [status.error, status.failed_count > 0 && `Failed, and being retried: ${countText(status.failed_count, "change")}.`];
    const failures = status.failures.map(({ key, reason }) => element("p", { class: "wrong" }, nameOf(key), `: ${reason}`));
    const buttons = Object.entries({ Verify: "replication-verify", Resync: "replication-reset" }).map(([text, subresource]) =>
        element("button", { type: "button", "aria-label": `${text} ${destination}`, disabled: status.is_paused, click: () => compare(subresource, status.arn) }, text),
    );
    const lines = (/** @type {unknown[]} */ texts, /** @type {string | null} */ kind) => texts.filter(Boolean).map((text) => element("p", { class: kind }, String(text)));
    return ruleBox(`Status of ${destination}`, element("div", { class: "fields across" }, ...lines(notes, null), ...lines(problems, "wrong"), ...failures), ...buttons);
}

/**
 * Creates the form of a rule. It keeps what only an S3 client can set, such as tags and the spelling of the ARN.
 *
 * @param {Element | null} stored null for a new rule
 * @param {Target[]} targets
 * @param {string} bucket
 * @param {string} priority
 */
function ruleForm(stored, targets, bucket, priority) {
    const [id, storedArn] = [textIn(stored, "ID"), textIn(stored, "Destination > Bucket")];
    const [, , , , storedTarget, ...rest] = storedArn.split(":");
    const options = Object.fromEntries(targets.map((each) => [each.name, `${each.name} (${each.kind})`]));
    const target = choiceField("Target", { ...(stored && !storedTarget && { "": "As the role says" }), ...options }, stored ? storedTarget : targets[0].name);
    const remote = textField("Bucket at the target", stored ? rest.join(":") : targets[0].bucket || bucket);
    const prefix = textField("Prefix", textIn(stored, "Prefix"), "any");
    const storageClass = textField("Storage class of the copies", textIn(stored, "StorageClass"), "default");
    const rank = textField("Priority", priority);
    const tags = [...(stored?.querySelectorAll("Tag") ?? [])];
    const hasFilter = !stored || stored.querySelector("Filter") !== null;
    const isOn = (/** @type {string} */ name) => {
        const status = textIn(stored, `${name} > Status`);
        return stored ? status === "Enabled" || (!status && !hasFilter && name === "DeleteMarkerReplication") : name !== "DeleteReplication";
    };
    const switches = Object.entries(SWITCHES).map(([name, label]) => ({ name, ...checkField(label, isOn(name)) }));
    const enabled = checkField("Enabled", !stored || textIn(stored, ":scope > Status") === "Enabled");
    const kept = (/** @type {string} */ selector) => [...(stored?.querySelectorAll(selector) ?? [])].map(serialized).join("");
    const status = (/** @type {boolean} */ isEnabled) => tag("Status", isEnabled ? "Enabled" : "Disabled");
    const optional = (/** @type {string} */ name, /** @type {string} */ text) => text && tag(name, escaped(text));

    function xml() {
        const conditions = optional("Prefix", prefix.value()) + kept("Tag");
        const filter = hasFilter ? tag("Filter", tags.length + Number(prefix.value() !== "") > 1 ? tag("And", conditions) : conditions) : conditions;
        const arn = target.value() ? `arn:minio:replication::${target.value()}:${remote.value()}` : `arn:aws:s3:::${remote.value()}`;
        const isSame = stored && target.value() === storedTarget && remote.value() === rest.join(":");
        const destination = tag("Destination", optional("Bucket", isSame ? storedArn : arn) + optional("StorageClass", storageClass.value().trim()) + kept("Metrics"));
        const criteria = stored ? kept("SourceSelectionCriteria") : tag("SourceSelectionCriteria", tag("ReplicaModifications", status(true)));
        const flags = switches.map((each) => tag(each.name, status(each.isOn()))).join("");
        return tag("Rule", optional("ID", id) + optional("Priority", rank.value().trim()) + filter + status(enabled.isOn()) + flags + criteria + destination);
    }

    const tagNote = tags.map((each) => element("p", { class: "faint" }, "Only with the tag ", nameOf(`${textIn(each, "Key")}=${textIn(each, "Value")}`)));
    const fields = [target, remote, prefix, storageClass, rank, ...switches, enabled].map((each) => each.node);
    return { node: ruleBox(id || "New rule", ...fields, ...tagNote), xml };
}
