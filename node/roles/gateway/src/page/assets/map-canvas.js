// The picture of a map. While the thread paints the geometries for a new camera, the last image moves with the base map.

import { assign, byId, fill, html } from "./dom.js";
import { paintGround, paintLabels, scaleBarOf } from "./map-base.js";
import { fitted, moved, resized, screenX, screenY, visibleBox } from "./map-camera.js";
import { latestOnly } from "./map-thread.js";

/** The custom properties of `map.css`, without `--map-`. */
const COLOURS = ["sea", "land", "border", "grid", "label", "halo", "highlight"];
/** The number of colours for columns. */
export const SERIES = 4;

export class MapCanvas {
  element = html("canvas");
  scaleBar = html("span", { class: "map-scale" });
  /** @type {import("./map-camera.js").Camera | null} Null until the canvas has a size. */
  camera = null;
  #thread;
  #frame;
  #world;
  #onThinned;
  #palette;
  #isFitted = true;
  #highlighted = null;
  /** Each is an image with the camera that it was painted for. */
  #layers = { all: null, highlight: null };
  #animation = 0;

  /**
   * @param {import("./map-thread.js").MapThread} thread
   * @param {{extent: import("./parts.js").Box, isEarth: boolean}} frame
   * @param {import("./map-base.js").World | null} world
   * @param {{signal: AbortSignal, onThinned: (isThinned: boolean) => void}} options
   */
  constructor(thread, frame, world, { signal, onThinned }) {
    this.#thread = thread;
    this.#frame = frame;
    this.#world = world;
    this.#onThinned = onThinned;
    const layOut = () => this.#layOut();
    const observer = new ResizeObserver(layOut);
    observer.observe(this.element);
    signal.addEventListener("abort", () => observer.disconnect());
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", layOut, { signal });
    byId("theme").addEventListener("change", layOut, { signal });
  }

  fit() {
    this.#isFitted = true;
    this.#layOut();
  }

  /** Zooms by a factor, and brings what was at the pixel `from` to the pixel `to`. */
  move(from, to, factor) {
    this.#isFitted = false;
    this.#show(moved(this.camera, from, to, factor));
  }

  /** @param {number | null} literal */
  highlight(literal) {
    if (literal === this.#highlighted) return;
    this.#highlighted = literal;
    this.#setLayer("highlight", null);
    this.#paintHighlight();
  }

  #layOut() {
    const { clientWidth: width, clientHeight: height } = this.element;
    if (width === 0 || height === 0) return;
    this.#palette = paletteOf(this.element);
    this.#show(this.#isFitted ? fitted({ ...this.#frame, width, height }) : resized(this.camera, width, height));
  }

  #show(camera) {
    this.camera = camera;
    assign(this.element, { "aria-busy": "true" });
    this.#redraw();
    this.#paintAll();
    this.#paintHighlight();
  }

  #paintAll = latestOnly(async () => {
    const layer = await this.#paint({ colours: this.#palette.series, isHighlight: false });
    this.#setLayer("all", layer);
    this.#onThinned(layer.isThinned);
  });

  #paintHighlight = latestOnly(async () => {
    const only = this.#highlighted;
    if (only === null) return;
    const layer = await this.#paint({ colours: [this.#palette.highlight], isHighlight: true }, only);
    if (only === this.#highlighted) this.#setLayer("highlight", layer);
    else layer.image.close();
  });

  async #paint(look, only) {
    const { camera } = this;
    const style = { ...look, halo: this.#palette.halo, pixelRatio: devicePixelRatio };
    return { camera, ...(await this.#thread.call("paint", { camera, style, only })) };
  }

  #setLayer(name, layer) {
    this.#layers[name]?.image.close();
    this.#layers[name] = layer;
    this.#redraw();
  }

  #redraw() {
    cancelAnimationFrame(this.#animation);
    this.#animation = requestAnimationFrame(() => this.#draw());
  }

  #draw() {
    const { camera, element } = this;
    // Setting the size also clears the canvas.
    element.width = Math.ceil(camera.width * devicePixelRatio);
    element.height = Math.ceil(camera.height * devicePixelRatio);
    const context = element.getContext("2d");
    context.scale(element.width / camera.width, element.height / camera.height);
    paintGround(context, camera, this.#world, this.#palette);
    for (const layer of Object.values(this.#layers).filter(Boolean)) {
      const { left, bottom, right, top } = visibleBox(layer.camera);
      const x = screenX(camera, left);
      const y = screenY(camera, top);
      context.drawImage(layer.image, x, y, screenX(camera, right) - x, screenY(camera, bottom) - y);
    }
    paintLabels(context, camera, this.#palette);

    const { pixels, label } = scaleBarOf(camera);
    fill(this.scaleBar, label).style.width = `${pixels}px`;
    assign(element, { "aria-busy": String(this.#layers.all?.camera !== camera) });
  }
}

/** A canvas understands neither `var()` nor `light-dark()`, so the style sheet resolves each colour first. */
function paletteOf(element) {
  const resolved = (name) => {
    element.style.color = `var(--map-${name})`;
    return getComputedStyle(element).color;
  };
  const series = Array.from({ length: SERIES }, (_, i) => resolved(`series-${i}`));
  return { ...Object.fromEntries(COLOURS.map((name) => [name, resolved(name)])), series };
}
