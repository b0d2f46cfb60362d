// Keeps a form from writing back what it read when it was opened. Each form reads the stored state again before it saves.
// It then applies only the user's own edits to that state, or refuses if somebody else has changed the same thing.
// The write names the state that was read, so that the proxy refuses it if that has changed in between.

import { loadSha256 } from "./credentials.js";
import { RequestError, orIfStatus } from "./requests.js";
import { s3Request } from "./s3.js";

/** Returns the error for an edit of something that is no longer what the form shows. */
export const staleError = () => new Error("Somebody else has changed this since the form was opened, so nothing was saved. Open the form again to see the current state.");

/** Rethrows an error, and explains a failed precondition. @param {unknown} error @returns {never} */
export function explainStale(error) {
    throw error instanceof RequestError && error.status === 412 ? staleError() : error;
}

/**
 * Returns the function that writes a subresource unless it has changed since this call, which must therefore precede the
 * form's own read. The function sends a DELETE if `body` is "". Both throw S3Error.
 *
 * @param {import("./account.js").Account} account
 * @param {string} bucket
 * @param {string} subresource
 * @param {{key?: string, versionId?: string, shownBy?: string}} [options] shownBy is the subresource to read, if it is another
 * @returns {Promise<(request: {body?: string, headers?: Record<string, string>, every?: string}) => Promise<unknown>>}
 */
export async function settingWriter(account, bucket, subresource, { shownBy = subresource, ...target } = {}) {
    const stored = await s3Request(account, "GET", bucket, shownBy, target).catch(orIfStatus(404, null));
    const condition = { "X-Amz-Objstore-If-Sha256": (await loadSha256())(stored?.text ?? "") };
    return (request) => s3Request(account, request.body === "" ? "DELETE" : "PUT", bucket, subresource, { ...target, ...request, headers: { ...request.headers, ...condition } }).catch(explainStale);
}

/**
 * Throws unless two readings of a setting are equal.
 *
 * @param {unknown} opened
 * @param {unknown} current
 */
export function checkUnchanged(opened, current) {
    if (JSON.stringify(opened) !== JSON.stringify(current)) {
        throw staleError();
    }
}

/**
 * Returns the current members of a set with the user's additions and removals.
 *
 * @param {string[]} opened
 * @param {string[]} wanted
 * @param {string[]} current
 */
export function mergedSet(opened, wanted, current) {
    const kept = current.filter((each) => wanted.includes(each) || !opened.includes(each));
    return [...new Set([...kept, ...wanted.filter((each) => !opened.includes(each))])];
}

/**
 * Returns the current entries of a map with the user's additions, changes and removals.
 *
 * @template T
 * @param {Map<string, T>} opened
 * @param {Map<string, T>} wanted
 * @param {Map<string, T>} current
 */
export function mergedMap(opened, wanted, current) {
    const kept = [...current].filter(([key]) => wanted.has(key) || !opened.has(key));
    return new Map([...kept, ...[...wanted].filter(([key, value]) => opened.get(key) !== value)]);
}

/**
 * Returns the fields whose values the user has changed.
 *
 * @template {Record<string, unknown>} T
 * @param {T} opened
 * @param {T} wanted
 */
export function changedFields(opened, wanted) {
    const changed = Object.entries(wanted).filter(([name, value]) => JSON.stringify(value) !== JSON.stringify(opened[name]));
    return /** @type {Partial<T>} */ (Object.fromEntries(changed));
}
