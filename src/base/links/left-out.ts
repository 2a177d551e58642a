/** The linked sites that a selection names and cannot reach. */

export const reasonsToLeaveOut = ['offline', 'too-old', 'no-consent', 'no-answer', 'refused'] as const;

export interface SiteLeftOut {
  readonly site: string;
  /** `too-old` is a site whose release lacks the request, and `no-consent` one whose offer lacks `operate`. */
  readonly reason: 'offline' | 'too-old' | 'no-consent' | 'no-answer' | 'refused';
  /** For `refused`: the site's error, or what is wrong with its answer. */
  readonly message?: string | undefined;
}

const words: Readonly<Record<SiteLeftOut['reason'], readonly [label: string, advice: string]>> = {
  offline: ['Offline', 'Repeat this when the link is back.'],
  'too-old': ['Too old', 'Upgrade Quorate there, or run the command there.'],
  'no-consent': [
    'No consent',
    "The site's offer needs 'operate' in 'can' for these agents, or 'manage' for these queues.",
  ],
  'no-answer': ['No complete answer', 'Repeat this later.'],
  refused: ['Refused', 'Run the command there.'],
};
const maxNamed = 20;

/** Returns one line for each reason. */
export function leftOutInWords(all: readonly SiteLeftOut[]): string[] {
  return Array.from(Map.groupBy(all, ({ reason, message }) => `${reason} ${message}`).values(), (alike) => {
    const { reason, message } = alike[0] as SiteLeftOut;
    const [label, advice] = words[reason];
    const names = alike.map(({ site }) => site).sort();
    const more = names.length > maxNamed ? ` and ${names.length - maxNamed} more` : '';
    return `${label}: ${names.slice(0, maxNamed).join(', ')}${more}. ${message ?? advice}`;
  });
}

/** Returns the absent homes that are not among these sites. */
export function otherHomes(absent: readonly string[], leftOut: readonly SiteLeftOut[]): string[] {
  return [...new Set(absent).difference(new Set(leftOut.map(({ site }) => site)))];
}
