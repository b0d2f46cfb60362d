// The client of the IAM API, which has the rights of the logged-in user. The proxy runs the same actions as for
// `aws iam` (proxy/s3/iam/endpoint.py), so validation, permissions and errors are those of that API.

import { quoted } from "../commands.js";
import { S3Error, orIfAbsent, xmlRequest } from "../s3.js";

/**
 * @typedef {"User" | "Group" | "Role"} Kind
 * @typedef {Record<string, string>} Fields the text of an element's children, by name
 */

export const IAM_NAME = /^[\w+=.@-]{1,64}$/;

/** Every request can throw S3Error. */
export class Iam {
    /**
     * @param {import("../account.js").Account} account
     * @param {string[]} [clusterUsers] the names of the account's users in the cluster's configuration. IAM keeps the
     *     groups and policies of each in a user of the same name, which is created when it is first needed.
     */
    constructor(account, clusterUsers = []) {
        this.account = account;
        this.clusterUsers = clusterUsers;
    }

    /**
     * Runs an action, and returns the fields of one element of its result.
     *
     * @param {string} action
     * @param {Fields} parameters
     * @param {string} [name] the element; by default, the whole result
     */
    async call(action, parameters, name = `${action}Result`) {
        if (/^(AddUserToGroup|AttachUserPolicy|PutUserPolicy)$/.test(action) && this.clusterUsers.includes(parameters.UserName)) {
            await this.#send("CreateUser", { UserName: parameters.UserName }).catch(orIfAbsent("EntityAlreadyExists"));
        }
        return fieldsOf((await this.#send(action, parameters))?.querySelector(name));
    }

    /**
     * Returns the members of a list from all its pages. A member that is plain text has the field `text`.
     *
     * @param {string} action
     * @param {Fields} parameters
     */
    async list(action, parameters = {}) {
        /** @type {Fields[]} */
        const found = [];
        for (let from = {}; ;) {
            const page = this.#send(action, { ...parameters, ...from, MaxItems: "1000" });
            const result = (await (this.clusterUsers.includes(parameters.UserName) ? page.catch(orIfAbsent("NoSuchEntity")) : page))?.querySelector(`${action}Result`);
            found.push(...[...(result?.querySelectorAll(":scope > * > member") ?? [])].map(fieldsOf));
            const { Marker } = fieldsOf(result);
            if (!Marker) {
                return found;
            }
            from = { Marker };
        }
    }

    /** Returns whether the user may list the account's users or the user's own access keys. */
    isAvailable() {
        const probe = (/** @type {string} */ action) => this.#send(action, { MaxItems: "1" });
        return probe("ListUsers").catch(() => probe("ListAccessKeys")).then(() => true, () => false);
    }

    /** Returns the equivalent command. @param {...string} words */
    command(...words) {
        return ["aws", "iam", ...words, "--endpoint-url", this.account.endpoint || "ENDPOINT"].map(quoted).join(" ");
    }

    /**
     * @param {string} Action
     * @param {Fields} parameters
     */
    async #send(Action, parameters) {
        const body = new URLSearchParams({ Action, Version: "2010-05-08", ...parameters }).toString();
        return (await xmlRequest(this.account, "POST", `${this.account.urlOf("")}?iam`, body)).xml;
    }
}

/**
 * Runs an action. If it fails with the given code, calls repair() and runs it again.
 *
 * @param {() => Promise<unknown>} act
 * @param {string} code
 * @param {() => Promise<void>} repair
 */
export async function withRepair(act, code, repair) {
    try {
        await act();
    } catch (error) {
        if (!(error instanceof S3Error && error.code === code)) {
            throw error;
        }
        await repair();
        await act();
    }
}

/**
 * @param {Element | null | undefined} node
 * @returns {Fields}
 */
function fieldsOf(node) {
    const children = [...(node?.children ?? [])];
    return children.length > 0 ? Object.fromEntries(children.map((each) => [each.localName, each.textContent ?? ""])) : { text: node?.textContent ?? "" };
}
