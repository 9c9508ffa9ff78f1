/* A link to a finding opens it. A click counts too, as the address may already be that of a finding that was closed. */
const openFinding = hash => {
  const details = document.getElementById(hash.slice(1))?.querySelector(':scope > details');
  if (details) details.open = true;
};
addEventListener('hashchange', () => openFinding(location.hash));
document.addEventListener('click', event => openFinding(event.target.closest('a')?.hash ?? ''));
openFinding(location.hash);
