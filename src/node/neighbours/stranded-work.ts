/**
 * Reports *stranded* work: what a node has stored and not yet sent, in data that no process opens since a name or a
 * setting has changed. The start goes on, because the change may be meant (decision 124).
 */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { isQuorateError, messageOf } from '../../base/errors.ts';
import { type Finding, warn } from '../../base/reporting/finding.ts';
import { every } from '../../base/runtime/clock.ts';
import { sharedRun } from '../../base/runtime/shared-run.ts';
import { feedsName } from '../../protocols/replication/feed-journal.ts';
import { hasOwner, isHeld } from '../../storage/data-dir.ts';
import { cipherOfDirectory } from '../../storage/encryption/directory-key.ts';
import type { EncryptionKeys } from '../../storage/encryption/keys.ts';
import type { KeptGroup } from '../files/former-groups.ts';
import { ifPresent } from '../files/stored-nodes.ts';
import type { Assembly } from '../parts.ts';
import { type LeftBehind, leftBehind } from './left-behind.ts';

/** While work is stranded, the node looks this often whether it was sent or deleted. Milliseconds. */
const lookMs = 10_000;

interface Stranded {
  readonly place: LeftBehind;
  /** What the place holds, such as "has 3 unsent messages". */
  readonly holds: string;
  /** Changes when the place is used. */
  readonly stamp: string;
  /** Another process has opened it, and sends the work. */
  readonly isOpen: boolean;
}

/** Logs what is stranded, and returns the findings of health. They end when the work is sent or deleted. */
export async function watchStrandedWork(
  assembly: Assembly<unknown>,
  dataDir: string,
  keys: EncryptionKeys | undefined,
): Promise<() => Finding[]> {
  const { options, clock, lifecycle, onError } = assembly;
  const inspect = async (place: LeftBehind, before?: Stranded): Promise<Stranded[]> => {
    const stamp = await stampOf(place);
    // A directory that is in use when this node starts is that of another site on the machine.
    const isOpen = !place.isOwn && (await hasOwner(place.dataDir)) && isHeld(place.dataDir);
    if (isOpen) return before ? [{ ...before, isOpen }] : [];
    const holds = before?.stamp === stamp && !before.isOpen ? before.holds : await unsentIn(place, keys, assembly);
    return holds === undefined ? [] : [{ place, holds, stamp, isOpen }];
  };
  const places = (): Promise<LeftBehind[]> => leftBehind(dataDir, options, assembly.mayDecide === false);
  let stranded: Stranded[] = [];
  for (const place of await places()) stranded.push(...(await inspect(place)));
  for (const one of stranded) options.logger.warn(`${describe(one)} ${adviceOn(one)}`, { path: one.place.dataDir });
  if (stranded.length === 0) return () => [];

  const look = sharedRun(async () => {
    const before = new Map(stranded.map((one) => [one.place.dataDir, one]));
    const left = (await places()).filter((place) => before.has(place.dataDir));
    stranded = (await Promise.all(left.map((place) => inspect(place, before.get(place.dataDir))))).flat();
    if (stranded.length === 0) stopLooking();
  });
  const stopLooking = every(clock, lookMs, () => look().catch((error) => onError(error, 'looking at stranded work')));
  lifecycle.add('stranded work', stopLooking);
  return () => {
    const closed = stranded.filter(({ isOpen }) => !isOpen);
    return closed.length === 0
      ? []
      : [warn('stranded', closed.map(describe).join(' '), closed.map(adviceOn).join(' '))];
  };
}

/** Each run of a node writes its feeds. */
async function stampOf({ dataDir, isOwn, groups }: LeftBehind): Promise<string> {
  const feeds = isOwn ? undefined : await ifPresent(dataDir, stat(join(dataDir, feedsName)));
  return String([feeds?.mtimeMs, ...groups.map(({ file }) => file)]);
}

/** Resolves with undefined if nothing is unsent. */
async function unsentIn(
  { dataDir, isOwn, groups }: LeftBehind,
  keys: EncryptionKeys | undefined,
  assembly: Assembly<unknown>,
): Promise<string | undefined> {
  const { unsentInDirectory, unsentInGroup } = await import('../backup/unsent-work.ts');
  const counts = new Map<string, number>();
  try {
    const cipher = await cipherOfDirectory(dataDir, keys);
    const found = isOwn ? [] : await unsentInDirectory(dataDir, cipher);
    for (const group of groups) found.push(...(await unsentInGroup(group, cipher, assembly)));
    for (const { noun, count } of found) if (count > 0) counts.set(noun, (counts.get(noun) ?? 0) + count);
  } catch (error) {
    return `may have unsent work, but cannot be read (${isQuorateError(error) ? error.code : messageOf(error)})`;
  }
  const parts = [...counts].map(([noun, count]) => `${count} unsent ${noun}${count === 1 ? '' : 's'}`);
  return parts.length === 0 ? undefined : `has ${parts.join(' and ')}`;
}

/** Returns the options with which a node opens these groups. */
function namesOf({ groups }: LeftBehind): { mesh: string | undefined; home: string | undefined; folder: string } {
  const ofHome = groups.find((one) => one.definition.name.includes('/'));
  const { definition, folder } = ofHome ?? (groups[0] as KeptGroup);
  const [mesh, home] = definition.name.split('/');
  return { mesh, home, folder };
}

function describe({ place, holds }: Stranded): string {
  const { mesh, home } = namesOf(place);
  const whose = home === undefined ? `the mesh '${mesh}'` : `'${home}' of the mesh '${mesh}'`;
  return `The data of ${whose} in ${place.dataDir} ${holds}, and no process runs it.`;
}

function adviceOn({ place }: Stranded): string {
  const { mesh, home, folder } = namesOf(place);
  const mode = home !== undefined && folder === place.dataDir ? 'hybrid' : 'cluster';
  const name = home === undefined ? '' : ` and the site, zone or home '${home}'`;
  const files = place.isOwn ? place.groups.map(({ file }) => file).join(' and ') : place.dataDir;
  return `If a name or setting has changed, start this program as before, with mesh '${mesh}', mode '${mode}'${name}, until 'quorate channels' shows that nothing waits. To give the work up, delete ${files}.`;
}
