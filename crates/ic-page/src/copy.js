/* navigator.clipboard exists only with HTTPS and on localhost; execCommand also works on plain HTTP. If a browser refuses
   it, the command stays selected for the keyboard. The listener is the document's, so that updates keep it. */
document.addEventListener('click', event => {
  const button = event.target.closest('.copy');
  if (!button) return;
  const code = button.parentNode.querySelector('code');
  getSelection().selectAllChildren(code);
  document.oncopy = copy => { copy.clipboardData.setData('text/plain', code.textContent); copy.preventDefault() };
  const isCopied = document.execCommand('copy');
  document.oncopy = null;
  if (isCopied) getSelection().removeAllRanges();
  button.textContent = isCopied ? 'Copied' : 'Press Ctrl+C';
  setTimeout(() => button.textContent = 'Copy', 2000);
});
