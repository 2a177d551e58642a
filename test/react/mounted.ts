/** Runs a hook under StrictMode and a provider, until the test ends. */
import { Window } from 'happy-dom';
import { createElement, StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import { onTestFinished, vi } from 'vitest';
import { QuorateProvider } from '../../src/react.ts';
import { pollUntil } from '../mesh/poll.ts';

export async function mounted<Given, View>(
  { url, token }: { url: string; token: string },
  hook: (given: Given) => View,
  first: NoInfer<Given>,
) {
  const root = createRoot(window.document.createElement('div'));
  const renders: { given: Given; view: View }[] = [];
  function Probe({ given }: { given: Given }): null {
    renders.push({ given, view: hook(given) });
    return null;
  }
  const provided = (given: Given) =>
    createElement(QuorateProvider, { url: [url], token: () => token }, createElement(Probe, { given }));
  const page = {
    renders,
    get now(): View {
      return renders.at(-1)?.view as View;
    },
    until: (holds: (view: View) => unknown): Promise<unknown> => pollUntil(() => Boolean(holds(page.now))),
    async render(given: Given): Promise<void> {
      root.render(createElement(StrictMode, null, provided(given)));
      await pollUntil(() => renders.length > 0 && renders.at(-1)?.given === given);
    },
    unmount: () => root.unmount(),
  };
  onTestFinished(page.unmount);
  await page.render(first);
  return page;
}

const window = new Window();

/** For `beforeAll`. It adds only `window`, so the mesh and the client keep the globals of Node.js. */
export function withWindow(): () => Promise<void> {
  vi.stubGlobal('window', window);
  return async () => {
    // React's scheduler reads it once more after an unmount.
    await new Promise((resolve) => setImmediate(resolve));
    vi.unstubAllGlobals();
  };
}
