(() => {
  /* Returns the first faults of each kind in the page's layout. It only compares positions, so it holds for any font. */
  const SHORT_WORD = 16, MAX_OF_A_KIND = 3, faults = new Map();
  const fault = (kind, text) => faults.set(kind, (faults.get(kind) ?? new Set()).add(text));

  /* Shows what a click would: all findings, and the details of the first zones. */
  for (const details of document.querySelectorAll('details')) details.open = true;
  const showDetails = rules => [...rules].forEach(rule => {
    if (rule.selectorText === ':target > .detail') rule.selectorText = 'tbody:nth-of-type(-n + 4) > .detail';
    showDetails(rule.cssRules ?? []);
  });
  showDetails(document.styleSheets[0].cssRules);

  /* A box is what has a frame, cuts its contents off, or has a place of its own in a table or a grid. */
  const isBox = element => {
    const style = getComputedStyle(element);
    if (style.display === 'contents') return false;
    return element.matches('body, td, th, svg') || style.overflowX !== 'visible' || style.borderRightWidth !== '0px'
      || getComputedStyle(element.parentElement).display === 'grid';
  };
  const boxOf = element => isBox(element) ? element : boxOf(element.parentElement);

  const words = [], range = new Range(), texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  for (let text; text = texts.nextNode();) {
    const parent = text.parentElement, hidden = parent.closest('.vh, thead');
    if (!text.data.trim() || !parent.checkVisibility() || hidden && getComputedStyle(hidden).clipPath !== 'none') continue;
    if (getComputedStyle(parent).display === 'grid' && !parent.matches('.no')) fault('takes a cell of a grid', text.data);
    const box = boxOf(parent), edges = box.getBoundingClientRect();
    /* A command scrolls, so that none of its words is broken. */
    if (getComputedStyle(box).overflowX === 'auto') continue;
    /* A line may end after a hyphen or an ellipsis. */
    for (const { 0: word, index } of text.data.matchAll(/[^\s…-]+/g)) {
      range.setStart(text, index);
      range.setEnd(text, index + word.length);
      const pieces = [...range.getClientRects()].filter(piece => piece.width > 0);
      if (word.length < SHORT_WORD && pieces.some(piece => piece.top > pieces[0].top + piece.height / 2)) fault('is split', word);
      /* The label of a line stands outside its card, above or below. */
      const isLabel = parent.closest('.port');
      for (const { left, right, top, bottom, height } of pieces) {
        /* Fonts differ in the room above and below their letters, so only the middle half of a line counts. */
        const it = { word, left, right, top: top + height / 4, bottom: bottom - height / 4 };
        if (left < edges.left - 1 || right > edges.right + 1) fault('leaves its box', word);
        if (!isLabel && (it.top < edges.top || it.bottom > edges.bottom)) fault('leaves its box', word);
        words.push({ ...it, isLabel: isLabel && !parent.matches('.no') });
      }
    }
  }

  const covers = (a, b) => a.left < b.right - 1 && b.left < a.right - 1 && a.top < b.bottom && b.top < a.bottom;
  words.sort((a, b) => a.top - b.top).forEach((word, i) => {
    for (let j = i + 1; words[j]?.top < word.bottom; j++) if (covers(word, words[j])) fault('covers another', `${word.word}, ${words[j].word}`);
  });
  const lines = [...document.querySelectorAll('.port')].filter(port => getComputedStyle(port).borderLeftWidth !== '0px');
  for (const line of lines.map(port => port.getBoundingClientRect()))
    for (const word of words) if (word.isLabel && covers(word, line)) fault('is crossed by a line', word.word);
  const buttons = [...document.querySelectorAll('.copy')].filter(button => button.checkVisibility());
  if (new Set(buttons.map(button => button.offsetHeight)).size > 1) fault('differ in height', 'Copy buttons');
  const page = document.documentElement;
  if (page.scrollWidth > page.clientWidth) fault('scrolls sideways', 'the page');
  if (words.length === 0) fault('has no words', 'the page');
  return [...faults].flatMap(([kind, texts]) => [...texts].slice(0, MAX_OF_A_KIND).map(text => `"${text}" ${kind}`));
})()
