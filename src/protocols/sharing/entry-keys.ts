/**
 * Every key of the shared entries. A node has one value under a key, so two modules with the same key would overwrite
 * each other. `SharedEntries.set` therefore takes only keys from this table. A test holds that no two rows overlap, and
 * that each row belongs to one module. The keys are on the wire, so a released one keeps its meaning.
 */

import { hash } from 'node:crypto';

declare const declared: unique symbol;
export type EntryKey = string & { readonly [declared]: true };

/** Makes the keys that begin with one prefix. */
export interface KeyFamily {
  (name: string): EntryKey;
  readonly prefix: string;
}

const single = (key: string): EntryKey => key as EntryKey;
const family = (prefix: string): KeyFamily => Object.assign((name: string) => single(prefix + name), { prefix });

/** Returns the id for use in a key: hashed if it is long or contains `/` or `%`. */
export function keyPart(id: string): string {
  return !/[/%]/.test(id) && Buffer.byteLength(id) <= 100 ? id : `%${hash('sha256', id, 'base64url')}`;
}

export const entryKeys = {
  // The group of a zone has these keys within the family `zone`.
  validators: single('validators'),
  candidacy: single('offer'),
  awaited: single('awaited'),
  follow: single('follow'),
  archive: single('archive'),
  equivocators: single('equivocators'),
  evidence: family('evidence/'),
  zone: family('zone/'),
  homeReport: family('report/'),

  hub: single('hub'),
  uplink: single('uplink'),

  supervisor: single('supervisor'),
  kind: family('kind '),
  spec: family('agent '),
  unwakeable: single('unwakeable'),
  hasHostLists: single('hosts'),
  homes: family('homes/'),
  workflows: single('workflows'),
  moreWorkflows: family('more workflows/'),
  filterVersion: single('filter'),
  deliveryNote: family('sent '),
  receipt: family('applied '),
  document: family('document/'),
  holder: single('keeps'),

  breaker: family('breaker/'),
  limit: family('limit/'),
  limitTerms: family('terms/'),
  limitPause: family('pause/'),
  monitor: family('monitor/'),
  alert: family('alert/'),

  // Variables have a store of their own.
  definition: family('d/'),
  contribution: family('c/'),
  agreedHint: family('a/'),
  agreedCopy: family('g/'),
  keptContributions: family('kept/'),
  trials: family('t/'),
  trialSegment: family('s/'),
  trialBase: family('b/'),
  sealKey: single('k/tickets'),
} as const;
