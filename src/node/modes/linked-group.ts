/**
 * Stands for a group on the other side of a link. Its store refuses everything at once. So a feature crosses a link only
 * if it has a request for that, and no lock of the hub silently becomes a local one.
 */

import { isQuorateError } from '../../base/errors.ts';
import { RegistryNames } from '../../protocols/coordination/primitives/names/registry-names.ts';
import { type CoordinationParts, coordinationOver } from '../../protocols/coordination/primitives.ts';
import type { Ordering } from '../../protocols/store/client/ordering.ts';
import type { Validators } from '../../protocols/store/group/validators.ts';
import type { OrderingStatus } from '../../protocols/store/status.ts';
import type { Store } from '../../protocols/store/store.ts';
import { acrossLink } from '../../work/homes/across-link.ts';
import type { Home } from '../../work/homes/homes.ts';
import type { Host } from '../host.ts';
import type { Assembly } from '../parts.ts';
import { storeFor } from '../wiring/store.ts';
import type { ClusterCoordinationParts } from './followed-group.ts';

const noValidators: OrderingStatus = {
  group: undefined,
  validators: [],
  present: [],
  quorum: 0,
  f: 0,
  epoch: 0,
  pending: 0,
  waitingMs: 0,
  replica: undefined,
  failure: undefined,
  rival: undefined,
};

export interface LinkedGroup {
  readonly home: Home;
  readonly primitives: CoordinationParts;
  readonly registryNames: RegistryNames;
}

/** The parts are made at their first use, because a hub has thousands of links and mostly needs only their names. */
export function linkedGroup<Custom>(
  assembly: Assembly<Custom>,
  host: Host,
  { membership, directory }: ClusterCoordinationParts,
  { name, link, own }: { readonly name: string; readonly link: string; readonly own?: Home | undefined },
): LinkedGroup {
  const refuse = (): never => {
    throw acrossLink(link);
  };
  const reject = async (): Promise<never> => refuse();
  const ordering: Ordering = {
    values: { upload: reject, fetcher: () => reject, epoch: 0 },
    submit: reject,
    query: reject,
    certify: reject,
    trust: refuse,
    subscribe: () => () => undefined,
  };
  // A group is chosen by its id, so a site can choose between two of its own.
  const follow: Validators['follow'] = (...chosen) => own?.coordination.validators.follow(...chosen) ?? reject();
  const validators = { list: refuse, health: reject, add: reject, remove: reject, replace: reject, follow };
  const makeStore = (): Store => {
    const plain = storeFor(assembly, ordering, host, (node) => membership.nameOf(node), directory, { home: name });
    // The clean-up after a refused call is refused too, and a worker asks again and again.
    const onError: Store['onError'] = (error, where) =>
      isQuorateError(error, 'NOT_PERMITTED') ? plain.warn?.(`${where}: ${error.message}`) : plain.onError(error, where);
    return { ...plain, onError, isAcrossLink: true };
  };
  let store: Store | undefined;
  let primitives: CoordinationParts | undefined;
  const group: LinkedGroup = {
    home: {
      name,
      link,
      get store() {
        store ??= makeStore();
        return store;
      },
      get coordination() {
        return group.primitives.coordination;
      },
    },
    get primitives() {
      primitives ??= coordinationOver(group.home.store, { validators, status: () => noValidators });
      return primitives;
    },
    get registryNames() {
      return new RegistryNames(group.primitives.names, () => undefined);
    },
  };
  return group;
}
