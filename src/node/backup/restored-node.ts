/** Writes the directory of a node that continues from a point in an archive, as the only validator of a new group. */
import { join } from 'node:path';
import { statesName } from '../../agents/states/own-store.ts';
import type { Identity } from '../../base/identity/identity.ts';
import { realClock } from '../../base/runtime/clock.ts';
import { feedsName } from '../../protocols/replication/feed-journal.ts';
import type { Claim } from '../../protocols/store/archive/head.ts';
import { defineGroup, idOf } from '../../protocols/store/group/definition.ts';
import { continueGroup } from '../../protocols/store/group/recovery.ts';
import { replaceIdentity } from '../../storage/key-file.ts';
import { replaceWhole } from '../../storage/whole-file.ts';
import { writeClaims } from '../files/claims-file.ts';
import { storeFile } from '../files/validator-files.ts';
import type { DefinedStateMachine } from '../options.ts';
import { type Contents, readContents, replayPoint } from './archived-point.ts';
import { NewStores } from './new-stores.ts';
import { type RecoveredNode, requireClock, writeGroup } from './recover.ts';

interface Restoring extends Pick<Contents, 'archive' | 'point' | 'values' | 'cipher'> {
  readonly founder: Identity;
  readonly machines: readonly DefinedStateMachine[];
  readonly claim?: Claim | undefined;
}

/** The caller holds the lock of the directory. */
export async function writeRestoredNode(dataDir: string, restoring: Restoring): Promise<RecoveredNode> {
  const { archive, point, values, cipher, founder, machines, claim } = restoring;
  const former = point.definition;
  const next = defineGroup(former.name, [founder.id], 0);
  await using stores = new NewStores();
  const paths = new Map([[statesName, join(dataDir, statesName)]]);
  for (const name of ['rows', 'values'] as const) paths.set(name, await storeFile(dataDir, next, name));
  await stores.fill({ batches: [] }, paths, cipher);
  const replayed = await replayPoint(point, stores.get('rows'), machines);
  const { machine, state } = replayed;
  const wallMs = realClock.wallNow();
  const recovery = requireClock(continueGroup({ former, machine, founder, wallMs }, state), wallMs);
  const { losses, feedFile } = await readContents({
    archive,
    point,
    replayed,
    cipher,
    next: recovery.definition,
    values,
    disks: { values: stores.get('values'), states: stores.get(statesName) },
  });
  await stores.keep();
  await writeGroup(dataDir, '', recovery, {}, cipher);
  await replaceWhole(join(dataDir, feedsName), feedFile);
  await writeClaims(dataDir, claim === undefined ? {} : { [idOf(next)]: claim });
  // The key comes last, so the same command works again after an interruption.
  await replaceIdentity(dataDir, founder, cipher);
  const [mesh = '', zone] = former.name.split('/');
  return { id: founder.id, mesh, zone, group: idOf(recovery.definition), asOf: state.time, losses };
}
