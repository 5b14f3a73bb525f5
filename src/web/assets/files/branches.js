// Which znodes of the tree are open, and their children. Children are read a page at a time, so it does not matter how many there are.

import { ask, refusal } from "./parts.js";
import { ancestors, parent_of } from "./paths.js";

/** @typedef {{ name: string, children: number, ephemeral: boolean, unreadable: boolean }} Child */
/**
 * The children that are shown of a znode.
 * @typedef {object} Listing
 * @property {Child[]} children
 * @property {number} all How many it has.
 * @property {number | null} next Where the next page begins.
 * @property {number} [status] The HTTP status, if the znode is missing or may not be read.
 */

/// A listing is not read again for this long, so a click reads only what it opens.
const FRESH_MS = 5000;

/**
 * @param {string} path
 * @param {number} pages
 * @returns {Promise<Listing>}
 */
async function read_pages(path, pages) {
  /** @type {Listing} */
  let listing = { children: [], all: 0, next: 0 };
  for (let page = 0; page < pages && listing.next !== null; page += 1) {
    const answer = await ask("children", { path, from: listing.next }).catch(refusal);
    if (answer.refused) return { children: [], all: 0, next: null, status: answer.status };
    listing = { children: [...listing.children, ...answer.children], all: answer.all, next: answer.next };
  }
  return listing;
}

/**
 * The listing with the child of this name. If that is on a later page, it comes first.
 * @param {Listing} listing
 * @param {string} path
 * @param {string} name
 * @returns {Promise<Listing>}
 */
async function with_child(listing, path, name) {
  /** @param {Child} child */
  const is_wanted = (child) => child.name === name;
  if (listing.children.length >= listing.all || listing.children.some(is_wanted)) return listing;
  const { children = [] } = await ask("children", { path, find: name }).catch(refusal);
  return { ...listing, children: [...children.filter(is_wanted), ...listing.children] };
}

export class Branches {
  /** The open znodes, and how many pages each shows. @type {Map<string, number>} */
  #open = new Map([["/", 1]]);
  /** @type {Map<string, { at: number, listing: Promise<Listing> }>} */
  #read = new Map();

  /**
   * @param {string} path
   * @param {boolean} is_open
   */
  set_open(path, is_open) {
    if (is_open === this.#open.has(path)) return;
    if (is_open) this.#open.set(path, 1);
    else this.#open.delete(path);
    this.#read.delete(path);
  }

  /** @param {string} path */
  add_page(path) {
    this.#open.set(path, (this.#open.get(path) ?? 0) + 1);
    this.#read.delete(path);
  }

  /**
   * Notes that a znode has other children, whose number its parent's listing has too.
   * @param {string} path
   */
  forget(path) {
    this.#read.delete(path);
    this.#read.delete(parent_of(path));
  }

  /**
   * The listings of the open znodes, by path. They lead to `chosen` as far as it exists and may be listed.
   * @param {string} chosen
   * @returns {Promise<Record<string, Listing>>}
   */
  async read(chosen) {
    const names = chosen.split("/").filter(Boolean);
    const above = ancestors(chosen);
    const shown = [...this.#open].filter(([path]) => ancestors(path).every((ancestor) => this.#open.has(ancestor)));
    // All levels at once: there may be hundreds.
    const listings = await Promise.all(shown.map(async ([path, pages]) => {
      const listing = await this.#listing(path, pages);
      const level = above.indexOf(path);
      if (level >= 0) return [path, await with_child(listing, path, names[level])];
      if (listing.status === 404) this.set_open(path, false);
      return [path, listing];
    }));
    return Object.fromEntries(listings);
  }

  /**
   * @param {string} path
   * @param {number} pages
   * @returns {Promise<Listing>}
   */
  #listing(path, pages) {
    const known = this.#read.get(path);
    if (known && Date.now() - known.at < FRESH_MS) return known.listing;
    const listing = read_pages(path, pages);
    this.#read.set(path, { at: Date.now(), listing });
    listing.catch(() => this.#read.delete(path));
    return listing;
  }
}
