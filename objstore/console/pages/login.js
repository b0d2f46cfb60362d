// The login form, for an S3 access key, a user of the cluster and, where they are configured, Keystone and single sign-on.

import { logIn, logInAtKeystone, storage } from "./account.js";
import { NEEDS_HTTPS, proxyTakesPasswords } from "./credentials.js";
import { element, icon } from "./dom.js";
import { leaveForProvider } from "./single_sign_on.js";

/**
 * @param {(session: import("./account.js").Session) => void} entered
 * @param {string} notice "" for none
 */
export function loginView(entered, notice) {
    const plain = { autocapitalize: "none", spellcheck: "false" };
    const user = element("input", { name: "user", autocomplete: "username", ...plain, required: true, autofocus: true, placeholder: "access key or account:user" });
    const key = element("input", { name: "key", type: "password", autocomplete: "current-password", required: true });
    const project = element("input", { name: "project", autocomplete: "on", ...plain, placeholder: "leave empty for account:user" });
    const domain = element("input", { name: "domain", autocomplete: "on", ...plain, placeholder: "default" });
    const ofKeystone = element("div", { class: "fields", hidden: true }, element("label", {}, "Project", project), element("label", {}, "Domain", domain));
    const submit = element("button", { type: "submit", class: "main" }, "Log in");
    const signOn = element("button", { type: "button", hidden: true, click: leave }, "Log in with single sign-on");
    const message = element("p", { class: "wrong", role: "alert" }, notice);
    const limit = element("p", { class: "faint", hidden: true }, NEEDS_HTTPS);
    const form = element(
        "form",
        { submit: enter },
        element("h1", { class: "brand" }, icon("logo"), "objstore"),
        element("label", {}, "Access key or user", user),
        element("label", {}, "Secret key or password", key),
        ofKeystone,
        limit,
        message,
        submit,
        signOn,
    );

    function leave() {
        message.textContent = "";
        leaveForProvider().catch((error) => (message.textContent = error.message));
    }

    /** @param {SubmitEvent} event */
    async function enter(event) {
        event.preventDefault();
        submit.disabled = true;
        message.textContent = "";
        const name = user.value.trim();
        try {
            const who = { user: name, password: key.value, project: project.value.trim(), domain: domain.value.trim() };
            entered(await (who.project ? logInAtKeystone(who) : logIn(name, key.value.trim())));
        } catch (error) {
            message.textContent = error instanceof Error ? error.message : String(error);
            limit.hidden ||= message.textContent === NEEDS_HTTPS;
            submit.disabled = false;
            key.select();
        }
    }

    storage().then(
        (info) => {
            const { logins } = info;
            limit.hidden = !logins.includes("key") || proxyTakesPasswords(info);
            ofKeystone.hidden = !logins.includes("keystone");
            signOn.hidden = !logins.includes("openid");
            project.required = !logins.includes("key");
            user.placeholder = project.required ? "" : user.placeholder;
        },
        () => {}, // The login attempt reports the error.
    );
    return element("main", { class: "login" }, form);
}
