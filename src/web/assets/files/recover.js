// The command that brings back a deleted znode.

import { el } from "./parts.js";

/** @typedef {{ hosts?: boolean, inventory?: string | null }} About */

/**
 * One word for a POSIX shell.
 * @param {string} word
 * @returns {string}
 */
const quoted = (word) => (/^[\w/.,:@+-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

/**
 * It names the inventory, since the terminal into which it is pasted may have another one as its default.
 * @param {About} about
 * @param {string} path
 * @param {boolean} exists_again Whether there are newer values to keep.
 * @returns {HTMLElement}
 */
export function recover_command(about, path, exists_again = false) {
  const words = ["zkctl", "recover", path, ...(exists_again ? ["--only-missing"] : []), ...(about.inventory ? ["-i", about.inventory] : [])];
  return el("code.command", {}, words.map(quoted).join(" "));
}

/**
 * What the page of a znode that does not exist says.
 * @param {About} about
 * @param {string} path
 * @returns {HTMLElement}
 */
export function recover_advice(about, path) {
  const where = about.inventory ? "" : ", run with the ensemble's inventory,";
  return el("p.recover", {}, `If it was deleted, this command${where} brings it back with its subtree:`, recover_command(about, path));
}
