/** What all readers of an answer share. Pages import it, so it needs neither Node.js nor `ai`. */

/** The cause stays on the server: it may hold what users must not see. */
export const incomplete = { type: 'error', errorText: 'The answer is incomplete. Please ask again.' } as const;
export const rewritten = { type: 'error', errorText: 'The answer was restarted. Please reload the page.' } as const;

/** `left` aborts when the reader has gone, which a generator that waits would not notice. */
export type Source<T> = (left: AbortSignal) => AsyncGenerator<T, void>;

export function readableOf<T>(source: Source<T>): ReadableStream<T> {
  const left = new AbortController();
  const items = source(left.signal);
  return new ReadableStream<T>({
    async pull(controller) {
      const { done, value } = await items.next();
      if (left.signal.aborted) return;
      if (done) controller.close();
      else controller.enqueue(value);
    },
    async cancel() {
      left.abort();
      await items.return();
    },
  });
}
