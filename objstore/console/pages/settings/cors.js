// The editor of a bucket's CORS rules.

import { aws } from "../commands.js";
import { commandText, openForm, unlessChanged } from "../dialogs.js";
import { element, nameOf } from "../dom.js";
import { escaped, orIfAbsent, s3Request, tag } from "../s3.js";
import { settingWriter } from "../stale.js";
import { countText } from "../text.js";
import { checkField, ruleBox, ruleList, textField, textIn } from "./fields.js";

/** @typedef {import("./table.js").Feature} Feature */

const METHODS = ["GET", "HEAD", "PUT", "POST", "DELETE"];
/** What a browser can send as its origin, or a pattern for that. */
const ORIGIN = /^(null|([a-z*][a-z0-9+.*-]*:\/\/|(?=\*))[^/]+)$/i;

/** @type {Feature["state"]} */
export async function state(account, bucket) {
    const { length } = await storedRules(account, bucket);
    return length === 0 ? "No rules" : countText(length, "rule");
}

/** @type {Feature["edit"]} */
export async function edit(account, bucket, saved) {
    const rules = ruleList(await storedRules(account, bucket), ruleForm);
    const before = rules.xml();
    const note = element("p", { class: "faint" }, "The rules say which web pages may send S3 requests to the bucket. They grant no access of their own.");
    const command = commandText(aws(account, bucket, "s3api", "put-bucket-cors", "--bucket", bucket, "--cors-configuration", "file://cors.json"));
    const dialog = openForm({
        title: "CORS rules",
        content: [element("p", {}, nameOf(bucket, "whole")), note, rules.node, command],
        action: "Save",
        whyDisabled: () => unlessChanged(rules.xml() !== before) || (rules.forms().map((rule) => rule.problem()).find(Boolean) ?? ""),
        async run() {
            const write = await settingWriter(account, bucket, "cors");
            const merged = rules.merged(await storedRules(account, bucket));
            await write({ body: merged && tag("CORSConfiguration", merged) });
            saved();
        },
    });
    dialog.classList.add("wide");
}

/** @type {(account: import("../account.js").Account, bucket: string) => Promise<Element[]>} */
async function storedRules(account, bucket) {
    const response = await s3Request(account, "GET", bucket, "cors").catch(orIfAbsent("NoSuchCORSConfiguration"));
    if (response?.xml === null) {
        throw new Error("The CORS rules cannot be read.");
    }
    return [...(response?.xml.querySelectorAll("CORSRule") ?? [])];
}

/** @param {Element | null} stored null for a new rule */
function ruleForm(stored) {
    const known = (/** @type {string} */ name) => [...(stored?.querySelectorAll(name) ?? [])].map((each) => each.textContent ?? "");

    /** @type {(label: string, name: string, placeholder: string) => {node: HTMLElement, items: () => string[], xml: () => string}} */
    function listField(label, name, placeholder) {
        const { node, value } = textField(label, known(name).join(" "), placeholder);
        const items = () => value().split(/[\s,]+/).filter(Boolean);
        return { node, items, xml: () => items().map((each) => tag(name, escaped(each))).join("") };
    }

    const origins = listField("Origins", "AllowedOrigin", "https://…, or *");
    const others = [listField("Allowed request headers", "AllowedHeader", "none, or *"), listField("Exposed response headers", "ExposeHeader", "such as ETag")];
    const maxAge = listField("Seconds for which a browser may cache the rule", "MaxAgeSeconds", "the browser's default");
    const boxes = METHODS.map((name) => ({ name, ...checkField(name, stored ? known("AllowedMethod").includes(name) : name === "GET") }));
    const methods = () => boxes.filter((each) => each.isOn()).map(({ name }) => tag("AllowedMethod", name)).join("");
    const id = textIn(stored, "ID");

    function problem() {
        const odd = origins.items().find((each) => !ORIGIN.test(each) && !known("AllowedOrigin").includes(each));
        return odd ? `“${odd}” is not an origin. Write it with a scheme and without a path.` : origins.xml() && methods() ? "" : "Each rule needs an origin and a method.";
    }

    const methodList = element("div", { role: "group", "aria-label": "Methods" }, ...boxes.map((each) => each.node));
    return {
        node: ruleBox(id || (stored ? "Rule" : "New rule"), origins.node, methodList, ...others.map((each) => each.node), maxAge.node),
        xml: () => tag("CORSRule", (id && tag("ID", escaped(id))) + methods() + [origins, ...others, maxAge].map((each) => each.xml()).join("")),
        problem,
    };
}
