// Places the vertices of a graph: they repel each other, edges pull, and the steps shrink until all rest.

const STEPS = 250;
const EDGE_LENGTH = 100;
/** Edges grow with the edges that meet them, so that many neighbours find room on one ring. */
const LENGTH_PER_EDGE = 5;
const REPULSION = 420;
const SPRING = 0.4;
const GRAVITY = 0.06;

/**
 * Moves the vertices at once, without animation.
 * @param {import("./network.js").Network} network
 * @param {number} aspect width by height of the frame, which the graph should fill
 */
export function layOut(network, aspect) {
  const bodies = new Map([...network.vertices.values()].map((vertex) => [vertex, { vertex, fx: 0, fy: 0 }]));
  const all = [...bodies.values()];
  const repel = (distance) => -REPULSION / distance;
  const edges = [...network.edges.values()];
  const degree = (vertex) => edges.filter(({ from, to }) => from === vertex || to === vertex).length;
  const springs = edges.map(({ from, to }) => {
    const length = EDGE_LENGTH + LENGTH_PER_EDGE * Math.max(degree(from), degree(to));
    return { a: bodies.get(from), b: bodies.get(to), attract: (distance) => (distance - length) * SPRING };
  });
  const stretch = Math.sqrt(aspect);
  for (let step = STEPS; step > 0; step--) {
    for (let i = 0; i < all.length; i++) {
      all[i].fx = (-all[i].vertex.x * GRAVITY) / stretch;
      all[i].fy = -all[i].vertex.y * GRAVITY * stretch;
      for (let j = 0; j < i; j++) pull(all[i], all[j], repel);
    }
    for (const { a, b, attract } of springs) pull(a, b, attract);
    const moveMax = 60 * (step / STEPS) ** 2;
    for (const { vertex, fx, fy } of all) {
      const share = Math.min(1, moveMax / Math.hypot(fx, fy));
      vertex.x += fx * share;
      vertex.y += fy * share;
    }
  }
}

function pull(a, b, force) {
  const dx = b.vertex.x - a.vertex.x;
  const dy = b.vertex.y - a.vertex.y;
  const distance = Math.sqrt(dx * dx + dy * dy) || 1;
  const strength = force(distance) / distance;
  a.fx += dx * strength;
  a.fy += dy * strength;
  b.fx -= dx * strength;
  b.fy -= dy * strength;
}
