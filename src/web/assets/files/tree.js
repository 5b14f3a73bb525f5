// The tree of znodes. Children are read when a znode is opened, a page at a time, so it does not matter how many there are.

import { ask, el, link, notice, number, plural, repeat } from "./parts.js";
import { subtree_sizes } from "./sizes.js";
import { divider, name_label } from "./tree_layout.js";
import { znode } from "./znode.js";

/// As many names as one search finds.
const FOUND_MAX = 200;

const join = (parent, name) => (parent === "/" ? `/${name}` : `${parent}/${name}`);
const parent_of = (path) => path.slice(0, path.lastIndexOf("/")) || "/";

export function tree(view, about, signal) {
  const root = { path: "/", name: "/", level: 1, count: 1, open: false, children: [] };
  const known = new Map([["/", root]]);
  let active = "/";
  /// What is found for the text in the search field; `undefined` while that is empty.
  let found;

  const find = el("input", {
    type: "search", placeholder: "Find a name or a path", "aria-label": "Find a path",
    autocapitalize: "off", autocomplete: "off", spellcheck: "false", oninput: () => search(), onkeydown: (event) => searched(event),
  });
  const list = el("div.list", { role: "tree", "aria-label": "Znodes", onkeydown: (event) => moved(event) });
  const pane = el("section.znode");
  const sizes = subtree_sizes(about, signal);
  const in_values = el("input", { type: "checkbox", name: "values", onchange: () => search() });
  const heads = el("div.heads", { "aria-hidden": "true" }, el("span.name", {}, "Name"), el("span.count", {}, "Children"), about.sizes && el("span.size", {}, "Size"));
  const bar = el("div.bar", {}, find, about.subtrees && el("label.check", {}, in_values, "in values"));
  view.append(el("section.browse", {}, bar, heads, list, sizes.status, divider(view)), pane);
  const show_znode = znode(pane, about, signal, refresh);

  /// Reads children of a znode: again from the first, or those after the last that are known.
  async function load(node, more = false) {
    take(node, await ask("children", { path: node.path, from: more ? node.next : 0 }), more);
  }

  function take(node, answer, more = false) {
    const children = answer.children.map((child) => adopt(node, child));
    node.children = more ? [...node.children, ...children] : children;
    node.next = answer.next;
    node.pages = more ? node.pages + 1 : 1;
    node.count = answer.all;
  }

  function adopt(parent, child) {
    const path = join(parent.path, child.name);
    const node = known.get(path) ?? { path, name: child.name, level: parent.level + 1, open: false, children: [] };
    Object.assign(node, { count: child.children, ephemeral: child.ephemeral, unreadable: child.unreadable });
    known.set(path, node);
    return node;
  }

  async function open(node, is_open) {
    node.open = is_open && await load(node).then(() => true, (error) => { notice(error.message); return false; });
    draw();
  }

  /// Opens all that is above a znode. In a large directory it may not be among the children that are shown; then it is added.
  async function reveal(path) {
    const names = path.split("/").filter(Boolean);
    const above = names.map((_, at) => `/${names.slice(0, at).join("/")}`);
    // All levels at once: there may be hundreds.
    const answers = await Promise.all(above.map((path) => (known.get(path)?.open ? undefined : ask("children", { path }))));
    if (!names.length && !root.open) answers.push(await ask("children", { path: "/" }));
    let node = root;
    for (const [at, answer] of answers.entries()) {
      if (answer) take(node, answer);
      node.open = true;
      if (at === names.length) break;
      let child = node.children.find((child) => child.name === names[at]);
      if (!child) {
        const { children } = await ask("children", { path: node.path, find: names[at] });
        const same = children.find((child) => child.name === names[at]);
        if (!same) return;
        child = adopt(node, same);
        node.children.unshift(child);
      }
      node = child;
    }
    active = node.path;
  }

  /// Shows what has changed among the children of a znode; `gone` is one that was deleted. Where more than the first page is
  /// shown, nothing is read again: that would take the place from whoever reads there.
  async function refresh(path, gone = "") {
    const node = known.get(path);
    if (node) node.children = node.children.filter((child) => child.path !== gone);
    if (node?.open && node.pages === 1) await load(node).catch(() => {});
    draw();
  }

  function row(node) {
    const opens = node.count > 0;
    return el("a.row", {
      role: "treeitem", href: link(node.path), "aria-level": node.level, "data-path": node.path,
      "aria-expanded": opens ? `${node.open}` : undefined,
      "aria-selected": `${node.path === active}`, tabindex: node.path === active ? 0 : -1,
      onclick: (event) => {
        if (!event.target.classList.contains("twist")) return;
        event.preventDefault();
        open(node, !node.open);
      },
    },
    el("span.twist", { "aria-hidden": "true" }, opens ? (node.open ? "▾" : "▸") : ""),
    name_label(node.name),
    node.ephemeral && el("small", {}, "ephemeral"),
    node.unreadable && el("small.closed", { title: "Its ACL does not permit reading its data or its children" }, "no access"),
    el("small.count", {}, node.unreadable ? "?" : opens && (node !== root || node.open) ? number(node.count) : ""),
    sizes.label(node.path));
  }

  function rows(node) {
    if (!node.open) return [row(node)];
    const left = node.count - node.children.length;
    const more = node.next && left > 0 && el("button.more", {
      "aria-level": node.level + 1, onclick: () => load(node, true).then(draw),
    }, `Show more (${number(left)} remaining)`);
    const rest = !node.next && left > 0 && el("p.more.muted", { "aria-level": node.level + 1 }, `and ${number(left)} more; to find one of them, search for its full name`);
    return [row(node), ...node.children.flatMap(rows), more, rest].filter(Boolean);
  }

  function indented(elements) {
    for (const element of elements) element.style.setProperty("--level", element.getAttribute("aria-level"));
    return elements;
  }

  function draw() {
    heads.hidden = Boolean(found);
    const had_focus = list.contains(document.activeElement);
    list.replaceChildren(...(found ?? indented(rows(root))));
    if (had_focus) chosen()?.focus();
  }

  const chosen = () => list.querySelector("[aria-selected=true]") ?? list.querySelector(".row");

  /// Arrow keys go through the tree as in a file manager.
  function moved(event) {
    const here = document.activeElement.closest(".row");
    if (!here) return;
    // What a search has found may not have been shown in the tree yet.
    const node = (!found && known.get(here.dataset.path)) || { open: false, count: 0 };
    const all = [...list.querySelectorAll(".row")];
    const at = all.indexOf(here);
    const to = {
      ArrowDown: () => all[at + 1], ArrowUp: () => all[at - 1], Home: () => all[0], End: () => all.at(-1),
      ArrowRight: () => (node.open ? all[at + 1] : node.count > 0 && open(node, true) && undefined),
      ArrowLeft: () => (node.open ? open(node, false) && undefined : all.find((row) => row.dataset.path === parent_of(node.path))),
    }[event.key];
    if (!to) return;
    event.preventDefault();
    const next = to();
    if (!next) return;
    here.tabIndex = -1;
    next.tabIndex = 0;
    next.focus();
  }

  /// Finds names anywhere in the tree. With a slash, finds children of the path before the last one. Or finds values.
  async function look_for(text, long) {
    if (in_values.checked || !text.includes("/")) {
      const { found, seen, is_whole, unreadable } = await ask(in_values.checked ? "find-values" : "find", { find: text, long });
      const without = unreadable ? `, excluding ${plural(unreadable, "unreadable subtree")}` : "";
      const further = in_values.checked ? "to search all znodes, use zkctl data find --contains" : "to search the children of one znode, enter a path such as /app/name";
      if (found.length >= FOUND_MAX) return [`The first ${number(found.length)} that were found`, found];
      if (is_whole) return [`${number(found.length)} found in ${number(seen)} znodes${without}`, found];
      const rest = long ? `There are more znodes; ${further}` : el("button.link", { onclick: () => search(true) }, "Continue searching");
      return [[`${number(found.length)} found in the first ${number(seen)} znodes${without}. `, rest], found];
    }
    const path = text.startsWith("/") ? text : `/${text}`;
    const above = parent_of(path);
    const answer = await ask("children", { path: above, find: path.slice(path.lastIndexOf("/") + 1) });
    return [`${number(answer.found)} of ${number(answer.all)} below ${above}`, answer.children.map((child) => join(above, child.name))];
  }

  function search(long = false) {
    clearTimeout(search.timer);
    search.timer = setTimeout(async () => {
      const text = find.value.trim();
      if (!text) {
        found = undefined;
        return draw();
      }
      if (long) {
        found = [el("p.muted", {}, "Searching …")];
        draw();
      }
      const is_of_values = in_values.checked;
      const [title, paths] = await look_for(text, long).catch((error) => [error.message, []]);
      if (find.value.trim() !== text || in_values.checked !== is_of_values) return;
      found = [el("p.muted", {}, title), ...paths.map((path) => el("a.row", { href: link(path), "data-path": path }, name_label(path)))];
      draw();
    }, long ? 0 : 150);
  }

  function searched(event) {
    const first = found?.find((element) => element.matches(".row"));
    if (event.key === "Escape") {
      find.value = "";
      search();
    } else if (event.key === "Enter") {
      const path = `/${find.value.trim().replace(/^\/+|\/+$/g, "")}`;
      location.hash = first && !known.has(path) ? first.hash : link(path);
    } else if (event.key === "ArrowDown") {
      event.preventDefault();
      (first ?? chosen())?.focus();
    }
  }

  // Children of the root come and go too.
  repeat(signal, 10000, () => (root.open && !list.contains(document.activeElement) ? refresh("/") : Promise.resolve()));

  return async (path) => {
    // On a phone either the tree or a znode is shown.
    view.classList.toggle("chosen", path !== "");
    active = path || "/";
    find.value = "";
    found = undefined;
    show_znode(active);
    draw();
    await reveal(active).catch(() => {});
    draw();
    chosen()?.scrollIntoView({ block: "nearest" });
  };
}
