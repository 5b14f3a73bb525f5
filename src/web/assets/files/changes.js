// What was changed last, by which session.

import { ask, cell, el, link, number, repeat } from "./parts.js";
import { recover_command } from "./recover.js";

const EVERY = 3000;
const PAGE = 100;
const WORDS = { created: "created", changed: "changed", deleted: "deleted", acl: "ACL changed", ended: "deleted with its session" };

const clock = (ms) => new Date(ms).toLocaleTimeString("en-GB");
const day = (ms) => new Date(ms).toLocaleDateString("en-GB", { weekday: "long", day: "numeric", month: "long" });

function row(change, command) {
  return el("tr", {},
    el("th", { scope: "row" }, change.what === "deleted" || change.what === "ended" ? change.path : el("a", { href: link(change.path) }, change.path), command),
    cell("What", `${WORDS[change.what] ?? change.what}${change.times > 1 ? `, ${number(change.times)} times` : ""}`),
    cell("When", el("time", { datetime: new Date(change.time).toISOString(), title: day(change.time) }, clock(change.time))),
    cell("Session", change.session === "0x0" ? "–" : el("a", { href: `#/sessions/${change.session}` }, change.session)),
    cell("Zxid", change.zxid));
}

/// The same change again and again is one row, with the time of the last.
function joined(changes) {
  const rows = new Map();
  for (const change of changes) {
    const key = JSON.stringify([change.path, change.what, change.session]);
    const row = rows.get(key);
    if (row) row.times += 1;
    else rows.set(key, { ...change, times: 1 });
  }
  return [...rows.values()];
}

export function changes(view, about, signal) {
  let all = [];
  let limit = PAGE;
  let last;
  const find = el("input", { type: "search", placeholder: "Path or session", "aria-label": "Find changes", oninput: () => show() });
  const place = el("div", {}, el("p.muted", {}, "Reading the log …"));
  view.append(el("div.bar", {}, find), place);

  function show() {
    const text = find.value.trim();
    const found = all.filter((change) => change.path.includes(text) || change.session.includes(text));
    const rows = joined(found);
    // The command finds the last deletion of a path. `all` begins with the newest change.
    const command = ({ path, what, zxid }) => {
      const own = all.filter((change) => change.path === path);
      const at = own.findIndex((change) => change.what === "deleted" || change.what === "ended");
      return what === "deleted" && own[at].zxid === zxid && recover_command(about, path, at > 0);
    };
    const more = rows.length - limit;
    const heads = ["Path", "What", "When", "Session", "Zxid"];
    place.replaceChildren(...[
      el("p.muted", {}, `The last ${number(all.length)} changes of znodes${text ? `, ${number(found.length)} of them with “${text}”` : ""}`),
      rows.length > 0 && el("table.changes", {},
        el("thead", {}, el("tr", {}, heads.map((head) => el("th", { scope: "col" }, head)))),
        el("tbody", {}, rows.slice(0, limit).map((change) => row(change, command(change))))),
      more > 0 && el("button", { onclick: () => { limit += PAGE; show(); } }, `Show more (${number(more)} remaining)`),
    ].filter(Boolean));
  }

  repeat(signal, EVERY, async () => {
    const answer = await ask("changes");
    const newest = answer.changes.at(-1)?.zxid ?? "";
    if (signal.aborted || newest === last || place.contains(document.activeElement) || !getSelection().isCollapsed) return;
    last = newest;
    all = answer.changes.reverse();
    show();
  });
}
