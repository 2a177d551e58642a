/** The journals of a hub and its sites. The test carries their messages, so it can drop, repeat and change them. */
import * as v from 'valibot';
import { expect } from 'vitest';
import { StatesReducer } from '../../../../src/agents/shared/states/reducer.ts';
import { encodeValue } from '../../../../src/base/encoding/codec.ts';
import { createIdentity, type Identity } from '../../../../src/base/identity/identity.ts';
import type { NodeId } from '../../../../src/base/identity/node-id.ts';
import type { Value } from '../../../../src/base/value.ts';
import { declared } from '../../../../src/features/journal.ts';
import { type Uplink, uplinkRow } from '../../../../src/features/links/validator/rows.ts';
import type { ChannelCommand } from '../../../../src/features/messages/channels/commands.ts';
import { ChannelsReducer } from '../../../../src/features/messages/channels/reducer.ts';
import { rosterOf } from '../../../../src/features/rounds/validator/signatures.ts';
import { type Answer, done } from '../../../../src/protocols/store/declare.ts';
import { CoordinationMachine } from '../../../../src/protocols/store/machine/machine.ts';
import { end } from '../../../../src/work/workflows/journal/owners.ts';
import { JournalReducer } from '../../../../src/work/workflows/journal/reducer.ts';
import { type Change, Declared, type JournalPart } from '../../../../src/work/workflows/journal/rows/change.ts';
import { add } from '../../../../src/work/workflows/journal/rows/entries.ts';
import type { Message, MessageOf } from '../../../../src/work/workflows/journal/rows/message.ts';
import { Rounds } from '../../../features/rounds/rounds.ts';
import { Journals, nodes } from './journals.ts';

export type Call = MessageOf<'call'>;
export type Result = MessageOf<'result'>;

export const durationMs = 600_000;

/** Collects what a journal posts to other groups. */
class Outbox extends ChannelsReducer {
  readonly messages: Message[] = [];

  override apply(command: ChannelCommand): Answer {
    if (command.kind === 'channels.post') this.messages.push(command.message as Message);
    return done();
  }
}

/** Lets a test change rows as a link or a host would. */
class Hand implements JournalPart {
  act: ((change: Change) => void) | undefined;
  readonly commands = {
    schemas: [v.strictObject({ kind: v.literal('journal.act') })],
    quotaClasses: { 'journal.act': 'end' as const },
    apply: (change: Change): Answer => {
      this.act?.(change);
      return done();
    },
  };
}

export class Site {
  readonly name: string;
  readonly identity: Identity;
  readonly #outbox = new Outbox();
  readonly #hand = new Hand();
  readonly #journal = new Journals(
    new CoordinationMachine([
      new JournalReducer(new Declared([...declared.parts, this.#hand], declared.waits)),
      new StatesReducer(),
      this.#outbox,
    ]),
  );

  constructor(name: string) {
    this.name = name;
    this.identity = createIdentity(new TextEncoder().encode(name.padEnd(32)));
    const uplink = { enrolment: { seed: this.identity.seed, origin: 'the hub' } } as Uplink;
    this.#act(({ rows }) => rows.put(uplinkRow, [], uplink, { node: nodes[0] as NodeId, name: 'links' }));
  }

  /** This and the next two methods return what leaves the site. */
  receive(message: Message): Result[] {
    return this.#order({ kind: 'journal.receive', home: this.name, messages: [message] });
  }

  /** Takes a question, and ends its run unless that has ended. The run asks to be kept for only a millisecond. */
  answer(question: Call, value: Value, state = 'done'): Result[] {
    const atOnce = this.receive(question);
    const atEnd = this.#act((change) => {
      const run = change.runs.find(question.id);
      if (run === undefined || run.ended !== undefined) return;
      run.keepMs = 1;
      add(change.rows, run, {
        kind: 'ended',
        at: change.date,
        node: run.starter,
        name: state,
        value: encodeValue(value),
      });
      end(change, run);
    });
    return [...atOnce, ...atEnd];
  }

  wait(ms: number): Result[] {
    this.#journal.catchUp(ms);
    return this.#outbox.messages.splice(0) as Result[];
  }

  #act(act: Hand['act']): Result[] {
    this.#hand.act = act;
    return this.#order({ kind: 'journal.act' });
  }

  #order(command: object): Result[] {
    expect(this.#journal.say(0, command as Value)).toHaveLength(1);
    return this.wait(0);
  }
}

/** Has opened one round, with an agent of each site. */
export class Hub {
  readonly #outbox = new Outbox();
  readonly journal = new Rounds(this.#outbox);
  readonly id: string;

  constructor(sites: readonly Site[], isSealed: boolean) {
    const seats = sites.map(({ name, identity }) => ({
      agent: `bidder/${name}`,
      weight: 1,
      to: name,
      key: identity.id,
    }));
    const signing = { hub: 'the hub', roster: rosterOf(seats), ...(isSealed && { keys: seats.map(({ key }) => key) }) };
    this.id = this.journal.open(0, seats, { signing, deadlineMs: durationMs });
  }

  /** Returns the calls that the hub has sent since the last time. */
  calls(afterMs = 0): Call[] {
    this.journal.catchUp(afterMs);
    return this.#outbox.messages.splice(0).filter((message) => message.kind === 'call');
  }

  receive(messages: readonly Result[]): void {
    this.journal.must({ kind: 'journal.receive', home: '', messages });
  }

  states(): string[] {
    return this.journal.seats(this.id).map(({ state, why }) => why ?? state);
  }
}
