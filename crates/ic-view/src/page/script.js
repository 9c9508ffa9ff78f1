/* The server says "changed" at most once a second. The page is fetched again, and only what differs is put in place:
   focus, selection and what is open stay. A page in the background is not updated. */
const update = (old, now) => {
  if (!now.attributes) { if (old.data !== now.data) old.data = now.data; return }
  for (const a of [...old.attributes]) if (a.name !== 'open' && !now.hasAttribute(a.name)) old.removeAttribute(a.name);
  for (const a of now.attributes) if (a.name !== 'open' && old.getAttribute(a.name) !== a.value) old.setAttribute(a.name, a.value);
  const parts = [...now.childNodes], ids = new Set(parts.map(part => part.id));
  for (const child of [...old.children]) if (child.id && !ids.has(child.id)) child.remove();
  parts.forEach((part, i) => {
    const at = old.childNodes[i] ?? null;
    const fits = node => node && node.nodeName === part.nodeName && (node.id || '') === (part.id || '');
    const same = fits(at) ? at : part.id && [...old.children].find(fits);
    if (!same) return old.insertBefore(part, at);
    if (same !== at) old.moveBefore ? old.moveBefore(same, at) : old.insertBefore(same, at);
    update(same, part);
  });
  while (old.childNodes.length > parts.length) old.lastChild.remove();
};
const stale = is => document.body.classList.toggle('stale', is);
/* The server may be restarting: the page is fetched again until it replies. */
const failed = () => { stale(true); setTimeout(() => document.hidden || changed(), 5000) };
const load = async () => {
  try {
    const answer = await fetch(location.pathname + location.search);
    if (!answer.ok) return failed();
    const next = new DOMParser().parseFromString(await answer.text(), 'text/html');
    const focus = document.activeElement;
    document.title = next.title;
    update(document.body, next.body);
    if (focus !== document.activeElement) focus.focus({ preventScroll: true });
  } catch { failed() }
};
let live, wanted = false, busy = false;
const changed = async () => {
  wanted = true;
  if (busy) return;
  for (busy = true; wanted;) { wanted = false; await load() }
  busy = false;
};
const listen = () => {
  live?.close();
  if (document.hidden) return;
  live = new EventSource('/live');
  live.onmessage = changed;
  live.onerror = () => { stale(true); if (live.readyState === EventSource.CLOSED) setTimeout(listen, 5000) };
};
document.addEventListener('visibilitychange', listen);
listen();
