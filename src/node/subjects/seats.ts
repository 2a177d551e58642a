/** Erases a person from a round. The validators cannot read its verdict, so this node takes the person out of that. */

import { ignoring } from '../../base/catching.ts';
import { encodeLarge } from '../../base/encoding/codec.ts';
import { unwrap } from '../../protocols/store/store.ts';
import { roundSchema } from '../../work/workflows/journal/rounds/replies.ts';
import { digestOfValue } from '../../work/workflows/journal/rounds/statement.ts';
import type { Correction } from '../../work/workflows/round-records/answers.ts';
import type { Inventory } from './inventory.ts';

/** Returns false while the asker has yet to check the person's answer. */
export async function removeSeat(inventory: Inventory, id: string): Promise<boolean> {
  const { home, options, subject } = inventory;
  const { client } = home.store;
  for (;;) {
    const round = await inventory.ask({ kind: 'rounds.get', id, subject }, roundSchema).catch(ignoring('NOT_FOUND'));
    if (round === undefined) return true;
    const corrections = round.verdict && (await client.loadValue<Correction[]>(round.verdict, options));
    const others = corrections?.filter(({ seat }) => seat !== round.seat);
    const verdict = round.verdict && {
      replaces: digestOfValue(round.verdict),
      value: encodeLarge('A verdict', others),
    };
    const answer = await client.repeat({ kind: 'journal.vacate', id, subject, verdict }, { ...options, need: 'open' });
    // After a conflict, the asker or another erasure has just written the verdict.
    if (answer.ok || answer.code !== 'CONFLICT') return unwrap(answer) === true;
  }
}
