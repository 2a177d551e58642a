/**
 * The replicated state machine of coordination: independent reducers that share one clock and one source of tokens.
 * Time comes from the commands. Before each command, the deadlines that have passed are handled in a fixed order.
 *
 * Invariants:
 * - An invalid command is refused and changes nothing.
 * - Tokens and revisions only increase.
 * - `snapshot` and `restore` are exact inverses.
 */
import * as v from 'valibot';
import { decodeValue, encodeValue } from '../../../base/encoding/codec.ts';
import { decodePayload, encodePayload } from '../../../base/encoding/payload.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Value } from '../../../base/value.ts';
import type { Application, CommandContext } from '../../pbft/application.ts';
import { type Answer, type Context, done, refused } from './context.ts';
import { Deadlines } from './deadlines.ts';
import { Fullness, growthOf } from './fullness.ts';
import { maxAnswerBytes, maxCommandBytes, maxUndeliveredEvents } from './limits.ts';
import type { AnyReducer } from './reducer.ts';
import { node, whole } from './shapes.ts';

/** Something that happened, for subscribers of its topic. */
export interface MachineEvent {
  readonly topic: string;
  /** Increases by one with every event of the machine; the same at every replica. */
  readonly revision: number;
  readonly payload: Uint8Array;
}

/** Changing one item takes as long as producing this many result bytes. Measured: 3 µs. */
const workBytes = 16;

/** A no-op that advances agreed time when no other command does. */
export const tickCommand: Uint8Array = encodePayload({ kind: 'tick' }, 64);

export class CoordinationMachine implements Application {
  readonly format = snapshotFormat;
  /** By name, in the order of their names. */
  #reducers: ReadonlyMap<string, AnyReducer>;
  readonly #maxBytes: number | undefined;
  readonly #deadlines = new Deadlines();
  readonly #fullness = new Fullness();
  /** The encoded founding state of each reducer. */
  readonly #founding: ReadonlyMap<string, Uint8Array>;
  #time = 0;
  /** The validators for the current command. Not part of the state. */
  #validators: readonly NodeId[] = [];
  #token = 0;
  #revision = 0;
  #events: MachineEvent[] = [];
  /** How many items the last command changed or compared. */
  #worked = 0;

  /** Takes ownership of fresh reducers. `maxBytes` overrides the share of each, for tests. */
  constructor(reducers: readonly AnyReducer[], maxBytes?: number) {
    this.#maxBytes = maxBytes;
    this.#reducers = byName(reducers);
    this.#founding = new Map(reducers.map((reducer) => [reducer.name, encodeValue(reducer.snapshot())]));
  }

  /** Replaces the reducers by fresh ones, which follow the rules of another format. Call `restore` next. */
  protected useReducers(reducers: readonly AnyReducer[]): void {
    this.#reducers = byName(reducers);
  }

  apply(command: Uint8Array, { time, client, validators }: CommandContext): Uint8Array {
    this.#validators = validators;
    this.#advance(time);
    this.#worked = 0; // Do not charge this client for expired deadlines.
    return encodeAnswer(this.#run(command, client));
  }

  /** The sum of the reducers' shares of a snapshot. */
  get maxStateBytes(): number {
    return this.#reducers.values().reduce((sum, { maxStateBytes }) => sum + maxStateBytes, 0);
  }

  get work(): number {
    return this.#worked * workBytes;
  }

  /** Returns true if nothing would be lost with this state: it has granted no token, and holds no data of users. */
  isBlank(): boolean {
    if (this.#token > 0) return false;
    return [...this.#founding].every(([name, founding]) => {
      const reducer = this.#reducers.get(name) as AnyReducer;
      return reducer.isBlank?.() ?? Buffer.compare(encodeValue(reducer.snapshot()), founding) === 0;
    });
  }

  /** Makes later tokens and revisions greater than `floor`. Only for a state from which a new group starts. */
  skipTo(floor: number): void {
    this.#token = Math.max(this.#token, floor);
    this.#revision = Math.max(this.#revision, floor);
  }

  query(query: Uint8Array): Uint8Array {
    return encodeAnswer(this.#look(query, (reducer, parsed) => reducer.query(parsed)));
  }

  /** Returns a final result as bytes to sign, or undefined if it is unknown or may still change. */
  settled(query: Uint8Array): Uint8Array | undefined {
    const answer = this.#look(query, (reducer, parsed) => {
      const value = reducer.settled?.(parsed);
      return value === undefined ? refused('NOT_SETTLED') : done(value);
    });
    return answer.ok ? encodeValue(answer.value) : undefined;
  }

  /** Returns the agreed time of the next deadline, if there is one. */
  nextDeadline(): number | undefined {
    return this.#deadlines.next()?.at;
  }

  /** Returns the events since the last call, oldest first. */
  takeEvents(): readonly MachineEvent[] {
    const events = this.#events;
    this.#events = [];
    return events;
  }

  snapshot(): Uint8Array {
    const parts = [...this.#reducers.values()].map((reducer) => [reducer.name, reducer.snapshot()]);
    return encodeValue({
      format: snapshotFormat,
      time: this.#time,
      token: this.#token,
      revision: this.#revision,
      deadlines: this.#deadlines.all().map(({ at, reducer, key }) => [at, reducer, key]),
      weights: this.#fullness.snapshot(),
      reducers: parts.filter(([, part]) => part !== undefined),
    });
  }

  restore(snapshot: Uint8Array): void {
    const decoded = decodeValue(snapshot);
    if (!decoded.ok) throw new Error(`This is not a snapshot of the coordination machine: ${decoded.reason}`);
    const { format } = v.parse(v.object({ format: v.optional(v.number(), 1) }), decoded.value);
    if (format === 1) throw new Format1Error('The agreed state is in format 1, which needs a migration.');
    if (!readFormats.includes(format)) {
      throw new Error(
        `Another version of Quorate wrote the agreed state in format ${format}, and this one reads formats 1, ${readFormats.join(' and ')}. Run that version, or see "Upgrading" in CHANGELOG.md.`,
      );
    }
    const state = v.parse(snapshotSchema, decoded.value);
    this.#time = state.time;
    this.#token = state.token;
    this.#revision = state.revision;
    // The owner of the machine notifies subscribers of the gap.
    this.#events = [];
    this.#deadlines.clear();
    for (const [at, reducer, key] of state.deadlines) this.#deadlines.set(reducer, key, at);
    this.#fullness.restore(state.weights);
    const parts = new Map(state.reducers as [string, Value][]);
    for (const name of parts.keys()) {
      if (!this.#reducers.has(name)) throw new Error(`The snapshot holds '${name}', which is unknown here.`);
    }
    for (const [name, reducer] of this.#reducers) reducer.restore(parts.get(name));
  }

  #advance(time: number): void {
    if (time > this.#time) this.#time = time;
    for (let due = this.#deadlines.takeDue(this.#time); due !== undefined; due = this.#deadlines.takeDue(this.#time)) {
      const reducer = this.#reducers.get(due.reducer);
      if (reducer === undefined) continue;
      reducer.expire?.(due.key, this.#context(reducer, false));
      this.#grew(reducer, growthOf(0));
    }
  }

  #run(command: Uint8Array, client: NodeId): Answer {
    const parsed = parse(command);
    if (parsed === undefined) return refused('INVALID_ARGUMENT', { reason: 'not-a-command' });
    if (parsed.kind === 'tick') return done();
    if (parsed.kind === 'read') return this.#orderedRead(parsed.value);
    if (parsed.kind === 'lost') return this.#lose(parsed.value, client);
    const reducer = this.#reducers.get(parsed.reducer);
    const checked = reducer && v.safeParse(reducer.commands, parsed.value, { abortEarly: true });
    if (reducer === undefined || !checked?.success) return invalid(parsed);
    const answer = reducer.apply(checked.output, { client, ...this.#context(reducer, this.#isFull(reducer)) });
    if (answer.ok) this.#grew(reducer, growthOf(command.length));
    return answer;
  }

  #lose(value: Value, client: NodeId): Answer {
    if (!v.is(lostSchema, value)) return invalid({ kind: 'lost' });
    if (!this.#validators.includes(client)) return refused('NOT_PERMITTED');
    for (const reducer of this.#reducers.values()) {
      reducer.lost?.(value.node, value.epoch, this.#context(reducer, false));
      this.#grew(reducer, growthOf(0));
    }
    return done();
  }

  /** Answers a query that was ordered because it found no quorum of equal answers. */
  #orderedRead(value: Value): Answer {
    if (!v.is(readSchema, value)) return invalid({ kind: 'read' });
    return this.#look(value.query, (reducer, parsed) => reducer.query(parsed));
  }

  #look(query: Uint8Array, look: (reducer: AnyReducer, query: { kind: string }) => Answer): Answer {
    const parsed = parse(query);
    if (parsed === undefined) return refused('INVALID_ARGUMENT', { reason: 'not-a-query' });
    const reducer = this.#reducers.get(parsed.reducer);
    const checked = reducer && v.safeParse(reducer.queries, parsed.value, { abortEarly: true });
    return reducer === undefined || !checked?.success ? invalid(parsed) : look(reducer, checked.output);
  }

  #isFull(reducer: AnyReducer): boolean {
    const { name, countsBytes } = reducer;
    if (countsBytes) return false;
    const measure = (): number => encodeValue(reducer.snapshot()).length + this.#deadlines.bytesOf(name);
    return this.#fullness.isFull(name, this.#maxBytesOf(reducer), this.#time, measure);
  }

  #grew({ name, countsBytes }: AnyReducer, bytes: number): void {
    if (!countsBytes) this.#fullness.grew(name, bytes);
  }

  #maxBytesOf({ maxStateBytes, spareBytes = 0 }: AnyReducer): number {
    return this.#maxBytes ?? maxStateBytes - spareBytes;
  }

  #context(reducer: AnyReducer, isFull: boolean): Context {
    return {
      time: this.#time,
      validators: this.#validators,
      maxBytes: this.#maxBytesOf(reducer),
      isFull,
      grew: (bytes) => this.#grew(reducer, bytes),
      worked: (things) => {
        this.#worked += things;
      },
      nextToken: () => {
        this.#worked += 1;
        return ++this.#token;
      },
      schedule: (key, at) => {
        this.#worked += 1;
        this.#deadlines.set(reducer.name, key, at);
      },
      emit: (topic, payload) => {
        this.#worked += 1;
        const revision = ++this.#revision;
        // Events are not taken while a log is replayed. Only their count is part of the state.
        if (this.#events.length >= maxUndeliveredEvents) this.#events.shift();
        this.#events.push({ topic, revision, payload: encodeValue(payload, maxAnswerBytes) });
      },
    };
  }
}

/** Thrown by `restore`. The owner of the machine then starts again with one that migrates the state. */
export class Format1Error extends Error {
  override readonly name = 'Format1Error';
}

function byName(reducers: readonly AnyReducer[]): ReadonlyMap<string, AnyReducer> {
  const inOrder = reducers.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  const named = new Map(inOrder.map((reducer) => [reducer.name, reducer]));
  if (named.size !== reducers.length) throw new Error('Two reducers have the same name.');
  return named;
}

/** Returns the command that answers a query through the log. */
export const orderedRead = (query: Uint8Array): Uint8Array => encodePayload({ kind: 'read', query }, query.length + 64);

/** A validator's report that the process which `node` started in `epoch` has ended. */
const lostSchema = v.strictObject({ kind: v.literal('lost'), node, epoch: whole() });
const readSchema = v.strictObject({ kind: v.literal('read'), query: v.instance(Uint8Array) });

/** Increase this when the same commands lead to other answers or snapshots. `stored-log.test.ts` detects that. */
const snapshotFormat = 5;
/** Format 5 only adds optional fields to format 4. */
const readFormats = [4, snapshotFormat];

const snapshotSchema = v.strictObject({
  format: v.number(),
  time: v.number(),
  token: v.number(),
  revision: v.number(),
  deadlines: v.array(v.strictTuple([v.number(), v.string(), v.string()])),
  weights: v.array(v.strictTuple([v.string(), v.number(), v.number(), v.number()])),
  reducers: v.array(v.strictTuple([v.string(), v.unknown()])),
});

const kindSchema = v.looseObject({ kind: v.string() });

interface Parsed {
  readonly kind: string;
  readonly reducer: string;
  readonly value: Value;
}

function parse(bytes: Uint8Array): Parsed | undefined {
  const decoded = bytes.length <= maxCommandBytes ? decodePayload(bytes) : undefined;
  if (!decoded?.ok || !v.is(kindSchema, decoded.value)) return undefined;
  const { kind } = decoded.value;
  const [reducer = kind] = kind.split('.', 1);
  return { kind, reducer, value: decoded.value };
}

/** Gives no details: a library's messages differ between its versions, and all replicas must answer identically. */
const invalid = ({ kind }: Pick<Parsed, 'kind'>): Answer =>
  refused('INVALID_ARGUMENT', { reason: 'malformed', kind: kind.slice(0, 64).toWellFormed() });

/** Keys are sorted: answers are compared between replicas, which may have built their objects in another order. */
const encodeAnswer = (answer: Answer): Uint8Array =>
  encodeValue(answer.ok ? [answer.value] : [answer.code, answer.data], maxAnswerBytes);
