/** Lets votes and auctions invite agents that may be asleep. */
import { startSuffix } from '../../base/access/owned-ids.ts';
import { isQuorateError } from '../../base/errors.ts';
import { backoffDelay } from '../../base/runtime/backoff.ts';
import { delay } from '../../base/runtime/clock.ts';
import type { LocalMessaging } from '../../protocols/messaging/local.ts';
import type { Sleepers } from '../../protocols/store/store.ts';
import type { Assembly } from '../parts.ts';

const firstPauseMs = 50;
const longestPauseMs = 10_000;
/** This key binds nothing, and keeps the message from a handler that takes all methods (`isOnlyStart`). */
const idempotencyKey = '\t0000000000000000';

/** The agent only had to wake, or the validators say that it is too late. */
const isNeedless = (error: unknown): boolean =>
  isQuorateError(error) &&
  (error.data['reason'] === 'no-such-method' ||
    (error.code === 'HANDLER_FAILED' && ['NOT_FOUND', 'NOT_PERMITTED'].includes(`${error.data['code']}`)));

/** An invitation starts the durable method `$vote` or `$bid`. An agent without it only wakes. */
export function sleepersOver<Custom>(messaging: LocalMessaging, { clock, onError }: Assembly<Custom>): Sleepers {
  return {
    has: (agent) => messaging.sendQueues.waker?.mayWake(agent) === true,
    async invite(agent, to, id, signal) {
      for (let tries = 0; !signal.aborted; tries++) {
        try {
          await messaging.call(agent, id, { method: `$${to}${startSuffix}`, idempotencyKey, signal });
          return;
        } catch (error) {
          if (signal.aborted || isNeedless(error)) return;
          if (isQuorateError(error, 'STOPPED')) throw error;
          if (tries === 0) onError(error, `inviting agent '${agent}' to ${to} in '${id}'`);
        }
        await delay(clock, backoffDelay(tries, firstPauseMs, longestPauseMs), signal);
      }
    },
  };
}
