// The browser's part of a login with OpenID Connect. The console's part is console/openid/login.py.

import { rootOf, startSession, storage } from "./account.js";
import { CONSOLE, fetchOk } from "./requests.js";

/** The key in sessionStorage of the login that this tab has begun. */
const PENDING = "objstore.openid";

/** Sends the browser to the provider's login page. Throws RequestError. */
export async function leaveForProvider() {
    const { url, state, verifier } = await post("openid-requests", {});
    sessionStorage.setItem(PENDING, JSON.stringify({ state, verifier, hash: location.hash }));
    location.assign(url);
}

/** Returns whether the page's address has a provider's response. */
export function isBackFromProvider() {
    const query = new URLSearchParams(location.search);
    return query.has("code") || query.has("error");
}

/**
 * Removes the provider's response from the address and the history, and completes the login. Throws Error.
 *
 * @returns {Promise<import("./account.js").Session>}
 */
export async function finishLogin() {
    const query = new URLSearchParams(location.search);
    const pending = JSON.parse(sessionStorage.getItem(PENDING) ?? "null");
    sessionStorage.removeItem(PENDING);
    history.replaceState(null, "", `${CONSOLE}/${pending?.hash ?? ""}`);
    // Anyone can write a link to this page, so nothing in it is used or shown unless it has this tab's state.
    if (pending === null || query.get("state") !== pending.state) {
        throw new Error("This login was not started in this tab, or has already been used. Log in again.");
    }
    if (query.has("error")) {
        throw new Error(`The provider refused the login (${query.get("error")}). ${query.get("error_description") ?? ""}`.slice(0, 400));
    }
    const info = await storage();
    const { user, role, token, path } = await post("openid-logins", { code: query.get("code"), verifier: pending.verifier });
    const name = role.split("/").at(-1);
    return startSession(`${user} (${name})`, token, rootOf(info) + path, info, { role: name });
}

/**
 * @param {string} path
 * @param {object} fields
 */
async function post(path, fields) {
    return (await fetchOk(`${CONSOLE}/api/v1/${path}`, { method: "POST", body: JSON.stringify({ ...fields, origin: CONSOLE }) })).json();
}
