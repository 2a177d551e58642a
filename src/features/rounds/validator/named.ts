/** The agents that rounds name, which do not expire meanwhile. */

import type { NamedQuery, Naming } from '../../../protocols/coordination/primitives/named.ts';
import type { RowReader } from '../../../protocols/store/declare.ts';
import { open } from '../../../work/workflows/journal/rows/tables.ts';
import { heldRounds, openRounds, participantRows, roundHeads } from './rows.ts';

/** In the order of their names, which are the text of the cursor. */
const sections = [
  ['held', heldRounds],
  ['open', openRounds],
] as const;

/** Yields the participants of the open rounds, and of those that an open run holds. */
export function* participantsIn(rows: RowReader, { after }: NamedQuery): Naming {
  const [lastSection, lastRound, seen] = after ?? ['', 0, 0];
  for (const [section, rounds] of sections.filter(([name]) => name >= lastSection)) {
    const from = section === lastSection ? lastRound : 0;
    for (const [[number]] of rows.range(rounds, [], { from: [from] })) {
      const asker = rows.get(roundHeads, [number])?.asker;
      const first = section === lastSection && number === lastRound ? seen : 0;
      if (asker === undefined || !rows.has(open, [asker.number])) {
        yield [[section, number + 1, 0], []];
        continue;
      }
      for (const [[, , index], { agent }] of rows.range(participantRows, [number, 'seat'], {
        from: [number, 'seat', first],
      }))
        yield [[section, number, index + 1], agent === undefined ? [] : [agent]];
    }
  }
}
