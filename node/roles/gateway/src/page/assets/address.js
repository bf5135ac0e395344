// The database that the page shows, which its URL names as `?database=NAME`. Another database is another load of the page, so
// nothing that a module has read is carried over.

export const DEFAULT_DATABASE = "default";

/** @returns {string | null} The name in the URL as it is now. */
export const namedDatabase = () => new URLSearchParams(location.search).get("database") || null;

export const database = namedDatabase() ?? DEFAULT_DATABASE;

const isDefault = database === DEFAULT_DATABASE;

/** What the paths for its data begin with. */
export const databasePath = isDefault ? "" : `db/${encodeURIComponent(database)}/`;

/** What a command needs to work on it. */
export const databaseOption = isDefault ? "" : ` --database ${database}`;

/** @param {string} name of something that the browser remembers for each database */
export const ofDatabase = (name) => (isDefault ? name : `${name}.${database}`);

/** @type {(name: string, route: string) => string} */
export function databaseLink(name, route) {
  return `${location.pathname}?${new URLSearchParams({ database: name })}${route}`;
}
