/**
 * Joins the links of two groups of one site. Pure.
 *
 * Each group has made a secret of its own, and the hub has admitted at most one of them. Neither group need know which:
 * its hello may have been answered when it could no longer write. So the site keeps all until the hub admits one.
 */
import { maxSpares, type SiteIdentity, type Uplink } from '../../validator/rows.ts';

export const isSameSecret = (one: Uint8Array, other: Uint8Array): boolean => Buffer.compare(one, other) === 0;

function identityIn({ secret, ratchet, voucher }: SiteIdentity): SiteIdentity {
  return { secret, ratchet, ...(voucher !== undefined && { voucher }) };
}

/** The row's own comes first. */
export const identitiesIn = (row: Uplink): SiteIdentity[] => [identityIn(row), ...(row.spares ?? [])];

/** Returns the row with the identities of a former group. One that is known to be admitted leads. */
export function withFormer(row: Uplink | undefined, former: Uplink): Uplink {
  if (row === undefined) return { ...former, revision: 0 };
  const [first, second] = row.enrolment === undefined && former.enrolment !== undefined ? [former, row] : [row, former];
  const all = [...identitiesIn(first), ...identitiesIn(second)];
  const distinct = all.filter(({ secret }, at) => all.findIndex((one) => isSameSecret(one.secret, secret)) === at);
  const spares = distinct.slice(1, 1 + maxSpares);
  return { ...first, revision: row.revision, ...(spares.length > 0 && { spares }) };
}

/** Replaces the row's identity that has the same secret. */
export function withIdentity(row: Uplink, identity: SiteIdentity): Uplink {
  if (isSameSecret(row.secret, identity.secret)) return { ...row, ...identity };
  return { ...row, spares: row.spares?.map((one) => (isSameSecret(one.secret, identity.secret) ? identity : one)) };
}
