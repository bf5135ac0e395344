// What the browser remembers. If its storage is full or forbidden, the page works without.

/**
 * @template T
 * @param {"localStorage" | "sessionStorage"} area
 * @param {string} name
 * @param {T} fallback
 * @returns {{get: () => T, set: (value: T) => void}}
 */
export function stored(area, name, fallback) {
  const key = `beam.${name}`;
  let unsaved;
  return {
    get() {
      try {
        return unsaved ?? JSON.parse(window[area].getItem(key)) ?? fallback;
      } catch {
        return fallback;
      }
    },
    set(value) {
      try {
        window[area].setItem(key, JSON.stringify(value));
        unsaved = undefined;
      } catch {
        unsaved = value;
      }
    },
  };
}
