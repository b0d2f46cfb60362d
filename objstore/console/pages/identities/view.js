// The page of users, with tabs for the account's IAM groups, roles and managed policies.

import { administrationView } from "../administration.js";
import { element, icon, iconButton, nameOf, searchField } from "../dom.js";
import { RowList } from "../row_list.js";
import { dateText, numberText } from "../text.js";
import { openIdentity, openNewIdentity, removeIdentity } from "./identity.js";
import { isBuiltIn, openNewPolicy, openPolicy, removePolicy } from "./policies.js";
import { userList } from "./users.js";

/** @typedef {import("./iam.js").Fields} Fields */

export const ADDRESS = "#/identities";
const TABS = /** @type {const} */ ([
    { kind: "Group", text: "Groups", picture: "users", none: "No groups yet. A group gives its policies to all its users." },
    { kind: "Role", text: "Roles", picture: "key", none: "No roles yet. A role gives temporary credentials, for example through single sign-on." },
    { kind: "Policy", text: "Policies", picture: "object", none: "No policies yet." },
]);

/**
 * @param {import("./iam.js").Iam} iam
 * @param {import("../administration.js").Administration} administration
 * @param {string} hash
 * @returns {import("../workspace.js").View}
 */
export function identitiesView(iam, administration, hash) {
    const addressOf = (/** @type {string} */ text) => `${ADDRESS}/${text.toLowerCase()}`;
    const tab = TABS.find(({ text }) => addressOf(text) === hash);
    const titles = ["Users", ...TABS.map(({ text }) => text)];
    const tabs = titles.map((text) => element("button", { type: "button", "aria-pressed": String(text === (tab?.text ?? "Users")), click: () => location.assign(addressOf(text)) }, text));
    const view = administrationView("Users", ...(tab ? iamList(iam, tab) : userList(iam, administration)));
    view.node.firstElementChild?.append(element("div", { class: "choice", role: "group", "aria-label": "Kind" }, ...tabs));
    return view;
}

/**
 * Returns the toolbar and the list of the account's groups, roles or policies.
 *
 * @param {import("./iam.js").Iam} iam
 * @param {(typeof TABS)[number]} tab
 */
function iamList(iam, { kind, text: title, picture, none }) {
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
        more: async (last) => (last ? [] : (await iam.list(`List${title}`)).filter((row) => nameIn(row).toLowerCase().includes(search.input.value.trim().toLowerCase()))),
        empty: () => element("div", { class: "nothing" }, icon(picture), element("p", {}, search.input.value ? "No name matches." : none)),
    });

    /** @param {Fields} row */
    function cells(row) {
        const name = nameIn(row);
        const open = () => (kind === "Policy" ? openPolicy(iam, row.Arn, again) : openIdentity(iam, kind, name));
        const remove = () => (kind === "Policy" ? removePolicy(iam, row, again) : removeIdentity(iam, kind, name, again));
        const isFixed = isBuiltIn(row.Arn);
        return [
            element("span", { class: "main-cell" }, icon(picture), element("button", { type: "button", class: "link", click: open }, nameOf(name))),
            element("span", { class: "number" }, kind === "Policy" ? numberText(Number(row.AttachmentCount)) : (row.Path ?? "")),
            element("span", { class: "date" }, isFixed ? "Built in" : dateText(row.CreateDate)),
            element("span", { class: "actions" }, isFixed ? null : iconButton("remove", `Delete ${name}`, remove)),
        ];
    }

    const create = () => (kind === "Policy" ? openNewPolicy(iam, again) : openNewIdentity(iam, kind, again));
    const add = element("button", { type: "button", class: "main", click: create }, icon("add"), `New ${noun}`);
    void list.load();
    return [element("div", { class: "bar tools" }, search.node, add), element("p", { class: "faint" }, `These are the ${title.toLowerCase()} of the account ${iam.account.shortName}.`), list.node];
}
