// The dialog for the tags of an object or container, which S3 clients see as well.

import { aws, objstore } from "./commands.js";
import { commandNote, openForm, unlessChanged } from "./dialogs.js";
import { element, iconButton, nameOf } from "./dom.js";
import { mergedMap } from "./stale.js";

const OF_OBJECT_MAX = 10;
const OF_CONTAINER_MAX = 50;
const KEY_MAX = 128;
const VALUE_MAX = 256;

/**
 * Opens the dialog. Throws RequestError if the tags cannot be read.
 *
 * @param {import("./account.js").Account} account
 * @param {string} container
 * @param {string} [name] the object's name, or "" for the container itself
 * @param {() => void} [changed]
 */
export async function openTags(account, container, name = "", changed = () => {}) {
    const before = await account.tags(container, name);
    const most = name ? OF_OBJECT_MAX : OF_CONTAINER_MAX;
    const place = name ? `${container}/${name}` : container;
    const list = element("ul", { class: "tags" });
    const add = element("button", { type: "button", click: () => addRow("", "").focus() }, "Add a tag");

    /**
     * @param {string} key
     * @param {string} value
     */
    function addRow(key, value) {
        const plain = { autocomplete: "off", autocapitalize: "none", spellcheck: "false", dir: "auto" };
        const field = element("input", { ...plain, "aria-label": "Key", placeholder: "Key", maxlength: KEY_MAX, value: key });
        const row = element("li", {}, field, element("input", { ...plain, "aria-label": "Value", placeholder: "Value", maxlength: VALUE_MAX, value }), iconButton("remove", `Remove ${key || "this tag"}`, remove));

        function remove() {
            row.remove();
            add.focus();
            notifyForm();
        }

        list.append(row);
        notifyForm();
        return field;
    }

    /** Makes the form check again whether there is anything to save. */
    function notifyForm() {
        add.disabled = list.children.length >= most;
        list.dispatchEvent(new Event("input", { bubbles: true }));
    }

    /** @returns {[string, string][]} */
    function pairs() {
        const fields = Array.from(list.children, (row) => Array.from(row.querySelectorAll("input"), (field) => field.value));
        return fields.flatMap(([key, value]) => (key ? [[key, value]] : []));
    }

    /** Returns the arguments of the equivalent command. */
    function changes() {
        const wanted = new Map(pairs());
        const gone = Object.keys(before).filter((key) => !wanted.has(key));
        const others = [...wanted].filter(([key, value]) => before[key] !== value);
        return [...others.map(([key, value]) => `${key}=${value}`), ...gone.flatMap((key) => ["--remove", key])];
    }

    /** The aws command replaces the whole set. */
    function awsCommand() {
        const tagging = JSON.stringify({ TagSet: pairs().map(([Key, Value]) => ({ Key, Value })) });
        const target = name ? ["put-object-tagging", "--bucket", container, `--key=${name}`] : ["put-bucket-tagging", "--bucket", container];
        return aws(account, container, "s3api", ...target, "--tagging", tagging);
    }

    const command = commandNote(async () => [...awsCommand(), ...objstore(account, "tag", `s3://${place}`, ...changes())]);
    Object.entries(before).forEach(([key, value]) => addRow(key, value));
    openForm({
        title: "Tags",
        content: [element("p", {}, nameOf(place, "whole")), list, element("p", {}, add), command.node],
        action: "Save",
        whyDisabled: () => (command.update(), unlessChanged(changes().length > 0)),
        async run() {
            const wanted = pairs();
            if (new Set(wanted.map(([key]) => key)).size < wanted.length) {
                throw new Error("Two tags have the same key.");
            }
            await account.changeTags(container, name, (current) => Object.fromEntries(mergedMap(new Map(Object.entries(before)), new Map(wanted), new Map(Object.entries(current)))));
            changed();
        },
    });
}
