/** The connection to the node: one stream of changes, and single requests. The token is stored only for this tab. */

import { whenSettled } from '../base/catching.ts';
import { printable, printableLines } from '../base/reporting/printable.ts';
import { backoffDelay } from '../base/runtime/backoff.ts';
import type { Overview } from '../control/overview/overview.ts';

export type LinkState = 'opening' | 'open' | 'lost' | 'refused';

const tokenKey = 'quorate-token';
const longestPauseMs = 8_000;
/** The stream is closed after the page has been hidden for this long, so that the node can stop polling. */
const hiddenMs = 20_000;

/** Moves the token from the URL to session storage, to keep it out of the browser history and of screenshots. */
function takeToken(): string {
  const given = new URLSearchParams(location.hash.slice(1)).get('token');
  if (given !== null) {
    sessionStorage.setItem(tokenKey, given);
    history.replaceState(null, '', location.pathname);
  }
  return sessionStorage.getItem(tokenKey) ?? '';
}

let token = takeToken();
// Opening a URL with a new token only changes the fragment, and does not reload the page.
addEventListener('hashchange', () => {
  token = takeToken();
});

const codeOfStatus: Readonly<Record<number, string>> = { 401: 'TOKEN', 403: 'REFUSED' };

export class AskError extends Error {
  readonly code: string;

  constructor(code: string, message: string) {
    super(message);
    this.code = code;
  }
}

/** Runs an operation on the node, and yields its replies unescaped. Throws `AskError`. */
async function* ask<Answer>(operation: string, input: object = {}, signal?: AbortSignal): AsyncGenerator<Answer, void> {
  const response = await fetch(new URL('ask', import.meta.url), {
    method: 'POST',
    // Without a token, the header is left to the browser, which may have a password for a proxy.
    headers: { ...(token && { authorization: `Bearer ${token}` }), 'content-type': 'application/json' },
    body: JSON.stringify({ operation, input }),
    ...(signal && { signal }),
  });
  if (!response.ok || response.body === null) {
    throw new AskError(codeOfStatus[response.status] ?? 'FAILED', (await response.text()).trim());
  }
  let rest = '';
  for await (const text of chunksOf(response.body)) {
    const events = (rest + text).split('\n\n');
    rest = events.pop() ?? '';
    for (const event of events) {
      const { answer, error, end } = JSON.parse(event.slice('data: '.length));
      if (error !== undefined) throw new AskError(error.code, printableLines(error.message));
      if (end === true) return;
      yield answer as Answer;
    }
  }
  if (signal?.aborted !== true) throw new AskError('LOST', 'The node has gone away.');
}

/** Runs an operation, and returns its first reply. */
export async function askOnce<Answer>(operation: string, input: object = {}, signal?: AbortSignal): Promise<Answer> {
  for await (const answer of ask<Answer>(operation, input, signal)) return readable(answer) as Answer;
  return undefined as Answer;
}

/** Runs an operation whose reply is a file to save, and so must not be escaped. */
export async function askForFile(operation: string, input: object): Promise<string> {
  for await (const { file } of ask<{ readonly file: string }>(operation, input)) return file;
  throw new AskError('LOST', 'The node has sent no file.');
}

const wakers = new Set<() => void>();

/** Tells those who poll that the user has changed something. */
export function changed(): void {
  for (const wake of wakers) wake();
}

/** Resolves at the next `changed`, or after a time. */
export function nextChange(withinMs: number): Promise<void> {
  return new Promise((resolve) => {
    const wake = (): void => {
      wakers.delete(wake);
      resolve();
    };
    wakers.add(wake);
    setTimeout(wake, withinMs);
  });
}

/** Yields the body as text. Some browsers do not support `for await` on a stream. */
async function* chunksOf(body: ReadableStream<Uint8Array>): AsyncGenerator<string, void> {
  const reader = body.pipeThrough(new TextDecoderStream() as TransformStream<Uint8Array, string>).getReader();
  try {
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return;
      yield value;
    }
  } finally {
    void whenSettled(reader.cancel()); // It fails only with the error that `read` has thrown.
  }
}

/** The fields with ids that the page sends back. Users choose keys, so two ids must never be shown alike. */
const idFields = new Set([
  'id',
  'key',
  'after',
  'next',
  'origin',
  'agent',
  'run',
  'parent',
  'child',
  'behind',
  'rerunOf',
  'rerunAs',
  'context',
]);

/** Turns an id as it is shown into the id itself. */
export const trueId = (shown: string): string =>
  shown.replace(/\\u\{([\da-f]{1,5})\}/g, (_, code: string) => String.fromCodePoint(Number.parseInt(code, 16)));

/** A reviver for `JSON.parse`, which applies `trueId` to the fields that have ids. */
export const withTrueIds = (field: string, value: unknown): unknown =>
  typeof value === 'string' && idFields.has(field) ? trueId(value) : value;

/**
 * Escapes characters that could reverse or hide text. Leaves `input` unchanged, because it is sent back to the node.
 */
function readable(value: unknown, key = ''): unknown {
  if (typeof value === 'string') return printable(idFields.has(key) ? value.replaceAll('\\u{', '\\u{5c}u{') : value);
  if (typeof value !== 'object' || value === null || key === 'input') return value;
  if (Array.isArray(value)) return value.map((item) => readable(item, key === 'contexts' ? 'context' : ''));
  return Object.fromEntries(Object.entries(value).map(([name, item]) => [printable(name), readable(item, name)]));
}

/** Keeps the overview stream open while the page is visible, and reconnects after a failure. */
export function follow(
  onParts: (parts: Partial<Overview>) => void,
  onState: (state: LinkState, refusal?: string) => void,
): void {
  let looking: AbortController | undefined;
  let timer: number | undefined;
  const run = async ({ signal }: AbortController): Promise<void> => {
    for (let retries = 0; !signal.aborted; retries++) {
      try {
        for await (const parts of ask<Partial<Overview>>('top', {}, signal)) {
          retries = 0;
          onState('open');
          onParts(readable(parts) as Partial<Overview>);
        }
      } catch (error) {
        if (signal.aborted) return;
        if (error instanceof AskError && error.code === 'TOKEN') onState('refused', error.message);
        else onState('lost');
      }
      await new Promise((resolve) => setTimeout(resolve, backoffDelay(retries, 500, longestPauseMs)));
    }
  };
  const begin = (): void => {
    clearTimeout(timer);
    if (looking !== undefined) return;
    looking = new AbortController();
    void run(looking);
  };
  const end = (): void => {
    looking?.abort();
    looking = undefined;
  };
  document.addEventListener('visibilitychange', () => {
    if (document.hidden) timer = setTimeout(end, hiddenMs) as unknown as number;
    else begin();
  });
  begin();
}
