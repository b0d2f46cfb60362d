// Deletion of objects, large objects with their segments, folders, and containers with all their content.

import { RequestError, meaningOf, pause } from "./requests.js";

/** @typedef {import("./account.js").Account} Account */
/** @typedef {import("./account.js").ObjectRow} ObjectRow */
/** @typedef {import("./account.js").VersionRow} VersionRow */

const TRIES = 5;
const PAUSE_MS = 1000;
const AT_ONCE = 8;
const REPORT = { Accept: "application/json" };

/**
 * Deletes objects from a container. Like every function in this module, it can throw RequestError.
 *
 * @param {Account} account
 * @param {string} container
 * @param {ObjectRow[]} rows
 */
export async function removeObjects(account, container, rows) {
    const keepsSegments = rows.some((row) => row.slo_etag) && (await mayKeepVersions(account, container));
    const isAlone = (/** @type {ObjectRow} */ row) => row.slo_etag !== undefined && !keepsSegments;
    for (const row of rows.filter(isAlone)) {
        const query = { "multipart-manifest": "delete" };
        await throwBulkErrors(await account.ask("DELETE", `${container}/${row.name}`, { query, headers: REPORT }));
    }
    await removeNames(account, rows.filter((row) => !isAlone(row)).map((row) => `${container}/${row.name}`));
}

/**
 * Deletes objects in one bulk request, without their segments.
 *
 * @param {Account} account
 * @param {string[]} names CONTAINER/OBJECT
 */
export async function removeNames(account, names) {
    if (names.length > 0) {
        const headers = { ...REPORT, "Content-Type": "text/plain" };
        const body = names.map(encodeURIComponent).join("\n");
        await throwBulkErrors(await account.ask("POST", "", { query: { "bulk-delete": "" }, headers, body }));
    }
}

/**
 * Deletes all objects whose names start with a prefix.
 *
 * @param {Account} account
 * @param {string} container
 * @param {string} prefix
 * @param {(count: number) => void} progress called with the number of objects deleted so far
 */
export async function removeBelow(account, container, prefix, progress) {
    let count = 0;
    for await (const rows of account.pagesBelow(container, prefix)) {
        await removeObjects(account, container, rows);
        progress((count += rows.length));
    }
}

/**
 * Deletes a container and all its objects, including earlier versions.
 *
 * @param {Account} account
 * @param {string} container
 * @param {(count: number) => void} progress called with the number of objects deleted so far
 */
export async function removeContainer(account, container, progress) {
    await removeBelow(account, container, "", progress);
    for (let attempt = 1; ; attempt++) {
        await removeVersions(account, container);
        try {
            await account.ask("DELETE", container);
            return;
        } catch (error) {
            // Deleted objects may remain in the listing briefly.
            if (!(error instanceof RequestError) || error.status !== 409) {
                throw error;
            }
            if (attempt === TRIES) {
                throw new RequestError("The bucket is still not empty. A client may be writing to it, or a server was unavailable.", 409);
            }
        }
        await pause(PAUSE_MS);
    }
}

/**
 * @param {Account} account
 * @param {string} container a container that has only versions left
 */
async function removeVersions(account, container) {
    /** @type {VersionRow | undefined} */
    let last;
    for (;;) {
        const rows = await account.allVersions(container, last);
        if (rows.length === 0) {
            return;
        }
        for (let at = 0; at < rows.length; at += AT_ONCE) {
            await Promise.all(rows.slice(at, at + AT_ONCE).map((row) => removeVersion(account, container, row)));
        }
        last = rows[rows.length - 1];
    }
}

/**
 * @param {Account} account
 * @param {string} container
 * @param {VersionRow} row
 */
async function removeVersion(account, container, row) {
    /** @type {Record<string, string>} */
    const segments = row.slo_etag ? { "multipart-manifest": "delete" } : {};
    try {
        await account.ask("DELETE", `${container}/${row.name}`, { query: { "version-id": row.version_id, ...segments } });
    } catch (error) {
        if (!(error instanceof RequestError) || error.status !== 404) {
            throw error;
        }
    }
}

/**
 * Returns whether earlier versions may still use an object's segments. Also true if the proxy does not expose the
 * headers to pages.
 *
 * @param {Account} account
 * @param {string} container
 */
export async function mayKeepVersions(account, container) {
    const { headers } = await account.ask("HEAD", container);
    const kept = ["x-versions-enabled", "x-versions-location", "x-history-location"].map((name) => headers.get(name));
    return headers.get("x-container-object-count") === null || kept.some((value) => value && !/^false$/i.test(value));
}

/** @param {Response} response of a bulk request, whose status is 200 even if it failed */
async function throwBulkErrors(response) {
    const report = await response.json();
    const [first] = report.Errors;
    if (first) {
        const status = Number.parseInt(first[1], 10);
        throw new RequestError(`${decodeURIComponent(first[0])}: ${meaningOf(status, first[1])}`, status);
    }
}
