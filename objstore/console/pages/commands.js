// The commands that are equivalent to the console's actions. The aws command comes first, because most users have it.

const S3_NAME = /^(?=.{3,63}$)(?![0-9.]+$)[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$/;

/** Quotes a word for a shell. @param {string} word */
export function quoted(word) {
    return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'"'"'`)}'`;
}

/** Returns whether S3 clients accept a bucket name. The Swift API accepts many more. @param {string} name */
export function isS3Name(name) {
    return S3_NAME.test(name);
}

/**
 * Returns the aws command in a list, which is empty if S3 clients cannot name the bucket.
 *
 * @param {import("./account.js").Account} account
 * @param {string} bucket
 * @param {...string} words
 */
export function aws(account, bucket, ...words) {
    const endpoint = new URL(account.session.storageUrl).origin;
    return isS3Name(bucket) ? [["aws", ...words, "--endpoint-url", endpoint].map(quoted).join(" ")] : [];
}

/**
 * Returns the objstore command in a list, which is empty for a bucket of another account.
 *
 * @param {import("./account.js").Account} account
 * @param {...string} words
 */
export function objstore(account, ...words) {
    return account.isOwn ? [["objstore", ...words].map(quoted).join(" ")] : [];
}
