/**
 * The frames of `/quorate/documents/1`, in lib0's encoding: a type, the name of a document, and the fields of the type.
 * `sync` and `awareness` carry the messages of y-protocols. docs/protocol/documents.md describes them.
 */
import * as decoding from 'lib0/decoding';
import * as encoding from 'lib0/encoding';
import { messageYjsSyncStep1, messageYjsSyncStep2, messageYjsUpdate } from 'y-protocols/sync';
import { isNodeId, type NodeId } from '../../base/identity/node-id.ts';
import { maxSuffixBytes, nameIn } from './keys.ts';
import { maxNameBytes, maxNamedHolders, maxStateBytes, maxStateDepth, maxStep2Bytes, pieceBytes } from './limits.ts';

/** One client's awareness. `json` is `null` once it has left. */
export interface ClientState {
  /** The node of the client, and the stamp with which it has the document open. */
  readonly owner: NodeId;
  readonly stamp: number;
  readonly client: number;
  readonly clock: number;
  readonly json: string;
}

export type OwnState = Pick<ClientState, 'client' | 'clock' | 'json'>;

const reasons = ['done', 'not held', 'too large', 'malformed', 'unreadable'] as const;
export type LeaveReason = (typeof reasons)[number];

export type Message =
  | { readonly type: 'step1' | 'step2' | 'update'; readonly bytes: Uint8Array }
  | { readonly type: 'awareness'; readonly state: ClientState }
  | { readonly type: 'piece'; readonly total: number; readonly offset: number; readonly bytes: Uint8Array }
  | { readonly type: 'join' | 'changed' | 'who' }
  | { readonly type: 'leave'; readonly reason: LeaveReason }
  | { readonly type: 'ping' | 'pong' | 'valid'; readonly number: number }
  | { readonly type: 'holders'; readonly nodes: readonly NodeId[] };

export type Frame = Message & { readonly name: string };

/** In the order of their numbers. The first two are numbered as in y-websocket. */
const types = [
  'sync',
  'awareness',
  'piece',
  'join',
  'leave',
  'changed',
  'ping',
  'pong',
  'who',
  'holders',
  'valid',
] as const;
const steps = { step1: messageYjsSyncStep1, step2: messageYjsSyncStep2, update: messageYjsUpdate } as const;
const stepNames = Object.keys(steps) as readonly (keyof typeof steps)[];

export function encodeFrame(name: string, message: Message): Uint8Array {
  const out = encoding.createEncoder();
  const numbers = (...all: readonly number[]): void => {
    for (const number of all) encoding.writeVarUint(out, number);
  };
  numbers(types.indexOf(message.type in steps ? 'sync' : (message.type as (typeof types)[number])));
  encoding.writeVarString(out, name);
  switch (message.type) {
    case 'step1':
    case 'step2':
    case 'update':
      numbers(steps[message.type]);
      encoding.writeVarUint8Array(out, message.bytes);
      break;
    case 'awareness':
      encoding.writeVarString(out, message.state.owner);
      numbers(message.state.stamp);
      encoding.writeUint8Array(out, awarenessUpdate(message.state));
      break;
    case 'piece':
      numbers(message.total, message.offset);
      encoding.writeVarUint8Array(out, message.bytes);
      break;
    case 'leave':
      numbers(reasons.indexOf(message.reason));
      break;
    case 'ping':
    case 'pong':
    case 'valid':
      numbers(message.number);
      break;
    case 'holders':
      numbers(message.nodes.length);
      for (const node of message.nodes) encoding.writeVarString(out, node);
      break;
  }
  return encoding.toUint8Array(out);
}

/** Returns the awareness update of y-protocols. */
export function awarenessUpdate(...states: readonly OwnState[]): Uint8Array {
  const out = encoding.createEncoder();
  encoding.writeVarUint(out, states.length);
  for (const { client, clock, json } of states) {
    for (const number of [client, clock]) encoding.writeVarUint(out, number);
    encoding.writeVarString(out, json);
  }
  return encoding.toUint8Array(out);
}

/** Returns undefined for bytes that are not a frame. The content of updates and state vectors is checked later. */
export function decodeFrame(bytes: Uint8Array): Frame | undefined {
  // biome-ignore lint/plugin/no-swallowed-errors: lib0 throws anything for a peer's bad bytes.
  try {
    const reader = new Reader(bytes);
    const type = types[reader.number(types.length - 1)] as (typeof types)[number];
    const name = reader.text(maxNameBytes + maxSuffixBytes);
    const frame = { name, ...readMessage(type, reader) };
    return name !== '' && Buffer.byteLength(nameIn(name)) <= maxNameBytes && reader.isAtEnd ? frame : undefined;
  } catch {
    return undefined; // The caller counts it.
  }
}

function readMessage(type: (typeof types)[number], reader: Reader): Message {
  switch (type) {
    case 'sync': {
      const number = reader.number();
      const step = stepNames.find((name) => steps[name] === number);
      if (step === undefined) throw new Error('unknown step');
      return { type: step, bytes: reader.bytes(step === 'step1' ? undefined : pieceBytes) };
    }
    case 'awareness': {
      const [owner, stamp, count] = [reader.node(), reader.number(), reader.number()];
      const state = { owner, stamp, client: reader.number(), clock: reader.number(), json: reader.text(maxStateBytes) };
      if (count !== 1 || !isState(JSON.parse(state.json))) throw new Error('not one state');
      return { type, state };
    }
    case 'piece': {
      const [total, offset, bytes] = [reader.number(maxStep2Bytes), reader.number(), reader.bytes()];
      if (offset >= total || bytes.length !== Math.min(pieceBytes, total - offset)) throw new Error('wrong size');
      return { type, total, offset, bytes };
    }
    case 'leave':
      return { type, reason: reasons[reader.number(reasons.length - 1)] as LeaveReason };
    case 'ping':
    case 'pong':
    case 'valid':
      return { type, number: reader.number() };
    case 'holders':
      return { type, nodes: Array.from({ length: reader.number(maxNamedHolders) }, () => reader.node()) };
    default:
      return { type };
  }
}

/** Reports whether parsed JSON is an awareness state. y-protocols compares states recursively. */
export const isState = (value: unknown): boolean => typeof value === 'object' && isShallow(value, maxStateDepth);

const isShallow = (value: unknown, depth: number): boolean =>
  typeof value !== 'object' ||
  value === null ||
  (depth > 0 && Object.values(value).every((inner) => isShallow(inner, depth - 1)));

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** Throws for a field that is out of range. lib0 alone would read past the end of a view into its buffer. */
export class Reader {
  readonly #decoder: decoding.Decoder;

  constructor(bytes: Uint8Array) {
    this.#decoder = decoding.createDecoder(bytes);
  }

  get isAtEnd(): boolean {
    return !decoding.hasContent(this.#decoder);
  }

  number(most = Number.MAX_SAFE_INTEGER): number {
    const number = decoding.readVarUint(this.#decoder);
    if (!(number <= most)) throw new Error('too large');
    return number;
  }

  bytes(most = Number.MAX_SAFE_INTEGER): Uint8Array {
    const length = this.number(most);
    if (length > this.#decoder.arr.length - this.#decoder.pos) throw new Error('cut short');
    return decoding.readUint8Array(this.#decoder, length);
  }

  text(mostBytes: number): string {
    return utf8.decode(this.bytes(mostBytes));
  }

  node(): NodeId {
    const id = this.text(64);
    if (!isNodeId(id)) throw new Error('not a node');
    return id;
  }
}
