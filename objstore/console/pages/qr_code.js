// A QR code encoder (ISO/IEC 18004) for byte mode and error correction level L, which is sufficient on a screen.
//
// The data and the error correction form 8-bit codewords. They are placed in a zigzag through the modules that no
// function pattern occupies, and are inverted by whichever of the eight masks has the lowest penalty.

import { drawing } from "./dom.js";

const QUIET = 4;
const VERSIONS = 40;
/** The number of blocks, and of error correction codewords per block, by version (table 9 of the standard). */
const BLOCKS = [1, 1, 1, 1, 1, 2, 2, 2, 2, 4, 4, 4, 4, 4, 6, 6, 6, 6, 7, 8, 8, 9, 9, 10, 12, 12, 12, 13, 14, 15, 16, 17, 18, 19, 19, 20, 21, 22, 24, 25];
const CHECKS = [7, 10, 15, 20, 26, 18, 20, 24, 30, 18, 20, 24, 26, 30, 22, 24, 28, 30, 28, 28, 28, 28, 30, 30, 26, 28, 30, 30, 30, 30, 30, 30, 30, 30, 30, 30, 30, 30, 30, 30];
const LEVEL = 1;
const MASKS = /** @type {((x: number, y: number) => boolean)[]} */ ([
    (x, y) => (x + y) % 2 === 0,
    (_, y) => y % 2 === 0,
    (x) => x % 3 === 0,
    (x, y) => (x + y) % 3 === 0,
    (x, y) => (Math.floor(x / 3) + Math.floor(y / 2)) % 2 === 0,
    (x, y) => ((x * y) % 2) + ((x * y) % 3) === 0,
    (x, y) => (((x * y) % 2) + ((x * y) % 3)) % 2 === 0,
    (x, y) => (((x + y) % 2) + ((x * y) % 3)) % 2 === 0,
]);

/** Rows of modules, where 1 is dark, 0 is light and null is unassigned. @typedef {(0 | 1 | null)[][]} Modules */

/**
 * Draws the code dark on light, regardless of the page's colours. Returns null if the text is too long.
 *
 * @param {string} text
 * @param {string} label the text for screen readers
 */
export function qrPicture(text, label) {
    const code = qrCode(text);
    if (code === null) {
        return null;
    }
    const dark = code.flatMap((row, y) => [...row.join("").matchAll(/1+/g)].map(({ index, 0: run }) => `M${index} ${y}h${run.length}v1h-${run.length}z`));
    const size = code.length + 2 * QUIET;
    return drawing("svg", { viewBox: `${-QUIET} ${-QUIET} ${size} ${size}`, class: "qr-code", role: "img", "aria-label": label }, drawing("path", { d: dark.join("") }));
}

/**
 * Returns the modules for a text, row by row, or null if it exceeds the maximum of 2,953 bytes.
 *
 * @param {string} text
 * @returns {Modules | null}
 */
export function qrCode(text) {
    const data = new TextEncoder().encode(text);
    for (let version = 1; version <= VERSIONS; version++) {
        const modules = fixedPatterns(version);
        const places = freePlaces(modules);
        const total = Math.floor(places.length / 8);
        const room = total - BLOCKS[version - 1] * CHECKS[version - 1];
        if (data.length + (version < 10 ? 2 : 3) <= room) {
            const codewords = withChecks(padded(data, version, room), total, version);
            return masked(modules, places, codewords);
        }
    }
    return null;
}

/**
 * Returns the function patterns: three finders, the timing and alignment patterns and, in larger codes, the version.
 *
 * @param {number} version
 * @returns {Modules}
 */
function fixedPatterns(version) {
    const size = 17 + 4 * version;
    const modules = /** @type {Modules} */ (Array.from({ length: size }, () => Array(size).fill(null)));
    for (let at = 8; at < size - 8; at++) {
        modules[6][at] = modules[at][6] = at % 2 === 0 ? 1 : 0;
    }
    for (const [x, y] of [[3, 3], [size - 4, 3], [3, size - 4]]) {
        squares(modules, x, y, 4, [1, 1, 0, 1, 0]);
    }
    const marks = alignment(version, size);
    for (const x of marks) {
        for (const y of marks) {
            const isFinder = (x === 6 && (y === 6 || y === size - 7)) || (x === size - 7 && y === 6);
            if (!isFinder) {
                squares(modules, x, y, 2, [1, 0, 1]);
            }
        }
    }
    if (version >= 7) {
        const bits = (version << 12) | remainder(version << 12, 0x1f25, 12);
        for (let bit = 0; bit < 18; bit++) {
            const [near, far] = [Math.floor(bit / 3), size - 11 + (bit % 3)];
            modules[near][far] = modules[far][near] = bitOf(bits, bit);
        }
    }
    setFormat(modules, 0); // Reserve the format modules. The mask is not known yet.
    return modules;
}

/**
 * Draws concentric squares around a module.
 *
 * @param {Modules} modules
 * @param {number} x
 * @param {number} y
 * @param {number} reach the radius of the outermost square, which is clipped to the code
 * @param {(0 | 1)[]} colours from the centre outwards
 */
function squares(modules, x, y, reach, colours) {
    for (let down = -reach; down <= reach; down++) {
        for (let across = -reach; across <= reach; across++) {
            if (modules[y + down]?.[x + across] !== undefined) {
                modules[y + down][x + across] = colours[Math.max(Math.abs(down), Math.abs(across))];
            }
        }
    }
}

/**
 * Returns the coordinates of the alignment patterns, which are the same on both axes.
 *
 * @param {number} version
 * @param {number} size
 */
function alignment(version, size) {
    const count = version === 1 ? 0 : Math.floor(version / 7) + 2;
    const step = version === 32 ? 26 : 2 * Math.ceil((size - 13) / (2 * count - 2));
    return Array.from({ length: count }, (_, index) => (index === 0 ? 6 : size - 7 - step * (count - 1 - index)));
}

/**
 * Writes both copies of the format information, which names the mask, beside the finders.
 *
 * @param {Modules} modules
 * @param {number} mask
 */
function setFormat(modules, mask) {
    const size = modules.length;
    const data = (LEVEL << 3) | mask;
    const bits = ((data << 10) | remainder(data << 10, 0x537, 10)) ^ 0x5412;
    for (let bit = 0; bit < 15; bit++) {
        const value = bitOf(bits, bit);
        // Skip the timing patterns.
        modules[bit < 6 ? bit : bit < 8 ? bit + 1 : size - 15 + bit][8] = value;
        modules[8][bit < 8 ? size - 1 - bit : bit === 8 ? 7 : 14 - bit] = value;
    }
    modules[size - 8][8] = 1;
}

/**
 * Returns the remainder of a polynomial division over GF(2).
 *
 * @param {number} number
 * @param {number} polynomial
 * @param {number} degree
 */
function remainder(number, polynomial, degree) {
    for (let bit = 30; bit >= degree; bit--) {
        if ((number >> bit) & 1) {
            number ^= polynomial << (bit - degree);
        }
    }
    return number;
}

/**
 * @param {number} number
 * @param {number} bit
 * @returns {0 | 1}
 */
const bitOf = (number, bit) => ((number >> bit) & 1 ? 1 : 0);

/**
 * Returns the data modules in bit order: two columns at a time from the right, alternately upwards and downwards.
 *
 * @param {Modules} modules
 */
function freePlaces(modules) {
    const size = modules.length;
    const places = /** @type {[number, number][]} */ ([]);
    let isUp = true;
    for (let right = size - 1; right > 0; right -= right === 8 ? 3 : 2, isUp = !isUp) {
        for (let step = 0; step < size; step++) {
            const y = isUp ? size - 1 - step : step;
            places.push(...[right, right - 1].filter((x) => modules[y][x] === null).map((x) => /** @type {[number, number]} */ ([x, y])));
        }
    }
    return places;
}

/**
 * Returns the data codewords: the mode indicator, the length, the bytes and the padding.
 *
 * @param {Uint8Array} data
 * @param {number} version
 * @param {number} room
 */
function padded(data, version, room) {
    const length = version < 10 ? [data.length] : [data.length >> 8, data.length & 255];
    const bytes = [4, ...length, ...data, 0];
    // The mode indicator has four bits, so everything after it is shifted by half a byte.
    const codewords = bytes.slice(1).map((byte, index) => ((bytes[index] & 15) << 4) | (byte >> 4));
    while (codewords.length < room) {
        codewords.push(0xec, 0x11);
    }
    return codewords.slice(0, room);
}

/**
 * Adds error correction to each block, and returns the interleaved codewords.
 *
 * @param {number[]} data
 * @param {number} total
 * @param {number} version
 */
function withChecks(data, total, version) {
    const [count, checks] = [BLOCKS[version - 1], CHECKS[version - 1]];
    const short = Math.floor(total / count) - checks;
    const longFrom = count - (total % count);
    const blocks = Array.from({ length: count }, (_, index) => {
        const start = index * short + Math.max(0, index - longFrom);
        return data.slice(start, start + short + (index < longFrom ? 0 : 1));
    });
    const generator = generatorOf(checks);
    return [...interleaved(blocks), ...interleaved(blocks.map((block) => checksOf(block, generator)))];
}

/** @param {number[][]} blocks */
function interleaved(blocks) {
    const longest = blocks[blocks.length - 1].length;
    return Array.from({ length: longest }, (_, index) => blocks.filter((block) => index < block.length).map((block) => block[index])).flat();
}

/**
 * Returns the coefficients of (x - 1)(x - 2)(x - 4) … over GF(256), without the leading one.
 *
 * @param {number} degree
 */
function generatorOf(degree) {
    let factors = [1];
    for (let root = 1, count = 0; count < degree; root = product(root, 2), count++) {
        factors = [...factors, 0].map((factor, index) => factor ^ product(factors[index - 1] ?? 0, root));
    }
    return factors.slice(1);
}

/**
 * Returns a block's Reed-Solomon codewords, which are the remainder of its division by the generator.
 *
 * @param {number[]} block
 * @param {number[]} generator
 */
function checksOf(block, generator) {
    let rest = /** @type {number[]} */ (Array(generator.length).fill(0));
    for (const codeword of block) {
        const factor = codeword ^ rest[0];
        rest = generator.map((coefficient, index) => (rest[index + 1] ?? 0) ^ product(coefficient, factor));
    }
    return rest;
}

/**
 * Multiplies in GF(256).
 *
 * @param {number} a
 * @param {number} b
 */
function product(a, b) {
    let result = 0;
    for (; b > 0; b >>= 1, a = (a << 1) ^ (a & 128 ? 0x11d : 0)) {
        result ^= b & 1 ? a : 0;
    }
    return result;
}

/**
 * Returns the code with the mask that has the lowest penalty.
 *
 * @param {Modules} modules
 * @param {[number, number][]} places
 * @param {number[]} codewords
 */
function masked(modules, places, codewords) {
    const codes = MASKS.map((isTurned, mask) => {
        const code = modules.map((row) => [...row]);
        setFormat(code, mask);
        places.forEach(([x, y], index) => {
            const bit = ((codewords[index >> 3] ?? 0) >> (7 - (index & 7))) & 1;
            code[y][x] = (bit === 1) !== isTurned(x, y) ? 1 : 0;
        });
        return { code, penalty: penaltyOf(code) };
    });
    return codes.reduce((best, each) => (each.penalty < best.penalty ? each : best)).code;
}

/**
 * Returns the penalty for features that confuse scanners: long runs, 2×2 blocks, finder-like patterns, and an imbalance
 * of dark and light.
 *
 * @param {Modules} code
 */
function penaltyOf(code) {
    const lines = [...code, ...code.map((_, x) => code.map((row) => row[x]))].map((line) => line.join(""));
    const runs = lines.flatMap((line) => line.match(/0{5,}|1{5,}/g) ?? []).reduce((sum, run) => sum + run.length - 2, 0);
    const finders = lines.reduce((sum, line) => sum + [...line.matchAll(/(?=10111010000|00001011101)/g)].length, 0);
    let squares = 0;
    for (let y = 1; y < code.length; y++) {
        for (let x = 1; x < code.length; x++) {
            const colour = code[y][x];
            squares += code[y - 1][x] === colour && code[y][x - 1] === colour && code[y - 1][x - 1] === colour ? 1 : 0;
        }
    }
    const dark = code.flat().filter(Boolean).length / code.length ** 2;
    return runs + 3 * squares + 40 * finders + 10 * Math.floor(Math.abs(dark - 0.5) * 20);
}
