// The editor of a bucket's website: its index and error documents, and its redirects.

import { aws, isS3Name } from "../commands.js";
import { commandNote, openForm, unlessChanged } from "../dialogs.js";
import { element, nameOf } from "../dom.js";
import { escaped, orIfAbsent, s3Request, serialized, tag } from "../s3.js";
import { checkUnchanged, settingWriter } from "../stale.js";
import { choiceField, ruleBox, ruleList, textField, textIn } from "./fields.js";
import { storedLevel } from "./public_access.js";

/** @typedef {import("./table.js").Feature} Feature */
/** @typedef {import("../account.js").Account} Account */

const REDIRECT_ALL = "RedirectAllRequestsTo";
const MODES = { "": "Off", serve: "Serve the bucket's objects", redirect: "Redirect all requests to another host" };
const PROTOCOLS = { "": "As in the request", https: "https", http: "http" };
const KEY_CHANGES = { "": "Keep the key", ReplaceKeyPrefixWith: "Replace the prefix", ReplaceKeyWith: "Replace the whole key" };

/** Returns an XML element, or nothing for an empty text. @type {(name: string, text: string) => string} */
const optional = (name, text) => text && tag(name, escaped(text));

/** @type {Feature["state"]} */
export async function state(account, bucket) {
    const stored = await storedWebsite(account, bucket);
    if (!stored) {
        return "Off";
    }
    const target = textIn(stored, `${REDIRECT_ALL} HostName`);
    const remark = target ? ` redirects to ${target}` : (await visitorProblem(account, bucket)) && " (the bucket is not public)";
    return element("span", {}, await addressOf(account, bucket), remark);
}

/** @type {Feature["edit"]} */
export async function edit(account, bucket, changed) {
    const [stored, problem] = await Promise.all([storedWebsite(account, bucket), visitorProblem(account, bucket)]);
    const redirectAll = stored?.querySelector(REDIRECT_ALL);
    const storedRules = [...(stored?.querySelectorAll("RoutingRule") ?? [])];
    const mode = choiceField("Website", MODES, redirectAll ? "redirect" : stored ? "serve" : "");
    const index = textField("Index document", textIn(stored, "IndexDocument Suffix") || "index.html");
    const error = textField("Error document", textIn(stored, "ErrorDocument Key"), "none");
    const rules = ruleList(storedRules, ruleForm, "Add a redirect");
    const host = hostFields(redirectAll, "www.example.org");
    const serving = element("div", { class: "fields" }, element("p", { class: "doubtful" }, problem), index.node, error.node, rules.node);
    const redirecting = element("div", { class: "fields" }, ...host.nodes);
    const loss = element("p", { class: "doubtful" }, `Saving removes the settings for the index and error documents${storedRules.length > 0 ? ", and all redirect rules" : ""}.`);

    function wanted() {
        const errorKey = optional("Key", error.value().trim());
        const documents = tag("IndexDocument", optional("Suffix", index.value().trim())) + (errorKey && tag("ErrorDocument", errorKey));
        return mode.value() && (mode.value() === "serve" ? documents + (rules.xml() && tag("RoutingRules", rules.xml())) : tag(REDIRECT_ALL, host.xml()));
    }

    const before = wanted();
    const command = commandNote(async () => {
        const words = mode.value() ? ["put-bucket-website", "--website-configuration", "file://website.json"] : ["delete-bucket-website"];
        return wanted() === before ? [] : aws(account, bucket, "s3api", ...words, "--bucket", bucket);
    });
    const dialog = openForm({
        title: "Static website",
        content: [element("p", {}, nameOf(bucket, "whole")), mode.node, serving, redirecting, loss, command.node],
        action: "Save",
        whyDisabled() {
            serving.hidden = mode.value() !== "serve";
            redirecting.hidden = mode.value() !== "redirect";
            loss.hidden = !stored || Boolean(redirectAll) || mode.value() === "serve";
            command.update();
            return unlessChanged(wanted() !== before);
        },
        async run() {
            if (mode.value() && !isS3Name(bucket)) {
                throw new Error("A website needs a bucket name that can be part of a host name: 3 to 63 lower-case letters, digits, hyphens and dots.");
            }
            if (mode.value() === "serve" && rules.forms().some((rule) => rule.loops())) {
                throw new Error("A redirect must change the host, the protocol or the key.");
            }
            const write = await settingWriter(account, bucket, "website");
            const current = await storedWebsite(account, bucket);
            checkUnchanged(stored && serialized(stored.documentElement), current && serialized(current.documentElement));
            await write({ body: mode.value() && tag("WebsiteConfiguration", wanted()) });
            changed();
        },
    });
    dialog.classList.add("wide");
}

/**
 * Returns the configuration, or null if the bucket has none.
 *
 * @param {Account} account
 * @param {string} bucket
 */
async function storedWebsite(account, bucket) {
    const response = await s3Request(account, "GET", bucket, "website").catch(orIfAbsent("NoSuchWebsiteConfiguration"));
    if (response?.xml === null) {
        throw new Error("The website configuration cannot be read.");
    }
    return response?.xml ?? null;
}

/**
 * Returns why visitors may be unable to read the pages, or "".
 *
 * @param {Account} account
 * @param {string} bucket
 */
async function visitorProblem(account, bucket) {
    const { level, mayRead, hasObjectAcls } = await storedLevel(account, bucket);
    const effect = level === "no" && !hasObjectAcls ? "visitors cannot read its pages" : "visitors can read only the objects that the policy or an ACL makes public";
    return mayRead ? "" : `The bucket is not public, so ${effect}. You can change that under Public access.`;
}

/**
 * Returns a link to the website, or a text if there can be none. Websites use the scheme and the port of the APIs.
 *
 * @param {Account} account
 * @param {string} bucket
 */
async function addressOf(account, bucket) {
    const host = textIn((await s3Request(account, "GET", bucket, "websiteHost")).xml, "HostName");
    if (!host || !isS3Name(bucket)) {
        return host ? "Not served, because the bucket's name is not valid in a host name" : "Not served, because the cluster has no website domain";
    }
    if (!account.endpoint) {
        return `${host}, at the port of the S3 API`;
    }
    const { protocol, port } = new URL(account.endpoint);
    const href = `${protocol}//${host}${port && `:${port}`}/`;
    return element("a", { href, target: "_blank", rel: "noopener noreferrer" }, href);
}

/**
 * @param {Element | null | undefined} stored
 * @param {string} placeholder
 */
function hostFields(stored, placeholder) {
    const host = textField("Redirect to the host", textIn(stored, "HostName"), placeholder);
    const protocol = choiceField("Protocol", PROTOCOLS, textIn(stored, "Protocol"));
    return { nodes: [host.node, protocol.node], xml: () => optional("HostName", host.value().trim()) + optional("Protocol", protocol.value()) };
}

/**
 * Creates the form of a routing rule, which has a field for every element that a rule can have.
 *
 * @param {Element | null} stored null for a new rule
 */
function ruleForm(stored) {
    const prefix = textField("If the key starts with", textIn(stored, "KeyPrefixEquals"), "any key");
    const status = textField("If the error status is", textIn(stored, "HttpErrorCodeReturnedEquals"), "no error is needed");
    const host = hostFields(stored, "this website");
    const replacement = stored?.querySelector("ReplaceKeyPrefixWith, ReplaceKeyWith");
    const change = choiceField("Key", KEY_CHANGES, stored ? (replacement?.localName ?? "") : "ReplaceKeyPrefixWith");
    const key = textField("Replacement", replacement?.textContent ?? "");
    const code = textField("Status of the redirect", textIn(stored, "HttpRedirectCode"), "301");
    const showKey = () => (key.node.hidden = !change.value());
    change.input.addEventListener("change", showKey);
    showKey();

    function xml() {
        const condition = optional("KeyPrefixEquals", prefix.value()) + optional("HttpErrorCodeReturnedEquals", status.value().trim());
        // An empty replacement is meaningful: it removes the prefix.
        const redirect = host.xml() + optional("HttpRedirectCode", code.value().trim()) + (change.value() && tag(change.value(), escaped(key.value())));
        return tag("RoutingRule", (condition && tag("Condition", condition)) + tag("Redirect", redirect));
    }

    const loops = () => !stored && !host.xml() && (!change.value() || (change.value() === "ReplaceKeyPrefixWith" && key.value() === prefix.value()));
    return { node: ruleBox(stored ? "Redirect" : "New redirect", prefix.node, status.node, ...host.nodes, change.node, key.node, code.node), xml, loops };
}
