/**
 * The replicated state machine of coordination: independent reducers that share one clock and one source of tokens.
 * Small reducers keep their state in memory; the others work on rows (`row-machine.ts`). Time comes from the commands.
 * Before each command, deadlines that have passed are handled in a fixed order.
 *
 * Invariants:
 * - An invalid command is refused and changes nothing.
 * - Tokens and revisions only increase.
 * - `snapshot` and `restore` are exact inverses, given the pages of the rows.
 */

import * as v from 'valibot';
import { decodePayload, encodePayload, encodeValue } from '../../../base/encoding/codec.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Fill } from '../../../base/reporting/caps.ts';
import type { Value } from '../../../base/value.ts';
import { RowTree } from '../../../storage/tree/row-tree.ts';
import type { Application, CommandContext } from '../../pbft/application.ts';
import { splitAhead } from './ahead.ts';
import { type Answer, type Claimant, done, refused } from './context.ts';
import type { SetBack } from './dates.ts';
import { formatOf, needsRows, newestFormat, rulesOf } from './formats.ts';
import { maxAnswerBytes, maxCommandBytes } from './limits.ts';
import { MemoryMachine } from './memory-machine.ts';
import { firstQuotaBytes } from './quota.ts';
import type { AnyReducer } from './reducer.ts';
import { parseForwarded, parseRequest } from './requests.ts';
import { RowMachine } from './row-machine.ts';
import type { AnyRowReducer, Converter } from './row-reducer.ts';
import { type MachineValues, noTotals, type ProofRows } from './row-store.ts';
import { storeRules } from './rules.ts';
import { type MachineEvent, Sequencer } from './sequencer.ts';
import { type RenewSession, renewSession } from './sessions.ts';
import { name, node, whole } from './shapes.ts';
import { readSnapshot } from './snapshot.ts';

export { FormatNotLoadedError } from './formats.ts';
export type { MachineEvent } from './sequencer.ts';
export { rowsRootOf } from './snapshot.ts';

export type Reducers = readonly (AnyReducer | AnyRowReducer)[];

export interface MachineStorage {
  /** The tree that holds the rows. Default: a tree in memory. */
  readonly tree?: RowTree | undefined;
  /** The quota until a validator declares one. It must be the same at every replica. */
  readonly quotaBytes?: number | undefined;
  /** The format of a machine that begins with rows. Default: the newest. */
  readonly format?: number | undefined;
}

/** Tokens jump to this many per millisecond since 1970. No group issues them that fast, so they keep rising. */
export const tokensPerMs = 1_000;
/** Changing one item takes as long as producing this many result bytes. Measured: 3 µs. */
const workBytes = 16;

/** A no-op that advances agreed time when no other command does. */
export const tickCommand: Uint8Array = encodePayload({ kind: 'tick' }, 64);

export const isOnRows = (reducer: AnyReducer | AnyRowReducer): reducer is AnyRowReducer => 'quotaClassOf' in reducer;

export class CoordinationMachine implements Application {
  readonly tree: RowTree;
  readonly #sequencer = new Sequencer();
  readonly #memory: MemoryMachine;
  readonly #rows: RowMachine;
  readonly #firstQuota: number;

  /** Takes ownership of fresh reducers. `maxBytes` overrides the share of each that is in memory, for tests. */
  constructor(reducers: Reducers, maxBytes?: number, storage: MachineStorage = {}) {
    this.tree = storage.tree ?? new RowTree();
    this.#firstQuota = storage.quotaBytes ?? firstQuotaBytes;
    this.#memory = new MemoryMachine(this.#sequencer, maxBytes);
    this.#rows = new RowMachine(
      this.tree,
      this.#firstQuota,
      this.#sequencer,
      storage.format ?? newestFormat,
      this.#toMemory,
    );
    this.#use(reducers);
  }

  /** Returns the reducers for a snapshot in this format. Default: the present ones. */
  protected reducersFor(_format: number): Reducers {
    return [...this.#memory.reducers, ...this.#rows.reducers];
  }

  /** Moves to a later format. Its fresh reducers take over the state of those in memory that have their names. */
  protected convert(format: number, reducers: Reducers, converters: Record<string, Converter>): void {
    const before = rulesOf(this.format);
    this.#rows.format = format;
    this.#rows.use(reducers.filter(isOnRows));
    for (const { name } of reducers.filter(isOnRows)) {
      const former = this.#memory.remove(name);
      if (former === undefined) continue;
      const converter = converters[name];
      if (converter === undefined) throw new Error(`'${name}' cannot take over its state from memory.`);
      this.#rows.write(name, (context) => converter(former.snapshot, former.deadlines, context));
    }
    const rest = this.#memory.snapshot();
    this.#use(reducers);
    this.#memory.restore(rest);
    if (!rulesOf(format)(storeRules.upgradeHooks)) return;
    for (const reducer of this.#rows.reducers.filter(({ upgraded }) => upgraded))
      this.#rows.write(reducer.name, (context) => reducer.upgraded?.(before, context));
  }

  protected inMemory(name: string): AnyReducer | undefined {
    return this.#memory.reducer(name);
  }

  get format(): number {
    return formatOf(this.hasRows, this.#rows.format);
  }

  get expiresSessions(): boolean {
    return rulesOf(this.format)(storeRules.expiresSessions);
  }

  get expiresReplies(): boolean {
    return rulesOf(this.format)(storeRules.expiresReplies);
  }

  get proofs(): ProofRows | undefined {
    return rulesOf(this.format)(storeRules.recordedProofs) ? this.#rows.store.proofs : undefined;
  }

  get dateOffset(): number | undefined {
    return rulesOf(this.format)(storeRules.dates) ? this.#sequencer.dateOffset : undefined;
  }

  /** The revision of the last event. */
  get revision(): number {
    return this.#sequencer.revision;
  }

  get setBack(): SetBack | undefined {
    return this.#sequencer.setBack;
  }

  get hasLeases(): boolean {
    return this.#rows.reducers.some((reducer) => reducer.hasLeases?.(this.#rows.store.reader));
  }

  get hasRows(): boolean {
    return this.#rows.isUsed;
  }

  /** The bytes of all rows and large values. */
  get storedBytes(): number {
    return this.#rows.store.totals.bytes;
  }

  get values(): MachineValues {
    return this.#rows.store.values;
  }

  apply(command: Uint8Array, { seq, time, dateOffset, client, validators }: CommandContext): Uint8Array {
    const sequencer = this.#sequencer;
    sequencer.validators = validators;
    if (time > sequencer.time) sequencer.time = time;
    if (dateOffset !== undefined && dateOffset !== (this.dateOffset ?? dateOffset)) this.#rows.correctDate(dateOffset);
    this.#memory.advance();
    this.#rows.advance(seq);
    this.#rows.deliverAnswers();
    sequencer.worked = 0; // Do not charge this client for expired deadlines.
    try {
      return encodeAnswer(this.#run(command, client));
    } finally {
      this.#rows.deliverAnswers();
    }
  }

  readonly #toMemory = (command: { readonly kind: string }, client: NodeId, claimant?: Claimant): Answer => {
    const parsed = routed(command.kind, command);
    const reducer = this.#memory.reducer(parsed.reducer);
    const checked = reducer && parseForwarded(this.format, reducer.commands, command);
    if (reducer === undefined || checked === undefined) return invalid(parsed);
    const sender = { client, claimant, voiceOf: this.#rows.voiceOf };
    return this.#memory.apply(reducer, checked, sender, encodeValue(command).length);
  };

  fills(): Fill[] {
    return this.#memory.reducers.flatMap((reducer) => reducer.fills?.() ?? []);
  }

  get work(): number {
    return this.#sequencer.worked * workBytes;
  }

  /** Returns true if nothing would be lost with this state: it has no data of users, and no token but those of copies. */
  isBlank(): boolean {
    const { reducers, store } = this.#rows;
    const ofCopies = reducers.reduce((sum, reducer) => sum + (reducer.tokensOfCopies?.(store.reader) ?? 0), 0);
    if (this.#sequencer.token > ofCopies || !this.#memory.isBlank()) return false;
    return reducers.every((reducer) => reducer.isBlank?.(store.reader) ?? true);
  }

  /**
   * Makes later tokens and revisions greater than `floor`. Only for a state that was restored. If that
   * `isComplete`, it has all that the former group confirmed, so the reducers have nothing to make up for.
   */
  skipTo(floor: number, isComplete = false): void {
    this.#skipTo(floor, isComplete);
  }

  /** Tells the reducers, after `skipTo`, that this state has outlived validators which may have gone on without it. */
  survive(): void {
    this.#rows.recover('survived');
  }

  /** Commands use this form. A subclass lets `skipTo` begin its newest format, which no replay of a log may do. */
  #skipTo(floor: number, isComplete = false): void {
    const sequencer = this.#sequencer;
    sequencer.token = Math.max(sequencer.token, floor);
    sequencer.revision = Math.max(sequencer.revision, floor);
    if (!isComplete) this.#rows.recover();
  }

  query(query: Uint8Array): Uint8Array {
    return encodeAnswer(this.#answer(query));
  }

  /** Returns a final result as bytes to sign, or undefined if it is unknown or may still change. */
  settled(query: Uint8Array): Uint8Array | undefined {
    const parsed = parse(query);
    const reducer = parsed && this.#reducer(parsed);
    const checked = parsed && reducer && parseRequest(this.format, reducer.queries, parsed.kind, parsed.value);
    if (reducer === undefined || checked === undefined) return undefined;
    const value = isOnRows(reducer) ? reducer.settled?.(checked, this.#rows.store.reader) : reducer.settled?.(checked);
    return value === undefined ? undefined : encodeValue(value);
  }

  /** Returns the agreed time of the next deadline, if there is one. It is not in the future while some are left over. */
  nextDeadline(): number | undefined {
    const next = Math.min(this.#memory.nextDeadline(), this.#rows.nextDeadline());
    return Number.isFinite(next) ? next : undefined;
  }

  /** Returns the events since the last call, oldest first. */
  takeEvents(): readonly MachineEvent[] {
    return this.#sequencer.takeEvents();
  }

  /** Encodes the state, and writes the changed pages of the rows to the tree's store. */
  snapshot(): Uint8Array {
    const { time, dateOffset, peakOffset, setBack, token, revision } = this.#sequencer;
    const root = this.tree.seal();
    const recentShares = this.#rows.store.recentShares.snapshot();
    return encodeValue({
      format: this.format,
      time,
      ...(dateOffset !== 0 && { dateOffset }),
      ...(peakOffset !== 0 && { peakOffset }),
      ...(setBack && { setBack }),
      token,
      revision,
      ...this.#memory.snapshot(),
      ...(root !== undefined && { root }),
      ...(this.#rows.isUsed && { totals: this.#rows.store.totals }),
      ...(recentShares && { recentShares }),
    });
  }

  /** Replaces the state without reading a page. The pages must be in the tree's store by the next call. */
  restore(snapshot: Uint8Array): void {
    const state = readSnapshot(snapshot);
    const reducers = this.reducersFor(state.format);
    if (needsRows(state.format) && !reducers.some(isOnRows)) throw new Error('This machine cannot hold rows.');
    const { time, dateOffset = 0, peakOffset = 0, setBack, token, revision } = state;
    Object.assign(this.#sequencer, { time, dateOffset, peakOffset, setBack, token, revision });
    // The owner of the machine notifies subscribers of the gap.
    this.#sequencer.takeEvents();
    this.tree.open(state.root);
    this.#rows.store.restore(state.totals ?? noTotals(this.#firstQuota));
    this.#rows.store.recentShares.restore(state.recentShares);
    this.#rows.format = state.format;
    this.#use(reducers);
    this.#memory.restore(state);
  }

  #use(reducers: Reducers): void {
    if (new Set(reducers.map(({ name }) => name)).size < reducers.length) {
      throw new Error('Two reducers have the same name.');
    }
    this.#memory.use(reducers.filter((reducer): reducer is AnyReducer => !isOnRows(reducer)));
    this.#rows.use(reducers.filter(isOnRows));
  }

  #run(command: Uint8Array, client: NodeId): Answer {
    const parsed = parse(command);
    if (parsed === undefined) return refused('INVALID_ARGUMENT', { reason: 'not-a-command' });
    if (parsed.kind === 'tick') return done();
    if (parsed.kind === 'date' && rulesOf(this.format)(storeRules.dates)) return done(this.#sequencer.date);
    if (parsed.kind === 'read') return this.#orderedRead(parsed.value);
    if (parsed.kind === 'lost') return this.#lose(parsed.value, client);
    if (parsed.kind === 'restored' && rulesOf(this.format)(storeRules.reclaims)) return this.#onRestored(client);
    const ahead = splitAhead(parsed.value);
    if (ahead !== undefined) return this.#applyAhead({ ...parsed, value: ahead.value }, client, ahead.aheadMs);
    return this.#apply(parsed, client, command.length);
  }

  /** A place in a line is kept that much longer. A session is renewed as if the leap were over. */
  #applyAhead(parsed: Parsed, client: NodeId, ms: number): Answer {
    if (parsed.reducer !== 'sessions')
      return this.#apply(parsed, client, 0, ({ waitMs }) => (waitMs ? { waitMs: waitMs + ms } : {}));
    this.#sequencer.time += ms;
    const answer = this.#apply(parsed, client, 0, () => ({ mayShorten: true }));
    this.#sequencer.time -= ms;
    return answer;
  }

  #apply(
    parsed: Parsed,
    client: NodeId,
    bytes: number,
    amend?: (checked: { kind: string; waitMs?: number }) => object,
  ): Answer {
    const reducer = this.#reducer(parsed);
    const checked = reducer && parseRequest(this.format, reducer.commands, parsed.kind, parsed.value);
    if (reducer === undefined || checked === undefined) return invalid(parsed);
    if (amend !== undefined) Object.assign(checked, amend(checked));
    const refusal = this.#rows.guard(checked, client);
    if (refusal !== undefined) return refusal;
    if (reducer.name === 'sessions') return this.#renewSession(checked as RenewSession, client);
    if (isOnRows(reducer)) return this.#rows.apply(reducer.name, checked, client);
    return this.#memory.apply(reducer, checked, { client, voiceOf: this.#rows.voiceOf }, bytes);
  }

  #renewSession(command: RenewSession, client: NodeId): Answer {
    return renewSession(command, {
      renew: (renewal, isAttached) => {
        const parsed = routed(renewal.kind, renewal);
        const reducer = this.#reducer(parsed);
        const fits = reducer?.renewal === renewal.kind && (!isAttached || 'leases' in reducer);
        return fits ? this.#apply(parsed, client, 0) : invalid(parsed);
      },
      apply: (rest) => this.#rows.apply('sessions', rest, client),
    });
  }

  #lose(value: Value, client: NodeId): Answer {
    if (!v.is(lostSchema, value)) return invalid({ kind: 'lost' });
    if (!this.#sequencer.validators.includes(client)) return refused('NOT_PERMITTED');
    this.#memory.lose(value.node, value.epoch, { client, voiceOf: this.#rows.voiceOf });
    this.#rows.lose(value.node, value.epoch);
    return done();
  }

  /** A validator says that the group has gone back to a backup. Among several, a liar could withhold all locks with that. */
  #onRestored(client: NodeId): Answer {
    const { validators, time, date } = this.#sequencer;
    if (validators.length !== 1 || validators[0] !== client) return refused('NOT_PERMITTED');
    this.#skipTo(Math.floor(Math.max(time, date)) * tokensPerMs);
    return done();
  }

  /** Answers a query that was ordered because it found no quorum of equal answers. */
  #orderedRead(value: Value): Answer {
    return v.is(readSchema, value) ? this.#answer(value.query) : invalid({ kind: 'read' });
  }

  #answer(query: Uint8Array): Answer {
    const parsed = parse(query);
    if (parsed === undefined) return refused('INVALID_ARGUMENT', { reason: 'not-a-query' });
    if (rulesOf(this.format)(storeRules.voices) && v.is(voiceSchema, parsed.value)) {
      const voice = this.#rows.voiceOf(parsed.value.agent);
      return done(voice && { ...voice });
    }
    const reducer = this.#reducer(parsed);
    const checked = reducer && parseRequest(this.format, reducer.queries, parsed.kind, parsed.value);
    if (reducer === undefined || checked === undefined) return invalid(parsed);
    const { store } = this.#rows;
    return isOnRows(reducer)
      ? reducer.query(checked, store.rowsOf(reducer.name), store.totals)
      : reducer.query(checked);
  }

  #reducer({ reducer }: Parsed): AnyReducer | AnyRowReducer | undefined {
    return this.#memory.reducer(reducer) ?? this.#rows.reducer(reducer);
  }
}

/** Returns the command that answers a query through the log. */
export const orderedRead = (query: Uint8Array): Uint8Array => encodePayload({ kind: 'read', query }, query.length + 64);

/** A validator's report that the process which `node` started in `epoch` has ended. */
const lostSchema = v.strictObject({ kind: v.literal('lost'), node, epoch: whole() });
const voiceSchema = v.strictObject({ kind: v.literal('voice'), agent: name });
const readSchema = v.strictObject({ kind: v.literal('read'), query: v.instance(Uint8Array) });

interface Parsed {
  readonly kind: string;
  readonly reducer: string;
  readonly value: Value;
}

function parse(bytes: Uint8Array): Parsed | undefined {
  const decoded = bytes.length <= maxCommandBytes ? decodePayload(bytes) : undefined;
  const value = decoded?.ok ? decoded.value : undefined;
  const kind = (value as { kind?: unknown } | null | undefined)?.kind;
  return typeof kind === 'string' ? routed(kind, value) : undefined;
}

function routed(kind: string, value: Value): Parsed {
  const dot = kind.indexOf('.');
  return { kind, reducer: dot < 0 ? kind : kind.slice(0, dot), value };
}

/** This refusal has no details, because a library's messages differ between versions and replicas must agree. */
const invalid = ({ kind }: Pick<Parsed, 'kind'>): Answer =>
  refused('INVALID_ARGUMENT', { reason: 'malformed', kind: kind.slice(0, 64).toWellFormed() });

/** Keys are sorted: answers are compared between replicas, which may have built their objects in another order. */
const encodeAnswer = (answer: Answer): Uint8Array =>
  encodeValue(answer.ok ? [answer.value] : [answer.code, answer.data], maxAnswerBytes);
