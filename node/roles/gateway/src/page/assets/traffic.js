// Test traffic, so that an idle `beam dev` has curves. It changes no data.

import { byId } from "./dom.js";
import { query, update } from "./gateway.js";
import { poll } from "./poll.js";

const READ = "ASK { <urn:beam:probe> ?p ?o }";
const WRITE = "DELETE DATA { <urn:beam:probe> <urn:beam:probe> <urn:beam:probe> }";

let traffic = new AbortController();
traffic.abort();

/** @param {boolean} isOn */
export function setTraffic(isOn) {
  byId("traffic").checked = isOn;
  if (!isOn) traffic.abort();
  if (!isOn || !traffic.signal.aborted) return;
  traffic = new AbortController();
  // Failures show in the curves.
  const ignore = () => {};
  // One of each at a time: a browser opens six connections to a host, and the page needs the others.
  poll(200, traffic.signal, (signal) => query(READ, { signal }), ignore);
  poll(250, traffic.signal, (signal) => update(WRITE, { signal }), ignore);
}
