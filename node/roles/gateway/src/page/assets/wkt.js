// Reads Well-Known Text (OGC 06-103r4, section 7) after the optional IRI of its reference system. Z and M are skipped.

import { DEPTH_MAX, EARTH, NotDrawn, addPart, invalid, tooDeep } from "./parts.js";

const SYSTEM = /\s*<([^<>\s]+)>/y;
/** PostGIS names the system so, and has the longitude first. */
const SRID = /\s*SRID=(\d+)\s*;/iy;
const WORD = /\s*([a-z]+)/iy;
const DIMENSIONS = /\s*(ZM|Z|M)\b/iy;
const EMPTY = /\s*EMPTY\b/iy;
const NUMBER = String.raw`[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?`;
const POSITION = new RegExp(String.raw`\s*(${NUMBER})\s+(${NUMBER})(?:\s+${NUMBER}){0,2}`, "iy");
const OPEN = /\s*\(/y;
const COMMA = /\s*,/y;
const CLOSE = /\s*\)/y;
const END = /\s*$/y;

/** The start of the URL or the URN of a reference system. The authority, an optional version and the code follow. */
const REGISTRY = /^(https?:\/\/(www\.)?opengis\.net\/def\/crs\/|urn:(x-)?ogc:def:crs:)/;
const CRS84 = /^OGC[/:]([^/:]*[/:])?CRS84h?$/i;
const EPSG_4326 = /^EPSG[/:]([^/:]*[/:])?4326$/i;
const CURVED = /^(CIRCULARSTRING|COMPOUNDCURVE|CURVEPOLYGON|MULTICURVE|MULTISURFACE|POLYHEDRALSURFACE|TIN)$/;

/** @type {(text: string) => {system: string, parts: import("./parts.js").Part[]}} Throws `NotDrawn`. */
export const readWkt = (text) => new Reader(text).literal();

/** @type {(iri: string) => {system: string, isLatitudeFirst: boolean}} */
export function systemNamed(iri) {
  const name = iri.replace(REGISTRY, "");
  const isLatitudeFirst = EPSG_4326.test(name);
  return { system: isLatitudeFirst || CRS84.test(name) ? EARTH : iri, isLatitudeFirst };
}

class Reader {
  #text;
  #at = 0;
  #parts = [];
  #isLatitudeFirst = false;

  constructor(text) {
    this.#text = text;
  }

  literal() {
    const system = this.#system();
    if (!this.#take(END)) this.#geometry(0);
    this.#expect(END);
    return { system, parts: this.#parts };
  }

  #system() {
    const iri = this.#take(SYSTEM)?.[1];
    if (!iri) {
      const code = Number(this.#take(SRID)?.[1] ?? 0);
      return code === 0 || code === 4326 ? EARTH : `http://www.opengis.net/def/crs/EPSG/0/${code}`;
    }
    const { system, isLatitudeFirst } = systemNamed(iri);
    this.#isLatitudeFirst = isLatitudeFirst;
    return system;
  }

  #geometry(depth) {
    const type = this.#expect(WORD)[1]
      .toUpperCase()
      .replace(/(ZM|Z|M)$/, "");
    this.#take(DIMENSIONS);
    switch (type) {
      case "POINT":
        return addPart(this.#parts, "dots", [this.#point([])]);
      case "MULTIPOINT":
        return addPart(this.#parts, "dots", [this.#points()]);
      case "LINESTRING":
      case "LINEARRING":
        return this.#line();
      case "MULTILINESTRING":
        return this.#list(() => this.#line());
      case "POLYGON":
      case "TRIANGLE":
        return this.#polygon();
      case "MULTIPOLYGON":
        return this.#list(() => this.#polygon());
      case "GEOMETRYCOLLECTION":
      case "GEOMCOLLECTION":
        if (depth === DEPTH_MAX) throw tooDeep();
        return this.#list(() => this.#geometry(depth + 1));
      default:
        throw CURVED.test(type) ? new NotDrawn(`of the type ${type}`) : invalid();
    }
  }

  #point(path) {
    if (this.#take(EMPTY)) return path;
    this.#expect(OPEN);
    this.#addPosition(path, this.#expect(POSITION));
    this.#expect(CLOSE);
    return path;
  }

  /** The parentheses around each point are optional. */
  #points() {
    const path = [];
    this.#list(() => {
      const position = this.#take(POSITION);
      if (position) this.#addPosition(path, position);
      else this.#point(path);
    });
    return path;
  }

  #line() {
    addPart(this.#parts, "line", [this.#path()]);
  }

  #polygon() {
    const rings = [];
    this.#list(() => rings.push(this.#path()));
    addPart(this.#parts, "area", rings);
  }

  #path() {
    const path = [];
    this.#list(() => this.#addPosition(path, this.#expect(POSITION)));
    return path;
  }

  #addPosition(path, position) {
    if (this.#isLatitudeFirst) path.push(Number(position[2]), Number(position[1]));
    else path.push(Number(position[1]), Number(position[2]));
  }

  #list(readItem) {
    if (this.#take(EMPTY)) return;
    this.#expect(OPEN);
    do readItem();
    while (this.#take(COMMA));
    this.#expect(CLOSE);
  }

  #expect(pattern) {
    const match = this.#take(pattern);
    if (!match) throw invalid();
    return match;
  }

  #take(pattern) {
    pattern.lastIndex = this.#at;
    const match = pattern.exec(this.#text);
    if (match) this.#at = pattern.lastIndex;
    return match;
  }
}
