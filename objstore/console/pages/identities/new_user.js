// The form for a new user. The chosen access decides where the user is stored: a cluster administrator creates a user in
// the cluster's configuration, as `objstore user add` does, and anyone else an IAM user, as `aws iam` does.

import { commandNote, openForm, openSecrets, unlessEntered } from "../dialogs.js";
import { element } from "../dom.js";
import { grantFields, grantGroups, grantPolicy, grantsProblem, policyProblem } from "./bucket_rights.js";
import { groupWords, iamOf, showCredentials } from "./cluster_users.js";
import { IAM_NAME } from "./iam.js";
import { GRANTS, openIdentity } from "./identity.js";
import { nameField } from "./policies.js";

/**
 * @typedef {import("../administration.js").Administration} Administration
 * @typedef {import("./iam.js").Iam} Iam
 * @typedef {import("./bucket_rights.js").Grants} Grants
 * @typedef {{text: string, groups?: string[], isIam?: boolean}} Access
 *     `groups` are those of a user in the cluster's configuration, and `isIam` says that an IAM user can have the access.
 */

/** The first is preselected, and grants nothing until a bucket is named. @type {Record<string, Access>} */
const ACCESS = {
    buckets: { text: "Only the buckets that I name", groups: [], isIam: true },
    full: { text: "All buckets of the account, with full access", groups: [".admin"], isIam: true },
    policies: { text: "What IAM policies and groups allow, which I add next", isIam: true },
    shared: { text: "Only the buckets that owners share with the user", groups: [] },
    reader: { text: "Read access to all accounts", groups: [".reseller_reader"] },
    administrator: { text: "Administrator of all accounts and the cluster", groups: [".admin", ".reseller_admin"] },
};
const FULL_ACCESS = "arn:aws:iam::aws:policy/AmazonS3FullAccess";

/**
 * @param {object} options
 * @param {Iam} options.iam the client of the own account
 * @param {boolean} options.hasIam whether IAM users can be created
 * @param {Administration} options.administration
 * @param {string[] | null} options.accounts the cluster's accounts, or null if the user does not manage the cluster's users
 * @param {() => void} changed
 */
export function openNewUser({ iam, hasIam, administration, accounts }, changed) {
    const name = nameField();
    const known = element("datalist", { id: "account-names" }, ...(accounts ?? []).map((value) => element("option", { value })));
    const accountField = element("input", { autocomplete: "off", autocapitalize: "none", spellcheck: "false", list: known.id, value: defaultAccount(iam.account.shortName, accounts) });
    const accountNote = element("p", { class: "faint" });
    const offered = Object.entries(ACCESS).filter(([, { groups, isIam }]) => (accounts && groups) || (hasIam && isIam));
    const radios = offered.map(([value], index) => element("input", { type: "radio", name: "access", value, checked: index === 0 }));
    const access = () => radios.find((radio) => radio.checked)?.value ?? "buckets";
    const isIam = () => !accounts || !ACCESS[access()].groups;
    /** The name may also be typed as account:user, as the lists show it. */
    const typedAccount = () => (accounts && name.value.match(/^([^:]*):/)?.[1].trim()) ?? null;
    const account = () => typedAccount() ?? accountField.value.trim();
    const user = () => (accounts ? name.value.replace(/^[^:]*:/, "") : name.value).trim();
    const client = () => (account() === iam.account.shortName ? iam : iamOf(administration, account()));
    const buckets = grantFields(new Map(), () => client().account);
    const grants = () => (access() === "buckets" ? buckets.grants() : new Map());
    const groups = () => [...(ACCESS[access()].groups ?? []), ...grantGroups(grants())];
    const command = commandNote(async () => {
        const shown = user() || "NAME";
        return isIam() ? iamCommands(client(), shown, access()) : administration.command("user add", `${account()}:${shown}`, ...groupWords(groups()));
    });

    function whyDisabled() {
        const isNewAccount = accounts !== null && account() !== "" && !accounts.includes(account());
        const needsAccount = access() === "buckets" || isIam();
        accountField.disabled = typedAccount() !== null;
        accountField.value = typedAccount() ?? accountField.value;
        accountNote.textContent = isNewAccount && !needsAccount ? "This creates a new account, which has its own buckets." : "";
        buckets.node.hidden = access() !== "buckets";
        command.update();
        return (
            unlessEntered(user(), "a name") ||
            nameProblem(user(), isIam()) ||
            unlessEntered(account(), "an account") ||
            (isNewAccount && needsAccount ? `There is no account “${account()}”. Choose one of the list, or give its first user full access.` : "") ||
            (access() === "buckets" && grants().size === 0 ? "Name a bucket, or choose another kind of access." : "") ||
            (isIam() ? policyProblem(grants()) : grantsProblem(grants()))
        );
    }

    const choices = offered.flatMap(([, { text }], index) => [element("label", { class: "check" }, radios[index], text), index === 0 ? buckets.node : null]);
    openForm({
        title: "New user",
        content: [
            element("div", { class: "pair" }, element("label", {}, "Name", name), element("label", { hidden: !accounts }, "Account", accountField), known),
            accountNote,
            element("fieldset", { class: "choices" }, element("legend", {}, "Access"), ...choices),
            command.node,
        ],
        action: "Create",
        whyDisabled,
        async run() {
            await (access() === "buckets" && buckets.check());
            await (isIam() ? createInIam(client(), user(), access(), grants()) : createInCluster(administration, `${account()}:${user()}`, groups())).finally(changed);
        },
    });
}

/**
 * The account of cluster:admin has no buckets, so its new users join the account that `objstore up` creates.
 *
 * @param {string} own
 * @param {string[] | null} accounts
 */
export function defaultAccount(own, accounts) {
    return own === "cluster" && accounts?.includes("admin") ? "admin" : own;
}

/** @param {string} name @param {boolean} isIam */
function nameProblem(name, isIam) {
    if (isIam) {
        return IAM_NAME.test(name) ? "" : "The name may have up to 64 letters, digits and the characters _+=.@-";
    }
    return name.includes(",") ? "The name cannot contain a comma." : "";
}

/**
 * @param {Administration} administration
 * @param {string} user as account:user
 * @param {string[]} groups
 */
async function createInCluster(administration, user, groups) {
    const made = await administration.ask("POST", "users", { user, groups });
    showCredentials(user, made);
}

/**
 * @param {Iam} iam
 * @param {string} UserName
 * @param {string} access a key of ACCESS
 * @param {Grants} grants
 */
async function createInIam(iam, UserName, access, grants) {
    await iam.call("CreateUser", { UserName });
    // The key comes first. It is refused for the name of a cluster's user, to whom the policies would apply.
    const made = await iam.call("CreateAccessKey", { UserName }, "AccessKey").catch(async (error) => {
        const isUndone = await iam.call("DeleteUser", { UserName }).then(() => true, () => false);
        throw new Error(`${isUndone ? "The user was not created." : "The user was created without rights or an access key."} ${error.message}`);
    });
    let keys;
    try {
        await (access === "buckets" && iam.call("PutUserPolicy", { UserName, PolicyName: GRANTS, PolicyDocument: grantPolicy(grants) }));
        await (access === "full" && iam.call("AttachUserPolicy", { UserName, PolicyArn: FULL_ACCESS }));
    } catch (error) {
        throw new Error(`The user was created, but without its rights. ${/** @type {Error} */ (error).message}`);
    } finally {
        keys = openSecrets(`Keys of ${UserName}`, { "Access key": made.AccessKeyId, "Secret key": made.SecretAccessKey });
    }
    // The dialog also closes when the user leaves the page.
    const { hash } = location;
    keys.addEventListener("close", () => access === "policies" && location.hash === hash && openIdentity(iam, "User", UserName));
}

/** @param {Iam} iam @param {string} name @param {string} access */
function iamCommands(iam, name, access) {
    const command = (/** @type {string} */ action, /** @type {string[]} */ ...more) => iam.command(action, "--user-name", name, ...more);
    return [
        command("create-user"),
        ...(access === "buckets" ? [command("put-user-policy", "--policy-name", GRANTS, "--policy-document", "file://policy.json")] : []),
        ...(access === "full" ? [command("attach-user-policy", "--policy-arn", FULL_ACCESS)] : []),
        command("create-access-key"),
    ].join("\n");
}
