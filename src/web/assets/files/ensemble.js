// How all servers are: as a whole, and one by one.

import { Hour } from "./charts.js";
import { Feed } from "./feed.js";
import { ask, cell, duration, el, number, prose } from "./parts.js";

const EVERY = 2000;
const TONES = { healthy: "good", degraded: "warning", "no-quorum": "bad" };

const serves = (node) => node.state === "serving";
const leads = (node) => node.mode === "leader" || node.mode === "standalone";

/// How many txns a server lacks that the leader had when it was asked before, some seconds ago. `undefined` if that cannot be
/// said.
function behind(node, before) {
  if (!node.zxid || !before || leads(node)) return undefined;
  const [own, last] = [BigInt(node.zxid), BigInt(before)];
  if (own >= last) return 0;
  return own >> 32n === last >> 32n ? Number(last - own) : undefined;
}

const latency = (node) => (node.latency_ms ? `${Number(node.latency_ms[1].toFixed(1))} ms` : "–");

function headline(status) {
  const [first, ...more] = status.summary.split("\n");
  const [verdict, ...rest] = first.split(": ");
  const text = rest.join(": ");
  return el("section.headline", { "data-tone": TONES[status.health] },
    el("h1", {}, verdict[0].toUpperCase() + verdict.slice(1).toLowerCase()),
    el("p", {}, prose(text[0].toUpperCase() + text.slice(1))),
    more.map((line) => el(line.startsWith("note: ") ? "p.muted" : "p.problem", {}, prose(line))));
}

/// What the table says of a server. A column in which nothing is known is left out.
const COLUMNS = [
  ["Mode", (node) => (leads(node) ? el("strong", {}, node.mode) : node.mode ?? node.state.replaceAll("-", " "))],
  ["Write", (node) => ({ true: `${number(node.write_ms)} ms`, false: "refused", null: "–" }[node.writes])],
  ["Behind", (node, before) => number(behind(node, before))],
  ["Latency", latency],
  ["Outstanding", (node) => number(node.outstanding)],
  ["Clients", (node) => number(node.clients)],
  ["Up", (node) => duration(node.uptime_ms)],
  ["Version", (node) => node.version ?? "–"],
];

function tone(node) {
  if (node.state === "unknown") return undefined;
  if (!serves(node) || node.writes === false) return "bad";
  return node.remark ? "warning" : "good";
}

function table(status, before) {
  const rows = status.nodes.map((node) => COLUMNS.map(([, value]) => value(node, before)));
  const shown = COLUMNS.map(([name], at) => name === "Behind" || rows.some((row) => row[at] !== "–"));
  const cells = (row) => COLUMNS.map(([name], at) => shown[at] && cell(name, row[at]));
  const lines = status.nodes.flatMap((node, at) => [
    el("tr", { "data-tone": tone(node) }, el("th", { scope: "row" }, node.node, !node.node.startsWith(`${node.host}:`) && el("small", {}, node.host)), cells(rows[at])),
    node.remark && el("tr.remark", {}, el("td", { colspan: COLUMNS.length + 1 }, prose(node.remark))),
  ]);
  return el("table.nodes", {},
    el("thead", {}, el("tr", {}, ["Node", ...COLUMNS.filter((_, at) => shown[at]).map(([name]) => name)].map((head) => el("th", { scope: "col" }, head)))),
    el("tbody", {}, lines.filter(Boolean)));
}

export function ensemble(view, about, signal) {
  /// The leader's zxid when it was asked before.
  let before;
  const hour = new Hour();
  view.append(el("p.muted", {}, "Asking the servers …"));
  new Feed({
    place: view, signal, every: EVERY,
    read: async () => {
      const status = await ask("ensemble");
      await hour.update(status.nodes);
      // The charts move on even if the status is the same.
      const answer = { status, before, charts_failure: hour.failure, at: Date.now() };
      before = status.nodes.find(leads)?.zxid;
      return answer;
    },
    draw: ({ status, before, charts_failure }) => {
      view.replaceChildren(headline(status), table(status, before), hour.draw());
      if (charts_failure) view.lastChild.before(el("p.problem", {}, prose(`The charts are not updated: ${charts_failure}`)));
    },
    is_partial: ({ status, charts_failure }) => Boolean(charts_failure) || status.nodes.some((node) => ["unknown", "unreachable"].includes(node.state)),
    is_urgent: (shown, { status }) => shown.status.health !== status.health,
  });
}
