/** What all reducers share: the agreed time, the source of tokens, and the stream of events. */

import { encodeValue } from '../../../base/encoding/codec.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Value } from '../../../base/value.ts';
import type { Context, RunCall } from './context.ts';
import type { SetBack } from './dates.ts';
import { maxAnswerBytes, maxUndeliveredEvents } from './limits.ts';

/** Something that happened, for subscribers of its topic. */
export interface MachineEvent {
  readonly topic: string;
  /** Increases by one with every event of the machine; the same at every replica. */
  readonly revision: number;
  readonly payload: Uint8Array;
}

type Mark = Pick<Sequencer, 'token' | 'revision'> & { readonly answers: number };

export class Sequencer {
  time = 0;
  dateOffset = 0;
  /** The highest `dateOffset` so far. */
  peakOffset = 0;
  setBack: SetBack | undefined;
  token = 0;
  revision = 0;
  /** The validators for the current command. Not part of the state. */
  validators: readonly NodeId[] = [];
  /** How many items the last command changed or compared. */
  worked = 0;
  /** The answers to runs that the journal has not received yet. Between two commands there are none. */
  readonly answers: (readonly [RunCall, Value])[] = [];
  #events: MachineEvent[] = [];

  readonly emit = (topic: string, payload: Value): void => {
    this.worked += 1;
    const revision = ++this.revision;
    // Events are not taken while a log is replayed. Only their count is part of the state.
    if (this.#events.length >= maxUndeliveredEvents) this.#events.shift();
    this.#events.push({ topic, revision, payload: encodeValue(payload, maxAnswerBytes) });
  };

  readonly #nextToken = (): number => {
    this.worked += 1;
    return ++this.token;
  };

  readonly #work = (things: number): void => {
    this.worked += things;
  };

  readonly #answer = (call: RunCall, value?: Value): void => void this.answers.push([call, value]);

  get date(): number {
    return this.time + this.dateOffset;
  }

  context(): Pick<Context, 'time' | 'date' | 'setBack' | 'validators' | 'worked' | 'nextToken' | 'emit' | 'answer'> {
    const { time, date, setBack, validators, emit } = this;
    return {
      time,
      date,
      setBack,
      validators,
      emit,
      nextToken: this.#nextToken,
      worked: this.#work,
      answer: this.#answer,
    };
  }

  /** Returns the events since the last call, oldest first. */
  takeEvents(): readonly MachineEvent[] {
    const events = this.#events;
    this.#events = [];
    return events;
  }

  mark(): Mark {
    return { token: this.token, revision: this.revision, answers: this.answers.length };
  }

  /** Takes back the tokens, events and answers since `mark`. Nobody may have seen them. */
  returnTo({ token, revision, answers }: Mark): void {
    this.answers.length = answers;
    this.token = token;
    this.revision = revision;
    while ((this.#events.at(-1)?.revision ?? 0) > revision) this.#events.pop();
  }
}
