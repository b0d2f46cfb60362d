// The administration page for the stores to which buckets may be replicated. The proxy never sends a secret.

import { fullName, shownName } from "./account_names.js";
import { administrationView } from "./administration.js";
import { quoted } from "./commands.js";
import { commandText, confirmRemoval, openForm } from "./dialogs.js";
import { element, icon, nameOf } from "./dom.js";
import { fetchOk } from "./requests.js";
import { RowList } from "./row_list.js";
import { checkField, choiceField, textField } from "./settings/fields.js";
import { changedFields, mergedSet } from "./stale.js";
import { sizeText } from "./text.js";

/**
 * @typedef {{name: string, kind: string, endpoint: string, access_key: string, region: string, bytes_per_s: number,
 *     accounts: string[], source_bucket: string, bucket: string, options: Record<string, string>}} Target
 */

const MIB = 1 << 20;

/**
 * @param {import("./administration.js").Administration} administration
 * @returns {import("./workspace.js").View}
 */
export function targetsView({ session }) {
    /** @type {RowList<Target>} */
    const list = new RowList({
        label: "Targets",
        noun: "target",
        columns: ["Target", "Bandwidth", "Accounts", ""],
        cells,
        more: async (last) => (last ? [] : request("")),
        empty: () => element("div", { class: "nothing" }, icon("upload"), element("p", {}, "There are no targets. A bucket can be replicated only to a store that is listed here.")),
    });

    /** @type {(action: string, fields?: object) => Promise<Target[]>} */
    async function request(action, fields) {
        const sent = { method: action ? "POST" : "GET", headers: { "X-Auth-Token": session.token }, body: fields && JSON.stringify(fields) };
        return (await (await fetchOk(`${session.storageUrl}?replication-targets=${action}`, sent)).json()).targets;
    }

    /** @type {(action: string, fields: object) => Promise<void>} */
    const change = (action, fields) => request(action, fields).then(() => list.load({ isSame: true }));

    /** @param {Target} target */
    const accountsText = ({ accounts }) => accounts.map((name) => shownName(session, name)).join(", ");

    /** @param {Target} target */
    function cells(target) {
        const open = element("button", { type: "button", class: "link", click: () => edit(target) }, nameOf(target.name));
        const where = target.bucket ? `${target.source_bucket} to ${target.endpoint}/${target.bucket}` : target.endpoint;
        return [
            element("span", { class: "main-cell" }, open, element("span", { class: "faint" }, nameOf(`${where} (${target.kind})`))),
            element("span", { class: "number" }, target.bytes_per_s ? `${sizeText(target.bytes_per_s)}/s` : "No limit"),
            element("span", { class: "date" }, nameOf(accountsText(target))),
            element("span", { class: "actions" }, element("button", { type: "button", class: "quiet", "aria-label": `Remove ${target.name}`, click: () => remove(target) }, icon("remove"))),
        ];
    }

    /** @param {Target | null} stored null for a new target */
    function edit(stored) {
        const fixed = { name: textField("Name", "", "backup"), kind: choiceField("API", { s3: "S3, or another objstore cluster", swift: "Swift" }, "s3"), endpoint: textField("Address", "", "https://…") };
        const texts = { access_key: textField("Access key or user", stored?.access_key ?? ""), region: textField("Region", stored?.region ?? "", "any") };
        const secret = element("input", { type: "password", autocomplete: "new-password", required: !stored, placeholder: stored && "unchanged" });
        const authorities = element("textarea", { rows: 2, spellcheck: "false", placeholder: stored ? "unchanged" : "those of the system" });
        const accounts = textField("Accounts that may use it", stored ? accountsText(stored) : "", "admin, photos");
        const storedLimit = stored?.bytes_per_s ? String(stored.bytes_per_s / MIB) : "";
        const limit = element("input", { type: "number", min: 0.001, step: "any", placeholder: "no limit", value: storedLimit });
        const plaintext = checkField("Store encrypted objects there without encryption", Boolean(stored?.options.plaintext));
        const values = (/** @type {Record<string, {value: () => string}>} */ fields) => Object.fromEntries(Object.entries(fields).map(([name, field]) => [name, field.value().trim()]));
        const wanted = () => ({
            ...values(texts),
            ...(secret.value && { secret: secret.value }),
            ...(authorities.value.trim() && { authorities: authorities.value }),
            accounts: accounts.value().split(/[\s,]+/).filter(Boolean).map((name) => fullName(session, name)),
            bytes_per_s: Math.round(Number(limit.value) * MIB),
            options: { plaintext: plaintext.isOn() ? "yes" : "" },
        });
        const opened = wanted();

        /** Applies the user's additions and removals to the accounts that the target has now. @param {string} name */
        async function save(name) {
            const changes = changedFields(opened, wanted());
            if (changes.accounts) {
                const current = (await request("")).find((each) => each.name === name)?.accounts ?? [];
                Object.assign(changes, { accounts: mergedSet(opened.accounts, changes.accounts, current), if_accounts: current });
            }
            await change("set", { name, ...changes });
        }

        openForm({
            title: stored ? "Change target" : "New target",
            content: [
                ...(stored ? [element("p", {}, nameOf(`${stored.name}: ${stored.endpoint}`, "whole"))] : Object.values(fixed).map((each) => each.node)),
                texts.access_key.node,
                element("label", {}, "Secret", secret),
                texts.region.node,
                element("label", {}, "Certificates to trust, in PEM format", authorities),
                accounts.node,
                element("p", { class: "faint" }, "These accounts can write wherever the key can."),
                element("label", {}, "Bandwidth limit in MiB/s", limit),
                plaintext.node,
                commandText(stored ? `objstore replicate target set ${quoted(stored.name)} --bandwidth SIZE` : "objstore replicate target add NAME URL --allow ACCOUNT"),
            ],
            action: stored ? "Save" : "Add",
            run: () => (stored ? save(stored.name) : change("add", { ...values(fixed), ...wanted() })),
        });
    }

    /** @param {Target} target */
    function remove({ name }) {
        const explanation = "Buckets that use this target stop being replicated, until a target of this name is added again. Their copies stay.";
        confirmRemoval({ title: "Remove this target?", name, explanation, holdsSomething: false, action: "Remove", command: `objstore replicate target remove ${quoted(name)}`, run: () => change("remove", { name }) });
    }

    const add = element("button", { type: "button", class: "main", click: () => edit(null) }, icon("add"), "New target");
    void list.load();
    return administrationView("Replication", element("div", { class: "bar tools" }, add), list.node);
}
