// Dark or light: as the system says, unless the user has chosen.

import { byId } from "./dom.js";
import { stored } from "./storage.js";

export function startTheme() {
  const theme = stored("localStorage", "theme", "auto");
  const select = byId("theme");
  select.value = document.documentElement.dataset.theme = theme.get();
  select.addEventListener("change", () => {
    document.documentElement.dataset.theme = select.value;
    theme.set(select.value);
  });
}
