/** Reads from the node what the overview does not include. */
import { useEffect, useState } from 'preact/hooks';
import { type AskError, askOnce, nextChange, withTrueIds } from './link.ts';

interface Polled<Answer> {
  readonly answer?: Answer;
  readonly problem?: string;
  readonly code?: string;
  /** Asking again would bring the same problem. */
  readonly isRefused?: boolean;
}

const againMs = 2_000;
/** A search that may read much, or ask every linked site, waits for this pause in the typing. */
export const typingPauseMs = 500;
const refusals = ['INVALID_ARGUMENT', 'INVALID_CRITERIA', 'REFUSED', 'WRONG_VERSION'];
/** These may end, so only a read that polls anyway is repeated. */
const absences = ['NOT_FOUND', 'NOT_PERMITTED'];

/**
 * Polls an operation. `answer` is undefined until the first reply arrives. With `version`, it asks again only when
 * that changes, or after a failure. With `delayMs`, it asks only once the input has stayed the same for that long.
 * Without an operation, it asks nothing.
 */
export function useAnswer<Answer>(
  operation: string | undefined,
  input: object,
  version?: string,
  delayMs = 0,
): Polled<Answer> {
  const [state, setState] = useState<Polled<Answer>>({});
  const text = JSON.stringify(input);
  useEffect(() => {
    if (operation === undefined) return;
    const over = new AbortController();
    const { signal } = over;
    const look = async (): Promise<void> => {
      while (!signal.aborted) {
        const began = performance.now();
        const next = await askOnce<Answer>(operation, JSON.parse(text, withTrueIds), signal).then(
          (answer) => ({ answer }),
          ({ message, code }: AskError) => ({ problem: message, code, isRefused: refusals.includes(code) }),
        );
        if (!signal.aborted) setState((before) => ('answer' in next ? next : { ...before, ...next }));
        const isAnswered = 'answer' in next || absences.includes(next.code);
        if (isAnswered ? version !== undefined : next.isRefused) return;
        // A read that is costly for the node, as of a very long run, is repeated less often.
        await nextChange(Math.max(againMs, 10 * Math.min(againMs, performance.now() - began)));
      }
    };
    const timer = setTimeout(look, delayMs);
    return () => {
      clearTimeout(timer);
      over.abort();
    };
  }, [operation, text, version, delayMs]);
  return state;
}
