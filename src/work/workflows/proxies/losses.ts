/** Tells a vote or auction that it need not wait for an agent, because that is gone (`work/gone.ts`). */
import type { AgentId } from '../../../base/value.ts';
import { type Store, unwrap } from '../../../protocols/store/store.ts';
import type { Invitee } from '../journal/invitees.ts';

/** Resolves with false if the validators do not believe it, as when the agent has been created again. */
export async function reportLoss(
  { client }: Store,
  { id, opening }: Invitee['of'],
  agent: AgentId,
  signal: AbortSignal,
): Promise<boolean> {
  const answer = await client.repeat({ kind: 'invitees.lose', id, opening, agent }, { signal });
  if (!answer.ok && answer.code === 'NOT_PERMITTED') return false;
  if (!answer.ok && answer.code !== 'NOT_FOUND') unwrap(answer);
  return true;
}
