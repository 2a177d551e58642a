/** Messages to bytes and back. Decoding checks size and shape only; validate.ts checks what they mean. */
import { type Field, list, Reader, record, type ValueOf, Writer } from '../../base/encoding/byte-fields.ts';
import { type GroupParameters, idLength, nodeId } from './group.ts';
import {
  type Batch,
  type CheckpointHead,
  certificate,
  type Digest,
  digestOf,
  head,
  type Message,
  type MessageType,
  maxEpochs,
  messageNumbers,
  newViewContent,
  type Operation,
  type PreparedCertificate,
  plainMessages,
  proof,
  proposal,
  type Request,
  rest,
  signature,
  signatureLength,
  statusSlots,
  viewChangeContent,
} from './messages.ts';
import { maxValidators } from './quorum.ts';

const typeOf = new Map<number, MessageType>(
  Object.entries(messageNumbers).map(([type, number]) => [number, type as MessageType]),
);

function encoded<T>(field: Field<T>, value: T): Uint8Array {
  const writer = new Writer();
  field.write(writer, value);
  return writer.finish();
}

function decoded<T>(field: Field<T>, bytes: Uint8Array): T | undefined {
  const reader = new Reader(bytes);
  const value = field.read(reader);
  return reader.complete ? value : undefined;
}

/** Returns the digest that checkpoint messages carry. */
export const headDigest = (value: CheckpointHead): Digest => digestOf(encoded(head, value));

/** Leaves out the state: versions encode the founding state differently, and no replica ever fetches it. */
export const foundingDigest = ({ seq, group }: CheckpointHead): Digest =>
  headDigest({ seq, group, root: '0'.repeat(64), bytes: 0 });

export const viewChangeBody = (content: ValueOf<typeof viewChangeContent>): Uint8Array =>
  encoded(viewChangeContent, content);
export const newViewBody = (content: ValueOf<typeof newViewContent>): Uint8Array => encoded(newViewContent, content);

export const { write: writeProof, read: readProof } = proof;

// What the log holds besides messages.

/** A stable checkpoint: its proof, the proofs of all epochs since the founders, and its state. */
const stable = record({ proof, epochs: list(maxEpochs, proof), state: rest });
type Stable = ValueOf<typeof stable>;

export const encodeStable = (value: Stable): Uint8Array => encoded(stable, value);
export const decodeStable = (bytes: Uint8Array): Stable | undefined => decoded(stable, bytes);
export const encodeCertificate = (value: PreparedCertificate): Uint8Array => encoded(certificate, value);
export const decodeCertificate = (bytes: Uint8Array): PreparedCertificate | undefined => decoded(certificate, bytes);

// Requests and batches.

/** Encodes the signed part of a request. */
export function requestBody(request: Omit<Request, 'type' | 'signature' | 'bytes'>): Uint8Array {
  const w = new Writer().text(request.client).uint(request.session).uint(request.number).uint(request.acknowledged);
  const operation = request.operation;
  if (operation.kind === 'open') w.uint(0);
  else if (operation.kind === 'commands') w.uint(1).list(operation.commands, (inner, bytes) => inner.bytes(bytes));
  else
    w.uint(2)
      .uint(operation.f)
      .list(operation.validators, (inner, id) => inner.text(id));
  return w.finish();
}

/** Encodes a whole request without the message number, as batches carry it. */
export function requestBytes(body: Uint8Array, bytes: Uint8Array): Uint8Array {
  return new Writer().fixed(body).bytes(bytes).finish();
}

/** Decodes a request and its signed part. Returns undefined if it is not valid. */
export function decodeRequest(
  bytes: Uint8Array,
  limits: GroupParameters,
): { readonly request: Request; readonly body: Uint8Array } | undefined {
  if (bytes.length > limits.maxRequestBytes) return undefined;
  const r = new Reader(bytes);
  const start = { client: nodeId.read(r), session: r.uint(), number: r.uint(), acknowledged: r.uint() };
  const operation = readOperation(r, limits);
  const body = r.since(0);
  const request: Request = { type: 'request', ...start, operation, signature: signature.read(r), bytes };
  const open = operation.kind === 'open';
  const sound = r.complete && open === (start.session === 0) && start.number > 0 && start.acknowledged < start.number;
  return sound ? { request, body } : undefined;
}

function readOperation(r: Reader, limits: GroupParameters): Operation {
  const kind = r.uint();
  if (kind === 0) return { kind: 'open' };
  if (kind === 1) {
    return { kind: 'commands', commands: r.list(limits.maxCommands, (inner) => inner.bytes(limits.maxRequestBytes)) };
  }
  if (kind !== 2) r.failed = true;
  const f = r.uint();
  return { kind: 'reconfigure', f, validators: list(maxValidators, nodeId).read(r) };
}

/** Decodes a batch and the signed part of each request, in order. */
export function decodeBatch(
  bytes: Uint8Array,
  limits: GroupParameters,
): { readonly batch: Batch; readonly bodies: readonly Uint8Array[] } | undefined {
  if (bytes.length > limits.maxBatchBytes) return undefined;
  const r = new Reader(bytes);
  const time = r.uint();
  const raw = r.list(limits.maxBatchRequests, (inner) => inner.bytes(limits.maxRequestBytes));
  if (!r.complete) return undefined;
  const requests: Request[] = [];
  const bodies: Uint8Array[] = [];
  for (const one of raw) {
    const decoded = decodeRequest(one, limits);
    if (decoded === undefined) return undefined;
    requests.push(decoded.request);
    bodies.push(decoded.body);
  }
  return { batch: { time, requests, bytes, digest: digestOf(bytes) }, bodies };
}

// Whole messages.

/** Returns the maximum size in bytes of a message of this type. Larger messages are rejected before decoding. */
export function messageLimit(type: MessageType, limits: GroupParameters): number {
  const endorsementBytes = idLength + signatureLength + 4;
  const proofBytes = 256 + maxValidators * (idLength + 1 + endorsementBytes);
  const viewChangeBytes = proofBytes + limits.window * (160 + maxValidators * endorsementBytes);
  switch (type) {
    case 'request':
    case 'read':
      return limits.maxRequestBytes + 16;
    case 'prePrepare':
    case 'batch':
      return limits.maxBatchBytes + 512;
    case 'viewChange':
      return viewChangeBytes + 128;
    case 'newView':
      return Math.min(maxValidators * viewChangeBytes, 64 << 20);
    case 'catchUp':
      return (maxEpochs + 1) * proofBytes;
    case 'statePart':
      return Math.max(limits.chunkBytes, 32 * Math.ceil(limits.maxStateBytes / limits.chunkBytes)) + 64;
    case 'status':
      return 256 + maxValidators * (idLength + 1) + statusSlots;
    case 'reply':
    case 'readReply':
      return limits.maxResultBytes + 512;
    default:
      return 512;
  }
}

export function encodeMessage(message: Message): Uint8Array {
  const writer = new Writer().uint(messageNumbers[message.type]);
  switch (message.type) {
    case 'request':
      return writer.bytes(message.bytes).finish();
    case 'prePrepare':
      proposal.write(writer, message);
      return (message.batch === undefined ? writer.uint(0) : writer.uint(1).bytes(message.batch.bytes)).finish();
    case 'batch':
      return writer.uint(message.seq).bytes(message.batch.bytes).finish();
    default:
      (plainMessages[message.type] as Field<unknown>).write(writer, message);
      return writer.finish();
  }
}

/** A decoded message, and the signed parts of the requests inside it. */
export interface Decoded {
  readonly message: Message;
  readonly requestBodies: readonly Uint8Array[];
}

/** Returns the message that these bytes encode, or why they are refused. Never throws. */
export function decodeMessage(encoding: Uint8Array, limits: GroupParameters): Decoded | 'too-large' | 'malformed' {
  const reader = new Reader(encoding);
  const type = typeOf.get(reader.uint());
  if (type === undefined) return 'malformed';
  if (encoding.length > messageLimit(type, limits)) return 'too-large';
  const decoded = readMessage(reader, type, limits);
  return decoded !== undefined && reader.complete ? decoded : 'malformed';
}

function readMessage(r: Reader, type: MessageType, limits: GroupParameters): Decoded | undefined {
  switch (type) {
    case 'request': {
      const decoded = decodeRequest(rest.read(r), limits);
      return decoded && { message: decoded.request, requestBodies: [decoded.body] };
    }
    case 'prePrepare': {
      const proposed = proposal.read(r);
      if (!r.bool()) return { message: { type, ...proposed, batch: undefined }, requestBodies: [] };
      const decoded = decodeBatch(rest.read(r), limits);
      return decoded && { message: { type, ...proposed, batch: decoded.batch }, requestBodies: decoded.bodies };
    }
    case 'batch': {
      const seq = r.uint();
      const decoded = decodeBatch(rest.read(r), limits);
      return decoded && { message: { type, seq, batch: decoded.batch }, requestBodies: [] };
    }
    default:
      return { message: { type, ...plainMessages[type].read(r) } as Message, requestBodies: [] };
  }
}
