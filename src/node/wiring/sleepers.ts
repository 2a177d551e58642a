/** Lets votes and auctions invite agents that may be asleep. */
import { isAwaited } from '../../agents/durable/sleep/held-up.ts';
import { kindKey } from '../../agents/shared/hosts/entries.ts';
import { startSuffix } from '../../base/access/owned-ids.ts';
import { ignoring, whenSettled } from '../../base/catching.ts';
import { isQuorateError } from '../../base/errors.ts';
import { hubName } from '../../base/links/links.ts';
import { warnOnce } from '../../base/reporting/warn-once.ts';
import { backoffDelay } from '../../base/runtime/backoff.ts';
import { delay } from '../../base/runtime/clock.ts';
import { untilAborted } from '../../base/runtime/waiting.ts';
import { kindOfId } from '../../base/value.ts';
import type { LocalMessaging } from '../../protocols/messaging/local.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';
import { isRetryable, type Sleepers } from '../../protocols/store/store.ts';
import { agentsThatAre } from '../../work/gone-queries.ts';
import { type Homes, servedBy } from '../../work/homes/homes.ts';
import { rootName, zoneIn } from '../../work/homes/names.ts';
import { fetchAuction } from '../../work/workflows/proxies/invitations.ts';
import { reportLoss } from '../../work/workflows/proxies/losses.ts';
import type { Assembly } from '../parts.ts';

const firstPauseMs = 50;
const longestPauseMs = 10_000;
/** This key binds nothing, and keeps the message from a handler that takes all methods (`isOnlyStart`). */
const idempotencyKey = '\t0000000000000000';

const lacksMethod = (error: unknown): boolean => isQuorateError(error) && error.data['reason'] === 'no-such-method';
/** Health reports an absent home or host. */
const waitsForHost = (error: unknown): boolean => isQuorateError(error, 'NOT_DELIVERED') && isAwaited(error.data);
const isTooLate = (error: unknown): boolean =>
  isQuorateError(error, 'HANDLER_FAILED') && ['NOT_FOUND', 'NOT_PERMITTED'].includes(`${error.data['code']}`);

/**
 * An invitation starts the run `$vote` or `$bid`. An agent whose definition lacks that function is invited again
 * whenever the hosts of its kind change. On a host of 0.6.0, an agent without a definition only wakes.
 */
export function sleepersOver<Custom>(
  { messaging, entries, homes }: { messaging: LocalMessaging; entries: SharedEntries; homes: () => Homes },
  { clock, onError, options }: Assembly<Custom>,
): (home: string) => Sleepers {
  const warn = warnOnce(options.logger);
  const isDefined = (kind: string): boolean =>
    entries
      .of(kindKey(kind))
      .values()
      .some((entry) => 'clients' in Object(entry));
  const has: Sleepers['has'] = (agent) => messaging.sendQueues.waker?.known.mayWake(agent) === true;
  /** Resolves with true if the agent is deleted, and the vote or auction knows. It wakes nobody. */
  const excuseIfDeleted = async (home: string, ...[agent, to, id, signal]: Parameters<Sleepers['invite']>) => {
    const { store } = homes().at(home);
    if (store.locate(agent) !== undefined) return false;
    const own = await homes().find(agent, { signal });
    if ((await agentsThatAre('deleted', own.store, [agent], { signal })).length === 0) return false;
    const of = to === 'vote' ? { home, id } : (await fetchAuction(store, id)).of;
    return reportLoss(store, of, agent, signal);
  };
  return (home) => ({
    has,
    learn: (agent) => messaging.unheard?.learn(agent),
    mayBeElsewhere: (agent) => has(agent) && homes().known(agent)?.name !== home,
    linkOf(agent) {
      const link = homes().linkOf(agent);
      // A site takes any unknown name for the hub's, but the participant of a barrier need not be an agent.
      return link === hubName && !has(agent) ? undefined : link;
    },
    async isHostOf(agent, within) {
      const kind = kindOfId(agent);
      if (entries.own(kindKey(kind)) === undefined) return false;
      const isInKey = homes().schemeOf(kind) === 'zone' && !homes().isAlone;
      const livesIn = isInKey ? zoneIn(agent) : (await homes().find(agent, within)).name;
      return servedBy(homes()).some(({ name }) => name === livesIn) && homes().dissolutionOf(agent) === undefined;
    },
    async invite(agent, to, id, signal) {
      const kind = kindOfId(agent);
      for (let tries = 0; !signal.aborted; tries++) {
        const deploy = Promise.withResolvers<void>();
        using _watching = { [Symbol.dispose]: entries.onKey(kindKey(kind), () => deploy.resolve()) };
        try {
          // The invitation itself waits for an absent home, whose journal then checks again.
          if (await excuseIfDeleted(home, agent, to, id, signal).catch(ignoring(isRetryable))) return;
          await messaging.call(agent, home === rootName ? id : { id, home }, {
            method: `$${to}${startSuffix}`,
            idempotencyKey,
            signal,
          });
          return;
        } catch (error) {
          if (signal.aborted || isTooLate(error) || (lacksMethod(error) && !isDefined(kind))) return;
          if (isQuorateError(error, 'STOPPED')) throw error;
          if (lacksMethod(error)) {
            warn(
              `Agents of the kind '${kind}' are invited to ${to}, but their definition has no ${to}. They answer once it has.`,
            );
            await whenSettled(untilAborted(deploy.promise, signal));
          } else if (tries === 0 && !waitsForHost(error))
            onError(error, `inviting agent '${agent}' to ${to} in '${id}'`);
        }
        await delay(clock, backoffDelay(tries, firstPauseMs, longestPauseMs), signal);
      }
    },
  });
}
