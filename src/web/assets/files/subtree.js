// Downloading and deleting a whole subtree.

import { bytes, decide, el, fetched, notice, number, order, plural } from "./parts.js";

/**
 * Saves the export of a subtree as a file.
 * @param {string} path
 * @returns {Promise<string>} What was done.
 */
export async function download(path) {
  const file = await (await fetched(fetch(`/api/export?${new URLSearchParams({ path })}`))).blob();
  const name = `${path.split("/").filter(Boolean).join("-").slice(-100) || "root"}.zk`;
  const href = URL.createObjectURL(new Blob([file], { type: "application/octet-stream" }));
  el("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60000);
  return `The browser saves ${name} (${bytes(file.size)}). To restore the znodes from this file, use zkctl data import.`;
}

/**
 * Counts a subtree, offers its export, and deletes it if it is still the same.
 * @param {string} path
 * @param {() => Promise<void>} deleted
 */
export async function delete_all(path, deleted) {
  const question = `Delete ${path} and all below it?`;
  notice(`Counting ${path} …`);
  /** @type {{ znodes: number, bytes: number, ephemerals: number, fingerprint: string }} */
  const counted = await order("count", { path });
  notice("");
  const saved = el("span.muted", { role: "status" });
  const save = async () => {
    saved.textContent = "Reading …";
    saved.textContent = await download(path).catch((error) => error.message);
  };
  const ephemerals = counted.ephemerals ? ` Ephemeral znodes, which an export does not include: ${number(counted.ephemerals)}.` : "";
  decide({
    question,
    text: `This permanently deletes ${plural(counted.znodes, "znode")} with ${bytes(counted.bytes)} of data.${ephemerals} Nothing is deleted if any of these znodes has changed since they were counted.`,
    fields: [el("div.offer", {}, el("button", { type: "button", onclick: save }, "Download the export first"), saved)],
    button: `Delete ${plural(counted.znodes, "znode")}`,
    danger: true,
    act: async () => {
      await order("delete-all", { path, fingerprint: counted.fingerprint });
      await deleted();
    },
  });
}
