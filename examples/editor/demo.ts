// For the demonstration only: the buttons, and the agents' copies. Both go through the web server, not the mesh.
import type { Demo } from './serve.ts';

export const get = (id: string): HTMLElement => document.getElementById(id) as HTMLElement;

export function element(tag: string, textContent: string, color = ''): HTMLElement {
  const made = Object.assign(document.createElement(tag), { textContent });
  made.style.backgroundColor = color;
  return made;
}

export function showDemo(): { compareWith(ownText: () => string): void } {
  let demo: Demo | undefined;
  get('cable').onclick = () => fetch(demo?.isCut ? 'heal' : 'cut', { method: 'POST' });
  get('kill').onclick = () => fetch('kill', { method: 'POST' });
  for (const id of ['cable', 'kill']) get(id).onmousedown = (event) => event.preventDefault(); // The editor keeps the focus.

  new EventSource('demo').onmessage = ({ data }) => {
    demo = JSON.parse(data) as Demo;
    get('cable').textContent = demo.isCut ? 'Heal the connection' : 'Cut the connection';
    for (const [name, text] of Object.entries(demo.texts)) get(name).textContent = text;
  };

  // A copy that is one letter behind for a moment does not count as different.
  const sameAt = new Map<string, number>();
  function compare(ownText: () => string): void {
    for (const [name, text] of Object.entries(demo?.texts ?? {})) {
      if (text === ownText()) sameAt.set(name, Date.now());
      const isSame = Date.now() - (sameAt.get(name) ?? 0) < 500;
      get(`${name}-state`).textContent = isSame ? 'Same as yours' : 'Differs from yours';
      get(`${name}-state`).className = isSame ? 'good' : 'bad';
    }
  }
  return { compareWith: (ownText) => void setInterval(compare, 50, ownText) };
}
