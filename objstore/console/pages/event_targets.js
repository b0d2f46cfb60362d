// The administration page for the targets of events, as `objstore events` manages them. No response has a secret.

import { fullName, shownName } from "./account_names.js";
import { administrationView, keepFresh, replaceContent } from "./administration.js";
import { commandNote, confirmRemoval, openDialog, openForm, unlessEntered } from "./dialogs.js";
import { element, icon, nameOf } from "./dom.js";
import { checkField, choiceField, textField } from "./settings/fields.js";
import { countText } from "./text.js";

/** @typedef {{name: string, arn: string, address: string, accounts: string[], backlog: number, error: string | null}} Target */

const REFRESH_MS = 5000;
const BACKLOG_LIMIT = 1000000;
const WHEN_FULL = { refuse: "Refuse the writes that cause events", drop: "Discard the oldest events" };

/**
 * @param {import("./administration.js").Administration} administration
 * @returns {import("./workspace.js").View}
 */
export function eventTargetsView(administration) {
    const content = element("div", { class: "sheet" }, element("p", { class: "faint" }, "Loading …"));
    const refresh = keepFresh(content, REFRESH_MS, async () => {
        const { targets } = await administration.ask("GET", "event-targets");
        const none = element("p", { class: "faint" }, "There are no targets. A bucket can send its events only to a target that is listed here.");
        replaceContent(content, [targets.length > 0 ? element("ul", { class: "features" }, ...targets.map(item)) : none]);
    });

    /** @param {Target} target */
    function item(target) {
        const { name, address, accounts, backlog, error } = target;
        const users = accounts.map((each) => shownName(administration.session, each)).join(", ") || "all accounts";
        const lines = [element("span", { class: "faint" }, `${address}, for ${users}. Undelivered: ${countText(backlog, "event")}.`), error ? element("span", { class: "wrong" }, error) : null];
        /** @type {(text: string, click: () => unknown) => HTMLElement} */
        const button = (text, click) => element("button", { type: "button", "aria-label": `${text} ${name}`, click }, text);
        return element("li", {}, element("div", {}, element("strong", {}, nameOf(name)), ...lines), button("Test", () => test(name)), button("Remove", () => remove(target)));
    }

    /** @param {string} name */
    async function test(name) {
        await administration.ask("POST", "event-tests", { name });
        openDialog("Test", element("p", {}, `${name} has confirmed a test message from the console's node.`));
    }

    /** @param {Target} target */
    async function remove({ name }) {
        const discard = checkField("Also discard undelivered events");
        confirmRemoval({
            title: "Remove this target?",
            name,
            explanation: "The rules of buckets that name this target stop sending events.",
            holdsSomething: false,
            fields: [discard.node],
            action: "Remove",
            command: await administration.command("events remove", name),
            run: () => administration.ask("DELETE", `event-targets/${encodeURIComponent(name)}`, { discard: discard.isOn() }).then(refresh),
        });
    }

    function add() {
        const [name, url, accounts] = [textField("Name", "", "thumbnails"), textField("Address", "", "https://…"), textField("Accounts that may use it", "", "all")];
        const secret = element("input", { type: "password", autocomplete: "new-password", placeholder: "none" });
        const authorities = element("textarea", { rows: 2, spellcheck: "false", placeholder: "those of the system" });
        const whenFull = choiceField(`At a backlog of ${countText(BACKLOG_LIMIT, "event")}`, WHEN_FULL, "refuse");
        const named = () => accounts.value().split(/[\s,]+/).filter(Boolean).map((each) => fullName(administration.session, each));
        const command = commandNote(() => administration.command("events add", name.value().trim() || "NAME", "URL", ...named().flatMap((each) => ["--account", each]), "--when-full", whenFull.value()));
        openForm({
            title: "New target",
            content: [name.node, url.node, element("label", {}, "Token or password", secret), element("label", {}, "Certificates to trust, in PEM format", authorities), accounts.node, whenFull.node, command.node],
            action: "Add",
            whyDisabled: () => (command.update(), unlessEntered(name.value().trim(), "a name") || unlessEntered(url.value().trim(), "an address")),
            async run() {
                const address = { url: url.value().trim(), secret: secret.value, authorities: authorities.value.trim() };
                await administration.ask("POST", "event-targets", { name: name.value().trim(), ...address, accounts: named(), backlog_limit: BACKLOG_LIMIT, when_full: whenFull.value(), replace: false });
                await refresh();
            },
        });
    }

    const view = administrationView("Events", content);
    view.node.firstElementChild?.append(element("button", { type: "button", class: "main", click: add }, icon("add"), "New target"));
    return view;
}
