// A user's rights in named buckets: the fields of the form, and the groups or the IAM policy that express them.

import { isS3Name } from "../commands.js";
import { element } from "../dom.js";
import { orIfForbidden } from "../requests.js";

/** @typedef {Map<string, "read" | "write">} Grants the right in each bucket */

const BUCKETS_MAX = 100;
const GRANT = /^\.(read|write):(.+)$/;
/** The actions of `objstore user add --read` and `--write` (proxy/authz/bucket_grants.py). */
const READS = [
    "GetBucketLocation", "GetBucketObjectLockConfiguration", "GetBucketVersioning", "GetObject", "GetObjectAttributes",
    "GetObjectLegalHold", "GetObjectRetention", "GetObjectTagging", "GetObjectVersion", "GetObjectVersionAttributes",
    "GetObjectVersionTagging", "ListBucket", "ListBucketMultipartUploads", "ListBucketVersions",
];
const WRITES = [
    "AbortMultipartUpload", "DeleteObject", "DeleteObjectTagging", "DeleteObjectVersion", "DeleteObjectVersionTagging",
    "ListMultipartUploadParts", "PutObject", "PutObjectTagging", "PutObjectVersionTagging",
];

/** @param {string} group */
export const isGrant = (group) => GRANT.test(group);

/**
 * @param {string[]} groups
 * @returns {Grants}
 */
export function grantsIn(groups) {
    // The sorting puts "write" last, so that it prevails.
    const found = [...groups].sort().map((group) => group.match(GRANT)).filter((each) => each !== null);
    return new Map(found.map(([, right, bucket]) => [decodedName(bucket), right === "read" ? "read" : "write"]));
}

/** @param {string} name percent-encoded, unless the user's line was written by hand */
function decodedName(name) {
    try {
        return decodeURIComponent(name);
    } catch {
        return name;
    }
}

/** @param {Grants} grants */
export const grantGroups = (grants) => [...grants].map(([bucket, right]) => `.${right}:${encodeURIComponent(bucket)}`);

/** Returns why grantGroups() would not grant what it seems to, or "". @param {Grants} grants */
export const grantsProblem = (grants) => ([...grants.keys()].some((name) => /[*/]/.test(name)) ? "Name each bucket. Wildcards and folders are not supported." : "");

/** Returns why grantPolicy() cannot express the rights, or "". @param {Grants} grants */
export function policyProblem(grants) {
    const odd = [...grants.keys()].find((bucket) => !isS3Name(bucket));
    return odd === undefined ? "" : `“${odd}” is not the name of an S3 bucket.`;
}

/** Returns the IAM policy. @param {Grants} grants without a policyProblem() */
export function grantPolicy(grants) {
    /** @type {(actions: string[], buckets: string[]) => object[]} */
    const allow = (actions, buckets) => {
        const names = buckets.flatMap((bucket) => [bucket, `${bucket}/*`, `${bucket}_segments`, `${bucket}_segments/*`]);
        return buckets.length > 0 ? [{ Effect: "Allow", Action: actions.map((each) => `s3:${each}`), Resource: names.map((each) => `arn:aws:s3:::${each}`) }] : [];
    };
    const writable = [...grants.keys()].filter((bucket) => grants.get(bucket) === "write");
    return JSON.stringify({ Version: "2012-10-17", Statement: [...allow(READS, [...grants.keys()]), ...allow(WRITES, writable)] }, null, 2);
}

/**
 * Creates a row of fields for each bucket, followed by an empty one. Emptying a name removes its right.
 *
 * @param {Grants} initial
 * @param {() => import("../account.js").Account} owner returns the account whose buckets are suggested
 */
export function grantFields(initial, owner) {
    /** @type {{name: HTMLInputElement, right: HTMLSelectElement}[]} */
    const rows = [];
    const names = element("datalist", { id: "bucket-names" });
    const node = element("fieldset", { class: "grants" }, element("legend", {}, "Rights in buckets"), names);

    async function suggest() {
        const buckets = await owner().containers({}).catch(() => []);
        names.replaceChildren(...buckets.filter(({ name }) => !/[_+]segments$/.test(name)).map(({ name }) => element("option", { value: name })));
    }

    function addRow(bucket = "", granted = "read") {
        const label = `Bucket ${rows.length + 1}`;
        const plain = { autocomplete: "off", autocapitalize: "none", spellcheck: "false", dir: "auto" };
        const name = element("input", { ...plain, list: names.id, value: bucket, placeholder: "bucket", "aria-label": label, focus: suggest, input: grow });
        const options = Object.entries({ read: "Read", write: "Read and write" }).map(([value, text]) => element("option", { value, selected: value === granted }, text));
        const right = element("select", { "aria-label": `Rights in ${label.toLowerCase()}` }, ...options);
        rows.push({ name, right });
        node.append(element("div", {}, name, right));
    }

    function grow() {
        if (rows.length < BUCKETS_MAX && rows.at(-1)?.name.value !== "") {
            addRow();
        }
    }

    /** @returns {Grants} */
    const grants = () => new Map(rows.filter(({ name }) => name.value.trim()).map(({ name, right }) => [name.value.trim(), right.value === "read" ? "read" : "write"]));

    /** Throws if a bucket that the user has added does not exist, as far as the user can tell. */
    async function check() {
        for (const bucket of grants().keys()) {
            if (!initial.has(bucket) && (await owner().head(bucket).catch(orIfForbidden(true))) === null) {
                throw new Error(`The account ${owner().shortName} has no bucket “${bucket}”. Correct the name, or create the bucket first.`);
            }
        }
    }

    initial.forEach((right, bucket) => addRow(bucket, right));
    grow();
    return { node, grants, check };
}
