// Keeps the page up to date. Everything else works without this script.

const connection = document.getElementById('connection');
const changed = document.getElementById('changed');

// A section marked data-hold has a form and the text that the form is about. Once the user touches the form, both stay.
const heldSections = '[data-touched], [data-hold]:has(form :focus, .action[open])';
const isHeld = (node) => node.matches?.(heldSections);
// One question never replaces another: the reader could miss that an amount has changed.
const isOtherQuestion = (old, fresh) =>
  old.dataset?.hold && fresh.dataset.hold && old.dataset.hold !== fresh.dataset.hold && old.querySelector('[name=digest]');

// A link holds no input, so it doesn't keep an outdated row on the page. showLatest returns the focus to it.
const isInUse = (node) => isHeld(node) || (node.contains(document.activeElement) && !document.activeElement.href);

// isPartial is true if morph has left out a change because the user was working there.
let isPartial = false;

// morph changes only what differs, so that focus, scroll positions and open files stay.
function morph(old, fresh) {
  if (isHeld(old) || isOtherQuestion(old, fresh)) {
    if (old.dataset.hold !== fresh.dataset.hold) changed.hidden = false;
    isPartial = true;
    return;
  }
  if (old.isEqualNode(fresh)) return;
  if (old.nodeType !== Node.ELEMENT_NODE) {
    old.nodeValue = fresh.nodeValue;
    return;
  }
  for (const name of new Set([...old.getAttributeNames(), ...fresh.getAttributeNames()])) {
    const value = fresh.getAttribute(name);
    if (name === 'open' || value === old.getAttribute(name)) continue;
    if (value === null) old.removeAttribute(name);
    else old.setAttribute(name, value);
  }
  const key = (node) => node.id || node.nodeName;
  const unmatched = Map.groupBy([...old.childNodes].reverse(), key);
  const pairs = [...fresh.childNodes].map((node) => [unmatched.get(key(node))?.pop(), node]);
  for (const node of [...unmatched.values()].flat()) {
    if (isInUse(node)) isPartial = true;
    else node.remove();
  }
  let previous = null;
  for (const [match, node] of pairs) {
    if (match) morph(match, node);
    const child = match ?? node;
    const next = previous ? previous.nextSibling : old.firstChild;
    // Moving a node would take the focus from it.
    if (child !== next && !child.contains(document.activeElement)) old.insertBefore(child, next);
    previous = child;
  }
}

const timeOptions = { month: 'short', day: 'numeric', hour: 'numeric', minute: 'numeric', timeZoneName: 'short' };
const timeFormat = new Intl.DateTimeFormat(undefined, timeOptions);
const timelineFormat = new Intl.DateTimeFormat(undefined, { ...timeOptions, second: 'numeric' });
const yearFormat = new Intl.DateTimeFormat(undefined, { ...timeOptions, year: 'numeric' });

function localizeTimes(page) {
  for (const time of page.querySelectorAll('time')) {
    const date = new Date(time.dateTime);
    const format = time.closest('.timeline') ? timelineFormat : timeFormat;
    time.textContent = (date.getFullYear() === new Date().getFullYear() ? format : yearFormat).format(date);
  }
}

const loginExpired = 'Your login has expired';
const causes = { 401: loginExpired, 403: 'You may no longer read this namespace' };
let updatedAt = new Date();

function showConnection(isLive, cause = 'Offline') {
  if (isLive) updatedAt = new Date();
  const text = isLive ? 'Live' : `${cause}. Last update: ${timeFormat.format(updatedAt)}`;
  if (connection.textContent !== text) connection.textContent = text;
  document.body.classList.toggle('offline', !isLive);
}

// The server doesn't send an unchanged page again, so the latest one is kept until all of it is on display.
let latest = { etag: document.body.dataset.etag };

function showLatest() {
  const page = new DOMParser().parseFromString(latest.html, 'text/html');
  localizeTimes(page);
  document.title = page.title;
  isPartial = false;
  const focused = document.activeElement;
  const rowId = focused.closest('[id]')?.id;
  for (const part of document.querySelectorAll('[data-live]')) morph(part, page.getElementById(part.id));
  if (focused.isConnected) return;
  const links = document.getElementById(rowId)?.querySelectorAll('a') ?? [];
  [...links].find((link) => link.href === focused.href)?.focus({ preventScroll: true });
}

// showWaiting updates the count in the header and the title, which is all that can differ on an unchanged page.
function showWaiting(count) {
  const link = document.querySelector('#pages a');
  const badge = link.querySelector('.count');
  if (count === Number(badge?.textContent ?? 0)) return;
  if (badge) document.title = document.title.replace(`(${badge.textContent}) `, '');
  badge?.remove();
  if (count === 0) return;
  document.title = `(${count}) ${document.title}`;
  link.append(Object.assign(document.createElement('span'), { className: 'count', textContent: count }));
}

let isLoading = false;
let isOutdated = false;

async function refresh() {
  isOutdated = true;
  if (isLoading) return;
  isLoading = true;
  while (isOutdated) {
    isOutdated = false;
    try {
      // data-url names the item on display, so that the inbox doesn't move on to the next question.
      const url = document.querySelector('[data-url]')?.dataset.url ?? location.href;
      const response = await fetch(url, { headers: latest.etag ? { 'If-None-Match': latest.etag } : {} });
      if (response.status === 404) {
        changed.hidden = false;
        break;
      }
      if (causes[response.status]) {
        showConnection(false, causes[response.status]);
        break;
      }
      if (response.ok) latest = { etag: response.headers.get('ETag'), html: await response.text() };
      else if (response.status !== 304) throw new Error(response.statusText);
      if (response.ok || isPartial) showLatest();
      if (response.status === 304) showWaiting(Number(response.headers.get('Waiting-Count')));
      showConnection(true);
    } catch {
      showConnection(false);
    }
  }
  isLoading = false;
}

let stream;
let retry;

// A hidden tab has no stream: over HTTP/1.1 a browser allows six connections per host.
function listen() {
  stream?.close();
  clearTimeout(retry);
  if (document.hidden || !document.body.dataset.events) return;
  stream = new EventSource(document.body.dataset.events);
  stream.onmessage = refresh;
  stream.addEventListener('renew', listen);
  stream.onerror = async () => {
    stream.close();
    retry = setTimeout(listen, 3000);
    const failed = stream;
    if (!document.body.classList.contains('offline')) showConnection(false);
    const cause = await findCause(failed.url);
    if (stream === failed) showConnection(false, cause);
  };
}

// findCause repeats the request of a failed stream, because an EventSource doesn't reveal the response's status.
async function findCause(url) {
  const response = await fetch(url, { redirect: 'manual' }).catch(() => null);
  response?.body?.cancel();
  return response?.type === 'opaqueredirect' ? loginExpired : causes[response?.status];
}

document.addEventListener('visibilitychange', listen);
document.addEventListener('input', (event) => event.target.closest('[data-hold]')?.setAttribute('data-touched', ''));
document.addEventListener('keydown', (event) => {
  if (event.key !== 'Enter') return;
  if (event.ctrlKey || event.metaKey) {
    event.target.form?.requestSubmit();
  } else if (event.target.matches('[type=radio]')) {
    event.preventDefault(); // choosing must not send
  }
});
// No event reports that a job's elapsed time has grown.
setInterval(() => !document.hidden && document.querySelector('[data-running]') && refresh(), 5000);
localizeTimes(document);
listen();
