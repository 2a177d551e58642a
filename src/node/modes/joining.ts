/** Waits for a starting member to join its mesh, and logs the addresses that reject it. */

import { whenSettled } from '../../base/catching.ts';
import type { QuorateError } from '../../base/errors.ts';
import { Deadline, untilAborted } from '../../base/runtime/waiting.ts';
import type { MeshMembership } from '../../protocols/membership/mesh-membership.ts';
import type { Assembly } from '../parts.ts';

/**
 * Waits up to `joinTimeoutMs` for the first bootstrap peer. If every address rejects this node for a reason that is
 * not retryable, throws that reason.
 */
export async function join<Custom>(
  { options, clock, events }: Assembly<Custom>,
  membership: MeshMembership,
): Promise<void> {
  const { signal } = options;
  let refusal: QuorateError | undefined;
  // An address that belongs to this node counts neither as a refusal nor as a chance to join.
  const isRefusedByAll = (): boolean =>
    refusal !== undefined &&
    membership.diagnostics().bootstrap.every(({ error }) => error !== undefined && error.code !== 'PEER_UNREACHABLE');
  using given = new Deadline(clock, options.membership.joinTimeoutMs);
  const unsubscribe = events.on('joinFailed', ({ error }) => {
    if (error.code === 'PEER_UNREACHABLE') return;
    refusal ??= error;
    if (isRefusedByAll()) given.abort();
  });
  try {
    await untilAborted(membership.whenJoined(given.signal), signal);
  } catch (error) {
    if (signal?.aborted !== true && isRefusedByAll()) throw refusal;
    // After a timeout the node continues alone, and keeps trying.
    if (!given.signal.aborted) throw error;
  } finally {
    given.abort();
    unsubscribe();
  }
}

/** Resolves when this node has joined or stopped, or when every bootstrap address has failed. */
export async function untilJoinedOrAlone<Custom>(
  { events }: Assembly<Custom>,
  membership: MeshMembership,
): Promise<void> {
  const alone = Promise.withResolvers<void>();
  const look = (): void => {
    const { bootstrap } = membership.diagnostics();
    if (bootstrap.length > 0 && bootstrap.every(({ error }) => error !== undefined)) alone.resolve();
  };
  const unsubscribe = events.on('joinFailed', look);
  look();
  const joined = whenSettled(membership.whenJoined()); // The event `joinFailed` reports why it rejects.
  await Promise.race([joined, alone.promise]);
  unsubscribe();
}

/** Logs the addresses that reject this node. Call it after `join`, so that a thrown error is not also logged. */
export function logRefusals<Custom>({ options }: Assembly<Custom>, membership: MeshMembership): void {
  /** The last error of each address. It prevents duplicate lines, because addresses are retried forever. */
  const last = new Map<string, string>();
  const log = (address: string, error: QuorateError): void => {
    // An address that does not answer matters only when none does, and `IsolationMonitor` reports that.
    if (error.code !== 'PEER_UNREACHABLE' && last.get(address) !== error.message) {
      options.logger.warn(`Cannot join by ${address}: ${error.message}`, { code: error.code });
    }
    last.set(address, error.message);
  };
  for (const { address, error } of membership.diagnostics().bootstrap) {
    if (error !== undefined && error.data['self'] !== true) log(address, error);
  }
  membership.on('joined', ({ address }) => void last.delete(address));
  membership.on('joinFailed', ({ address, error }) => log(address, error));
}
