// The editor of a bucket's notification rules. A rule chooses among the targets that the operator has defined.

import { aws } from "../commands.js";
import { commandNote, commandText, openForm, unlessChanged } from "../dialogs.js";
import { element, nameOf } from "../dom.js";
import { escaped, s3Request, tag } from "../s3.js";
import { settingWriter } from "../stale.js";
import { countText } from "../text.js";
import { checkField, choiceField, ruleBox, ruleList, textField, textIn } from "./fields.js";

/** @typedef {import("./table.js").Feature} Feature */
/** @typedef {{name: string, kind: string, arn: string}} Target */

/** @type {Record<string, string>} */
const GROUPS = {
    "s3:ObjectCreated:*": "An object is created",
    "s3:ObjectRemoved:*": "An object is removed",
    "s3:LifecycleExpiration:*": "An object expires",
    "s3:ObjectAccessed:*": "An object is read",
};

/** @type {Feature["state"]} */
export async function state(account, bucket) {
    const rules = await childrenOf(account, bucket, "notification");
    return rules.length === 0 ? "No rules" : countText(rules.length, "rule");
}

/** @type {Feature["edit"]} */
export async function edit(account, bucket, saved) {
    const [stored, offered] = await Promise.all(["notification", "notification-targets"].map((name) => childrenOf(account, bucket, name)));
    const targets = offered.map((each) => ({ name: textIn(each, "Name"), kind: textIn(each, "Kind"), arn: textIn(each, "Arn") }));
    const rules = ruleList(stored, (rule) => ruleForm(rule, targets));
    const before = rules.xml();
    rules.addButton.hidden = targets.length === 0;
    const notes =
        targets.length > 0
            ? [element("p", { class: "faint" }, "Each rule sends events to one target. Two rules with the same target must not match the same event.")]
            : [element("p", {}, "This bucket has no target for events. Only the cluster's operator can add one."), commandText("objstore events add NAME URL", "The operator's command")];
    const command = commandNote(async () =>
        rules.xml() === before ? [] : aws(account, bucket, "s3api", "put-bucket-notification-configuration", "--bucket", bucket, "--notification-configuration", "file://events.json"),
    );
    const dialog = openForm({
        title: "Event rules",
        content: [element("p", {}, nameOf(bucket, "whole")), ...notes, rules.node, command.node],
        action: "Save",
        whyDisabled: () => (command.update(), unlessChanged(rules.xml() !== before)),
        async run() {
            if (!rules.forms().every((rule) => rule.hasEvent())) {
                throw new Error("Each rule needs at least one type of event.");
            }
            const write = await settingWriter(account, bucket, "notification");
            const merged = rules.merged(await childrenOf(account, bucket, "notification"));
            await write({ body: tag("NotificationConfiguration", merged) });
            saved();
        },
    });
    dialog.classList.add("wide");
}

/**
 * Returns the elements at the top level of a subresource's document.
 *
 * @param {import("../account.js").Account} account
 * @param {string} bucket
 * @param {string} subresource
 */
async function childrenOf(account, bucket, subresource) {
    const { xml } = await s3Request(account, "GET", bucket, subresource);
    if (xml === null) {
        throw new Error("The event rules cannot be read.");
    }
    return [...xml.documentElement.children];
}

/**
 * Creates the form of a rule. It keeps what an S3 client has stored: the id, the kind of element, the spelling of the
 * ARN, and single event types, which get a checkbox of their own.
 *
 * @param {Element | null} stored null for a new rule
 * @param {Target[]} targets
 */
function ruleForm(stored, targets) {
    const [id, kind] = [textIn(stored, "Id"), stored?.localName.replace(/Configuration$/, "") ?? "Queue"];
    const options = Object.fromEntries(targets.map((each) => [each.arn, `${each.name} (${each.kind})`]));
    const target = choiceField("Target", options, stored ? textIn(stored, kind) : targets[0].arn);
    const storedTypes = stored ? [...stored.querySelectorAll("Event")].map((each) => each.textContent ?? "") : Object.keys(GROUPS).slice(0, 1);
    const types = [...new Set([...Object.keys(GROUPS), ...storedTypes])].map((name) => ({ name, ...checkField(GROUPS[name] ?? name, storedTypes.includes(name)) }));
    const conditions = ["Prefix", "Suffix"].map((label) => {
        const name = label.toLowerCase();
        const condition = [...(stored?.querySelectorAll("FilterRule") ?? [])].find((each) => textIn(each, "Name") === name);
        return { name, ...textField(label, textIn(condition, "Value"), "any") };
    });
    const events = () => types.filter((each) => each.isOn()).map((each) => tag("Event", escaped(each.name))).join("");

    function xml() {
        const filter = conditions.map(({ name, value }) => value() && tag("FilterRule", tag("Name", name) + tag("Value", escaped(value())))).join("");
        return tag(`${kind}Configuration`, (id && tag("Id", escaped(id))) + tag(kind, escaped(target.value())) + events() + (filter && tag("Filter", tag("S3Key", filter))));
    }

    const typeList = element("div", { role: "group", "aria-label": "Events" }, ...types.map((each) => each.node));
    return { node: ruleBox(id || "New rule", target.node, typeList, ...conditions.map((each) => each.node)), xml, hasEvent: () => events() !== "" };
}
