
// Opens the forms of actions in a dialog, previews them while the user types, and sends them without leaving the page.

const PREVIEW_DELAY_MS = 400;

let previewTimer;
/** Counts inputs and requests. A response is outdated if there was another one since. */
let edits = 0;

const isAction = (url) => new URL(url).pathname.startsWith("/console/actions/");

function toast(text) {
  byId("toast").textContent = text;
  setTimeout(() => byId("toast").textContent === text && (byId("toast").textContent = ""), 5000);
}

/** The dialog in a response, or the reason why there is none. */
async function load(url, options) {
  try {
    const response = await request(url, options);
    if (response.status === 401) return { isSignedOut: true, reason: "Your session has ended." };
    const page = parse(await response.text());
    if (response.ok) return { content: page.body.firstElementChild };
    return { reason: page.querySelector(".notice")?.textContent ?? `The request failed with status ${response.status}.` };
  } catch {
    return { reason: "The node does not respond. Retry when the page is live again; a change is not made twice." };
  }
}

async function openDialog(url) {
  const { content, reason, isSignedOut } = await load(url);
  if (isSignedOut) return location.assign(signInAddress());
  if (!content) return toast(reason);
  byId("dialog").replaceChildren(content);
  byId("dialog").showModal();
  // Enter must not confirm a change that the user has not read yet.
  (content.querySelector(".field :is(input, select, textarea)") ?? content.querySelector("[data-close]")).focus();
}

function showFailure(reason, isSignedOut) {
  const notice = Object.assign(document.createElement("div"), { className: "notice bad" });
  const text = notice.appendChild(Object.assign(document.createElement("p"), { textContent: `${reason} ` }));
  const link = { href: signInAddress(), target: "_blank", textContent: "Sign in in a new tab, then retry here." };
  if (isSignedOut) text.append(Object.assign(document.createElement("a"), link));
  byId("dialog-messages").replaceChildren(notice);
}

async function send(form, step) {
  clearTimeout(previewTimer);
  if (form.ariaBusy === "true") return;
  const edit = ++edits;
  const body = new URLSearchParams(new FormData(form));
  body.set("step", step);
  form.ariaBusy = step === "apply";
  const { content, reason, isSignedOut } = await load(form.action, { method: "POST", body });
  if (step === "preview" && edit !== edits) return;
  form.ariaBusy = false;
  if (content?.id === "done") return finish(form, content);
  if (content?.id === "dialog-result") return showResult(form, content);
  if (!form.isConnected) return step === "apply" && toast(reason ?? content.querySelector("[role=alert]")?.textContent ?? "Not saved.");
  if (!content) return showFailure(reason, isSignedOut);
  morph(form, content);
  if (step !== "apply") return;
  form.querySelector("[aria-invalid]")?.focus();
  form.querySelector(".error, .notice")?.scrollIntoView({ block: "nearest" });
}

/** A secret is shown only once, so it also appears if the user has closed its dialog meanwhile, after any other dialog. */
function showResult(form, content) {
  const dialog = byId("dialog");
  if (form.isConnected) form.replaceWith(content);
  else if (dialog.open) return dialog.addEventListener("close", () => showResult(form, content), { once: true });
  else {
    dialog.replaceChildren(content);
    dialog.showModal();
  }
  content.querySelector("button, a").focus();
}

function finish(form, done) {
  if (form.isConnected) {
    const next = done.dataset.next ?? (form.closest("main") && form.querySelector("[data-close]").href);
    if (next) return location.assign(next);
    byId("dialog").close();
  }
  toast(done.textContent);
  hasOwnChange = form.isConnected;
  refresh();
}

function previewSoon(form) {
  if (form.ariaBusy === "true") return;
  edits++;
  clearTimeout(previewTimer);
  previewTimer = setTimeout(() => form.isConnected && send(form, "preview"), PREVIEW_DELAY_MS);
}

/** Files are sent in base64, because a form would change their line breaks. */
async function readFile(input) {
  const reader = new FileReader();
  // The node refuses a larger form anyway, and says so.
  reader.readAsDataURL((input.files[0] ?? new Blob()).slice(0, 1 << 20));
  await new Promise((resolve) => (reader.onloadend = resolve));
  byId(input.dataset.content).value = reader.result?.split(",")[1] ?? "";
}

document.addEventListener("click", (event) => {
  const link = event.target.closest("a[href]");
  if (!link || event.ctrlKey || event.metaKey || event.shiftKey) return;
  if (link.matches("dialog [data-close]")) byId("dialog").close();
  else if (isAction(link.href)) openDialog(link.href);
  else return;
  event.preventDefault();
});

document.addEventListener("submit", (event) => {
  const { target: form, submitter } = event;
  if (form.id === "dialog-form") send(form, "apply");
  else if (submitter?.hasAttribute("formaction")) openDialog(`${submitter.formAction}?${new URLSearchParams(new FormData(form))}`);
  else return;
  event.preventDefault();
});

document.addEventListener("input", async ({ target }) => {
  if (target.form?.id !== "dialog-form") return;
  if (target.dataset.content) {
    edits++;
    await readFile(target);
  }
  previewSoon(target.form);
});

// Secrets must not stay in the page.
byId("dialog")?.addEventListener("close", ({ target }) => target.open || target.replaceChildren());
