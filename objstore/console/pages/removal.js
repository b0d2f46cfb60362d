// Deletion of objects, large objects with their segments, folders, and containers with all their content.

import { confirmRemoval } from "./dialogs.js";
import { RequestError, meaningOf, pause } from "./requests.js";
import { s3Request } from "./s3.js";
import { countText } from "./text.js";

/** @typedef {import("./account.js").Account} Account */
/** @typedef {import("./account.js").ObjectRow} ObjectRow */
/** @typedef {import("./account.js").VersionRow} VersionRow */

const TRIES = 5;
const PAUSE_MS = 1000;
const AT_ONCE = 8;
/** The objects of one bulk request, which is the most that is deleted after the user has cancelled. */
const BATCH_ROWS = 100;
const REPORT = { Accept: "application/json" };
export const BYPASS = { "x-amz-bypass-governance-retention": "true" };

/** A running deletion, which reports its count to a form and stops when the user cancels that. */
export class Removal {
    count = 0;

    /**
     * @param {(text: string) => void} say
     * @param {AbortSignal} signal
     * @param {string} [noun] what is counted
     */
    constructor(say, signal, noun = "object") {
        this.say = say;
        this.signal = signal;
        this.noun = noun;
        this.add(0);
    }

    /** @param {number} count */
    add(count) {
        this.count += count;
        this.say(`${countText(this.count, this.noun)} deleted …`);
    }
}

/**
 * Asks for confirmation of a deletion of objects, and runs it only while the effect is the one that the question states.
 *
 * @param {Account} account
 * @param {string} bucket
 * @param {string} subject as for removalEffect()
 * @param {Omit<Parameters<typeof confirmRemoval>[0], "explanation">} options
 */
export async function confirmObjectRemoval(account, bucket, subject, options) {
    const explanation = await removalEffect(account, bucket, subject);
    confirmRemoval({
        ...options,
        explanation,
        async run(say, signal) {
            if ((await removalEffect(account, bucket, subject)) !== explanation) {
                throw new Error("The bucket's trash or versioning may have changed, so nothing was deleted. Close this dialog, and delete again.");
            }
            signal.throwIfAborted();
            await options.run(say, signal);
        },
    });
}

/**
 * Says whether a deletion can be undone. It reads the bucket's settings anew, because they may have changed.
 *
 * @param {Account} account
 * @param {string} bucket
 * @param {string} subject such as "The object"
 */
async function removalEffect(account, bucket, subject) {
    const summary = await account.summary(bucket).catch(() => null);
    if (!summary) {
        return `The bucket's settings could not be read. ${subject} will be permanently deleted, unless the bucket has a trash or keeps versions.`;
    }
    const { trash_days: days, is_versioned: isVersioned, has_versions: hasVersions = isVersioned, has_object_lock: hasLock } = summary;
    const lock = hasLock ? " The bucket has object lock. To delete a version permanently, open the object instead." : "";
    if (days) {
        return `${subject} will be moved to the trash, and can be restored for ${countText(days, "day")} with “Show deleted objects”.${lock}`;
    }
    if (isVersioned && hasVersions) {
        return `The bucket ${days === 0 ? "has no trash, but it " : ""}keeps versions. ${subject} will be hidden, and can be restored with “Show deleted objects” until the versions are deleted or expire.${lock}`;
    }
    if (isVersioned) {
        return `The bucket has no trash. ${subject} will be permanently deleted, unless the bucket's X-History-Location archives deleted objects.`;
    }
    return `The bucket has no trash${hasVersions ? ", and its versioning is suspended" : ""}. ${subject} will be permanently deleted${hasVersions ? ", except for versions that were written while versioning was enabled" : ""}.`;
}

/**
 * Deletes objects from a container. Like every function below, it can throw RequestError.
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
 * Deletes objects in batches, between which it stops at the signal.
 *
 * @param {Account} account
 * @param {string} container
 * @param {ObjectRow[]} rows
 * @param {Removal} removal
 */
export async function removeInBatches(account, container, rows, removal) {
    for (let at = 0; at < rows.length; at += BATCH_ROWS) {
        removal.signal.throwIfAborted();
        const batch = rows.slice(at, at + BATCH_ROWS);
        await removeObjects(account, container, batch);
        removal.add(batch.length);
    }
}

/**
 * Deletes all objects whose names start with a prefix.
 *
 * @param {Account} account
 * @param {string} container
 * @param {string} prefix
 * @param {Removal} removal
 */
export async function removeBelow(account, container, prefix, removal) {
    for await (const rows of account.pagesBelow(container, prefix)) {
        await removeInBatches(account, container, rows, removal);
    }
}

/**
 * Throws the cause if the cluster would refuse a part of a deletion. The commands ask the same before they delete.
 *
 * @param {Account} account
 * @param {string} bucket
 * @param {{bucket?: boolean, versions?: boolean, keys?: string[], prefix?: string}} wanted as in doc/formats/console.md
 * @param {boolean} [bypasses] whether the deletion bypasses governance retention
 */
export async function checkRemoval(account, bucket, wanted, bypasses = false) {
    let marker = "";
    do {
        const { text } = await s3Request(account, "PUT", bucket, "removalCheck", { body: JSON.stringify({ ...wanted, marker }), headers: bypasses ? BYPASS : {} });
        marker = JSON.parse(text).marker;
    } while (marker);
}

/**
 * Deletes a bucket with all its versions, or nothing if a part of that would be refused. It adds no delete markers, so
 * an interrupted deletion hides none of the objects that remain.
 *
 * @param {Account} account
 * @param {string} bucket
 * @param {boolean} bypasses whether to bypass governance retention
 * @param {Removal} removal counts objects and versions
 */
export async function removeBucket(account, bucket, bypasses, removal) {
    await checkRemoval(account, bucket, { bucket: true, versions: true, prefix: "" }, bypasses);
    const { has_versions: hasVersions, has_object_lock: hasLock } = await account.summary(bucket);
    if (!hasVersions) {
        await removeBelow(account, bucket, "", removal);
    }
    for (let attempt = 1; ; attempt++) {
        await forEachVersion(account, bucket, async (row) => {
            removal.signal.throwIfAborted();
            const deletion = (row.slo_etag && !hasLock) || !hasVersions ? removeVersion(account, bucket, row) : deleteVersion(account, bucket, row, bypasses);
            await deletion.catch((/** @type {RequestError} */ error) => {
                throw new RequestError(`The deletion has stopped at ${row.name}, after ${countText(removal.count, "other item")}. ${error.message}`, error.status);
            });
            removal.add(1);
        });
        removal.signal.throwIfAborted();
        try {
            await account.ask("DELETE", bucket);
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
 * Deletes a version with S3's operation, which can bypass governance retention and states why it refuses.
 *
 * @param {Account} account
 * @param {string} bucket
 * @param {VersionRow} version
 * @param {boolean} bypasses
 */
export async function deleteVersion(account, bucket, version, bypasses) {
    await s3Request(account, "DELETE", bucket, "objectVersion", { key: version.name, versionId: version.version_id, headers: bypasses ? BYPASS : {} });
}

/**
 * Runs an action for all versions, several at a time. After a failure, it waits for those that are under way.
 *
 * @param {Account} account
 * @param {string} container
 * @param {(row: VersionRow) => Promise<void>} act
 */
async function forEachVersion(account, container, act) {
    /** @type {VersionRow | undefined} */
    let last;
    for (;;) {
        const rows = await account.allVersions(container, last);
        if (rows.length === 0) {
            return;
        }
        for (let at = 0; at < rows.length; at += AT_ONCE) {
            const running = rows.slice(at, at + AT_ONCE).map(act);
            await Promise.allSettled(running);
            await Promise.all(running);
        }
        last = rows[rows.length - 1];
    }
}

/**
 * Deletes a version with its segments.
 *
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
    const [first, ...others] = report.Errors;
    if (first) {
        const status = Number.parseInt(first[1], 10);
        const more = others.length > 0 ? ` ${countText(others.length, "other deletion")} failed too.` : "";
        throw new RequestError(`${decodeURIComponent(first[0])}: ${meaningOf(status, first[1])}${more}`, status);
    }
    // A request that is refused as a whole, for example because it has too many names, lists no errors.
    const status = Number.parseInt(report["Response Status"], 10);
    if (status >= 300) {
        throw new RequestError(report["Response Body"] || meaningOf(status, report["Response Status"]), status);
    }
}
