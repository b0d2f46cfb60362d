// The page of an account's IAM users, groups, roles and managed policies.

import { administrationView } from "../administration.js";
import { element, icon, iconButton, nameOf, searchField } from "../dom.js";
import { RowList } from "../row_list.js";
import { S3Error } from "../s3.js";
import { dateText, numberText } from "../text.js";
import { openIdentity, openNewIdentity, removeIdentity } from "./identity.js";
import { isBuiltIn, openNewPolicy, openPolicy, removePolicy } from "./policies.js";

/** @typedef {import("./iam.js").Fields} Fields */

export const ADDRESS = "#/identities";
const TABS = /** @type {const} */ ([
    { kind: "User", text: "Users", picture: "user", none: "No users yet. Create one to give a person or an application its own keys." },
    { kind: "Group", text: "Groups", picture: "users", none: "No groups yet. A group gives its policies to all its users." },
    { kind: "Role", text: "Roles", picture: "key", none: "No roles yet. A role gives temporary credentials, for example through single sign-on." },
    { kind: "Policy", text: "Policies", picture: "object", none: "No policies yet." },
]);

/**
 * @param {import("./iam.js").Iam} iam
 * @param {string} hash
 * @returns {import("../workspace.js").View}
 */
export function identitiesView(iam, hash) {
    const addressOf = (/** @type {string} */ text) => `${ADDRESS}/${text.toLowerCase()}`;
    const { kind, text: title, picture, none } = TABS.find(({ text }) => addressOf(text) === hash) ?? TABS[0];
    const noun = kind.toLowerCase();
    const nameIn = (/** @type {Fields} */ row) => row[`${kind}Name`];
    const search = searchField("Search by name", () => void list.load());
    const again = () => void list.load({ isSame: true });

    /** @type {RowList<Fields>} */
    const list = new RowList({
        label: title,
        noun,
        nouns: title.toLowerCase(),
        columns: ["Name", kind === "Policy" ? "Attachments" : "Path", "Created", ""],
        cells,
        more: async (last) => (last ? [] : (await rows()).filter((row) => nameIn(row).toLowerCase().includes(search.input.value.trim().toLowerCase()))),
        empty: () => element("div", { class: "nothing" }, icon(picture), element("p", {}, search.input.value ? "No name matches." : none)),
    });

    /** @returns {Promise<Fields[]>} */
    async function rows() {
        try {
            return await iam.list(`List${title}`);
        } catch (error) {
            // A user who may not list the others may still manage the user's own keys.
            if (kind !== "User" || !(error instanceof S3Error && error.code === "AccessDenied") || !(await iam.isAvailable())) {
                throw error;
            }
            add.hidden = true;
            return [{ UserName: iam.account.session.user.replace(/^[^:]*:/, "") }];
        }
    }

    /** @param {Fields} row */
    function cells(row) {
        const name = nameIn(row);
        const open = () => (kind === "Policy" ? openPolicy(iam, row.Arn, again) : openIdentity(iam, kind, name));
        const remove = () => (kind === "Policy" ? removePolicy(iam, row, again) : removeIdentity(iam, kind, name, again));
        const isFixed = !row.Arn || isBuiltIn(row.Arn);
        return [
            element("span", { class: "main-cell" }, icon(picture), element("button", { type: "button", class: "link", click: open }, nameOf(name))),
            element("span", { class: "number" }, kind === "Policy" ? numberText(Number(row.AttachmentCount)) : (row.Path ?? "")),
            element("span", { class: "date" }, !row.Arn ? "" : isFixed ? "Built in" : dateText(row.CreateDate)),
            element("span", { class: "actions" }, isFixed ? null : iconButton("remove", `Delete ${name}`, remove)),
        ];
    }

    const create = () => (kind === "Policy" ? openNewPolicy(iam, again) : openNewIdentity(iam, kind, again));
    const add = element("button", { type: "button", class: "main", click: create }, icon("add"), `New ${noun}`);
    const tabs = TABS.map(({ text }) => element("button", { type: "button", "aria-pressed": String(text === title), click: () => location.assign(addressOf(text)) }, text));
    const view = administrationView("Identities", element("div", { class: "bar tools" }, search.node, add), list.node);
    view.node.firstElementChild?.append(element("div", { class: "choice", role: "group", "aria-label": "Kind" }, ...tabs));
    void list.load();
    return view;
}
