/** Reads from the node what the overview does not include. */
import { useEffect, useState } from 'preact/hooks';
import { askOnce, nextChange, withTrueIds } from './link.ts';

interface Polled<Answer> {
  readonly answer?: Answer;
  readonly problem?: string;
}

const againMs = 2_000;

/**
 * Polls an operation. `answer` is undefined until the first reply arrives. With `version`, it asks again only when
 * that changes, or after a failure. With `delayMs`, it asks only once the input has stayed the same for that long.
 */
export function useAnswer<Answer>(operation: string, input: object, version?: string, delayMs = 0): Polled<Answer> {
  const [state, setState] = useState<Polled<Answer>>({});
  const text = JSON.stringify(input);
  useEffect(() => {
    const over = new AbortController();
    const { signal } = over;
    const look = async (): Promise<void> => {
      while (!signal.aborted) {
        const began = performance.now();
        const next = await askOnce<Answer>(operation, JSON.parse(text, withTrueIds), signal).then(
          (answer) => ({ answer }),
          (error: Error) => ({ problem: error.message }),
        );
        if (!signal.aborted) setState((before) => ('answer' in next ? next : { ...before, ...next }));
        if ('answer' in next && version !== undefined) return;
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
