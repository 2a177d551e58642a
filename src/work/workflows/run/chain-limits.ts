/** The option `chain` of a definition. A host fails a run that lies beyond a limit, before any of its code runs. */

import * as v from 'valibot';
import { type ChainLimits, stricter } from '../../../base/chain.ts';
import { wholeFrom } from '../../../base/checks/arguments.ts';
import { NonRetryableError } from '../../../base/thrown.ts';
import { integer } from '../../../protocols/store/declare.ts';
import { parseReply } from '../../../protocols/store/store.ts';
import { accepted } from '../journal/refusals.ts';
import type { Standing } from '../journal/replies.ts';
import type { Tenure } from './tenure.ts';

/**
 * The depth of a chain of calls for which no definition sets `maxDepth`. The next run fails with `CHAIN_LIMIT`.
 * @limit Workflows
 */
const defaultMaxDepth = 10_000;

const limit = v.optional(wholeFrom(1, Number.MAX_SAFE_INTEGER));
export const chainOption = v.optional(
  v.pipe(
    v.strictObject({ maxDepth: limit, maxCalls: limit }, 'must be { maxDepth, maxCalls }'),
    v.check(({ maxDepth, maxCalls }) => (maxDepth ?? maxCalls) !== undefined, 'must have maxDepth or maxCalls'),
  ),
);

/** Returns whether the validators must count a run before its code may begin. */
export const needsCount = (standing: Standing, limits: ChainLimits | undefined): boolean =>
  standing.ordinal === undefined && stricter(standing, limits).maxCalls !== undefined;

/** Throws if the run lies beyond a limit. Returns a promise, which may reject likewise, if it must be counted first. */
export function checkChain(tenure: Tenure, standing: Standing): Promise<void> | undefined {
  // A limit that a deploy has added must not fail a run that is half done.
  if (standing.depth === 0 || standing.isExempt || tenure.state.calls.nextRecorded !== undefined) return undefined;
  const { limits } = tenure.run;
  const { maxDepth, maxCalls = Infinity } = stricter(standing, limits);
  // The default stops a chain once. One that is deeper was let through by a rerun, or began without that default.
  const isTooDeep = maxDepth === undefined ? standing.depth === defaultMaxDepth + 1 : standing.depth > maxDepth;
  if (isTooDeep) throw beyond('maxDepth', maxDepth ?? defaultMaxDepth);
  if (needsCount(standing, limits))
    return count(tenure).then((ordinal) => checkChain(tenure, { ...standing, ordinal }));
  if ((standing.ordinal ?? 0) > maxCalls) throw beyond('maxCalls', maxCalls);
  return undefined;
}

async function count({ id, run: { store, token }, over }: Tenure): Promise<number> {
  const options = { withinMs: Number.POSITIVE_INFINITY, retryUnsent: true, signal: over.share() };
  return parseReply(integer, accepted(await store.client.repeat({ kind: 'journal.countInChain', id, token }, options)));
}

function beyond(limit: keyof ChainLimits, most: number): Error {
  const text = `The run has not begun, because its chain of calls has reached ${limit} (${most}). End the loop, raise the option 'chain', or rerun this run. 'quorate workflows tree' shows who has asked whom.`;
  return Object.assign(new NonRetryableError(text), { code: 'CHAIN_LIMIT', limit });
}
