/** One client in a document: what it may change, and the bounded news that it has not read. */
import * as Y from 'yjs';
import { attempt } from '../../base/catching.ts';
import { QuorateError } from '../../base/errors.ts';
import { isStateVector, type Outcome } from '../../crdt/documents/guarded-document.ts';
import { type Changes, changesOf } from './closed/held-documents.ts';
import type { DocumentNews, DocumentVisit } from './documents.ts';
import { noteEditor } from './editors.ts';
import { awarenessUpdate, type ClientState, isState, type OwnState, Reader } from './frames.ts';
import { type Keeper, OfVisitor } from './keeper.ts';
import { maxBacklogBytes, maxStates } from './limits.ts';
import { subjectIn } from './presence.ts';
import type { Hosted, Visitor, VisitorRoom } from './visitor-room.ts';

/** Merging takes quadratic time. */
const maxUnread = 128;
/** So the 256 requests of one subject fill only half of a document's room for states. */
const maxVisitorStateBytes = 8 * 1024;
const maxVectorBytes = 2 ** 20;

interface VisitParts {
  readonly subject: string;
  readonly signal: AbortSignal | undefined;
  /** Counts the time of the work against the subject. Throws `RATE_LIMITED`. */
  charge<T>(work: () => T): T;
  leave(): void;
}

const invalid = (what: string): QuorateError =>
  new QuorateError('INVALID_ARGUMENT', `This ${what} is malformed. Send it as Yjs encodes it.`);

function statesIn(update: Uint8Array): OwnState[] {
  try {
    const reader = new Reader(update);
    const length = reader.number(maxStates);
    return Array.from({ length }, () => ({
      client: reader.number(),
      clock: reader.number(),
      json: reader.text(update.length),
    }));
  } catch (cause) {
    throw Object.assign(invalid('awareness update'), { cause });
  }
}

function parseState(json: string): object | null {
  const state = Buffer.byteLength(json) <= maxVisitorStateBytes && attempt(() => JSON.parse(json), SyntaxError);
  // A number such as 1e20 grows when it is written again.
  if (isState(state) && Buffer.byteLength(JSON.stringify(state)) <= maxVisitorStateBytes) return state;
  const text = `An awareness state must be an object of at most ${maxVisitorStateBytes} bytes as JSON. Put more into the document.`;
  throw new QuorateError('INVALID_ARGUMENT', text);
}

export class Visit implements DocumentVisit, Visitor {
  readonly generation: number;
  readonly #room: VisitorRoom;
  readonly #parts: VisitParts;
  readonly #origin: OfVisitor;
  readonly #states = new Map<number, OwnState>();
  #updates: Uint8Array[] = [];
  #bytes = 0;
  /** A state vector that stands for the unread updates: the client gets all that it lacks. */
  #behind: Uint8Array | undefined;
  #isAsked = false;
  #isFollowing = false;
  #own: ClientState | undefined;
  #wake: (() => void) | undefined;
  #error: Error | undefined;

  constructor(room: VisitorRoom, parts: VisitParts) {
    this.generation = room.hosted.generation;
    this.#room = room;
    this.#parts = parts;
    this.#origin = new OfVisitor(parts.subject);
    room.visitors.add(this);
    parts.signal?.addEventListener('abort', this[Symbol.dispose]);
  }

  vector(): Uint8Array {
    return Y.encodeStateVector(this.#room.hosted.loaded.copy.doc);
  }

  follow(vector: Uint8Array = Uint8Array.of(0)): void {
    if (!this.#work(() => vector.length <= maxVectorBytes && isStateVector(vector))) throw invalid('state vector');
    if (!this.#isFollowing) for (const [client, state] of this.#room.states) this.#states.set(client, state);
    this.#isFollowing = true;
    this.#isAsked = true;
    this.#restart(new Uint8Array(vector));
    this.#wake?.();
  }

  async next(): Promise<DocumentNews> {
    while (!this.#error && !this.#behind && this.#updates.length + this.#states.size === 0) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    if (this.#error) throw this.#error;
    const [behind, isAnswer] = [this.#behind, this.#isAsked];
    const diff = (): Uint8Array | undefined => this.#room.hosted.loaded.copy.diff(behind);
    const merged = this.#updates.length > 0 ? Y.mergeUpdates(this.#updates) : undefined;
    // What others have written is not charged to its reader.
    const update = isAnswer ? this.#work(diff) : behind ? diff() : merged;
    const awareness = this.#states.size > 0 && awarenessUpdate(...this.#states.values());
    this.#restart(undefined);
    this.#states.clear();
    this.#isAsked = false;
    return { isAnswer, ...(update && { update }), ...(awareness && { awareness }) };
  }

  edit(update: Uint8Array): void {
    const { copy } = this.#room.hosted.loaded;
    copy.doc.on('update', this.#noteEditor);
    // lib0 would read past the end of a view, where a pooled buffer has the messages of others.
    const apply = (): Outcome => copy.apply(new Uint8Array(update), this.#origin);
    let outcome: Outcome;
    try {
      outcome = this.#work(apply);
    } finally {
      copy.doc.off('update', this.#noteEditor);
    }
    if (outcome.status === 'applied') return;
    if (outcome.status === 'waiting')
      throw new QuorateError('CONFLICT', 'This update builds on changes that the document lacks. Send those too.');
    if (outcome.status === 'malformed') throw invalid('update');
    throw new QuorateError('PAYLOAD_TOO_LARGE', `This update is refused: ${outcome.reason}. Delete content.`);
  }

  present(update: Uint8Array, admit?: () => void): void {
    this.#work(() => {
      // A stock provider sends back every state that it sees, so those of others are no offence.
      const state = statesIn(update).findLast((one) => this.#isOwn(one));
      if (state === undefined) return;
      admit?.();
      const { loaded, host } = this.#room.hosted;
      const value = parseState(state.json);
      const known = loaded.presence.of(state.client);
      if (this.#own === undefined && known !== undefined && known.clock >= state.clock) {
        // It has reconnected. An `Awareness` answers its own removal with a higher clock.
        if (subjectIn(state) !== this.#parts.subject) this.onState({ ...known, json: 'null' });
        return;
      }
      const own = { ...state, ...host, json: JSON.stringify(value && { ...value, $subject: this.#parts.subject }) };
      loaded.spread(own, this.#origin, false);
      if (loaded.presence.of(own.client) !== own) return;
      this.#own = own;
      this.#room.claim(this.#parts.subject, own.client);
    });
  }

  async saved(): Promise<void> {
    try {
      await this.#room.hosted.document.saved();
    } catch (error) {
      throw this.#error ?? error;
    }
  }

  /** Resolves with what a copy lacks of the validators' updates up to `position`, and of none that they lack. */
  async changesFor(vector: Uint8Array): Promise<Changes & { readonly position: number }> {
    const { keeper, loaded } = this.#room.hosted as Hosted & { readonly keeper: Keeper };
    await keeper.sync(true);
    const changes = { ...this.#work(() => changesOf(loaded.copy, vector)), position: keeper.readThrough };
    await this.saved();
    return changes;
  }

  readonly [Symbol.dispose] = (): void =>
    this.onEnd(new QuorateError('STOPPED', 'This visit has ended. Begin another.'));

  onUpdate(update: Uint8Array): void {
    if (!this.#isFollowing || this.#behind) return;
    this.#wake?.();
    this.#bytes += update.length;
    // All visits share the bytes of one update, however large.
    const count = this.#updates.push(update);
    if (count === 1 || (count <= maxUnread && this.#bytes <= maxBacklogBytes)) return;
    const clocks = Y.decodeStateVector(this.vector());
    for (const unread of this.#updates.reverse())
      for (const [client, clock] of Y.parseUpdateMeta(unread).from) clocks.set(client, clock);
    this.#restart(Y.encodeStateVector(clocks));
  }

  onState(state: OwnState): void {
    // What does not fit is renewed, or times out in the client.
    if (!this.#isFollowing || (this.#states.size >= maxStates && !this.#states.has(state.client))) return;
    this.#states.set(state.client, state);
    this.#wake?.();
  }

  onEnd(error: Error): void {
    if (!this.#room.visitors.delete(this)) return;
    this.#error = error;
    this.#parts.signal?.removeEventListener('abort', this[Symbol.dispose]);
    // If the client has moved to another connection, its clock there is higher, and this changes nothing.
    if (this.#own) this.#room.hosted.loaded.spread({ ...this.#own, json: 'null' }, this.#origin, false);
    this.#wake?.();
    this.#parts.leave();
  }

  /** The validators note who has written, but a site has none for the documents of its hub. */
  readonly #noteEditor = (): void => {
    const { keeper, document } = this.#room.hosted;
    if (keeper === undefined) noteEditor(document, document.name, this.#parts.subject);
  };

  #isOwn({ client, json }: OwnState): boolean {
    if (!this.#room.isFreeFor(this.#parts.subject, client)) return false;
    return this.#own === undefined ? json.startsWith('{') : client === this.#own.client;
  }

  #restart(behind: Uint8Array | undefined): void {
    this.#behind = behind;
    this.#updates = [];
    this.#bytes = 0;
  }

  #work<T>(run: () => T): T {
    if (this.#error) throw this.#error;
    return this.#parts.charge(run);
  }
}
