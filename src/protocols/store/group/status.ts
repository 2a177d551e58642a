/** What a node knows of its group without asking any validator. */
import { QuorateError } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import type { Network } from '../../../p2p/network.ts';
import type { Membership } from '../../membership/membership.ts';
import { quorum } from '../../pbft/group.ts';
import type { OrderingStatus } from '../status.ts';
import { idOf } from './definition.ts';
import type { GroupOrdering } from './group-ordering.ts';
import { fewest } from './seats.ts';

/** `needsValidators` is true for a node that needs them even before it has asked for any. */
export function statusOf(ordering: GroupOrdering, needsValidators: boolean): OrderingStatus {
  const { definition, group, pending, waitingMs, present, validator, failure, splitBrain, copiedBytes } = ordering;
  const replica = validator?.replica.status();
  const values = group?.validators.includes(ordering.self) === true ? validator?.values : undefined;
  // After a restart, the state goes through earlier versions again, whose large values may be long deleted.
  const isReplaying = (replica?.executed ?? 0) < (validator?.replica.state.readFromLog ?? 0);
  const [missingValues, lostValues, { damagedAt }] = [
    isReplaying ? 0 : (values?.missing ?? 0),
    values?.lost ?? 0,
    ordering,
  ];
  const syncMs = validator?.syncs.typicalMs;
  const unheard = values === undefined ? [] : (validator?.replica.unheard() ?? []);
  return {
    rival: splitBrain && {
      group: splitBrain.other.group,
      validators: splitBrain.other.validators,
      stands: splitBrain.givesWay,
      isBlank: splitBrain.other.isBlank,
    },
    founding: ordering.founding,
    lacksValidators: group === undefined && (needsValidators || ordering.isWanted),
    group: definition === undefined ? undefined : idOf(definition),
    ...(definition?.recovers.length && { origin: definition.recovers.at(-1)?.group }),
    ...anchorStatus(ordering),
    validators: group?.validators ?? [],
    present,
    ...(unheard.length > 0 && { unheard }),
    ...(hasShrunk(ordering) && { hasShrunk: true }),
    quorum: group === undefined ? 0 : quorum(group.validators.length, group.f),
    f: group?.f ?? 0,
    epoch: group?.epoch ?? 0,
    pending,
    waitingMs,
    replica:
      replica === undefined
        ? undefined
        : {
            view: replica.view,
            primary: replica.primary,
            active: replica.active,
            executed: replica.executed,
            behind: replica.behind,
            stable: replica.stable,
            logBytes: replica.logBytes,
          },
    failure: failure?.message,
    ...ordering.standing,
    ...(values !== undefined && values.coldBytes > 0 && { coldBytes: values.coldBytes }),
    ...(missingValues > 0 && { missingValues }),
    ...(lostValues > 0 && { lostValues }),
    ...(lostValues > 0 && values?.stranded && { strandedValues: values.stranded }),
    ...(values && validator?.clockStatus),
    ...(syncMs !== undefined && { syncMs }),
    ...(damagedAt !== undefined && { damagedAt }),
    ...(copiedBytes !== undefined && { copying: { bytes: copiedBytes } }),
  };
}

function anchorStatus({ anchor, anchoring: { search, keeper } }: GroupOrdering): Partial<OrderingStatus> {
  return {
    ...(anchor && { anchor }),
    ...(search?.missing && { missingAnchor: search.missing }),
    ...(keeper?.dispute && { anchorDispute: keeper.dispute }),
  };
}

const hasShrunk = ({ group, anchoring }: GroupOrdering): boolean =>
  group !== undefined && group.validators.length < fewest && (anchoring.keeper?.mostSeats ?? 0) >= fewest;

/** An outsider learns nothing while it rests, so what the validators announce comes first. */
export function statusOfOutsider(ordering: GroupOrdering): OrderingStatus {
  const [known, { announced }] = [statusOf(ordering, false), ordering];
  if (announced === undefined) return known;
  const { group, validators, f } = announced;
  const present = ordering.presentIn(group, validators);
  return { ...known, lacksValidators: false, group, validators, f, present, quorum: quorum(validators.length, f) };
}

/** Throws `NO_QUORUM` if too few validators are live. While none is known, one live member of another zone suffices. */
export function requireReach(
  { group, self }: GroupOrdering,
  membership: Membership,
  network: Pick<Network, 'isConnected'>,
): void {
  const own = membership.get(self)?.zone;
  const others = membership.members().flatMap(({ id, zone }) => (zone === own ? [] : [id]));
  const { validators = others, f = 0 } = group ?? {};
  const needed = group === undefined ? 1 : quorum(validators.length, f);
  const reached = validators.filter((id) => isReached(id, membership, network));
  if (reached.length >= needed) return;
  const whom =
    group === undefined
      ? 'no other node of the mesh'
      : `${reached.length} of ${validators.length} validators of the mesh, and ${needed} must agree`;
  throw new QuorateError(
    'NO_QUORUM',
    `This node reaches ${whom}. To wait for them, pass timeoutMs. To work without them, use scope: 'home' where the operation has it, or an agent with home: 'byKey' and its alarms.`,
    { reached, needed },
  );
}

/** Throws `NO_QUORUM` if an outsider reaches too few validators. Its group may be out of date, so any announced one counts. */
export function requireHome(
  home: string,
  { group, announced }: GroupOrdering,
  membership: Membership,
  network: Pick<Network, 'isConnected'>,
): void {
  if (announced !== undefined) return;
  // The nodes of a home that has just started are about to announce its group.
  const validators = group?.validators ?? membership.members().flatMap((one) => (one.home === home ? [one.id] : []));
  const needed = group === undefined ? 1 : quorum(validators.length, group.f);
  const reached = validators.filter((id) => isReached(id, membership, network));
  if (reached.length >= needed) return;
  const whom =
    group === undefined
      ? `no node of the home '${home}'`
      : `${reached.length} of ${validators.length} validators of the home '${home}', and ${needed} must agree`;
  const text = `This node reaches ${whom}. To wait for them, pass timeoutMs. 'quorate homes' shows which homes answer.`;
  throw new QuorateError('NO_QUORUM', text, { home, reached, needed });
}

/** After a link is back, commands succeed a moment before membership counts the validators as alive again. */
const isReached = (id: NodeId, membership: Membership, network: Pick<Network, 'isConnected'>): boolean =>
  ['alive', 'suspect'].includes(membership.get(id)?.state ?? '') || network.isConnected(id);
