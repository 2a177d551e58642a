/**
 * What one `open` returns: a `Y.Doc` and an `Awareness` of the application's own, joined to the node's copy.
 *
 * So each opener has its own client id, cursor and undo history, and closes only its own. Nothing that the application
 * does to its `Y.Doc` can damage the copy: its edits are checked like those of a peer. The edits of one tick reach the
 * copy as one update, in a microtask.
 */
import { Awareness, applyAwarenessUpdate, removeAwarenessStates } from 'y-protocols/awareness';
import * as Y from 'yjs';
import { applicationYjs } from '../../base/application-yjs.ts';
import { messageOf, QuorateError } from '../../base/errors.ts';
import type { Logger } from '../../base/reporting/log.ts';
import { Alarm } from '../../base/runtime/alarm.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { type DocumentCopy, MadeHere } from './copies/document-copy.ts';
import { awarenessUpdate, type ClientState, isState, type OwnState } from './frames.ts';
import { maxStateBytes, maxStateDepth } from './limits.ts';

/** More edits than this in one tick are read from the document. Merging takes quadratic time. */
const maxMerged = 128;
/** How often refused edits are submitted again while the document changes. Each try reads all of them. */
const resubmitMs = 1_000;

export interface HandleParts {
  readonly name: string;
  readonly client: number;
  readonly copy: DocumentCopy;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly onState: (state: OwnState) => void;
  readonly onError: (error: unknown) => void;
}

export class Handle extends MadeHere {
  readonly #yjs = applicationYjs({
    Doc: Y.Doc,
    applyUpdate: Y.applyUpdate,
    encodeStateAsUpdate: Y.encodeStateAsUpdate,
  });
  readonly doc: Y.Doc = new this.#yjs.Doc();
  readonly awareness: Awareness;
  /** Why the copy lacks edits of this `Y.Doc`. */
  refusal: QuorateError | undefined;
  /** Why its awareness state is not shared. */
  stateProblem: string | undefined;
  readonly #parts: HandleParts;
  readonly #resubmit: Alarm;
  #edits: Uint8Array[] = [];
  #arrived: Uint8Array[] = [];
  #hasNewState = false;
  /** The state that was last shared, until its renewal is due. */
  #sharedJson: string | undefined;
  #isFlushDue = false;

  constructor(parts: HandleParts) {
    super();
    const { doc } = this;
    this.#parts = parts;
    this.#resubmit = new Alarm(parts.clock, () => this.flush(true));
    doc.clientID = parts.client;
    this.#yjs.applyUpdate(doc, parts.copy.diff() as Uint8Array, this);
    // A listener that throws would leave the transaction unfinished, and the document would report no more edits.
    const emit = doc.emit.bind(doc);
    doc.emit = (event, values) => this.#guard(() => emit(event, values));
    doc.on('update', (update, origin) => {
      if (origin === this) return;
      if (this.#edits.length <= maxMerged) this.#edits.push(update);
      this.#flushSoon();
    });
    doc.on('subdocs', ({ added }, _, { local }) => {
      const text = `Document '${parts.name}' was given a subdocument, whose content is neither saved nor shared. Open it as a document of its own.`;
      if (local && added.size > 0) parts.logger.warn(text, { name: parts.name });
    });
    this.awareness = new Awareness(doc);
    this.awareness.on('update', (_: unknown, origin: unknown) => {
      if (origin === this || origin === 'timeout') return;
      this.#hasNewState = true;
      this.#flushSoon();
    });
    this.renewState(); // Others ignore the first state, whose clock is 0.
    doc.emit('load', [doc]);
  }

  /** Takes an update of the copy. It is applied in a microtask, when no transaction of the application is open. */
  receive(update: Uint8Array): void {
    this.#arrived.push(update);
    this.#flushSoon();
  }

  /** Exchanges the waiting changes with the copy. */
  flush(resubmits = false): void {
    this.#isFlushDue = false;
    const arrived = this.#arrived;
    this.#arrived = [];
    for (const update of arrived) this.#guard(() => this.#yjs.applyUpdate(this.doc, update, this));
    const edits = this.#edits;
    this.#edits = [];
    if (this.refusal === undefined) {
      if (edits.length > 0) this.#submit(edits.length > maxMerged ? undefined : Y.mergeUpdates(edits));
    } else if (resubmits) this.#submit(undefined);
    else this.#resubmit.setBy(this.#parts.clock.now() + resubmitMs);
    if (this.#hasNewState) this.#shareState();
  }

  setSynced(isSynced: boolean): void {
    if (isSynced === this.doc.isSynced) return;
    this.flush();
    this.doc.emit('sync', [isSynced, this.doc]);
  }

  /** Shows another client's state, or removes it. */
  show(state: ClientState, isShown: boolean): void {
    const { awareness } = this;
    const { client } = state;
    if (client === awareness.clientID) return;
    if (isShown) {
      this.#guard(() => applyAwarenessUpdate(awareness, awarenessUpdate(state), this));
      return;
    }
    this.#guard(() => removeAwarenessStates(awareness, [client], this));
    // Otherwise the clock would stay for ever, and the same state could not be shown again after a partition.
    awareness.meta.delete(client);
  }

  renewState(): void {
    this.#sharedJson = undefined;
    const state = this.awareness.getLocalState();
    if (state !== null) this.#guard(() => this.awareness.setLocalState(state));
  }

  /** Hands over the last changes. Call it when the `Y.Doc` is destroyed. */
  end(): void {
    this.flush(true);
    this.#resubmit.cancel();
    // Yjs drops all listeners when this one returns, and still allows edits.
    const { name, logger } = this.#parts;
    const text = `Document '${name}' was edited after it was closed. That edit is neither saved nor shared. Open it again.`;
    queueMicrotask(() => this.doc.once('update', () => logger.warn(text, { name })));
  }

  #flushSoon(): void {
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    queueMicrotask(() => {
      if (this.#isFlushDue) this.flush();
    });
  }

  /** Gives the copy an update, or else all that it lacks. That may be less: it leaves out what was deleted again. */
  #submit(update: Uint8Array | undefined): void {
    const { copy, name, logger } = this.#parts;
    if (update !== undefined && copy.apply(update, this).status === 'applied') return;
    const outcome = copy.apply(this.#yjs.encodeStateAsUpdate(this.doc, Y.encodeStateVector(copy.doc)), this);
    const before = this.refusal;
    if (outcome.status === 'applied') {
      this.refusal = undefined;
      return;
    }
    const lost = `The last edits of document '${name}' are neither saved nor shared`;
    const why = outcome.status === 'waiting' ? 'they build on changes that it lacks' : outcome.reason;
    this.refusal =
      outcome.status === 'too-large'
        ? new QuorateError('PAYLOAD_TOO_LARGE', `${lost}: ${why}. Delete content until it fits, or undo them.`, {
            name,
            limit: copy.maxBytes,
          })
        : new QuorateError('UNSUPPORTED_VALUE', `${lost}: ${why}. Remove what they added, or open it again.`, { name });
    if (before === undefined) logger.error(this.refusal.message, { code: this.refusal.code, name });
  }

  #shareState(): void {
    const { name, logger, onState } = this.#parts;
    const { clientID: client, meta } = this.awareness;
    this.#hasNewState = false;
    let json: string;
    try {
      json = jsonOf(this.awareness.getLocalState());
    } catch (error) {
      const problem = `The awareness state of document '${name}' is not shared: ${messageOf(error)}.`;
      if (this.stateProblem === undefined) logger.error(problem, { name });
      this.stateProblem = problem;
      return;
    }
    this.stateProblem = undefined;
    // y-protocols renews by real time. In a simulation that is slower than that, those renewals would never end.
    if (json === this.#sharedJson) return;
    this.#sharedJson = json;
    onState({ client, clock: meta.get(client)?.clock ?? 0, json });
  }

  /** Runs code that calls the application's listeners. */
  #guard(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.#parts.onError(error);
    }
  }
}

function jsonOf(state: unknown): string {
  const json = JSON.stringify(state);
  if (Buffer.byteLength(json) <= maxStateBytes && isState(JSON.parse(json))) return json;
  throw new Error(`it must be an object of at most ${maxStateBytes} bytes as JSON, and ${maxStateDepth} levels`);
}
