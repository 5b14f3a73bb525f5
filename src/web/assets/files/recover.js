// The commands that bring back deleted znodes.

import { ask, el, prose, refusal } from "./parts.js";
import { parent_of } from "./paths.js";

/** @typedef {{ hosts?: boolean, inventory?: string | null }} About */

/// The permissions READ and CREATE, as an ACL has them.
const READ_AND_CREATE = 1 | 4;

/**
 * One word for a POSIX shell.
 * @param {string} word
 * @returns {string}
 */
const quoted = (word) => (/^[\w/.,:@+-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

/**
 * It names the inventory, since the terminal into which it is pasted may have another one as its default. Without `words`, the
 * command lists the recent deletions.
 * @param {About} about
 * @param {string[]} words
 * @returns {HTMLElement}
 */
export function recover_command(about, ...words) {
  const inventory = about.inventory ? ["-i", about.inventory] : [];
  return el("code.command", {}, ["zkctl", "recover", ...words, ...inventory].map(quoted).join(" "));
}

/**
 * Whether a znode exists, and a client must authenticate to read it or to create children in it.
 * @param {string} path
 * @returns {Promise<boolean>}
 */
async function is_protected(path) {
  /** @type {{ status?: number, acl?: { scheme: string, permissions: number }[] | null }} */
  const { status, acl } = await ask("znode", { path }).catch(refusal);
  if (status) return status === 403;
  const of_anyone = (acl ?? []).filter((entry) => entry.scheme === "world").reduce((all, entry) => all | entry.permissions, 0);
  return (of_anyone & READ_AND_CREATE) !== READ_AND_CREATE;
}

/**
 * @param {string} path The protected znode.
 * @returns {HTMLElement}
 */
const authentication_note = (path) =>
  el("small.note", {}, `${path} is protected. `, prose("Add `--auth`, `--user` or `--cert` for a user who may create znodes in it:"));

/**
 * Makes the commands for single deletions. It asks once for each ACL that they depend on.
 * @param {About} about
 * @returns {(path: string, exists_again: boolean) => HTMLElement} `exists_again` says whether there are newer values to keep.
 */
export function recover_commands(about) {
  /** @type {Map<string, Promise<boolean>>} */
  const asked = new Map();
  return (path, exists_again) => {
    const target = exists_again ? path : parent_of(path);
    const protection = asked.get(target) ?? is_protected(target);
    asked.set(target, protection);
    const place = el("span");
    const command = recover_command(about, path, ...(exists_again ? ["--only-missing"] : []));
    protection.then((needs_user) => place.append(needs_user ? authentication_note(target) : "", command), () => {
      asked.delete(target);
      place.append(command);
    });
    return place;
  };
}

/**
 * What the page of a znode that does not exist says.
 * @param {About} about
 * @param {string} path
 * @returns {HTMLElement}
 */
export function recover_advice(about, path) {
  const where = about.inventory ? "" : ", run with the ensemble's inventory,";
  const text = `If it was deleted, this command${where} brings it back with its subtree, unless it was ephemeral:`;
  return el("p.recover", {}, text, recover_commands(about)(path, false));
}
