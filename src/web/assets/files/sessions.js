// Sessions, what they watch and which ephemerals they have.

import { ask, cell, duration, el, focus_again, link, number, plural, repeat } from "./parts.js";

const EVERY = 5000;
/// Rows that are shown at first, and added by each click.
const PAGE = 200;

function paths(title, list) {
  if (!list.count) return null;
  const more = list.count - list.first.length;
  return el("div", {}, el("h3", {}, title),
    el("ul.paths", {}, list.first.map((path) => el("li", {}, el("a", { href: link(path) }, path)))),
    more > 0 && el("p.muted", {}, `and ${number(more)} more`));
}

function details(connection) {
  const { watches, ephemerals } = connection;
  return el("tr.remark", {}, el("td", { colspan: 9 }, watches.count || ephemerals.count
    ? el("div.columns", {}, paths("Watches", watches), paths("Ephemeral znodes", ephemerals))
    : "This session has no watches and no ephemeral znodes."));
}

/// What the servers keep to themselves, and the setting that lets them tell it.
function hint(refused, about) {
  if (!refused.length) return null;
  const told = { cons: "sessions", wchc: "watches", dump: "ephemeral znodes" };
  return el("p.hint", {}, `The servers do not report their ${refused.map((word) => told[word]).join(", ")}. `,
    "To see them, add these words to ", el("code", {}, "4lw.commands.whitelist"), about.hosts ? " in the inventory, and deploy: " : " in their zoo.cfg: ",
    el("code", {}, refused.join(", ")));
}

export function sessions(view, about, signal) {
  let all;
  let open = "";
  let limit = PAGE;
  const find = el("input", { type: "search", placeholder: "Session, client, server or path", "aria-label": "Find sessions", oninput: () => search() });
  const place = el("div", {}, el("p.muted", {}, "Asking the servers …"));
  view.append(el("div.bar", {}, find), place);

  function row(connection) {
    const { session, address } = connection;
    const is_open = open === (session ?? address);
    const toggle = () => { open = is_open ? "" : session ?? address; look(); };
    const name = session ? el("button.link", { "aria-expanded": `${is_open}`, onclick: toggle }, session) : "–";
    return [el("tr", {},
      el("th", { scope: "row" }, name),
      cell("Client", address),
      cell("TLS", connection.tls === null ? "–" : connection.tls ? "yes" : "no"),
      cell("Server", connection.node),
      cell("Watches", session ? number(connection.watches.count) : "–"),
      cell("Ephemerals", session ? number(connection.ephemerals.count) : "–"),
      cell("Requests", number(connection.received)),
      cell("Latency", connection.latency === null ? "–" : `${number(connection.latency)} ms`),
      cell("Connected", connection.since === null ? "–" : duration(Date.now() - connection.since))),
    is_open && details(connection)];
  }

  function show() {
    const heads = ["Session", "Client", "TLS", "Server", "Watches", "Ephemerals", "Requests", "Latency", "Connected"];
    const more = all.found - all.connections.length;
    const focused = place.contains(document.activeElement) && document.activeElement.textContent;
    place.replaceChildren(...[
      ...all.problems.map((text) => el("p.problem", {}, text)),
      hint(all.refused, about),
      el("p.muted", {}, all.found === all.all ? plural(all.all, "connection") : `${number(all.found)} of ${plural(all.all, "connection")}`),
      all.found > 0 && el("table.sessions", {},
        el("thead", {}, el("tr", {}, heads.map((head) => el("th", { scope: "col" }, head)))),
        el("tbody", {}, all.connections.flatMap(row).filter(Boolean))),
      more > 0 && el("button", { onclick: () => { limit += PAGE; look(); } }, `Show more (${number(more)} remaining)`),
    ].filter(Boolean));
    focus_again(place, focused);
  }

  /// Asks for what is shown. A later question makes earlier answers void.
  async function look() {
    const turn = look.turn = (look.turn ?? 0) + 1;
    const answer = await ask("sessions", { find: find.value.trim(), count: limit, open });
    if (signal.aborted || turn !== look.turn) return;
    all = answer;
    show();
  }

  function search() {
    limit = PAGE;
    clearTimeout(search.timer);
    search.timer = setTimeout(() => look().catch(() => {}), 100);
  }

  // Somebody may be reading with the keyboard or selecting text.
  repeat(signal, EVERY, async () => (place.contains(document.activeElement) || !getSelection().isCollapsed ? undefined : look()));
  return (rest) => {
    open = rest.slice(1);
    if (find.value === open) return;
    find.value = open;
    look().catch(() => {});
  };
}
