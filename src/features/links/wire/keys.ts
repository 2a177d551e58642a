/** What the keys of a link sign, and how a site follows the rotations of its hub's key. Pure. */

import { hash } from 'node:crypto';
import { encodeValue } from '../../../base/encoding/codec.ts';
import { isSignedBy } from '../../../base/identity/foreign-signature.ts';
import type { Identity } from '../../../base/identity/identity.ts';
import { type NodeId, publicKeyFromNodeId } from '../../../base/identity/node-id.ts';
import type { Rng } from '../../../base/runtime/clock.ts';
import type { Value } from '../../../base/value.ts';
import type { Succession, Voucher } from './shapes.ts';

/** The purpose keeps a signature or a digest from being used for anything else. */
export const statement = (purpose: string, ...parts: readonly Value[]): Uint8Array =>
  encodeValue([`quorate link ${purpose}`, ...parts]);

export const hubStatement = (binding: Uint8Array): Uint8Array => statement('hub', binding);
export const siteStatement = (binding: Uint8Array, name: string): Uint8Array => statement('site', binding, name);
export const voucherStatement = (
  name: string,
  key: string,
  { serial, grantName = '', enrolmentKey = '' }: Omit<Voucher, 'signature'>,
): Uint8Array => statement('voucher', name, key, serial, grantName, enrolmentKey);

export const digestOf = (purpose: string, ...parts: readonly Value[]): string =>
  hash('sha256', statement(purpose, ...parts), 'base64url');

/** Derives a site's key from its invitation, so a new invitation can be tried without storing a key first. */
export const seedOfSite = (siteSecret: Uint8Array, invitationSecret: Uint8Array): Uint8Array =>
  new Uint8Array(hash('sha256', statement('seed', siteSecret, invitationSecret), 'buffer'));

export const randomWord = (rng: Rng): string => rng.bytes(12).toBase64({ alphabet: 'base64url', omitPadding: true });

export const bytesOfKey = (key: NodeId): Uint8Array => publicKeyFromNodeId(key) as Uint8Array;

export const successionOf = (former: Identity, key: NodeId, generation: number): Succession => ({
  key,
  signature: former.sign(statement('succession', generation, key)),
});

export interface Lineage {
  readonly generation: number;
  readonly successions: Succession[];
}

/** Returns the successions that came after a generation. */
export const lineageSince = ({ generation, successions }: Lineage, known: number): Lineage => ({
  generation,
  successions: generation > known ? successions.slice(known - generation) : [],
});

export interface Trust {
  readonly hubKey: NodeId;
  readonly generation: number;
}

/** Returns the hub's present key, or undefined if the lineage does not lead there from the trusted one. */
export function followLineage(trust: Trust, lineage: Lineage): Trust | undefined {
  let { hubKey, generation } = trust;
  for (const { key, signature } of lineageSince(lineage, generation).successions) {
    generation += 1;
    if (!isSignedBy(hubKey, statement('succession', generation, key), signature)) return undefined;
    hubKey = key;
  }
  return generation === lineage.generation ? { hubKey, generation } : undefined;
}
