/** The record of an agent, for a dry run. It is read without being taken, and what is saved to it goes nowhere. */

import { ignoring } from '../../../base/catching.ts';
import type { AgentId, Value } from '../../../base/value.ts';
import { type Answer, done } from '../../../protocols/store/declare.ts';
import { decodeStored, isReleased, parseReply, type Store } from '../../../protocols/store/store.ts';
import { dryToken } from '../../../work/workflows/run/tenure.ts';
import { peekedSchema } from '../../shared/states/commands.ts';
import { FencedStore, type RecordHolder } from '../../shared/states/fenced-store.ts';
import { loadState, querySaves } from '../../shared/states/reading.ts';
import { inRank } from '../../shared/states/version-vector.ts';

export class ReadOnlyRecord extends FencedStore {
  override token = dryToken;

  static async read(store: Store, id: AgentId, kind: string): Promise<ReadOnlyRecord> {
    const { client } = store;
    const nobody = { members: new Map(), isOver: false } as RecordHolder;
    const record = new ReadOnlyRecord(store, nobody, { id, kind, attempt: 0, isSupervised: false });
    for (;;) {
      const { saves, lists, input } = parseReply(peekedSchema, await querySaves(client, { kind: 'states.peek', id }));
      const [winner = { savedAt: 0 }] = inRank(saves);
      const loaded = await loadState(client, id, winner).catch(ignoring(isReleased));
      if (loaded === undefined) continue; // A later save has replaced it.
      record.lists = lists;
      record.startWith(input && decodeStored<Value>(input), loaded.state);
      return record;
    }
  }

  override async write(): Promise<Answer> {
    return done();
  }

  override async release(): Promise<void> {
    // Nothing was taken.
  }
}
