// The busiest paths, clients and operations, and the sessions that hold most, as `zkctl top` shows them.

import { Feed } from "./feed.js";
import { ask, bytes, cell, el, link, number, prose } from "./parts.js";

/** @typedef {Record<string, string | number | null>} Row */
/** @typedef {{ node: string, error: string | null, notes: string[], sampled_one_in: number }} NodeRow */
/** @typedef {"paths" | "clients" | "operations" | "sessions"} ListName */
/** @typedef {Record<ListName, Row[]> & { seconds: number, total: Row, nodes: NodeRow[], writes_error?: string }} Load */

const EVERY = 2000;
/// Rows of each list until all are asked for.
const FIRST = 10;

/** @type {Record<string, string>} */
const NUMBERS = {
  requests_per_s: "Requests/s", writes_per_s: "Writes/s", bytes_per_s: "Bytes/s", events_per_s: "Events/s", failed_per_s: "Failed/s",
  watches: "Watches", ephemerals: "Ephemerals",
};
/** @type {Record<string, string>} */
const HEADS = {
  ...NUMBERS, path: "Path", operation: "Operation", address: "Client", session: "Session", identity: "Identity", node: "Server",
};
const RATES = ["requests_per_s", "bytes_per_s", "events_per_s"];
/// Writes are counted in a txn log, which names sessions. So only clients and the total have them.
const CLIENT_RATES = ["requests_per_s", "writes_per_s", "bytes_per_s", "events_per_s"];
const WHO = ["address", "session", "identity", "node"];
/** @type {[ListName, string, string[]][]} */
const LISTS = [
  ["paths", "Paths", ["path", ...RATES]],
  ["operations", "Operations", ["operation", ...RATES, "failed_per_s"]],
  ["clients", "Clients", [...WHO, "path", ...CLIENT_RATES, "failed_per_s"]],
  ["sessions", "Watches and ephemerals", [...WHO, "watches", "ephemerals"]],
];

/**
 * @param {Row} row
 * @param {string} key
 * @returns {string | HTMLElement}
 */
function shown(row, key) {
  const value = row[key];
  if (value === null || value === undefined) return "–";
  if (typeof value === "number") {
    return key === "bytes_per_s" ? bytes(Math.round(value)) : number(value < 10 ? Math.round(value * 10) / 10 : Math.round(value));
  }
  if (key === "session") return el("a", { href: `#/sessions/${value}` }, value);
  // A group leads to the znode above it.
  if (key === "path" && value.startsWith("/")) return el("a", { href: link(value.replace(/\/[^/]*\*.*$/s, "") || "/") }, value);
  return value;
}

/**
 * Numbers from the largest, texts from the first, and what is unknown last.
 * @param {Row[]} rows
 * @param {{ key: string, reversed: boolean } | undefined} order
 */
function sorted(rows, order) {
  if (!order) return rows;
  return [...rows].sort((one, other) => {
    const [a, b] = [one[order.key] ?? null, other[order.key] ?? null];
    if (a === null || b === null) return Number(a === null) - Number(b === null);
    return (typeof a === "number" ? Number(b) - a : a.localeCompare(`${b}`, "en", { numeric: order.key !== "session" })) * (order.reversed ? -1 : 1);
  });
}

/**
 * What is not known of some servers. Those with the same remark share it.
 * @param {Load} load
 */
function remarks({ nodes, writes_error }) {
  const failed = nodes.filter((node) => node.error).map((node) => el("p.problem", {}, prose(`${node.node}: ${node.error}`)));
  if (writes_error) failed.push(el("p.problem", {}, prose(`Writes are not counted. ${writes_error}`)));
  const notes = [...new Set(nodes.flatMap((node) => node.notes))].map((note) => {
    const names = nodes.filter((node) => node.notes.includes(note)).map((node) => node.node);
    return el("p.hint", {}, prose(`${names.join(", ")}: ${note}`));
  });
  return [...failed, ...notes];
}

/**
 * @param {HTMLElement} view
 * @param {unknown} _about
 * @param {AbortSignal} signal
 */
export function top(view, _about, signal) {
  /** @type {Map<ListName, { key: string, reversed: boolean }>} */
  const orders = new Map(LISTS.filter(([name]) => name !== "sessions").map(([name]) => [name, { key: RATES[0], reversed: false }]));
  /** @type {Set<ListName>} */
  const whole = new Set();
  let paused = false;

  const depth = el("select", {}, el("option", { value: 0 }, "their share of the load"),
    [1, 2, 3, 4].map((names) => el("option", { value: names }, names === 1 ? "their first component" : `their first ${names} components`)));
  const toggle_pause = () => {
    paused = !paused;
    pause.textContent = paused ? "Resume" : "Pause";
    feed.hold(paused);
  };
  const pause = el("button", { onclick: toggle_pause }, "Pause");
  const head = el("div.summary", {}, el("p.muted", {}, "Asking the servers …"));
  const places = LISTS.map(([name]) => el(`section.${name}-list`));
  view.append(head, el("div.controls", {}, el("label", {}, "Group paths by ", depth), pause), ...places);

  /**
   * @param {ListName} name
   * @param {string} key
   */
  function heading(name, key) {
    const order = orders.get(name);
    const is_sorted = order?.key === key;
    const direction = (key in NUMBERS) === order?.reversed ? "ascending" : "descending";
    const sort = () => { orders.set(name, { key, reversed: is_sorted && !order.reversed }); feed.redraw(); };
    return el(key in NUMBERS ? "th" : "th.text", { scope: "col", "aria-sort": is_sorted && direction },
      el("button.quiet", { onclick: sort }, HEADS[key]));
  }

  /**
   * @param {Row} row
   * @param {string[]} keys
   */
  function line(row, [first, ...keys]) {
    const cells = keys.map((key) => cell(HEADS[key], shown(row, key)));
    cells.forEach((made, at) => made.classList.toggle("text", !(keys[at] in NUMBERS)));
    return el("tr", {}, el("th.text", { scope: "row" }, shown(row, first)), cells);
  }

  /** @param {Load} load */
  function show(load) {
    const { total, seconds, nodes } = load;
    const one_in = Math.max(...nodes.map((node) => node.sampled_one_in));
    const figures = CLIENT_RATES.map((key) => el("div", {}, el("dt", {}, HEADS[key]), el("dd", {}, seconds ? shown(total, key) : "–")));
    const counted = seconds ? `${seconds.toFixed(1)} s` : "Counting …";
    head.replaceChildren(el("dl.figures", {}, figures,
      el("div", {}, el("dt", {}, one_in > 1 ? `Interval, 1 in ${one_in} sampled` : "Interval"), el("dd", {}, counted))), ...remarks(load));
    for (const [at, [name, title, keys]] of LISTS.entries()) {
      const all = sorted(load[name], orders.get(name));
      const rows = whole.has(name) ? all : all.slice(0, FIRST);
      const toggle = () => { if (!whole.delete(name)) whole.add(name); feed.redraw(); };
      places[at].replaceChildren(el("h2", {}, title), all.length
        ? el("table", {}, el("thead", {}, el("tr", {}, keys.map((key) => heading(name, key)))), el("tbody", {}, rows.map((row) => line(row, keys))))
        : el("p.muted", {}, name === "sessions" || seconds ? "None" : "Counting …"));
      if (all.length > FIRST) places[at].append(el("button.link", { onclick: toggle }, whole.has(name) ? "Show fewer" : "Show all"));
    }
  }

  /** @returns {Promise<Load>} */
  async function read() {
    /** @type {Load} */
    const load = await ask("top", { depth: depth.value });
    if (load.nodes.some((node) => !node.error)) return load;
    throw new Error(`No server reports its load. ${load.nodes.map((node) => `${node.node}: ${node.error}`).join("; ")}`);
  }

  const feed = new Feed({ place: view, signal, every: EVERY, read, draw: show, is_partial: (load) => remarks(load).length > 0 });
}
