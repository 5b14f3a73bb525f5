// Finds what an edit has changed, and keeps the stored line ends, which a text field does not.

/** @typedef {{ old?: number, edited?: number }} Step Positions of an item in both lists; one is missing if it was added or removed. */

/// Beyond so many added and removed items the search ends, and the rest counts as replaced.
const CHANGES_MAX = 3000;
const LINE_END = /\r\n|\r|\n/g;

/**
 * The shortest way from one list to another, by Myers's algorithm.
 * @param {string[]} old
 * @param {string[]} edited
 * @returns {Step[]}
 */
export function diff(old, edited) {
  /** @typedef {{ x: number, y: number, equal: number, before?: Reach }} Reach The end of one change and `equal` items after it. */
  /** @type {(x: number, y: number, before?: Reach) => Reach} */
  const slide = (x, y, before) => {
    let equal = 0;
    while (x + equal < old.length && old[x + equal] === edited[y + equal]) equal += 1;
    return { x: x + equal, y: y + equal, equal, before };
  };
  let best = slide(0, 0);
  /** @type {(Reach | undefined)[]} */
  let front = [best];
  while (best.x + best.y < old.length + edited.length && front.length <= CHANGES_MAX) {
    front = [...front, undefined].map((above, at, all) => {
      const left = all[at - 1];
      const adds = above && above.y < edited.length ? above : undefined;
      if (left && left.x < old.length && (!adds || left.x >= adds.x)) return slide(left.x + 1, left.y, left);
      return adds && slide(adds.x, adds.y + 1, adds);
    });
    for (const reach of front) if (reach && reach.x + reach.y > best.x + best.y) best = reach;
  }
  /** @type {Step[]} */
  const steps = [];
  for (let y = edited.length - 1; y >= best.y; y -= 1) steps.push({ edited: y });
  for (let x = old.length - 1; x >= best.x; x -= 1) steps.push({ old: x });
  for (let reach = /** @type {Reach | undefined} */ (best); reach; reach = reach.before) {
    const { x, y, equal, before } = reach;
    for (let back = 1; back <= equal; back += 1) steps.push({ old: x - back, edited: y - back });
    if (before) steps.push(before.x < x - equal ? { old: before.x } : { edited: before.y });
  }
  return steps.reverse();
}

/** @param {string} text */
const lines_of = (text) => text.split(LINE_END);

/**
 * For each edited item, the position of the old item that it is or replaces.
 * @param {string[]} old
 * @param {string[]} edited
 * @returns {(number | undefined)[]}
 */
function origins(old, edited) {
  const found = [];
  /** @type {number[]} */
  let removed = [];
  for (const step of diff(old, edited)) {
    if (step.old === undefined) {
      found.push(removed.shift());
    } else if (step.edited === undefined) {
      removed.push(step.old);
    } else {
      found.push(step.old);
      removed = [];
    }
  }
  return found;
}

/**
 * The edited text with the line ends of the stored one. A new line ends like the line before it.
 * @param {string} stored
 * @param {string} edited
 */
export function with_line_ends(stored, edited) {
  const [ends, lines] = [stored.match(LINE_END) ?? [], lines_of(edited)];
  let end = ends[0] ?? "\n";
  return origins(lines_of(stored), lines).map((origin, at) => {
    end = ends[origin ?? -1] ?? end;
    return at < lines.length - 1 ? lines[at] + end : lines[at];
  }).join("");
}
