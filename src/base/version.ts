/** What this release is. Some values are copies from package.json, which a bundle lacks or has from the application. */

/** Version of this package. */
export const version = '0.7.0';

/** The newest versions that a release knows of the wire protocol and of the agreed state. */
export interface Formats {
  readonly wire: number;
  readonly state: number;
}

export const formats: Formats = { wire: 2, state: 12 };

/** The oldest release whose running nodes, sites and hubs work with this one. */
export const oldestPeer = '0.6.0';

/** Returns true for the version of a release before `oldestPeer`. */
export const isTooOldPeer = (theirs: string): boolean => /^0\.[1-5]\./.test(theirs);

export const describeFormats = ({ wire, state }: Formats): string => `wire ${wire}, state ${state}`;

/** Returns such as `0.7.0 (commit 1a2b3c4d, wire 2, state 12)`. Scripts read the first word. */
export function describeVersion(release: {
  readonly version: string;
  readonly commit?: string | undefined;
  readonly formats?: Formats;
}): string {
  const { version, commit, formats } = release;
  const details = [commit && `commit ${commit}`, formats && describeFormats(formats)].filter(Boolean);
  return details.length === 0 ? version : `${version} (${details.join(', ')})`;
}
