// Chooses what of a schema is drawn. A picture of more than some dozen classes cannot be read, whatever its layout.
//
// An excerpt grows from one class along the strongest links. Each class comes with the link that has brought it, so the picture is
// connected where the schema is, and the strongest other links fill it up.

/**
 * @typedef {import("./schema.js").ClassLink} ClassLink
 * @typedef {{from: string, to: string, links: ClassLink[], weight: number}} Arrow All links from one class to another.
 * @typedef {{classes: string[], arrows: Arrow[], loops: Map<string, ClassLink[]>}} Excerpt `loops` are the links within a class.
 */

const ARROWS_PER_CLASS = 1.5;
/** A class without a link into the picture goes before one with a link, if it has so many times as many instances. */
const MUCH_LARGER = 10;

export class ClassGraph {
  /** @type {Map<string, number>} Each class with its weight, the heaviest first. */
  weights;
  /** @type {Arrow[]} The heaviest first. */
  arrows;
  #loops;
  #instances;

  /** @type {(links: ClassLink[], instances: Map<string, number>) => void} Classes that only have instances are part of it, too. */
  constructor(links, instances) {
    const { loops = [], others = [] } = Object.groupBy(links, ({ from, to }) => (from === to ? "loops" : "others"));
    this.#loops = Map.groupBy(loops, ({ from }) => from);
    this.#instances = instances;

    const weights = new Map([...instances].map(([iri, count]) => [iri, Math.log1p(count)]));
    for (const link of links) {
      for (const end of new Set([link.from, link.to])) weights.set(end, (weights.get(end) ?? 0) + weightOf(link));
    }
    this.weights = new Map([...weights].sort(([a, x], [b, y]) => y - x || a.localeCompare(b)));

    const arrowOf = (same) => {
      const [{ from, to }] = same;
      // Among equal links, those between important classes come first.
      const weight = Math.max(...same.map(weightOf)) * Math.log1p(Math.min(weights.get(from), weights.get(to)));
      return { from, to, links: same, weight };
    };
    const pairs = Map.groupBy(others, ({ from, to }) => `${from} ${to}`);
    this.arrows = [...pairs.values()].map(arrowOf).sort((a, b) => b.weight - a.weight);
  }

  /** @type {(size: number, centre?: string) => Excerpt} With a centre, its own neighbours come first, and nothing unconnected. */
  excerpt(size, centre = undefined) {
    const classes = new Set(centre ? [centre] : []);
    const chosen = new Set();
    const leadsOut = ({ from, to }) => classes.has(from) !== classes.has(to);
    const isAtCentre = ({ from, to }) => from === centre || to === centre;
    while (classes.size < size) {
      const arrow = this.arrows.find((own) => leadsOut(own) && isAtCentre(own)) ?? this.arrows.find(leadsOut);
      const other = !centre && this.#before(arrow, classes);
      if (other) classes.add(other);
      else if (arrow) {
        chosen.add(arrow);
        classes.add(arrow.from).add(arrow.to);
      } else break;
    }

    const within = this.arrows.filter(({ from, to }) => classes.has(from) && classes.has(to));
    for (const arrow of within.toSorted((a, b) => isAtCentre(b) - isAtCentre(a))) {
      if (chosen.size < ARROWS_PER_CLASS * size) chosen.add(arrow);
    }
    return { classes: [...classes], arrows: [...chosen], loops: this.#loops };
  }

  /** The heaviest class that an overview should have before the one to which an arrow leads, if there is one. */
  #before(arrow, classes) {
    const missing = [...this.weights.keys()].filter((iri) => !classes.has(iri));
    if (!arrow) return missing[0];
    const sizeOf = (iri) => this.#instances.get(iri) ?? 0;
    const next = classes.has(arrow.from) ? arrow.to : arrow.from;
    const leadsTo = (iri) => this.arrows.some(({ from, to }) => (from === iri && classes.has(to)) || (to === iri && classes.has(from)));
    return missing.find((iri) => sizeOf(iri) > MUCH_LARGER * sizeOf(next) && !leadsTo(iri));
  }
}

/** A link with a thousand times as many facts is not a thousand times as telling. */
function weightOf({ count = 1 }) {
  return Math.log1p(count);
}
