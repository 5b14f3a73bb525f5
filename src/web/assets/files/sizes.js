// The sizes of subtrees in the Tree view. They come from one walk of the whole tree, which is made only on request.

import { share } from "./limits.js";
import { bytes, el, link, number, order, plural, prose } from "./parts.js";

/// Of the znodes that are near `jute.maxbuffer`, so many of the largest are named.
const LARGE_MAX = 5;

/** @typedef {{ znodes: number, bytes: number, is_partial: boolean }} Size */
/** @typedef {{ path: string, children: number | null, bytes: number }} Large */
/** @typedef {{ too_many: number } | { at: number, unreadable: number, large: Large[], sizes: Record<string, Size> }} Answer */

/**
 * `label` makes the element for a row's size, which is filled when that is known. `status` says how old the sizes are.
 * @param {{ sizes?: boolean }} about
 * @param {AbortSignal} signal
 * @returns {{ label: (path: string) => HTMLElement | false, status: HTMLElement | false }}
 */
export function subtree_sizes(about, signal) {
  if (!about.sizes) return { label: () => false, status: false };
  const status = el("p.counted");
  /** @type {Map<string, HTMLElement>} */
  const labels = new Map();
  /** What was asked for; `undefined` if it has no size. @type {Map<string, Size | undefined>} */
  const sizes = new Map();
  /// Requests go one after the other.
  let queue = Promise.resolve();

  /** @param {string} path */
  function fill(path) {
    const [size, label] = [sizes.get(path), labels.get(path)];
    if (!label) return;
    label.dataset.size = size ? `${size.is_partial ? "≥ " : ""}${bytes(size.bytes)}` : "";
    label.title = size ? `${plural(size.znodes, "znode")} with ${number(size.bytes)} bytes of paths and data` : "";
  }

  /** @param {"never" | "always"} count Whether the tree is walked again. */
  async function load(count) {
    for (const [path, label] of labels) if (!label.isConnected) labels.delete(path);
    if (count !== "never") sizes.clear();
    const paths = [...labels.keys()].filter((path) => !sizes.has(path));
    if (signal.aborted || (count === "never" && !paths.length)) return;
    if (count !== "never") status.textContent = "Counting sizes …";
    paths.forEach((path) => sizes.set(path, undefined));
    /** @type {Answer} */
    const answer = await order("sizes", { paths, count });
    if ("too_many" in answer) {
      // The offer stays as it is while the user may be about to click it.
      if (!status.hasChildNodes()) status.append(again(`Count the sizes of ${plural(answer.too_many, "znode")}`));
      return;
    }
    for (const path of paths) {
      sizes.set(path, answer.sizes[path]);
      fill(path);
    }
    const without = answer.unreadable ? `, excluding the contents of ${plural(answer.unreadable, "unreadable znode")}` : "";
    const large = answer.large.slice(0, LARGE_MAX).map(({ path, children, bytes }) =>
      el("span.near", {}, el("a", { href: link(path) }, path), `: ${children ? "child list" : "data"} at ${share(bytes)} of jute.maxbuffer`));
    status.replaceChildren(`Sizes at ${new Date(answer.at).toLocaleTimeString("en-GB")}${without}. `, again("Count again"), ...large);
  }

  /** @param {"never" | "always"} count */
  function enqueue(count) {
    queue = queue.then(() => load(count)).catch((error) => status.replaceChildren(...prose(`No sizes: ${error.message}. `), again("Count again")));
  }

  /** @param {string} text */
  const again = (text) => el("button.link", { onclick: () => enqueue("always") }, text);

  return {
    status,
    label(path) {
      const label = el("small.size");
      labels.set(path, label);
      if (sizes.has(path)) fill(path);
      else enqueue("never");
      return label;
    },
  };
}
