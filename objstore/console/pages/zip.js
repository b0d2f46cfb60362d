// ZIP archives without compression or ZIP64 (PKWARE's APPNOTE.TXT, section 4.3). The content stays in blobs, which the
// browser may keep on disk.

const CRC_TABLE = Uint32Array.from({ length: 256 }, (_, byte) => {
    let value = byte;
    for (let bit = 0; bit < 8; bit++) {
        value = value & 1 ? 0xedb88320 ^ (value >>> 1) : value >>> 1;
    }
    return value;
});
const VERSION = 20;
const MADE_ON_UNIX = 3 << 8;
const UTF8_NAMES = 1 << 11;
const [FILE_MODE, FOLDER_MODE] = [0o100644, 0o040755];

/** An archive of less than 4 GiB with fewer than 65,535 entries. */
export class ZipArchive {
    /** @type {BlobPart[]} */
    #entries = [];
    /** @type {BlobPart[]} */
    #directory = [];
    /** @type {Set<string>} */
    #names = new Set();
    #offset = 0;

    /**
     * @param {string} name an object name, which becomes a folder if it ends with a slash and has no content
     * @param {Blob} content
     * @param {Date} modified
     */
    async add(name, content, modified) {
        const isFolder = name.endsWith("/") && content.size === 0;
        const path = new TextEncoder().encode(this.#unique(safePath(name), isFolder ? "/" : ""));
        const time = (modified.getHours() << 11) | (modified.getMinutes() << 5) | (modified.getSeconds() >> 1);
        const date = (Math.max(0, modified.getFullYear() - 1980) << 9) | ((modified.getMonth() + 1) << 5) | modified.getDate();
        const common = new Blob([words(VERSION, UTF8_NAMES, 0, time, date), longs(await crc32(content), content.size, content.size), words(path.length, 0)]);
        const entry = new Blob([longs(0x04034b50), common, path, content]);
        const mode = (isFolder ? FOLDER_MODE : FILE_MODE) << 16;
        this.#directory.push(longs(0x02014b50), words(MADE_ON_UNIX | VERSION), common, words(0, 0, 0), longs(mode, this.#offset), path);
        this.#entries.push(entry);
        this.#offset += entry.size;
    }

    finish() {
        const [directory, count] = [new Blob(this.#directory), this.#entries.length];
        return new Blob([...this.#entries, directory, longs(0x06054b50), words(0, 0, count, count), longs(directory.size, this.#offset), words(0)]);
    }

    /**
     * Numbers a path that an earlier entry has, because safePath() can map two names to one.
     *
     * @param {string} path
     * @param {string} ending
     */
    #unique(path, ending) {
        let found = path + ending;
        for (let number = 2; this.#names.has(found); number++) {
            found = `${path} (${number})${ending}`;
        }
        this.#names.add(found);
        return found;
    }
}

/** Returns a relative path that cannot leave the folder into which the archive is unpacked. @param {string} name */
function safePath(name) {
    const segments = name.replace(/\/$/, "").replaceAll("\\", "_").replace(/^([a-z]):/i, "$1_").split("/");
    return segments.map((segment) => (/^\.{0,2}$/.test(segment) ? `_${segment}` : segment)).join("/");
}

/** @param {Blob} content */
async function crc32(content) {
    let crc = ~0;
    const reader = content.stream().getReader();
    for (let piece = (await reader.read()).value; piece; piece = (await reader.read()).value) {
        for (let at = 0; at < piece.length; at++) {
            crc = CRC_TABLE[(crc ^ piece[at]) & 0xff] ^ (crc >>> 8);
        }
    }
    return ~crc;
}

/** Encodes little-endian numbers of 16 bits. @param {...number} values */
function words(...values) {
    return Uint8Array.from(values.flatMap((value) => [value, value >>> 8]));
}

/** Encodes little-endian numbers of 32 bits. @param {...number} values */
function longs(...values) {
    return words(...values.flatMap((value) => [value, value >>> 16]));
}
