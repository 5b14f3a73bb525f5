// What a znode's stat does not say: when the servers delete it, its quota, and how near it is to `jute.maxbuffer`.

import { ask, bytes, duration, el, link, number, plural, refusal } from "./parts.js";

/** @typedef {{ bytes: number, children: number, owner: string | null }} Stat */
/** @typedef {{ facts: [string, unknown][], warnings: string[] }} Limits */

/// The default of `jute.maxbuffer`, and the share of it from which there is a warning.
const MAX_BUFFER = 0xfffff;
const NEAR = 0.75;
const QUOTAS = "/zookeeper/quota";

/** @param {number} count */
export const share = (count) => `${Math.floor(count * 100 / MAX_BUFFER)}\u00a0%`;

/**
 * @param {string} path
 * @param {Stat} stat
 * @returns {Promise<string>}
 */
async function mode(path, stat) {
  if (stat.owner) return "ephemeral";
  const { mode, ttl_ms } = await ask("mode", { path }).catch(refusal);
  if (mode === "container") return "container: deleted after its last child";
  if (mode === "ttl") return `TTL of ${ttl_ms < 1000 ? `${ttl_ms} ms` : duration(ttl_ms)}: deleted when it has no children and has not changed for that long`;
  return mode ?? "persistent, container or TTL: servers do not report the type to clients";
}

/**
 * The numbers in one of the two znodes of a quota; `undefined` if it cannot be read.
 * @param {string} path
 * @returns {Promise<Record<string, number> | undefined>}
 */
async function numbers(path) {
  const found = await ask("znode", { path }).catch(refusal);
  if (found.refused) return undefined;
  return Object.fromEntries([...atob(found.data ?? "").matchAll(/(\w+)=(-?\d+)/g)].map(([, key, value]) => [key, Number(value)]));
}

/**
 * The quota that a znode counts for: its own, or that of an ancestor.
 * @param {string} path
 * @returns {Promise<Limits>}
 */
async function quota(path) {
  let top = "";
  for (const name of path.split("/").filter(Boolean)) {
    top += `/${name}`;
    if (!await numbers(QUOTAS + top)) break;
    const [limits, used] = await Promise.all(["limits", "stats"].map((part) => numbers(`${QUOTAS}${top}/zookeeper_${part}`)));
    if (!limits || !used) continue;
    const kinds = [
      { limit: limits.count, use: used.count, unit: "znodes", kind: "soft" },
      { limit: limits.countHardLimit, use: used.count, unit: "znodes", kind: "hard" },
      { limit: limits.bytes, use: used.bytes, unit: "bytes", kind: "soft" },
      { limit: limits.byteHardLimit, use: used.bytes, unit: "bytes", kind: "hard" },
    ].filter(({ limit }) => limit >= 0);
    if (!kinds.length) break;
    const text = kinds.map(({ limit, use, unit, kind }) => `${number(use)} of ${number(limit)} ${unit} (${kind})`).join(", ");
    return {
      facts: [["Quota", el("span", {}, text, top !== path && [", set on ", el("a", { href: link(top) }, top)])]],
      warnings: kinds.some(({ limit, use }) => use > limit) ? [`The quota of ${top} is exceeded.`] : [],
    };
  }
  return { facts: [], warnings: [] };
}

/**
 * @param {string} path
 * @param {Stat} stat
 * @returns {Promise<string[]>}
 */
async function sizes(path, stat) {
  const list = stat.children > 0 && await ask("children", { path, from: stat.children }).catch(refusal);
  // An admin port lists only the first names.
  const list_bytes = list?.all ? Math.round(list.list_bytes * list.all / (list.listed || list.all)) : 0;
  const parts = [
    { size: stat.bytes, what: "Its data", beyond: "Servers refuse data above that limit." },
    { size: list_bytes, what: `The list of its ${plural(stat.children, "child", "children")}`, beyond: "Java clients cannot read a list above that limit." },
  ];
  return parts.filter(({ size }) => size >= NEAR * MAX_BUFFER)
    .map(({ size, what, beyond }) => `${what} has ${bytes(size)}, ${share(size)} of the default jute.maxbuffer. ${beyond}`);
}

/**
 * @param {{ path: string, stat: Stat }} znode
 * @returns {Promise<Limits>}
 */
export async function limits({ path, stat }) {
  const [kind, { facts, warnings }, large] = await Promise.all([mode(path, stat), quota(path), sizes(path, stat)]);
  return { facts: [["Mode", kind], ...facts], warnings: [...large, ...warnings] };
}
