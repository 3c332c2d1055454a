
// Copy buttons, the selection of rows, uploads and keyboard shortcuts.

document.addEventListener("click", async ({ target }) => {
  if (target.matches("[data-select-all]")) {
    for (const box of target.closest("table").querySelectorAll("tbody [type=checkbox]")) box.checked = target.checked;
  }
  if (target.matches("[data-copy]")) {
    const code = target.previousElementSibling;
    const select = () => getSelection().selectAllChildren(code);
    await navigator.clipboard.writeText(code.textContent).then(() => (target.textContent = "Copied"), select);
    setTimeout(() => (target.textContent = "Copy"), 2000);
  }
});

// <label><input type="file" data-upload="URL"><output></output></label> sends a file to the API.
document.addEventListener("change", ({ target }) => {
  const [file] = target.dataset.upload ? target.files : [];
  if (!file) return;
  const label = target.closest("label");
  const upload = new XMLHttpRequest();
  label.toggleAttribute("data-busy", true);
  upload.upload.onprogress = ({ loaded, total }) => (label.querySelector("output").value = `${Math.floor((100 * loaded) / total)} %`);
  upload.onloadend = () => {
    label.toggleAttribute("data-busy", false);
    target.value = "";
    const problem = upload.response?.detail ?? "The connection was lost.";
    toast(upload.status >= 200 && upload.status < 300 ? `Uploaded ${file.name}` : `Cannot upload ${file.name}. ${problem}`);
    refresh();
  };
  upload.open("PUT", target.dataset.upload);
  upload.responseType = "json";
  upload.setRequestHeader("Content-Type", "application/octet-stream");
  upload.send(file);
});

const currentRow = () => document.activeElement.closest("tbody tr");

function focusRow(offset) {
  const rows = [...document.querySelectorAll("main tbody tr:has(a)")].filter((row) => row.checkVisibility());
  rows[Math.max(0, rows.indexOf(currentRow()) + offset)]?.querySelector("a").focus();
}

const SHORTCUTS = {
  "/": () => document.querySelector("#search input").focus(),
  "?": () => byId("shortcuts").togglePopover(),
  j: () => focusRow(1),
  k: () => focusRow(-1),
  x: () => currentRow()?.querySelector("[type=checkbox]")?.click(),
  a: () => document.querySelector("main :is([formaction*=acknowledge-alerts], .heading [href*=acknowledge-alerts])")?.click(),
  g: () => {
    if (!byId("menu").checkVisibility()) byId("menu").showPopover();
    (byId("menu").querySelector("[aria-current]") ?? byId("menu").querySelector("a")).focus();
  },
};

const shortcutsEnabled = byId("shortcuts-enabled");
if (shortcutsEnabled) {
  shortcutsEnabled.checked = !localStorage.withoutShortcuts;
  shortcutsEnabled.addEventListener("change", () => (localStorage.withoutShortcuts = shortcutsEnabled.checked ? "" : "1"));
  document.addEventListener("keydown", (event) => {
    const isTyping = event.target.matches("input:not([type=checkbox]), textarea, select");
    if (!shortcutsEnabled.checked || isTyping || byId("dialog").open || event.ctrlKey || event.metaKey || event.altKey) return;
    if (!Object.hasOwn(SHORTCUTS, event.key)) return;
    event.preventDefault();
    SHORTCUTS[event.key]();
  });
}
