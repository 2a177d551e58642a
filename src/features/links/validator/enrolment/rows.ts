/** The rows of named grants, enrolment keys and pending devices. They are in the hub's root. */
import * as v from 'valibot';
import type { Cap } from '../../../../base/reporting/caps.ts';
import { table } from '../../../../protocols/store/declare.ts';
import { count, key, label, namePrefix, word } from '../../wire/shapes.ts';

/**
 * Named grants of a hub. Each of its nodes keeps them in memory. More are refused with `LIMIT_EXCEEDED`.
 * @limit Links
 */
export const maxNamedGrants = 1_000;
export const namedGrantsCap: Cap = {
  what: 'named grants',
  most: maxNamedGrants,
  advice: "Let sites share a grant with {site}, and remove unused ones with 'quorate links delete-grant NAME'.",
};
/**
 * Devices that wait for approval under one enrolment key. Further ones keep dialling until there is room.
 * @limit Links
 */
export const maxPendingPerKey = 1_000;

export const enrolmentKeySchema = v.object({
  grantName: label,
  crew: v.optional(label),
  prefix: namePrefix,
  approval: v.boolean(),
  maxSites: count,
  expiresAt: v.number(),
  /** The hub's count of restores when it made the key. */
  restores: count,
  isRevoked: v.boolean(),
  enrolled: count,
  pending: count,
});
export type KeyRow = v.InferOutput<typeof enrolmentKeySchema>;

/** A device that has asked for a name. It has a `serial` if it came with a voucher, and otherwise an `enrolmentKey`. */
export const applicantSchema = v.object({
  key,
  version: word,
  since: v.number(),
  enrolmentKey: v.optional(label),
  grantName: v.optional(label),
  crew: v.optional(label),
  serial: v.optional(count),
  /** When it first asked, its name led to agents or data of the hub. */
  hasData: v.boolean(),
});
export type Applicant = v.InferOutput<typeof applicantSchema>;

/** What every node of a hub follows. `change` and `grantsChange` are tokens, which only grow. */
export const summarySchema = v.object({
  change: count,
  grantsChange: count,
  grants: count,
  pending: count,
  /** Set from a restore until an operator confirms it. */
  isRestored: v.boolean(),
  /** The hub's key at its last restore, which has signed the vouchers of the devices that it has lost. */
  restoredKey: v.optional(key),
});
export type Summary = v.InferOutput<typeof summarySchema>;
export const blankSummary: Summary = { change: 0, grantsChange: 0, grants: 0, pending: 0, isRestored: false };

export const summaryRow = table<[], Summary>('links.summary');
export const namedGrants = table<[name: string], Uint8Array>('links.namedGrant');
export const grantUsers = table<[grant: string, sort: 'site' | 'key', name: string]>('links.grantUser');
export const enrolmentKeys = table<[name: string], KeyRow>('links.key');
export const keysByDigest = table<[digest: string], string>('links.keyDigest');
export const applicants = table<[site: string], Applicant>('links.pending');
export const applicantsByKey = table<[enrolmentKey: string, site: string]>('links.pendingByKey');
export const rejected = table<[device: string]>('links.rejected');
