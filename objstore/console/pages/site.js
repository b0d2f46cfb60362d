// The administration page for the second site: its pairing, its recovery point, and the switch between the sites.

import { administrationView, keepFresh, replaceContent } from "./administration.js";
import { commandText, openForm, openSecrets } from "./dialogs.js";
import { element } from "./dom.js";

/**
 * @typedef {object} Site
 * @property {string} role
 * @property {string} text
 * @property {string[]} problems
 * @property {boolean} [is_primary]
 * @property {string} [recovery_point]
 * @property {string[]} [behind]
 * @property {string[]} [notes]
 */

const REFRESH_MS = 3000;
const PLANNED = "The other site pauses its writes and sends the rest. This site then becomes active, and nothing is lost.";

/**
 * @param {import("./administration.js").Administration} administration
 * @returns {import("./workspace.js").View}
 */
export function siteView(administration) {
    /** @type {string[]} */
    let warnings = [];
    const content = element("div", { class: "sheet" }, element("p", { class: "faint" }, "Loading …"));
    const refresh = keepFresh(content, REFRESH_MS, async () => draw(await administration.ask("GET", "site")));

    /** @param {Site} site */
    function draw(site) {
        const isUnpaired = site.role === "" || site.role === "inviting";
        const canTakeOver = site.role === "standby" || site.role === "paused";
        const buttons = [
            isUnpaired && button("Add a standby", () => pair("token", "Create token")),
            isUnpaired && button("Become a standby", () => pair("join", "Join")),
            canTakeOver && button("Fail over to this site", failOver),
            canTakeOver && site.is_primary && button("Fail back to this site", () => ask("failback", "Fail back", [paragraph(PLANNED)])),
            site.role !== "" && button("Unpair", () => ask("unpair", "End the pairing", [paragraph("Both clusters keep their data and keys, accept writes, and stop following each other.")])),
        ];
        replaceContent(content, [
            element("h2", {}, sentence(site.text)),
            ...(site.recovery_point ? [paragraph(`${sentence(site.recovery_point)}.`)] : []),
            ...[...warnings, ...site.problems].map((text) => element("p", { class: "wrong" }, sentence(text))),
            ...[...(site.behind ?? []), ...(site.notes ?? [])].map((text) => element("p", { class: "faint" }, sentence(text))),
            element("div", { class: "bar tools" }, ...buttons.flatMap((each) => (each ? [each] : []))),
        ]);
    }

    /**
     * @param {string} action
     * @param {string} title
     */
    function pair(action, title) {
        const url = element("input", { required: true, type: "url" });
        const token = element("input", { required: true, autocomplete: "off", spellcheck: "false" });
        const fields = [element("label", {}, "This site's endpoint, as the other reaches it", url)];
        if (action === "token") {
            return ask(action, title, fields, () => ({ url: url.value }));
        }
        const note = paragraph("The users admin:owner, admin:admin and cluster:admin get the keys that they have at the active site.");
        return ask(action, title, [element("label", {}, "Token", token), ...fields, note], () => ({ url: url.value, token: token.value.trim() }));
    }

    function failOver() {
        const force = element("input", { type: "checkbox" });
        const choice = element("label", { class: "check" }, force, "Go on if the other site is down. Changes after the recovery point may be missing until it returns.");
        return ask("failover", "Fail over", [paragraph(PLANNED), choice], () => ({ force: force.checked }));
    }

    /**
     * @param {string} action
     * @param {string} title
     * @param {Node[]} fields
     * @param {() => object} values
     */
    async function ask(action, title, fields, values = () => ({})) {
        const command = await administration.command(`site ${action}`, ...(action === "join" ? ["TOKEN"] : []));
        openForm({
            title,
            content: [...fields, commandText(command)],
            action: title,
            isDangerous: action !== "token",
            async run() {
                const result = await administration.ask("POST", "site", { action, ...values() });
                warnings = result.warnings;
                if (result.token) {
                    openSecrets("Give this to the standby within an hour", { Token: result.token });
                }
                await refresh();
            },
        });
    }

    return administrationView("Second site", content);
}

/**
 * @param {string} text
 * @param {() => unknown} click
 */
function button(text, click) {
    return element("button", { type: "button", "aria-label": text, click }, text);
}

/** @param {string} text */
function paragraph(text) {
    return element("p", {}, text);
}

/** @param {string} text */
function sentence(text) {
    return text.startsWith("http") ? text : text.charAt(0).toUpperCase() + text.slice(1);
}
