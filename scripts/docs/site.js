// Runs in each page of the site: tabs for programs in both languages, and diagrams.
const tabs = [];

function show(chosen) {
  sessionStorage.setItem('language', chosen);
  for (const { language, button, program } of tabs) {
    button.ariaPressed = String(language === chosen);
    program.hidden = language !== chosen;
  }
}

for (const python of document.querySelectorAll('pre:has(> code.ts) + pre:has(> code.python)')) {
  const bar = Object.assign(document.createElement('div'), { className: 'languages' });
  const typescript = python.previousElementSibling;
  typescript.before(bar);
  for (const [language, program] of [
    ['TypeScript', typescript],
    ['Python', python],
  ]) {
    const button = Object.assign(document.createElement('button'), { textContent: language });
    button.addEventListener('click', () => show(language));
    bar.append(button);
    tabs.push({ language, button, program });
  }
}
show(sessionStorage.getItem('language') ?? 'TypeScript');

const diagrams = document.querySelectorAll('code.mermaid');
for (const { parentElement, textContent } of diagrams)
  parentElement.replaceWith(Object.assign(document.createElement('div'), { className: 'mermaid', textContent }));
if (diagrams.length > 0) {
  const src = new URL('mermaid.js', document.currentScript.src).href;
  document.head.append(Object.assign(document.createElement('script'), { src }));
}
