/** A journal with one run, `asker`, whose rounds a test opens and answers. No agent has a host. */
import { expect } from 'vitest';
import { StatesReducer } from '../../../src/agents/shared/states/reducer.ts';
import { encodeValue } from '../../../src/base/encoding/codec.ts';
import type { Value } from '../../../src/base/value.ts';
import { createJournal } from '../../../src/features/journal.ts';
import { ChannelsReducer } from '../../../src/features/messages/channels/reducer.ts';
import { messagesService } from '../../../src/features/messages/service.ts';
import type { Participant } from '../../../src/features/rounds/validator/commands.ts';
import { type Asking, entriesToOpen } from '../../../src/features/rounds/validator/opening.ts';
import { RoundsReducer } from '../../../src/features/rounds/validator/queries.ts';
import type {
  ParticipantView,
  RoundNews,
  RoundSummaryView,
  RoundView,
} from '../../../src/features/rounds/validator/replies.ts';
import { decodeStored } from '../../../src/protocols/store/client/answers.ts';
import { CoordinationMachine } from '../../../src/protocols/store/machine/machine.ts';
import { asSent } from '../../../src/work/workflows/journal/commands.ts';
import { subjectsTurn } from '../../../src/work/workflows/journal/rows/large-runs.ts';
import { day, Journals } from '../../work/workflows/journal/journals.ts';

export const question = encodeValue('which?');

export const judges = (count: number, stem = ''): Participant[] =>
  Array.from({ length: count }, (_, index) => ({ agent: `judge/${stem}${index}`, weight: 1, to: '' }));

export const opening = (call: number, participants: readonly Participant[], more: Partial<Asking> = {}) =>
  entriesToOpen({
    call,
    label: 'ask rank',
    name: 'rank',
    home: '',
    deadlineMs: day,
    question,
    participants,
    ...more,
  }).map(asSent) as object[];

export class Rounds extends Journals {
  constructor(channels = new ChannelsReducer()) {
    super(
      new CoordinationMachine([
        createJournal(),
        new StatesReducer(messagesService.agentRows),
        channels,
        new RoundsReducer(),
      ]),
    );
    this.attend();
    this.must({ kind: 'journal.start', id: 'asker', workflow: 'build', input: question, subject: 'owner' });
  }

  must(command: object): void {
    expect(this.say(0, command as Value)).toHaveLength(1);
  }

  attend(): void {
    this.must({ kind: 'journal.attend', session: [1, subjectsTurn], leaseMs: 60_000, serves: [['build', 1, 1]] });
  }

  /** Writes each entry with a command of its own. */
  write(...entries: readonly object[]): void {
    for (const entry of entries) expect(this.append('asker', entry)).toHaveLength(1);
  }

  /** Returns the id of the new round. */
  open(...given: Parameters<typeof opening>): string {
    this.write(...opening(...given));
    return this.rounds()[0]?.id as string;
  }

  rounds(filter: object = {}): RoundSummaryView[] {
    return this.all({ kind: 'rounds.list', ...filter }, 'rounds');
  }

  round(id: string): RoundView {
    return this.ask({ kind: 'rounds.get', id }) as RoundView;
  }

  seats(id: string, options: object = {}): ParticipantView[] {
    return this.all({ kind: 'rounds.seats', id, ...options }, 'seats');
  }

  /** Delivers the result of the run that answers, and ends that run. */
  result(id: string, state: string, value?: Uint8Array): void {
    const messages = [{ kind: 'result', id, caller: 'asker', call: [1, 0], state, value }];
    this.must({ kind: 'journal.receive', home: '', messages });
    this.say(0, { kind: 'journal.tell', id, what: 'cancel' });
  }

  /** Returns what the validators have added to a wait. */
  news(call: number): (RoundNews & { readonly kind: Value })[] {
    return this.all<Value[]>({ kind: 'journal.read', id: 'asker', details: true }, 'entries')
      .filter(([kind, , , , its, value]) => its === call && kind !== 'waits' && value !== undefined)
      .map(([kind, , , , , value]) => ({ kind, ...decodeStored<RoundNews>(value as Uint8Array) }));
  }

  roundKeys(): string[] {
    return this.keys().filter((key) => key.startsWith('rounds.'));
  }
}
