// The list of buckets: those of the user's account, followed by those that are shared with the user.

import { badgesOf } from "./badges.js";
import { aws, isS3Name, objstore, quoted } from "./commands.js";
import { commandNote, confirmRemoval, openForm, unlessEntered } from "./dialogs.js";
import { element, icon, iconButton, nameOf, searchField } from "./dom.js";
import { addressOf } from "./objects.js";
import { segmentsContainer } from "./pieces.js";
import { Removal, checkRemoval, removeBucket } from "./removal.js";
import { RequestError, orIfForbidden, orIfStatus } from "./requests.js";
import { RowList } from "./row_list.js";
import { s3Request } from "./s3.js";
import { checkField } from "./settings/fields.js";
import { lockFields } from "./settings/object_lock.js";
import { countText, dateText, sizeText } from "./text.js";

/**
 * A row of the list. `account` is set for a shared bucket, and the other fields for a bucket of the account's listing.
 * `details` caches the requests for the row, which are sent when it first becomes visible.
 *
 * @typedef {{name: string, account?: string, count?: number, bytes?: number, last_modified?: string,
 *     details?: [Promise<import("./account.js").Summary>, Promise<{count: number, bytes: number} | null>]}} BucketRow
 */

/**
 * @param {import("./account.js").Account} account
 * @returns {import("./workspace.js").View}
 */
export function bucketsView(account) {
    let mayList = true;
    const policies = account.storagePolicies();
    const search = searchField("Filter by prefix", () => void list.load());
    const note = element("p", { class: "faint", hidden: true });

    /** @type {RowList<BucketRow>} */
    const list = new RowList({ label: "Buckets", noun: "bucket", columns: ["Name", "Objects", "Size", "Modified", ""], cells, more, empty });

    /**
     * @param {BucketRow | undefined} last
     * @returns {Promise<BucketRow[]>}
     */
    async function more(last) {
        if (last?.account) {
            return [];
        }
        const prefix = search.input.value.trim();
        const own = await account.containers({ prefix, marker: last?.name ?? "" }).catch(orIfForbidden(null));
        mayList = own !== null;
        add.hidden = !mayList;
        if (own?.length) {
            return own;
        }
        const { buckets, is_complete: isComplete } = await account.shared(prefix);
        note.hidden = isComplete;
        note.textContent = "Some shared buckets may be missing. Type the beginning of a name to find one.";
        return buckets;
    }

    function empty() {
        const none = mayList ? "No buckets yet. Create one to upload files." : "No buckets are shared with you. Ask the owner of a bucket for access.";
        return element("div", { class: "nothing" }, icon("bucket"), element("p", {}, search.input.value ? "No names start with this prefix." : none));
    }

    /** @param {BucketRow} row */
    function cells(row) {
        const owner = row.account ? account.other(row.account) : account;
        const [badges, count, size] = [element("span", { class: "badges" }), element("span", { class: "number" }), element("span", { class: "number" })];
        const actions = element("span", { class: "actions" }, row.account ? null : iconButton("remove", `Delete ${row.name}`, () => remove(row)));

        /** @param {{count?: number, bytes?: number} | null} usage */
        function show(usage) {
            if (usage?.count !== undefined && usage.bytes !== undefined) {
                count.textContent = countText(usage.count, "object");
                size.textContent = sizeText(usage.bytes);
            }
        }

        // The bucket itself has the current numbers. Those in the account's listing lag behind.
        show(row);
        const [summary, usage] = (row.details ??= [owner.summary(row.name), owner.usage(row.name)]);
        Promise.all([summary, policies]).then(([found, { length }]) => badges.replaceChildren(...badgesOf(found, length > 1)), () => {});
        usage.then(show, () => {});
        return [
            element("span", { class: "main-cell" }, icon("bucket"), element("a", { href: addressOf(owner, row.name) }, nameOf(row.name)), badges),
            count,
            size,
            element("span", { class: "date" }, row.account ? `Shared by ${owner.shortName}` : dateText(row.last_modified ?? "")),
            actions,
        ];
    }

    /** @param {BucketRow} row */
    async function remove(row) {
        const [[first], summary] = await Promise.all([account.allVersions(row.name), account.summary(row.name)]);
        const mayBeLocked = first !== undefined && summary.has_object_lock;
        const bypass = checkField("Also delete versions that are retained in governance mode");
        const lockNote = element("p", { class: "doubtful" }, "The bucket has object lock. If a version is protected, nothing is deleted.");
        confirmRemoval({
            title: "Delete this bucket?",
            name: row.name,
            explanation: first ? "All its objects, including earlier versions and the trash, will be permanently deleted." : "The bucket is empty.",
            holdsSomething: first !== undefined,
            fields: mayBeLocked ? [lockNote, bypass.node] : [],
            command: objstore(account, "bucket", "remove", row.name, "--force"),
            isStoppable: true,
            async run(say, signal) {
                try {
                    await (first ? removeBucket(account, row.name, bypass.isOn(), new Removal(say, signal, "item")) : removeEmptyBucket(account, row.name));
                } catch (error) {
                    void list.load({ isSame: true }); // The bucket may have lost objects.
                    throw error;
                }
                list.drop(row);
                // The deletion is refused while that container has segments, which other objects may use.
                const segments = segmentsContainer(row.name);
                if (await account.ask("DELETE", segments).catch(() => null)) {
                    list.rows.filter((each) => each.name === segments && !each.account).forEach((each) => list.drop(each));
                }
            },
        });
    }

    const add = element("button", { type: "button", class: "main", click: () => openNewBucket(account, () => list.load()) }, icon("add"), "New bucket");
    void list.load();
    return {
        title: "Buckets",
        node: element("div", { class: "view" }, element("div", { class: "bar" }, element("h1", {}, "Buckets")), element("div", { class: "bar tools" }, search.node, add), note, list.node),
    };
}

/**
 * Deletes a bucket that was shown as empty, and none of the objects that have arrived since.
 *
 * @param {import("./account.js").Account} account
 * @param {string} name
 */
async function removeEmptyBucket(account, name) {
    await checkRemoval(account, name, { bucket: true });
    await account.ask("DELETE", name).catch(async (error) => {
        throw error.status === 409 && (await account.allVersions(name)).length > 0 ? new RequestError("The bucket is no longer empty, so nothing was deleted.", 409) : error;
    });
}

/**
 * @param {import("./account.js").Account} account
 * @param {() => Promise<void>} created
 */
function openNewBucket(account, created) {
    const field = element("input", { autocomplete: "off", autocapitalize: "none", spellcheck: "false", required: true, dir: "auto" });
    const name = () => field.value.trim();
    const versions = element("input", { type: "checkbox" });
    const versionsLabel = element("label", { class: "check" }, versions, "Keep earlier versions of replaced and deleted objects");
    const lock = lockFields(null);
    const advice = element("p", { class: "faint" });
    // The value of the default policy is "".
    const policy = element("select", {});
    const policyLabel = element("label", { hidden: true }, "Storage policy", policy);
    void account.storagePolicies().then((policies) => {
        policy.append(...policies.map((each) => element("option", { value: each.default ? "" : each.name, selected: Boolean(each.default) }, each.name)));
        policyLabel.hidden = policies.length < 2;
    });
    const command = commandNote(async () => {
        const bucket = name() || "my-bucket";
        if (lock.isOn() || policy.value) {
            const settings = lock.isOn() ? ["--lock", lock.option()] : versions.checked ? ["--versioning"] : [];
            return objstore(account, "bucket", "create", bucket, ...(policy.value ? ["--policy", policy.value] : []), ...settings);
        }
        const versioning = aws(account, bucket, "s3api", "put-bucket-versioning", "--bucket", bucket, "--versioning-configuration", "Status=Enabled");
        const swift = `swift post ${quoted(bucket)}${versions.checked ? " -H 'X-Versions-Enabled: true'" : ""}`;
        return isS3Name(bucket) ? [[...aws(account, bucket, "s3", "mb", `s3://${bucket}`), ...(versions.checked ? versioning : [])].join("\n")] : [swift];
    });
    openForm({
        title: "New bucket",
        content: [element("label", {}, "Name", field), advice, policyLabel, versionsLabel, lock.node, command.node],
        action: "Create",
        whyDisabled() {
            const isOdd = name() !== "" && !isS3Name(name());
            advice.className = isOdd ? "doubtful" : "faint";
            advice.textContent = `${isOdd ? "S3 clients may refuse this name. " : ""}Use 3 to 63 lower-case letters, digits, hyphens and dots.`;
            versions.checked ||= lock.isOn();
            versions.disabled = lock.isOn();
            command.update();
            const unconfirmed = lock.whyDisabled();
            return unlessEntered(name(), "a name") || unconfirmed;
        },
        async run() {
            if (name().includes("/")) {
                throw new Error("A bucket name cannot contain a slash.");
            }
            await createBucket(account, name(), policy.value);
            try {
                await (lock.isOn() ? lock.save(account, name()) : versions.checked && account.change(name(), { "X-Versions-Enabled": "true" }));
            } catch (error) {
                throw new Error(`The bucket was created without ${lock.isOn() ? "object lock" : "versioning"}, which you can enable in its Settings. ${/** @type {Error} */ (error).message}`);
            } finally {
                await created();
            }
        },
    });
}

/**
 * Creates a bucket as S3 does, which claims its name in the whole cluster and applies the defaults for new buckets. Only
 * the Swift API accepts other names.
 *
 * @param {import("./account.js").Account} account
 * @param {string} name
 * @param {string} policy "" for the default
 */
async function createBucket(account, name, policy) {
    const headers = /** @type {Record<string, string>} */ (policy ? { "X-Storage-Policy": policy } : {});
    if (await account.head(name)) {
        throw new Error("A bucket with this name already exists.");
    }
    // A proxy without the S3 filter takes the request for a change of a missing container.
    if (!(isS3Name(name) && (await s3Request(account, "PUT", name, "bucket", { headers }).catch(orIfStatus(404, null))))) {
        await account.ask("PUT", name, { headers });
    }
}
