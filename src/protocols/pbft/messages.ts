/**
 * Every message of the protocol: its number on the wire, its fields in wire order, and the part that is signed.
 * Numbers are append-only and never reused.
 *
 * Only messages that must convince a third party are signed: requests, pre-prepares, prepares, checkpoints, view
 * changes and new views. The others (commits, claims, status, transfers, replies) rely on the authenticated channel,
 * which saves a signature. TOCS 2002 section 3 makes the same split between public-key signatures and authenticators.
 * With f = 0, requests and pre-prepares go unsigned too (unsigned.ts).
 */
import { hash } from 'node:crypto';
import {
  blob,
  bool,
  digest,
  type Field,
  list,
  Reader,
  record,
  sameBytes,
  uint,
  type ValueOf,
  Writer,
} from '../../base/encoding/byte-fields.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { groupFields, maxValidators, nodeId } from './group.ts';

export const messageNumbers = {
  request: 1,
  prePrepare: 2,
  prepare: 3,
  commit: 4,
  checkpoint: 5,
  viewChange: 6,
  newView: 7,
  status: 8,
  fetchBatch: 9,
  batch: 10,
  committed: 11,
  catchUp: 12,
  fetchState: 13,
  statePart: 14,
  reply: 15,
  read: 16,
  readReply: 17,
} as const;
export type MessageType = keyof typeof messageNumbers;

/** SHA-256 in hexadecimal. */
export type Digest = string;

/** What a client asks to be ordered. */
export type Operation =
  /** Opens a session; the request's `number` is the client's incarnation, higher for each of its sessions. */
  | { readonly kind: 'open' }
  /** A bundle of application commands, executed in this order, one after the other. */
  | { readonly kind: 'commands'; readonly commands: readonly Uint8Array[] }
  /** A validator's vote for another set of validators; see reconfiguration.ts. */
  | { readonly kind: 'reconfigure'; readonly validators: readonly NodeId[]; readonly f: number };

/** OSDI '99 section 4.1. `number` takes the place of the timestamp. */
export interface Request {
  readonly type: 'request';
  readonly client: NodeId;
  /** The session id that the `open` request returned; 0 in the `open` request itself. */
  readonly session: number;
  readonly number: number;
  /** The client has the replies up to this number, so replicas may drop them. */
  readonly acknowledged: number;
  readonly operation: Operation;
  readonly signature: Uint8Array;
  /** The whole encoding, as received or created. */
  readonly bytes: Uint8Array;
}

/** What one sequence number orders. An empty batch is the null request of OSDI '99 section 4.4. */
export interface Batch {
  /** The time that the primary proposed, in milliseconds since 1970; 0 in the null batch. */
  readonly time: number;
  /** The date less the time (`agreed-time.ts`). Unless it is 0, the date follows the requests. */
  readonly dateOffset: number;
  readonly requests: readonly Request[];
  readonly bytes: Uint8Array;
  readonly digest: Digest;
}

// Parts that occur in several messages.

export const signatureLength = 64;
export const signature = blob(signatureLength);
/** Returns true if the id of this group stands in place of the signature. */
export const isUnsigned = (
  message: { readonly signature: Uint8Array },
  { groupId }: { readonly groupId: Uint8Array },
): boolean => message.signature.length === groupId.length && sameBytes(message.signature, groupId);
/** A blob that only the size limit of its message bounds. */
export const rest = blob(Number.POSITIVE_INFINITY);

/** A pre-prepare without its payload: what a primary signs. */
export const proposal = record({ epoch: uint, view: uint, seq: uint, digest, replica: nodeId, signature });
export type Proposal = ValueOf<typeof proposal>;

const endorsement = record({ replica: nodeId, signature });
export type Endorsement = ValueOf<typeof endorsement>;
const endorsements = list(maxValidators, endorsement);

/**
 * What a checkpoint's digest covers: the root of the state (the SHA-256 of its chunk digests), and the validators
 * from this sequence on.
 */
export const head = record({ seq: uint, root: digest, bytes: uint, group: groupFields });
export type CheckpointHead = ValueOf<typeof head>;

/**
 * A quorum of checkpoint votes for one digest: the proof C of OSDI '99 section 4.4. `epoch` is the signers' epoch.
 * The founding state needs no votes.
 */
export const proof = record({ epoch: uint, head, votes: endorsements });
export type CheckpointProof = ValueOf<typeof proof>;

/**
 * A pre-prepare with the primary's signature, and the prepares of 2f (in general: quorum − 1) backups.
 * This is an element P_m of OSDI '99 section 4.4.
 */
export const certificate = record({ view: uint, seq: uint, digest, signature, prepares: endorsements });
export type PreparedCertificate = ValueOf<typeof certificate>;

// View changes: a body, which is signed as it is, and its signature.

interface Signed<Type> {
  readonly type: Type;
  readonly signature: Uint8Array;
  /** The signed part, as received or created. */
  readonly body: Uint8Array;
}

function signedBody<Type extends MessageType, Content>(
  type: Type,
  content: Field<Content>,
): Field<Signed<Type> & Readonly<Content>> {
  return {
    write(writer, message) {
      writer.bytes(message.body).bytes(message.signature);
    },
    read(reader) {
      const body = rest.read(reader);
      const inner = new Reader(body);
      const message = { type, ...content.read(inner), signature: signature.read(reader), body };
      if (!inner.complete) reader.failed = true;
      return message;
    },
  };
}

export const viewChangeContent = record({
  epoch: uint,
  /** The view to move to. */
  view: uint,
  replica: nodeId,
  checkpoint: proof,
  /** In ascending order, above the checkpoint and within the window. `validate.ts` checks this, which bounds them. */
  prepared: list(Number.POSITIVE_INFINITY, certificate),
});
const viewChange = signedBody('viewChange', viewChangeContent);
export type ViewChange = ValueOf<typeof viewChange>;

/** The signature is the new primary's, on the pre-prepare in the new view. */
const reProposal = record({ seq: uint, digest, signature });
export const newViewContent = record({
  epoch: uint,
  view: uint,
  replica: nodeId,
  viewChanges: list(maxValidators, viewChange),
  proposals: list(Number.POSITIVE_INFINITY, reProposal),
});
const newView = signedBody('newView', newViewContent);
export type NewView = ValueOf<typeof newView>;

// Messages.

export interface PrePrepare extends Proposal {
  readonly type: 'prePrepare';
  /** Absent when the message only proves what the primary signed. */
  readonly batch: Batch | undefined;
}
export interface BatchMessage {
  readonly type: 'batch';
  readonly seq: number;
  readonly batch: Batch;
}

export const slotBits = { proposal: 1, prepared: 2, committed: 4 } as const;
/** How many sequences one status, and the answer to it, covers. */
export const statusSlots = 16;
const slot: Field<number> = {
  write: uint.write,
  read(reader) {
    const bits = reader.uint();
    if (bits > 7) reader.failed = true;
    return bits;
  },
};
/** The most changes of validators in one message, and so in the life of a group that records no proofs. */
export const maxEpochs = 1_024;

/** The messages that carry no requests. */
export const plainMessages = {
  prepare: proposal,
  commit: record({ epoch: uint, view: uint, seq: uint, digest, replica: nodeId }),
  /** The digest is that of the `CheckpointHead`. */
  checkpoint: record({ epoch: uint, seq: uint, digest, replica: nodeId, signature }),
  viewChange,
  newView,
  /** What a replica has, so that others can send what it lacks (TOCS 2002 section 5.2). */
  status: record({
    epoch: uint,
    view: uint,
    /** False while the sender waits for the new view. */
    active: bool,
    /** True if the sender wants to leave this view. */
    suspects: bool,
    stable: uint,
    executed: uint,
    /** The validators whose view changes for this view the sender has. */
    viewChanges: list(maxValidators, nodeId),
    /** What the sender has for each sequence after `executed`, as `slotBits`. */
    slots: list(statusSlots, slot),
  }),
  fetchBatch: record({ seq: uint, digest }),
  /** A claim that the batch was committed. f + 1 claims prove it (a weak certificate, TOCS 2002 section 3.2). */
  committed: record({ epoch: uint, seq: uint, digest }),
  /** The path from an epoch to a stable checkpoint: one proof for each change of validators, then the checkpoint. */
  catchUp: record({ epochs: list(maxEpochs, proof), checkpoint: proof }),
  /** Part 0 is the list of chunk digests, part i the i-th chunk. */
  fetchState: record({ seq: uint, part: uint }),
  statePart: record({ seq: uint, part: uint, bytes: rest }),
  reply: record({ client: nodeId, session: uint, number: uint, epoch: uint, view: uint, result: rest }),
  read: record({ number: uint, query: rest }),
  readReply: record({ number: uint, epoch: uint, result: rest }),
};
type PlainType = keyof typeof plainMessages;
type Plain<Type extends PlainType> = { readonly type: Type } & ValueOf<(typeof plainMessages)[Type]>;

export type Prepare = Plain<'prepare'>;
export type Commit = Plain<'commit'>;
export type Checkpoint = Plain<'checkpoint'>;
export type Status = Plain<'status'>;
export type FetchBatch = Plain<'fetchBatch'>;
export type Committed = Plain<'committed'>;
export type CatchUp = Plain<'catchUp'>;
export type FetchState = Plain<'fetchState'>;
export type StatePart = Plain<'statePart'>;
export type Reply = Plain<'reply'>;
export type Read = Plain<'read'>;
export type ReadReply = Plain<'readReply'>;

export type Message = Request | PrePrepare | BatchMessage | { [Type in PlainType]: Plain<Type> }[PlainType];

/** Returns the status of a node that has no replica. Validators of a later epoch answer it with a `catchUp`. */
export function emptyStatus(epoch: number): Status {
  const nothing = { view: 0, active: true, suspects: false, stable: 0, executed: 0, viewChanges: [], slots: [] };
  return { type: 'status', epoch, ...nothing };
}

export function digestOf(bytes: Uint8Array): Digest {
  return hash('sha256', bytes, 'hex');
}

/** Builds a batch and computes its digest. */
export function makeBatch(time: number, requests: readonly Request[], dateOffset = 0): Batch {
  const writer = new Writer().uint(time).list(requests, (inner, request) => inner.bytes(request.bytes));
  const bytes = (dateOffset === 0 ? writer : writer.uint(Math.max(0, time + dateOffset))).finish();
  return { time, dateOffset: Math.max(0, time + dateOffset) - time, requests, bytes, digest: digestOf(bytes) };
}

/** Ordered where a view change leaves a gap; executing it does nothing. */
export const nullBatch: Batch = makeBatch(0, []);

/** Returns the bytes that the signature of a pre-prepare or prepare covers. */
export function proposalBytes(
  group: Uint8Array,
  type: 'prePrepare' | 'prepare',
  epoch: number,
  view: number,
  seq: number,
  digest: Digest,
): Uint8Array {
  const writer = new Writer().fixed(group).uint(messageNumbers[type]).uint(epoch).uint(view).uint(seq);
  return writer.digest(digest).finish();
}

/** Returns the bytes that the signature of a checkpoint covers. */
export function checkpointBytes(group: Uint8Array, epoch: number, seq: number, digest: Digest): Uint8Array {
  return new Writer().fixed(group).uint(messageNumbers.checkpoint).uint(epoch).uint(seq).digest(digest).finish();
}

/** Returns the bytes that the signature of a request, view change or new view covers. */
export function bodyBytes(group: Uint8Array, type: 'request' | 'viewChange' | 'newView', body: Uint8Array): Uint8Array {
  return new Writer().fixed(group).uint(messageNumbers[type]).fixed(body).finish();
}
