/** Code may write a stream between its steps, because each replay writes it anew. In a dry run, that goes nowhere. */

import { dryToken, inRun } from '../workflows/run/tenure.ts';
import type { StreamWriter } from './streams.ts';

/** Returns whether a writer with this token of its agent, or this token of its own, belongs to a dry run. */
export const isDry = (agentToken: number | undefined, token?: number): boolean =>
  agentToken === dryToken || (token === dryToken && inRun.getStore()?.tenure.run.token === dryToken);

const nothing = async (): Promise<void> => undefined;

export const dryWriter = <T>(): StreamWriter<T> => ({
  signal: new AbortController().signal,
  write: nothing,
  end: nothing,
  fail: nothing,
  [Symbol.asyncDispose]: nothing,
});
