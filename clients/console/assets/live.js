
// Keeps the page up to date: waits for an event after the page's revision, then loads the page again. So no event is missed, and
// a busy cluster costs no more than one load per pause.

const PAUSE_MS = 500;
const RETRY_MS = 1000;
// Observations, such as free space and lag, change without events.
const OBSERVATIONS_MS = 5000;
// A mouse that has not moved for this long no longer holds the rows under it.
const MOUSE_REST_MS = 30000;
// During an upgrade, a load balancer alternates between versions.
const OTHER_VERSIONS_MAX = 5;

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const status = () => byId("status-line").dataset;

/** The body of the table under the mouse, and the version of the page that waits until the mouse leaves it. */
let pointed = null;
let deferred = null;
let loads = 0;
let otherVersions = 0;
let restTimer;
/** The user expects the next version to differ, so it may move the rows. */
let hasOwnChange = false;

document.addEventListener("pointermove", (event) => {
  setPointed(event.pointerType === "mouse" && event.target.closest("main tbody"));
  clearTimeout(restTimer);
  restTimer = setTimeout(setPointed, MOUSE_REST_MS, null);
});
document.documentElement.addEventListener("pointerleave", () => setPointed(null));

function setPointed(body) {
  if (pointed === body) return;
  pointed = body;
  if (deferred && !pointed) show(parse(deferred));
}

function show(page) {
  document.title = page.title;
  const section = !hasOwnChange && pointed && pointed.isConnected && pointed.closest("section");
  hasOwnChange = false;
  deferred = section ? page.documentElement.outerHTML : null;
  if (!section) return morph(byId("frame"), page.getElementById("frame"));
  // Only what cannot move the rows under the mouse.
  morphRowsInPlace(pointed, page.getElementById(section.id)?.querySelector("tbody"));
  for (const part of document.querySelectorAll(`#summary, #status-line, #${section.id} ~ section`)) {
    if (page.getElementById(part.id)) morph(part, page.getElementById(part.id));
  }
  for (let part = section.previousElementSibling; part; part = part.previousElementSibling) {
    if (page.getElementById(part.id)) morphUnlessRowsMove(part, page.getElementById(part.id));
  }
}

/** Only the layout shows whether a part above the table changes its height. The browser does not paint the attempt. */
function morphUnlessRowsMove(part, next) {
  const [former, height] = [part.cloneNode(true), part.offsetHeight];
  morph(part, next);
  if (part.offsetHeight !== height) morph(part, former);
}

function showConnection(tone, text) {
  if (byId("connection").textContent === text) return;
  byId("connection").replaceChildren(Object.assign(document.createElement("span"), { className: `status ${tone}`, textContent: text }));
}

function signInAddress() {
  const next = location.pathname.replace("/console", "") + location.search;
  return `/console/sign-in?${new URLSearchParams({ next, ended: 1 })}`;
}

/** Loads the page again. Returns whether that worked. */
async function refresh() {
  const load = ++loads;
  try {
    const response = await request(location.href);
    const page = parse(await response.text());
    if (load !== loads) return true;
    // An open dialog keeps its input, and an upload continues.
    const canLeave = !byId("dialog").open && !document.querySelector("[data-busy]");
    if (response.status === 401) {
      showConnection("neutral", "Session ended");
      if (canLeave) location.replace(signInAddress());
      return false;
    }
    if (response.status >= 500 || !page.getElementById("frame")) throw new Error(response.statusText);
    // The node was upgraded, so this script and the style sheet are outdated.
    otherVersions = page.getElementById("status-line").dataset.version === status().version ? 0 : otherVersions + 1;
    if (canLeave && otherVersions >= OTHER_VERSIONS_MAX) location.reload();
    page.getElementById("status-line").dataset.version = status().version;
    show(page);
    return true;
  } catch {
    showConnection("warning", `Reconnecting, data as of ${status().time} UTC`);
    byId("other-nodes").hidden = false;
    return false;
  }
}

/** Waits for an event, for the end of the stream, or until the observations are due. */
function nextChange() {
  const stream = status().events && new EventSource(status().events);
  return new Promise((resolve) => {
    setTimeout(resolve, OBSERVATIONS_MS);
    if (!stream) return;
    stream.addEventListener("event", resolve);
    stream.addEventListener("error", () => {
      stream.close();
      setTimeout(resolve, RETRY_MS);
    });
  }).finally(() => stream?.close());
}

/** A hidden tab loads nothing, and so does not keep the session from expiring. */
async function visible() {
  while (document.hidden) await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));
}

async function follow() {
  for (let isConnected = true; ; await sleep(isConnected ? PAUSE_MS : RETRY_MS)) {
    if (isConnected) await nextChange();
    await visible();
    isConnected = await refresh();
  }
}

if (byId("status-line")?.hasAttribute("data-live")) follow();
