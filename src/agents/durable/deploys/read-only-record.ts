/** The record of an agent, for a dry run. It is read without being taken, and what is saved to it goes nowhere. */

import { ignoring } from '../../../base/catching.ts';
import type { AgentId, Value } from '../../../base/value.ts';
import { type Answer, done } from '../../../protocols/store/declare.ts';
import { decodeStored, isReleased, parseReply, type Store, unwrap } from '../../../protocols/store/store.ts';
import { dryToken } from '../../../work/workflows/run/tenure.ts';
import { peekedSchema } from '../../shared/states/commands.ts';
import { FencedStore, type RecordHolder } from '../../shared/states/fenced-store.ts';
import { inRank } from '../../shared/states/version-vector.ts';

export class ReadOnlyRecord extends FencedStore {
  override token = dryToken;

  static async read(store: Store, id: AgentId, kind: string): Promise<ReadOnlyRecord> {
    const { client } = store;
    const nobody = { members: new Map(), isOver: false } as RecordHolder;
    const record = new ReadOnlyRecord(store, nobody, { id, kind, attempt: 0, isSupervised: false });
    for (;;) {
      const { saves, lists, input } = parseReply(peekedSchema, unwrap(await client.query({ kind: 'states.peek', id })));
      const stored = inRank(saves)[0]?.state;
      const state = stored && (await client.load(stored).catch(ignoring(isReleased)));
      if (stored !== undefined && state === undefined) continue; // A later save has replaced it.
      record.lists = lists;
      record.startWith(input && decodeStored<Value>(input), state && decodeStored<Value>(state));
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
