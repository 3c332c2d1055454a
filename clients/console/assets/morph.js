// Changes a part of the page into a newer version of it. Elements stay where possible, so focus, input and scroll position do too.

const byId = (id) => document.getElementById(id);
const parse = (html) => localize(new DOMParser().parseFromString(html, "text/html"));

/** Requests a page or a dialog. Fails if the node does not respond. */
const request = (url, options) =>
  fetch(url, { headers: { "X-Bursar-Script": "1" }, signal: AbortSignal.timeout(15000), ...options });

// The property `id` of a form would be its input of that name.
const isSame = (node, next) => node.nodeName === next.nodeName && node.getAttribute?.("id") === next.getAttribute?.("id");

function morph(node, next) {
  if (node.nodeType !== Node.ELEMENT_NODE) {
    if (node.nodeValue !== next.nodeValue) node.nodeValue = next.nodeValue;
    return;
  }
  if (node.hasAttribute("data-busy")) return;
  // Attributes do not replace what the user has typed or selected. The user also decides what is unfolded.
  for (const { name } of [...node.attributes]) if (!next.hasAttribute(name) && name !== "open") node.removeAttribute(name);
  for (const { name, value } of next.attributes) if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  morphChildren(node, next);
}

function morphChildren(parent, next) {
  const unused = new Set(parent.childNodes);
  const children = [...next.childNodes].map((wanted) => {
    for (const node of unused) {
      if (!isSame(node, wanted)) continue;
      unused.delete(node);
      morph(node, wanted);
      return node;
    }
    return wanted;
  });
  for (const node of unused) node.remove();
  const focused = document.activeElement;
  children.forEach((node, index) => {
    if (parent.childNodes[index] !== node) parent.insertBefore(node, parent.childNodes[index] ?? null);
  });
  // Moving an element takes its focus away.
  if (focused?.isConnected && document.activeElement !== focused) focused.focus({ preventScroll: true });
}

const HELD_ROWS_MAX = 100;

/** Updates a table without moving a row: new rows go to the end, and those that have left it stay, struck through. */
function morphRowsInPlace(body, next) {
  const wanted = new Map([...(next?.rows ?? [])].map((row) => [row.id, row]));
  for (const row of [...body.rows]) {
    if (wanted.has(row.id)) morph(row, wanted.get(row.id));
    else row.classList.add("gone");
    wanted.delete(row.id);
  }
  body.append(...[...wanted.values()].slice(0, Math.max(0, HELD_ROWS_MAX - body.rows.length)));
}
