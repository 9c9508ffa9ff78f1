/* The server says "changed" at most once a second. The page is fetched again, and only what differs is put in place:
   focus, selection and what is open stay. */
const update = (old, now) => {
  if (!now.attributes) { if (old.data !== now.data) old.data = now.data; return }
  /* A button may be saying that it has copied. */
  if (old.matches('.copy') && now.matches('.copy')) return;
  for (const a of [...old.attributes]) if (a.name !== 'open' && !now.hasAttribute(a.name)) old.removeAttribute(a.name);
  for (const a of now.attributes) if (a.name !== 'open' && old.getAttribute(a.name) !== a.value) old.setAttribute(a.name, a.value);
  /* An element is recognized by its ID, or else by being unchanged, so a new item of a list does not overwrite the next. */
  const key = node => node.id ? `${node.nodeName} ${node.id}` : node.outerHTML, known = new Map();
  for (const child of old.children) known.get(key(child))?.push(child) ?? known.set(key(child), [child]);
  const parts = [...now.childNodes], former = parts.map(part => known.get(key(part))?.shift()), kept = new Set(former);
  for (const child of [...old.children]) if (child.id && !kept.has(child)) child.remove();
  parts.forEach((part, i) => {
    const isSpare = node => node && !kept.has(node);
    if (former[i]) while (isSpare(old.childNodes[i])) old.childNodes[i].remove();
    const at = old.childNodes[i] ?? null;
    const same = former[i] ?? (isSpare(at) && !part.id && at.nodeName === part.nodeName && at);
    if (!same) return old.insertBefore(part, at);
    if (same !== at) old.moveBefore ? old.moveBefore(same, at) : old.insertBefore(same, at);
    if (!same.isEqualNode(part)) update(same, part);
  });
  while (old.childNodes.length > parts.length) old.lastChild.remove();
};
/* Milliseconds: between two probes; until a probe or a fetch of the page fails; until the page is fetched without an
   event. The server sends an event each minute, but not to a page in the background. */
const PROBE_INTERVAL = 3000, PROBE_TIMEOUT = 5000, LOAD_TIMEOUT = 10000, MAX_AGE = 70000;
/* The figures of tunnels change without an event, so a page that shows them is fetched after this many milliseconds. */
const MAX_FIGURES_AGE = 8000;
const maxAge = () => !document.hidden && document.getElementById('tunnels') ? MAX_FIGURES_AGE : MAX_AGE;
const icon = document.querySelector('link[rel=icon]'), usualIcon = icon.href;
const isStale = () => document.body.classList.contains('stale');
let answered = Date.now(), loaded = answered, live, wanted = false, busy = false, probing = false;
/* The verdict of a stale page stays at the top, so the target of a link has to stop below it. */
const clearBanner = () => {
  document.documentElement.style.scrollPaddingTop = isStale() ? `${document.querySelector('.verdict').offsetHeight}px` : '';
};
/* Takes back all that says how things are now: the verdict, and the parts of the class "health". The next update restores it. */
const failed = error => {
  const time = new Date(answered).toUTCString(), since = `since ${time.slice(5, 11)}, ${time.slice(17, 25)} UTC`;
  const text = error.status ? `No valid answer from the server ${since}: status ${error.status}.` : `No answer from the server ${since}.`;
  if (document.title === text) return;
  document.title = document.getElementById('verdict').textContent = text;
  icon.href = icon.dataset.stale;
  for (const part of document.querySelectorAll('.health')) part.textContent = 'unknown';
  /* The browser would replace the page by its own error. */
  for (const button of document.querySelectorAll('form button')) button.disabled = true;
  document.body.classList.add('stale');
  clearBanner();
};
const request = async (url, method, timeout) => {
  const answer = await fetch(url, { method, signal: AbortSignal.timeout(timeout) });
  if (!answer.ok) throw answer;
  return answer.text();
};
const load = async () => {
  const next = new DOMParser().parseFromString(await request(location.pathname + location.search, 'GET', LOAD_TIMEOUT), 'text/html');
  if (!next.getElementById('verdict')) throw new Error('a proxy has answered with its own page');
  const focus = document.activeElement, wasStale = isStale();
  answered = loaded = Date.now();
  document.title = next.title;
  update(document.body, next.body);
  if (focus !== document.activeElement) focus.focus({ preventScroll: true });
  /* The stream of a host that has crashed stays open, and is silent for ever. */
  if (wasStale) { icon.href = usualIcon; clearBanner(); listen() }
};
const changed = async () => {
  wanted = true;
  if (busy) return;
  for (busy = true; wanted;) { wanted = false; await load().catch(failed) }
  busy = false;
};
/* A frozen server closes no connection, so only a request shows that it is gone. This one costs no rendering, and fails
   like the page if the server's view is out of date. It is also sent in the background, where the tab shows the title. */
const probe = async () => {
  const sent = Date.now();
  if (isStale() || sent - loaded > maxAge()) changed();
  if (isStale() || probing) return;
  probing = true;
  try {
    await request('/live', 'HEAD', PROBE_TIMEOUT);
    if (!isStale()) answered = Date.now();
    if (live?.readyState === EventSource.CLOSED) listen();
  } catch (error) { if (loaded <= sent) failed(error) }
  probing = false;
};
/* A browser has few connections for each server, so a page in the background gives its stream up. */
const listen = () => {
  live?.close();
  if (document.hidden) return;
  live = new EventSource('/live');
  live.onmessage = live.onerror = changed;
};
addEventListener('resize', clearBanner);
document.addEventListener('visibilitychange', listen);
setInterval(probe, PROBE_INTERVAL);
listen();
