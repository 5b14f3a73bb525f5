// The tree of znodes, beside the znode that is chosen.

import { Branches } from "./branches.js";
import { Feed } from "./feed.js";
import { el, link, number } from "./parts.js";
import { ancestors, join, normalized, parent_of } from "./paths.js";
import { tree_search } from "./search.js";
import { subtree_sizes } from "./sizes.js";
import { divider, name_label } from "./tree_layout.js";
import { znode } from "./znode.js";

const EVERY = 10000;

export function tree(view, about, signal) {
  const branches = new Branches();
  let active = "/";
  /// The znode that was last scrolled into view.
  let scrolled_to;

  const list = el("div.list", { role: "tree", "aria-label": "Znodes", onkeydown: (event) => moved(event) });
  const pane = el("section.znode");
  const sizes = subtree_sizes(about, signal);
  const heads = el("div.heads", { "aria-hidden": "true" }, el("span.name", {}, "Name"), el("span.count", {}, "Children"), about.sizes && el("span.size", {}, "Size"));
  const levels = el("div.levels", {}, heads, list);
  const search = tree_search(about, signal, levels);
  search.results.addEventListener("keydown", moved);
  view.append(el("section.browse", {}, search.bar, levels, search.results, sizes.status, divider(view)), pane);
  const feed = new Feed({ place: list, signal, every: EVERY, read, draw });
  const show_znode = znode(pane, about, signal, refresh);

  async function read() {
    const chosen = active;
    return { chosen, listings: await branches.read(chosen) };
  }

  function open(path, is_open) {
    branches.set_open(path, is_open);
    feed.update();
  }

  /// Shows what has changed among the children of a znode.
  function refresh(path) {
    branches.forget(path);
    feed.refresh();
  }

  /// `listing` is missing if the znode is closed.
  function row(node, listing) {
    const count = listing?.all ?? node.children;
    const opens = count > 0;
    const unreadable = listing ? listing.status === 403 : node.unreadable;
    return el("a.row", {
      role: "treeitem", href: link(node.path), "aria-level": node.level, "data-path": node.path,
      "aria-expanded": opens ? `${Boolean(listing)}` : undefined,
      "aria-selected": `${node.path === active}`, tabindex: -1,
      onclick: (event) => {
        if (!event.target.classList.contains("twist")) return;
        event.preventDefault();
        open(node.path, !listing);
      },
    },
    el("span.twist", { "aria-hidden": "true" }, opens ? (listing ? "▾" : "▸") : ""),
    name_label(node.name),
    node.ephemeral && el("small", {}, "ephemeral"),
    unreadable && el("small.closed", { title: "Its ACL does not permit reading its data or its children" }, "no access"),
    el("small.count", {}, unreadable ? "?" : opens && (node.path !== "/" || listing) ? number(count) : ""),
    sizes.label(node.path));
  }

  function rows(node, listings) {
    const listing = listings[node.path];
    if (!listing) return [row(node)];
    const level = node.level + 1;
    const left = listing.all - listing.children.length;
    const more = listing.next && left > 0 && el("button.more", {
      "aria-level": level, onclick: () => { branches.add_page(node.path); feed.update(); },
    }, `Show more (${number(left)} remaining)`);
    const rest = !listing.next && left > 0 && el("p.more.muted", { "aria-level": level }, `and ${number(left)} more; to find one of them, search for its full name`);
    const children = listing.children.flatMap((child) => rows({ ...child, path: join(node.path, child.name), level }, listings));
    return [row(node, listing), ...children, more, rest].filter(Boolean);
  }

  function indented(elements) {
    for (const element of elements) element.style.setProperty("--level", element.getAttribute("aria-level"));
    return elements;
  }

  function draw({ chosen, listings }) {
    list.replaceChildren(...indented(rows({ path: "/", name: "/", level: 1, children: 1 }, listings)));
    // The chosen znode has no row if it is missing, or below one that is protected or closed.
    const way = new Set([...ancestors(chosen), chosen]);
    const nearest = [...list.querySelectorAll(".row")].findLast((row) => way.has(row.dataset.path));
    nearest.tabIndex = 0;
    if (scrolled_to !== chosen) nearest.scrollIntoView({ block: "nearest" });
    scrolled_to = chosen;
  }

  /// Arrow keys go through the tree as in a file manager.
  function moved(event) {
    const here = document.activeElement.closest(".row");
    if (!here) return;
    // The results of a search cannot be opened.
    const { path } = here.dataset;
    const expanded = here.getAttribute("aria-expanded");
    const all = [...event.currentTarget.querySelectorAll(".row")];
    const at = all.indexOf(here);
    const to = {
      ArrowDown: () => all[at + 1], ArrowUp: () => all[at - 1], Home: () => all[0], End: () => all.at(-1),
      ArrowRight: () => (expanded === "false" ? open(path, true) : expanded && all[at + 1]),
      ArrowLeft: () => (expanded === "true" ? open(path, false) : all.find((row) => row.dataset.path === parent_of(path))),
    }[event.key];
    if (!to) return;
    event.preventDefault();
    const next = to();
    if (!next) return;
    here.tabIndex = -1;
    next.tabIndex = 0;
    next.focus();
  }

  return (path) => {
    // On a phone either the tree or a znode is shown.
    view.classList.toggle("chosen", path !== "");
    active = normalized(path);
    search.clear();
    show_znode(active);
    for (const above of ["/", ...ancestors(active)]) branches.set_open(above, true);
    feed.update();
  };
}
