/** The owner's side of holdings (`journal/holdings.ts`): it sends the command with which a wait takes something. */

import type { Answer } from '../../../protocols/store/declare.ts';
import type { OrderingOptions } from '../../../protocols/store/options.ts';
import type { Sent } from '../../../protocols/store/store.ts';
import { encodeFailure, notOwner } from '../failures.ts';
import type { Execution } from '../run/execution.ts';

export interface Claim {
  /** Runs before `command`, and again while validators are unavailable. Any other rejection fails the wait. */
  readonly check?: ((options: OrderingOptions) => Promise<void>) | undefined;
  /** It is called once the wait is about to be stored, and may look things up or throw. */
  command(call: number): Sent & { readonly id: string };
  errorOf(refusal: Answer & { ok: false }): Error;
}

export const resendForever = { withinMs: Number.POSITIVE_INFINITY, retryUnsent: true, need: 'open' } as const;

/** Resolves when the journal has the wait, or its failure. */
export async function sendClaim(
  execution: Execution,
  wait: { readonly call: number; readonly name: string; readonly timeoutMs: number | undefined },
  claim: Claim,
): Promise<void> {
  const { id, token, run, over } = execution;
  const { call, name } = wait;
  try {
    if (claim.check) await run.store.client.retry(claim.check, { ...resendForever, signal: over.share() });
    const command = { kind: 'journal.hold', id, token, ...wait, command: claim.command(call) };
    const answer = await run.store.client.repeat(command, { ...resendForever, signal: over.share() });
    if (answer.ok) return await execution.readUpTo(Number(answer.value));
    if (answer.data['id'] === id && ['STALE_TOKEN', 'NOT_FOUND'].includes(answer.code))
      return execution.stop(notOwner());
    throw claim.errorOf(answer);
  } catch (error) {
    if (!execution.isOver) await execution.write({ kind: 'failed', call, name, value: encodeFailure(error) });
  }
}
