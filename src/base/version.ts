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

/**
 * The oldest Node.js that starts: it has SQLite without a flag, and `require` of ES modules. `engines` asks for a newer
 * one, but the images of earlier projects and Python's extra `node` have older ones.
 */
export const oldestNode = '22.13.0';

/** Returns an error message if this version of Node.js is too old, and otherwise undefined. */
export function tooOld(node: string): string | undefined {
  const [major = 0, minor = 0] = node.split('.').map(Number);
  const [oldestMajor = 0, oldestMinor = 0] = oldestNode.split('.').map(Number);
  if (major === 23 && minor < 4) {
    return `Quorate needs node:sqlite, which Node.js ${node} lacks. Use Node.js 23.4 or newer, or Node.js 22 from ${oldestNode}.`;
  }
  if (major > oldestMajor || (major === oldestMajor && minor >= oldestMinor)) return undefined;
  return `Quorate needs Node.js ${oldestNode} or newer, and this is ${node}.`;
}
