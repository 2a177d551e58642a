/** The storage check of `quorate doctor`. What is wrong with a usage that could be read is told by `mesh.health()`. */
import { isQuorateError, messageOf } from '../../base/errors.ts';
import { type Finding, fail, ok, warn } from '../../base/reporting/finding.ts';
import type { Mesh } from '../../node/mesh.ts';
import { inUse } from '../text.ts';

interface WaitOptions {
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/** Reads the usage of each group of validators that has a quorum, which also refreshes the node's health. */
export async function readStorage(mesh: Mesh, waitOptions: WaitOptions): Promise<Finding[]> {
  const { coordination, membership, homes } = mesh;
  const status = coordination.status();
  const own = homes.list().find(({ isOwn }) => isOwn);
  const groups = [
    { home: '', prefix: '', group: status },
    { home: own?.name ?? '', prefix: own?.isEdge ? 'zone ' : 'home ', group: status.zone },
  ] as const;
  const reachable = groups.filter(({ group }) => group && group.present.length >= Math.max(1, group.quorum));
  return Promise.all(
    reachable.map(async ({ home, prefix }) => {
      try {
        return ok(`${prefix}storage`, `${inUse(await homes.at(home).storage(waitOptions))} are in use`);
      } catch (error) {
        if (!isQuorateError(error) || error.data['reason'] !== 'not-converted') {
          const advice = "Check the validators with 'quorate validators', then run this again.";
          return warn(`${prefix}storage`, `the use of the storage was not checked: ${messageOf(error)}`, advice);
        }
        const now = coordination.status();
        const old = ((home === '' ? now : now.zone)?.notUpgraded ?? []).map((id) => membership.nameOf(id));
        const found = `all commands wait for the upgrade of these validators: ${old.sort().join(', ')}`;
        return fail(`${prefix}upgrade`, found, 'Upgrade and start them, or remove those that are gone.');
      }
    }),
  );
}
