
// The node writes and reads times in UTC. This shows them in the viewer's time zone, and adds its offset to the times that the
// viewer enters, so that a time copied from a page means the same in a form.

const ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone ?? "local time";
const WITHOUT_ZONE = /^(\d{4}-\d\d-\d\d).(\d\d:\d\d)(:\d\d(?:\.\d+)?)?$/;

function toLocal(utc) {
  const time = new Date(`${utc.replace(" ", "T")}Z`);
  return new Date(time - time.getTimezoneOffset() * 60000).toISOString().slice(0, 19);
}

function offsetOf(time) {
  const ahead = -time.getTimezoneOffset();
  const [hours, minutes] = [Math.abs(ahead) / 60, Math.abs(ahead) % 60].map((part) => String(Math.floor(part)).padStart(2, "0"));
  return `${ahead < 0 ? "-" : "+"}${hours}:${minutes}`;
}

/** Converts the times of a page. It skips those that are converted already. */
function localize(page) {
  for (const time of page.querySelectorAll("time:not([title])")) {
    if (!WITHOUT_ZONE.test(time.textContent)) continue;
    const [local, instant] = [toLocal(time.textContent), new Date(`${time.textContent.replace(" ", "T")}Z`)];
    time.title = `${time.textContent} UTC`;
    // When daylight saving time ends, an hour occurs twice.
    time.textContent = local.replace("T", " ") + (+new Date(local) === +instant ? "" : offsetOf(instant));
  }
  for (const input of page.querySelectorAll("[type=datetime-local][value]:not([title])")) {
    input.title = `${input.defaultValue.replace("T", " ")} UTC`;
    input.defaultValue = toLocal(input.defaultValue);
  }
  for (const label of page.querySelectorAll(".zone")) label.textContent = ZONE;
  return page;
}

/** Only appends to the text, because a Date would turn February 30 into a valid day. */
function withOffset(text) {
  const [, day, minute, second = ":00"] = WITHOUT_ZONE.exec(text.trim()) ?? [];
  const time = new Date(`${day}T${minute}`);
  return time.getTimezoneOffset() ? `${day}T${minute}${second}${offsetOf(time)}` : text;
}

document.addEventListener("formdata", ({ target, formData }) => {
  for (const input of target.querySelectorAll("input[data-time]")) formData.set(input.name, withOffset(input.value));
});

localize(document);
