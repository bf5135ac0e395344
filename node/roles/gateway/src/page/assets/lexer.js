// Splits SPARQL into tokens. It accepts any text; whether that is valid is for the gateway to say.

/** @typedef {{kind: string, text: string, start: number, end: number}} Token */

const UPDATES = "INSERT DELETE WITH LOAD CLEAR DROP CREATE ADD MOVE COPY".split(" ");
const PROLOGUE = ["PREFIX", "BASE", "VERSION"];
const OTHERS = `SELECT CONSTRUCT DESCRIBE ASK WHERE DISTINCT REDUCED FROM NAMED AS OPTIONAL UNION MINUS GRAPH FILTER
  BIND VALUES UNDEF NOT IN EXISTS GROUP ORDER BY HAVING ASC DESC LIMIT OFFSET DATA USING DEFAULT ALL SILENT INTO TO
  COUNT SUM MIN MAX AVG SAMPLE GROUP_CONCAT SEPARATOR STR LANG LANGMATCHES LANGDIR DATATYPE BOUND IRI URI BNODE RAND
  ABS CEIL FLOOR ROUND CONCAT SUBSTR STRLEN REPLACE UCASE LCASE ENCODE_FOR_URI CONTAINS STRSTARTS STRENDS STRBEFORE
  STRAFTER YEAR MONTH DAY HOURS MINUTES SECONDS TIMEZONE TZ NOW UUID STRUUID MD5 SHA1 SHA256 SHA384 SHA512 COALESCE
  IF STRLANG STRLANGDIR STRDT SAMETERM ISIRI ISURI ISBLANK ISLITERAL ISNUMERIC ISTRIPLE HASLANG HASLANGDIR REGEX
  TRIPLE SUBJECT PREDICATE OBJECT SERVICE LATERAL`.split(/\s+/);
export const KEYWORDS = new Set([...PROLOGUE, ...OTHERS, ...UPDATES]);

/** The first rule that matches wins. */
const RULES = Object.entries({
  space: /\s+/y,
  comment: /#.*/y,
  iri: /<[^\s<>"{}|^`]*>/y,
  string: /("""|''')(?:\\[^]|[^\\])*?(?:\1|\\?$)|"(?:\\.|[^"\\\n])*"?|'(?:\\.|[^'\\\n])*'?|@[a-z][\w-]*/iy,
  variable: /\?#\d+|[?$][\w\P{ASCII}]*/uy,
  name: /(?:[\p{L}_][\w.\-\P{ASCII}]*)?:(?:\.*(?:[\w:%\-\P{ASCII}]|\\.))*/uy,
  number: /\d+\.\d*e[+-]?\d+|\d*\.?\d+(?:e[+-]?\d+)?|(?:true|false)\b/iy,
  word: /[\p{L}_][\p{L}\p{N}_]*/uy,
  punctuation: /[^]/uy,
});

/** @type {(source: string) => Generator<Token>} */
export function* tokens(source) {
  for (let start = 0; start < source.length;) {
    for (const [kind, rule] of RULES) {
      rule.lastIndex = start;
      const text = rule.exec(source)?.[0];
      if (!text) continue;
      const isKeyword = kind === "word" && (text === "a" || KEYWORDS.has(text.toUpperCase()));
      yield { kind: isKeyword ? "keyword" : kind, text, start, end: start + text.length };
      start += text.length;
      break;
    }
  }
}

/** @type {(source: string) => Token[]} */
export function significantTokens(source) {
  return [...tokens(source)].filter(({ kind }) => kind !== "space" && kind !== "comment");
}

/** @type {(source: string) => Token | undefined} The first keyword after the prologue. */
export function operation(source) {
  for (const token of tokens(source)) {
    if (token.kind === "keyword" && !PROLOGUE.includes(token.text.toUpperCase())) return token;
  }
}

/** @param {string} source */
export function isUpdate(source) {
  return UPDATES.includes(operation(source)?.text.toUpperCase());
}
