// The names of accounts. The API calls an account AUTH_photos, and users call it photos, as in the user photos:ann.

/** @typedef {import("./account.js").Session} Session */

/** The beginning of a name that has a reseller prefix, also another one than the session's. */
const PREFIXED = /^[A-Z]+_/;

/** Returns the reseller prefix of the session's account, such as "AUTH_", or "". @param {Session} session */
export function resellerPrefix(session) {
    return decodeURIComponent(session.storageUrl.split("/").at(-1) ?? "").match(/^[^_]*_(?=.)/)?.[0] ?? "";
}

/**
 * Returns an account's name, or a path that begins with it, as the pages show it. fullName() reverses this.
 *
 * @param {Session} session
 * @param {string} name
 */
export function shownName(session, name) {
    const short = name.slice(resellerPrefix(session).length);
    return short && fullName(session, short) === name ? short : name;
}

/**
 * Returns an account's name, or a path that begins with it, as the API needs it. The name may already be complete.
 *
 * @param {Session} session
 * @param {string} name
 */
export function fullName(session, name) {
    const prefix = resellerPrefix(session);
    return name.startsWith(prefix) || PREFIXED.test(name) ? name : prefix + name;
}

/**
 * Completes a bucket that the user has named as ACCOUNT/BUCKET. A name without an account stays as it is.
 *
 * @param {Session} session
 * @param {string} name
 */
export const fullBucketName = (session, name) => (name.includes("/") ? fullName(session, name) : name);

/**
 * Returns an account's name, or a path that begins with it, as the commands accept it. They take any name with an
 * underscore for a complete one.
 *
 * @param {Session} session
 * @param {string} name
 */
export const commandName = (session, name) => (/^[^/]*_/.test(name) ? fullName(session, name) : name);

/** Does the same for ACCOUNT/BUCKET. A name without an account stays as it is. @param {Session} session @param {string} name */
export const commandBucketName = (session, name) => (name.includes("/") ? commandName(session, name) : name);
