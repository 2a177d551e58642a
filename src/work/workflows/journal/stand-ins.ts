/**
 * The holdings that stand for something in another home (`stand-in.ts`).
 *
 * Invariant: a row exists exactly while its run has that holding.
 */
import * as v from 'valibot';
import type {
  Answer,
  QuotaClass,
  RowCommandContext,
  RowReader,
  RowReducer,
  RunCall,
} from '../../../protocols/store/declare.ts';
import { done, name, since, table, whole } from '../../../protocols/store/declare.ts';
import { refused } from './refusals.ts';

/** Has an event, whose key is the id of the stand-in, when a holding is freed. */
export const freedTopic = 'standIns/freed';

const commands = v.variant('kind', [
  v.strictObject({ kind: v.literal('standIns.hold'), id: name }),
  v.strictObject({ kind: v.literal('standIns.free'), id: name }),
  /** Ends the wait: with the token of a lock, or without one if the result of the stand-in is the outcome. */
  v.strictObject({ kind: v.literal('standIns.answer'), id: name, token: v.optional(whole(1)) }),
]);
const queries = v.strictObject({ kind: v.literal('standIns.isHeld'), id: name });
type Command = v.InferOutput<typeof commands>;
type Query = v.InferOutput<typeof queries>;

const held = table<[id: string], RunCall>('standIns.held');

export class StandInsReducer implements RowReducer<Command, Query> {
  readonly name = 'standIns';
  readonly commands = since(8, commands);
  readonly queries = since(8, queries);

  quotaClassOf({ kind }: Command): QuotaClass {
    return kind === 'standIns.hold' ? 'open' : 'end';
  }

  apply(command: Command, { rows, client, claimant, emit, answer }: RowCommandContext): Answer {
    const { id } = command;
    if (command.kind === 'standIns.answer') {
      const call = rows.get(held, [id]);
      if (call !== undefined) answer(call, command.token);
    } else if (claimant === undefined) return refused('NOT_PERMITTED', { id });
    else if (command.kind === 'standIns.hold') rows.put(held, [id], claimant.call, { node: client, name: 'stand-ins' });
    else {
      rows.delete(held, [id]);
      emit(freedTopic, { key: id });
    }
    return done();
  }

  query({ id }: Query, rows: RowReader): Answer {
    return done(rows.has(held, [id]));
  }
}
