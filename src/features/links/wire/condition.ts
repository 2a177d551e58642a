/** What a site reports of itself. Each text is a short word that is safe to print, so the whole stays under 2 KiB. */
import * as v from 'valibot';
import { releaseSchema } from '../../../base/reporting/release.ts';
import { count, listOf } from './shapes.ts';

/**
 * Findings that a site reports to its hub. The worst come first, and further ones are left out.
 * @limit Links
 */
export const maxSiteFindings = 24;
/**
 * Different releases that a site reports for its devices. Further ones are left out.
 * @limit Links
 */
export const maxSiteReleases = 4;

export const checkName = v.pipe(v.string(), v.regex(/^[a-z][a-z -]{0,23}$/));
export const symptomSchema = v.object({ check: checkName, level: v.picklist(['warn', 'fail']) });
export type Symptom = v.InferOutput<typeof symptomSchema>;

export const conditionSchema = v.object({
  releases: listOf(releaseSchema, maxSiteReleases),
  findings: listOf(symptomSchema, maxSiteFindings),
  storage: v.optional(v.object({ usedBytes: count, quotaBytes: count, level: v.picklist(['ok', 'warning', 'full']) })),
  /** A mirror that is behind gives the hub's date at which it was last current. Unlike an age, that stands still. */
  mirror: v.optional(v.union([v.picklist(['current', 'never']), count])),
});
export type SiteCondition = v.InferOutput<typeof conditionSchema>;

/** A condition as the hub stores it, with its own dates. */
export const storedReportSchema = v.object({
  ...conditionSchema.entries,
  at: v.number(),
  findings: v.array(v.object({ ...symptomSchema.entries, since: v.number() })),
});
export type StoredReport = v.InferOutput<typeof storedReportSchema>;

/** Adds or removes the finding that one disk holds everything. It says more than the site's own findings about that. */
export function withCopies(condition: SiteCondition, hasOneCopy: boolean): SiteCondition {
  const replaced = hasOneCopy ? ['copies', 'margin', 'promotion', 'seats'] : ['copies'];
  const others = condition.findings.filter(({ check }) => !replaced.includes(check));
  if (!hasOneCopy) return { ...condition, findings: others };
  return { ...condition, findings: [...others.slice(0, maxSiteFindings - 1), { check: 'copies', level: 'warn' }] };
}

export function undated({ at: _, findings, ...rest }: StoredReport): SiteCondition {
  return { ...rest, findings: findings.map(({ check, level }) => ({ check, level })) };
}

export function dated(condition: SiteCondition, before: StoredReport | undefined, at: number): StoredReport {
  const sinceOf = (check: string): number => before?.findings.find((one) => one.check === check)?.since ?? at;
  return { ...condition, at, findings: condition.findings.map((one) => ({ ...one, since: sinceOf(one.check) })) };
}
