// The datatypes of geometry literals.

export const GEO = "http://www.opengis.net/ont/geosparql#";

const MEDIA_TYPES = "www.iana.org/assignments/media-types/application/";

/** The formats of geometry literals by their datatypes. */
export const FORMATS = new Map([
  [`${GEO}wktLiteral`, "WKT"],
  ["http://www.opengis.net/ont/sf#wktLiteral", "WKT"],
  ["http://www.openlinksw.com/schemas/virtrdf#Geometry", "WKT"],
  [`${GEO}WKTLiteral`, "WKT"],
  ["http://strdf.di.uoa.gr/ontology#WKT", "WKT"],
  [`${GEO}geoJSONLiteral`, "GeoJSON"],
  ...["http", "https"].flatMap((scheme) =>
    ["geo+json", "vnd.geo+json"].map((name) => [`${scheme}://${MEDIA_TYPES}${name}`, "GeoJSON"]),
  ),
  [`${GEO}gmlLiteral`, "GML"],
  ["http://www.opengis.net/ont/gml#gmlLiteral", "GML"],
  [`${GEO}kmlLiteral`, "KML"],
  [`${GEO}dggsLiteral`, "DGGS"],
]);

/** @type {(term: import("./terms.js").Term | undefined) => boolean} */
export const isGeometry = (term) => FORMATS.has(term?.datatype);
