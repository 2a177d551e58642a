/** What a hub's health says of its sites: one finding for each trouble. All are warnings, as the hub itself is well. Pure. */

import {
  openFindingsOf,
  type Reporting,
  reportsTrouble,
  type SiteTrouble,
  troubleOf,
  troublesOf,
} from '../../../../base/links/site-report.ts';
import { type Finding, warn } from '../../../../base/reporting/finding.ts';

const maxNamed = 5;

interface Wording {
  readonly check: string;
  readonly what: string;
  readonly remedy?: string;
}

/** A site that does not report has no finding here, because a partner may never do so. */
const wordings: Record<Exclude<SiteTrouble, 'unknown'>, Wording> = {
  stuck: {
    check: 'site runs',
    what: 'work is stuck',
    remedy: "To see what waits: 'quorate workflows list site.trouble=stuck open=true --count-by workflow,state'.",
  },
  failed: {
    check: 'site failures',
    what: 'work has failed',
    remedy:
      "Mend the cause, and then try 'quorate workflows rerun --where site.trouble=failed owed=true --again --dry-run'.",
  },
  channels: {
    check: 'site channels',
    what: 'messages are refused, held back or lost',
    remedy:
      "Refused ones go on once the grant allows them: 'quorate links grant', or for a named one 'quorate links define-grant'.",
  },
  storage: { check: 'site storage', what: 'the storage or a disk needs care' },
  mirror: { check: 'site mirrors', what: 'the mirror is out of step' },
  copies: {
    check: 'site copies',
    what: 'one disk holds everything',
    remedy:
      "Run three devices there at the same time, without coordination.keepAtLeast: 1. If the last one is lost, use 'quorate recover' on another.",
  },
  other: { check: 'site health', what: 'health has other findings' },
};

export const few = (words: readonly string[]): string =>
  `${words.slice(0, maxNamed).join(', ')}${words.length > maxNamed ? ` and ${words.length - maxNamed} more` : ''}`;

export function fleetFindings(sites: readonly Reporting[]): Finding[] {
  // The advice asks the first site, so that should be online.
  const onlineFirst = sites
    .filter(reportsTrouble)
    .sort((a, b) => Number(b.state === 'online') - Number(a.state === 'online') || (a.name < b.name ? -1 : 1));
  const cases = onlineFirst.flatMap((site) => troublesOf(site).map((trouble) => ({ site, trouble })));
  return [...Map.groupBy(cases, ({ trouble }) => trouble)].flatMap(([trouble, all]) =>
    trouble === 'unknown'
      ? []
      : findingOf(
          trouble,
          all.map(({ site }) => site),
        ),
  );
}

function findingOf(trouble: keyof typeof wordings, sites: readonly Reporting[]): Finding {
  const { check, what, remedy } = wordings[trouble];
  const first = sites[0] as Reporting;
  const reported = sites.flatMap(openFindingsOf).filter((one) => troubleOf(one.check) === trouble);
  const since = reported.reduce((earliest, one) => Math.min(earliest, one.since), Number.POSITIVE_INFINITY);
  const which = trouble === 'other' ? ` (${few([...new Set(reported.map((one) => one.check))])})` : '';
  const shared = first.report?.releases.filter((one) => sites.every(({ report }) => report?.releases.includes(one)));
  const release = shared?.length ? ` with the release ${shared.join(' and ')}` : '';
  const names = few(sites.map(({ name, state }) => (state === 'online' ? name : `${name} (${state})`)));
  const advice = [
    `'quorate links doctor ${first.name}' shows the reason${first.state === 'online' ? '' : ' when it is back'}.`,
    sites.length > 1 && `'quorate links --trouble ${trouble}' lists all.`,
    remedy,
  ];
  const found = `${what}${which} at ${sites.length === 1 ? '1 site' : `${sites.length} sites`}${release}: ${names}`;
  return { ...warn(check, found, advice.filter(Boolean).join(' ')), since };
}

/** Adds the site to the selections in its advice. At the hub, they would otherwise select the hub's own work. */
export const aimedAtSite = (site: string, advice: string): string =>
  advice.replace(
    /quorate (workflows list|agents unpause(?= \S*=)|(workflows|agents) [a-z]+ --where)/g,
    `$& home=${site}`,
  );
