// What a login may send. The secret of an access key never leaves the page, and a password needs a protected connection.

const LOOPBACK = /^(localhost|.+\.localhost|127(\.\d+){3}|\[::1\])$/;

export const NEEDS_HTTPS = "A password login needs HTTPS, a loopback address, or a gateway in trusted_gateways. Log in with an access key.";

/**
 * Returns whether a password may be sent to the console. The console can take a connection for protected that is not,
 * as behind a gateway that sends no forwarding headers, so the browser must agree.
 *
 * @param {import("./account.js").StorageInfo} info
 */
export function consoleTakesPasswords({ password_transport: transport }) {
    return transport === "gateway" || (transport !== null && isSecureContext);
}

/** Returns whether the password of one of the proxy's users may be sent. @param {import("./account.js").StorageInfo} info */
export function proxyTakesPasswords(info) {
    if (info.forwards) {
        return consoleTakesPasswords(info);
    }
    const { protocol, hostname } = new URL(info.endpoint);
    return (isSecureContext || info.password_transport === "gateway") && (protocol === "https:" || LOOPBACK.test(hostname));
}

/**
 * Returns the proof that the user knows a secret key, as cluster/configuration/console_sessions.py computes it. Browsers offer their own
 * HMAC only over HTTPS and on loopback addresses.
 *
 * @param {string} secret
 * @param {string} challenge
 * @returns {Promise<string>}
 */
export async function loginSignature(secret, challenge) {
    return (await loadSha256()).hmac(secret, `objstore console login\n${challenge}`);
}

/** Returns the bundled SHA-256, which is loaded when it is first needed. */
export async function loadSha256() {
    return (await import(new URL("js-sha256/sha256.min.mjs", import.meta.url).href)).sha256;
}
