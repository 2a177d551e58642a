/**
 * The hello: the frames that two nodes exchange on a new, encrypted connection to decide whether to admit each other.
 * This file is pure: it decodes frames, and turns two hellos into a decision. Adapters run it on `/quorate/hello/1`.
 *
 * Intuition. Both sides send a `hello` and check the other's. Each then sends `accept`, or `refuse` with a reason that
 * both ends can report. A connection is admitted when both sides have accepted. The stream stays open afterwards.
 * `bye` announces an intentional close. `ping` and `pong` check whether the peer is still running when a second
 * connection claims its identity.
 *
 * A hello names the mesh and the version, so only a trusted peer gets one. Where the connection itself has not proved
 * the network key, a node begins with `proof`, and sends its hello once the peer has proved the key too.
 *
 * Invariants. Decoding never throws. Unknown fields of a hello are ignored, so that later versions can add some.
 * The version range decides whether two nodes are compatible. No frame longer than `maxHelloBytes` is read.
 */
import * as v from 'valibot';
import { sameBytes } from '../../base/encoding/byte-fields.ts';
import { decodeAnyForm, encodeValue } from '../../base/encoding/codec.ts';
import { type ErrorCode, QuorateError } from '../../base/errors.ts';
import type { Value } from '../../base/value.ts';
import { isTooOldPeer, oldestPeer } from '../../base/version.ts';

export const helloProtocol = '/quorate/hello/1';
/** Far above the size of an honest frame (about 120 bytes), and small enough to be harmless. */
export const maxHelloBytes = 1_024;
/** The range of wire versions that this code supports. Raise it when a protocol changes incompatibly. */
export const wireVersions = { min: 2, max: 2 } as const;

/** In UTF-16 units: two such names and the rest of a hello stay below `maxHelloBytes` in any script. */
export const maxNameLength = 128;
const maxDetailLength = 256;

const count = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
const name = v.pipe(v.string(), v.minLength(1), v.maxLength(maxNameLength));
const proofShape = v.custom<Uint8Array>((value) => value instanceof Uint8Array && value.length === 32);
const helloShape = v.pipe(
  v.object({
    wireMin: count,
    wireMax: count,
    /** The name of the mesh. Nodes of different meshes refuse each other. */
    mesh: name,
    /** The version of the quorate package. */
    version: name,
    /** 16 random bytes generated at process start. Distinguishes two processes that have the same identity. */
    instance: v.custom<Uint8Array>((value) => value instanceof Uint8Array && value.length === 16),
    /** The node's start counter, which strictly increases across restarts. */
    epoch: count,
    /** The node relays connections for other nodes (libp2p/relays.ts). */
    relays: v.exactOptional(v.literal(true)),
    /** Proof that the node has the network key, valid for this peer only. Absent if the node has no key. */
    proof: v.exactOptional(proofShape),
  }),
  v.check(({ wireMin, wireMax }) => wireMin <= wireMax),
);
export type Hello = Readonly<v.InferOutput<typeof helloShape>>;

/**
 * Why a connection is not admitted. `DUPLICATE` is not an error: the two nodes dialled each other at once, and
 * one of the two connections is enough.
 */
export type RefusalCode =
  | Extract<ErrorCode, 'WRONG_MESH' | 'WRONG_VERSION' | 'NOT_ALLOWED' | 'IDENTITY_IN_USE' | 'WRONG_NETWORK_KEY'>
  | 'DUPLICATE';

export type HelloFrame =
  | { readonly type: 'hello'; readonly hello: Hello }
  | { readonly type: 'proof'; readonly proof: Uint8Array }
  | { readonly type: 'accept' }
  | { readonly type: 'refuse'; readonly code: RefusalCode; readonly detail: string }
  | { readonly type: 'bye' }
  | { readonly type: 'ping' }
  | { readonly type: 'pong' };

/** A proof is a ping with content: a peer that does not know it ignores it, and would end on an unknown number. */
const frameNumbers = { hello: 1, accept: 2, refuse: 3, bye: 4, ping: 5, proof: 5, pong: 6 } as const;
const refusalNumbers: Readonly<Record<RefusalCode, number>> = {
  WRONG_MESH: 1,
  WRONG_VERSION: 2,
  NOT_ALLOWED: 3,
  IDENTITY_IN_USE: 4,
  DUPLICATE: 5,
  WRONG_NETWORK_KEY: 6,
};
const refusalCodes = new Map<Value, RefusalCode>(
  Object.entries(refusalNumbers).map(([code, number]) => [number, code as RefusalCode]),
);

export function encodeHelloFrame(frame: HelloFrame): Uint8Array {
  const number = frameNumbers[frame.type];
  if (frame.type === 'hello') {
    const { wireMin, wireMax, mesh, version, instance, epoch, relays, proof } = frame.hello;
    const optional = { ...(relays && { relays }), ...(proof && { proof }) };
    return encodeValue([number, { wireMin, wireMax, mesh, version, instance, epoch, ...optional }]);
  }
  if (frame.type === 'refuse') return encodeValue([number, refusalNumbers[frame.code], clip(frame.detail)]);
  return encodeValue(frame.type === 'proof' ? [number, frame.proof] : [number]);
}

/** Decodes a frame. Returns undefined if `bytes` is not a valid frame. */
export function decodeHelloFrame(bytes: Uint8Array): HelloFrame | undefined {
  if (bytes.length > maxHelloBytes) return undefined;
  const decoded = decodeAnyForm(bytes);
  if (!decoded.ok || !Array.isArray(decoded.value)) return undefined;
  const [number, first, second] = decoded.value as readonly Value[];
  switch (number) {
    case frameNumbers.hello: {
      const hello = v.safeParse(helloShape, first);
      return hello.success ? { type: 'hello', hello: hello.output } : undefined;
    }
    case frameNumbers.accept:
      return { type: 'accept' };
    case frameNumbers.refuse: {
      const code = refusalCodes.get(first);
      if (code === undefined || typeof second !== 'string') return undefined;
      return { type: 'refuse', code, detail: clip(second) };
    }
    case frameNumbers.bye:
      return { type: 'bye' };
    case frameNumbers.ping:
      return v.is(proofShape, first) ? { type: 'proof', proof: first } : { type: 'ping' };
    case frameNumbers.pong:
      return { type: 'pong' };
    default:
      return undefined;
  }
}

function clip(text: string): string {
  return text.slice(0, maxDetailLength);
}

export type Decision =
  | { readonly type: 'admit' }
  /**
   * The peer is already connected, so ping the existing connection. If it answers, refuse the new one with `otherwise`.
   * If it does not, its remote end is gone and the new connection replaces it.
   */
  | { readonly type: 'probe'; readonly otherwise: Refusal }
  | Refusal;

export interface Refusal {
  readonly type: 'refuse';
  readonly code: RefusalCode;
  readonly detail: string;
}

/** Another connection with the same peer id whose hello is known. */
export interface Sibling {
  readonly instance: Uint8Array;
  readonly admitted: boolean;
  /** Which connection to keep if both lead to the same instance. Both sides must agree. */
  readonly preferred: 'sibling' | 'this' | 'neither';
}

export interface DecisionInput {
  readonly mine: Hello;
  readonly theirs: Hello;
  /** Why this peer is not allowed, or undefined if it is allowed. */
  readonly denial: string | undefined;
  readonly sibling: Sibling | undefined;
  /** The proof expected from a peer that has this node's network key. Undefined if this node has no key. */
  readonly proof: Uint8Array | undefined;
}

/** Decides on the peer's hello. The result is deterministic, and symmetric except for `denial` and `sibling`. */
export function decide(input: DecisionInput): Decision {
  const { mine, theirs, sibling, proof } = input;
  const refusal = wrongKey(proof, theirs.proof) ?? denied(input.denial);
  if (refusal !== undefined) return refusal;
  if (mine.mesh !== theirs.mesh) {
    return { type: 'refuse', code: 'WRONG_MESH', detail: `this node is in mesh "${mine.mesh}", not "${theirs.mesh}"` };
  }
  return (
    wrongVersion(mine, theirs) ?? (sibling === undefined ? { type: 'admit' } : decideBesideSibling(theirs, sibling))
  );
}

/** Returns the refusal for a peer that cannot share a mesh with this node. */
export function wrongVersion(mine: Hello, theirs: Hello): Refusal | undefined {
  // Most of these releases have today's wire version, so only their names tell them apart.
  if (isTooOldPeer(theirs.version)) {
    const detail = `this node (quorate ${mine.version}) needs peers of ${oldestPeer} or later, and the other is quorate ${theirs.version}; upgrade it to ${oldestPeer} first, or all nodes at once`;
    return { type: 'refuse', code: 'WRONG_VERSION', detail };
  }
  if (mine.wireMax >= theirs.wireMin && theirs.wireMax >= mine.wireMin) return undefined;
  const detail = `this node (quorate ${mine.version}) speaks wire versions ${mine.wireMin} to ${mine.wireMax}, the other (quorate ${theirs.version}) ${theirs.wireMin} to ${theirs.wireMax}`;
  return { type: 'refuse', code: 'WRONG_VERSION', detail };
}

/** Returns the refusal for a peer whose proof is not the expected one. It comes first, as other refusals say more. */
export function wrongKey(expected: Uint8Array | undefined, theirs: Uint8Array | undefined): Refusal | undefined {
  if (expected === undefined ? theirs === undefined : isSameProof(expected, theirs)) return undefined;
  const detail = expected === undefined ? 'this node has no network key' : 'this node has another network key';
  return { type: 'refuse', code: 'WRONG_NETWORK_KEY', detail };
}

/** The detail of `NOT_ALLOWED` by which an excluded node knows what has happened. */
export const excludedDetail = 'the validators have excluded the refused node for good';

export function denied(denial: string | undefined): Refusal | undefined {
  return denial === undefined ? undefined : { type: 'refuse', code: 'NOT_ALLOWED', detail: denial };
}

/** Compares in constant time, so that an attacker cannot find the proof byte by byte. */
export function isSameProof(proof: Uint8Array, theirs: Uint8Array | undefined): boolean {
  return (
    theirs !== undefined && proof.reduce((difference, byte, at) => difference | (byte ^ (theirs[at] ?? 0)), 0) === 0
  );
}

function decideBesideSibling(theirs: Hello, sibling: Sibling): Decision {
  if (!sameBytes(sibling.instance, theirs.instance)) {
    return sibling.admitted ? { type: 'probe', otherwise: identityInUse } : { type: 'admit' };
  }
  // Both ends keep the connection that the lower node id dialled. Otherwise each might refuse a different one.
  if (sibling.preferred === 'this') return { type: 'admit' };
  if (sibling.admitted) return { type: 'probe', otherwise: duplicate };
  return sibling.preferred === 'sibling' ? duplicate : { type: 'admit' };
}

const identityInUse: Refusal = {
  type: 'refuse',
  code: 'IDENTITY_IN_USE',
  detail: 'another running process with the same node key is already connected here',
};

export const duplicate: Refusal = {
  type: 'refuse',
  code: 'DUPLICATE',
  detail: 'the two nodes are already connected',
};

/** Returns the error with which `connect` rejects after either side has refused the connection. */
export function refusalError(code: RefusalCode, detail: string, by: 'us' | 'them', address: string): QuorateError {
  const refusal = by === 'us' ? `This node refused the one at ${address}` : `The node at ${address} refused this one`;
  const remedy = detail === excludedDetail ? 'It can return only with a new data directory.' : remedies[code];
  const message = `${refusal}: ${detail}. ${remedy}`;
  // `IDENTITY_IN_USE` aborts this node's start. That would be wrong if it is the peer that has two processes,
  // which can appear to be the case while the peer restarts.
  const mayPass = code === 'DUPLICATE' || (code === 'IDENTITY_IN_USE' && by === 'us');
  return new QuorateError(mayPass ? 'PEER_UNREACHABLE' : code, message, { address, by });
}

const remedies: Readonly<Record<RefusalCode, string>> = {
  WRONG_NETWORK_KEY: 'Give all nodes of a mesh the same networkKey. After a rotation, that is the new one.',
  WRONG_MESH: 'Give both nodes the same mesh name, or dial an address of your own mesh.',
  WRONG_VERSION: 'These versions cannot share a mesh. Stop all nodes, upgrade them, and start them again.',
  NOT_ALLOWED: 'Add the node id to the allow-list of the refusing node if it should be let in.',
  DUPLICATE: 'Nothing needs to be done.',
  IDENTITY_IN_USE: 'Stop the other process, or give each node its own data directory, so that each has its own key.',
};
