/**
 * The sync of one document with one peer, on one channel.
 *
 * Intuition: step 1 of y-protocols means "send me what I lack, and then each change". The peer answers with step 2,
 * and then with updates. If it cannot keep that up, because the reader is slow or a change is large, it says `changed`
 * and falls silent until it is asked again. So a backlog costs no memory, and arrives merged.
 *
 * Invariants. An update is sent only after all that it builds on. A `ping` or `pong` is sent only when the peer has
 * been sent everything, so a `pong` shows that each side has all that the other had at the `ping`.
 */
import * as Y from 'yjs';
import type { NodeId } from '../../base/identity/node-id.ts';
import { Valid } from './copies/document-copy.ts';
import type { Answer, DocumentChannel } from './document-channel.ts';
import { encodeFrame, type Frame, type LeaveReason, type Message } from './frames.ts';
import { maxBacklogBytes, maxFrameBytes, pieceBytes } from './limits.ts';
import type { LoadedDocument } from './loaded-document.ts';

/** `lost` means that the channel has ended. */
export type Ending = { readonly reason: LeaveReason; readonly by: 'us' | 'them' } | { readonly reason: 'lost' };

export interface SyncSessionParts {
  readonly name: string;
  readonly peer: NodeId;
  readonly wire: DocumentChannel;
  /** Called when the session wants to ask, has an answer or is confirmed. */
  readonly onChange: () => void;
  /** Called for each piece of an answer, and with `isWhole` for the answer. */
  readonly onAnswer: (isWhole: boolean) => void;
  readonly onMalformed: (reason: string) => void;
  readonly onEnd: (ending: Ending) => void;
}

/** It is the origin of the peer's changes, which are as valid as the peer has last said. */
export class SyncSession extends Valid {
  readonly peer: NodeId;
  /** Whether this node has ever had all that the peer has. */
  hasAnswer = false;
  readonly #parts: SyncSessionParts;
  /** Undefined until the document is loaded. */
  #loaded: LoadedDocument | undefined;
  #hasHeard = false;
  #hasEnded = false;
  #inbound: 'behind' | 'asked' | 'live' = 'behind';
  #outbound: 'silent' | 'due' | 'answering' | 'live' = 'silent';
  /** The peer's state vector, while its answer is due. */
  #vector: Uint8Array | undefined;
  /** The updates that wait behind an answer. Undefined if they became too many. */
  #backlog: { readonly frames: Uint8Array[]; bytes: number } | undefined;
  /** The clients whose states wait for room on the channel. Undefined until the first answer is sent. */
  #statesOwed: Set<number> | undefined;
  #pingsWanted = 0;
  #pingsSent = 0;
  #pongs = 0;
  #pongOwed: number | undefined;
  #hasSentSincePing = false;
  #toldValidity = 0;

  constructor(parts: SyncSessionParts) {
    super(0);
    this.peer = parts.peer;
    this.#parts = parts;
  }

  /** True if the peer has changes that this node should `ask` for. */
  get isBehind(): boolean {
    return this.#loaded !== undefined && this.#inbound === 'behind';
  }

  get isAsking(): boolean {
    return this.#inbound === 'asked';
  }

  /** True if this node waits for the peer. */
  get isWaiting(): boolean {
    return this.isAsking || this.#pongs < this.#pingsWanted;
  }

  /** True if the peer has confirmed all that this node has. */
  get isDelivered(): boolean {
    return this.#pongs > 0 && this.#pongs === this.#pingsSent && !this.#hasSentSincePing;
  }

  join(): void {
    this.#send({ type: 'join' });
  }

  begin(loaded: LoadedDocument): void {
    if (this.#loaded !== undefined) return;
    this.#loaded = loaded;
    this.#answerIfDue();
  }

  ask(): void {
    const vector = Y.encodeStateVector((this.#loaded as LoadedDocument).copy.doc);
    this.#inbound = 'asked';
    // An empty vector asks for everything.
    this.#send({ type: 'step1', bytes: vector.length < maxFrameBytes - 1024 ? vector : Uint8Array.of(0) });
  }

  /** Starts a round trip, and returns its number for `isConfirmed`. */
  confirm(): number {
    this.#pingsWanted = this.#pingsSent + 1;
    const number = this.#pingsWanted;
    this.#sendOwed();
    return number;
  }

  isConfirmed(number: number): boolean {
    return this.#pongs >= number;
  }

  /** `frame` is undefined for an update that is too large for one. */
  sendUpdate(frame: Uint8Array | undefined): void {
    const { wire } = this.#parts;
    this.#hasSentSincePing = true;
    if (this.#outbound !== 'silent') this.#tellValidity();
    if (this.#outbound === 'live') {
      if (frame === undefined || wire.isCongested) this.#fallSilent();
      else wire.send(frame);
    } else if (this.#outbound === 'answering' && this.#backlog !== undefined) {
      this.#backlog.bytes += frame?.length ?? Number.POSITIVE_INFINITY;
      if (this.#backlog.bytes > maxBacklogBytes) this.#backlog = undefined;
      else this.#backlog.frames.push(frame as Uint8Array);
    }
  }

  /** Before the first answer nothing is sent: all states follow that. */
  sendState(client: number, frame: Uint8Array): void {
    if (this.#statesOwed === undefined) return;
    const { wire } = this.#parts;
    if (wire.isCongested) {
      this.#statesOwed.add(client);
      wire.onDrain(this.#sendStates);
    } else wire.send(frame);
  }

  leave(reason: LeaveReason): void {
    if (this.#hasEnded) return;
    this.#send({ type: 'leave', reason });
    this.end({ reason, by: 'us' });
  }

  end(ending: Ending): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#parts.wire.withdraw(this.#answer);
    this.#parts.onEnd(ending);
  }

  take(frame: Frame): void {
    const hadHeard = this.#hasHeard;
    this.#hasHeard = true;
    switch (frame.type) {
      case 'join':
        // Two joins may cross. A later one means that the peer has dropped the session, so both begin again.
        if (hadHeard) this.leave('done');
        break;
      case 'leave':
        this.end({ reason: frame.reason, by: 'them' });
        break;
      case 'step1':
        this.#vector = frame.bytes.slice();
        if (this.#outbound !== 'answering') this.#answerIfDue();
        break;
      case 'piece':
        if (this.isAsking) this.#parts.onAnswer(false);
        break;
      case 'step2':
        if (this.#inbound === 'behind' || !this.#apply(frame.bytes)) break;
        this.#inbound = 'live';
        this.hasAnswer = true;
        this.#parts.onAnswer(true);
        break;
      case 'update':
        if (this.#inbound === 'live') this.#apply(frame.bytes);
        break;
      case 'valid':
        this.through = frame.number;
        break;
      case 'changed':
        if (this.#inbound === 'live') this.#inbound = 'behind';
        this.#parts.onChange();
        break;
      case 'awareness':
        this.#loaded?.takeState(frame.state, this);
        break;
      case 'ping':
        this.#pongOwed = frame.number;
        this.#sendOwed();
        break;
      case 'pong':
        if (frame.number <= this.#pingsSent) this.#pongs = Math.max(this.#pongs, frame.number);
        this.#parts.onChange();
        break;
    }
  }

  #apply(update: Uint8Array): boolean {
    const outcome = (this.#loaded as LoadedDocument).copy.apply(update, this);
    if (outcome.status === 'applied') return true;
    if (outcome.status === 'malformed') this.#refuse('malformed update');
    // An update that waits for others came from an earlier session. A new one fetches what is missing.
    else this.leave(outcome.status === 'too-large' ? 'too large' : 'done');
    return false;
  }

  #refuse(reason: string): void {
    this.leave('malformed');
    this.#parts.onMalformed(reason);
  }

  #answerIfDue(): void {
    const { wire } = this.#parts;
    if (this.#loaded === undefined || this.#vector === undefined) return;
    this.#outbound = 'due';
    // A small document need not wait for a large one.
    if (this.#loaded.copy.bytes > pieceBytes / 2 || wire.isCongested) {
      wire.answer(this.#answer);
      return;
    }
    const bytes = this.#loaded.copy.diff(this.#vector);
    if (bytes === undefined || bytes.length > pieceBytes) wire.answer(this.#answer);
    else {
      wire.withdraw(this.#answer);
      this.#beginAnswer();
      this.#send({ type: 'step2', bytes });
      this.#answer.onSent();
    }
  }

  #tellValidity(): void {
    const number = this.#loaded?.copy.validThrough ?? 0;
    if (number === this.#toldValidity) return;
    this.#toldValidity = number;
    this.#send({ type: 'valid', number });
  }

  #beginAnswer(): void {
    this.#tellValidity();
    this.#vector = undefined;
    this.#outbound = 'answering';
    this.#backlog = { frames: [], bytes: 0 };
  }

  readonly #answer: Answer = {
    name: () => this.#parts.name,
    begin: () => {
      const bytes = (this.#loaded as LoadedDocument).copy.diff(this.#vector);
      this.#beginAnswer();
      if (bytes === undefined) this.#refuse('malformed state vector');
      return bytes;
    },
    isWanted: () => !this.#hasEnded,
    onSent: () => {
      if (this.#hasEnded) return;
      const backlog = this.#backlog;
      this.#backlog = undefined;
      this.#statesOwed ??= new Set((this.#loaded as LoadedDocument).presence.clients());
      this.#sendStates();
      if (this.#vector !== undefined) this.#answerIfDue();
      else if (backlog === undefined) this.#fallSilent();
      else {
        this.#outbound = 'live';
        for (const frame of backlog.frames) this.sendUpdate(frame);
        this.#sendOwed();
      }
    },
  };

  readonly #sendStates = (): void => {
    if (this.#hasEnded || this.#statesOwed === undefined) return;
    const { wire } = this.#parts;
    for (const client of this.#statesOwed) {
      if (wire.isCongested) {
        wire.onDrain(this.#sendStates);
        return;
      }
      this.#statesOwed.delete(client);
      const state = this.#loaded?.presence.of(client);
      if (state !== undefined && state.owner !== this.peer) this.#send({ type: 'awareness', state });
    }
  };

  #fallSilent(): void {
    this.#outbound = 'silent';
    this.#send({ type: 'changed' });
  }

  #sendOwed(): void {
    if (this.#outbound !== 'live') return;
    if (this.#pongOwed !== undefined) this.#send({ type: 'pong', number: this.#pongOwed });
    this.#pongOwed = undefined;
    if (this.#pingsSent === this.#pingsWanted) return;
    this.#pingsSent = this.#pingsWanted;
    this.#hasSentSincePing = false;
    this.#send({ type: 'ping', number: this.#pingsSent });
  }

  #send(message: Message): void {
    this.#parts.wire.send(encodeFrame(this.#parts.name, message));
  }
}
