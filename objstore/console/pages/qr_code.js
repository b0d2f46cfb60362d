// QR codes, which the bundled qrcodegen encodes. Error correction level L is sufficient on a screen.

import { drawing } from "./dom.js";

const QUIET = 4;
const BYTES_MAX = 2953;

/**
 * Draws the code dark on light, regardless of the page's colours. Returns null if the text is too long.
 *
 * @param {string} text
 * @param {string} label the text for screen readers
 */
export async function qrPicture(text, label) {
    const code = await qrCode(text);
    if (code === null) {
        return null;
    }
    const dark = code.flatMap((row, y) => [...row.join("").matchAll(/1+/g)].map(({ index, 0: run }) => `M${index} ${y}h${run.length}v1h-${run.length}z`));
    const size = code.length + 2 * QUIET;
    return drawing("svg", { viewBox: `${-QUIET} ${-QUIET} ${size} ${size}`, class: "qr-code", role: "img", "aria-label": label }, drawing("path", { d: dark.join("") }));
}

/**
 * Returns the rows of modules for a text, where 1 is dark and 0 is light, or null if the text is too long.
 *
 * @param {string} text
 */
export async function qrCode(text) {
    const data = new TextEncoder().encode(text);
    if (data.length > BYTES_MAX) {
        return null;
    }
    const { QrCode } = (await import(new URL("qrcodegen/qrcodegen.js", import.meta.url).href)).default;
    const code = QrCode.encodeBinary([...data], QrCode.Ecc.LOW);
    const places = [...Array(code.size).keys()];
    return places.map((y) => places.map((x) => Number(code.getModule(x, y))));
}
