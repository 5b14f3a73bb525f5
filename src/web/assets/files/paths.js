// Paths of znodes, and the part of an address that names one.

/** @type {(parent: string, name: string) => string} */
export const join = (parent, name) => (parent === "/" ? `/${name}` : `${parent}/${name}`);

/** @type {(path: string) => string} */
export const parent_of = (path) => path.slice(0, path.lastIndexOf("/")) || "/";

/**
 * The znodes above one, from the root down.
 * @param {string} path
 * @returns {string[]}
 */
export function ancestors(path) {
  return [...path.matchAll(/\/(?!$)/g)].map(({ index }) => path.slice(0, index) || "/");
}

/**
 * The path with one slash before each name, and none at its end.
 * @param {string} text
 */
export const normalized = (text) => `/${text.split("/").filter(Boolean).join("/")}`;

/**
 * Decodes a part of an address. A `%` that begins no encoded character stands for itself, as in an address that was typed.
 * @param {string} text
 * @returns {string}
 */
export function decoded(text) {
  return text.replace(/(%[\da-f]{2})+/gi, (encoded) => {
    try {
      return decodeURIComponent(encoded);
    } catch {
      return encoded;
    }
  });
}
