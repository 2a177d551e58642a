/** Helpers for coordination in a single process (local-coordination.ts) and in a cluster (coordination.ts). */
import { isQuorateError } from '../../base/errors.ts';
import { CommandClient } from '../../protocols/coordination/client/client.ts';
import type { Ordering } from '../../protocols/coordination/client/ordering.ts';
import type { CoordinationTools } from '../../protocols/coordination/client/tools.ts';
import type { VerifySignature } from '../../protocols/coordination/primitives/barrier/reducer.ts';
import { asStateMachine } from '../../protocols/coordination/primitives/state-machines/define.ts';
import { declareMachines } from '../../protocols/coordination/primitives/state-machines/machine-handle.ts';
import type { AnyStateMachine } from '../../protocols/coordination/primitives/state-machines/state-machines.ts';
import type { SignatureVerifier } from '../../protocols/pbft/driver/verifier.ts';
import type { Host } from '../host.ts';
import type { Assembly } from '../parts.ts';

export type NameOf = CoordinationTools['nameOf'];
export type Locate = CoordinationTools['locate'];

export function toolsFor<Custom>(
  { options, clock, rng, suspects, telemetry, onError }: Assembly<Custom>,
  ordering: Ordering,
  { identity, epoch }: Pick<Host, 'identity' | 'epoch'>,
  nameOf: NameOf,
  locate: Locate,
  checkReach?: () => void,
): CoordinationTools {
  const { timeoutMs } = options.coordination;
  const client = new CommandClient({ ordering, clock, rng, timeoutMs, checkReach });
  if (telemetry !== undefined) client.onLatency((ms) => telemetry.record('quorate.command.duration', ms));
  return {
    self: identity.id,
    epoch,
    zone: options.zone,
    client,
    clock,
    rng,
    suspects,
    timeoutMs,
    locate,
    nameOf,
    telemetry,
    sign: (bytes) => identity.sign(bytes),
    onError,
  };
}

/** Returns the signature check for reducers. The verifier caches results, so a replica checks each signature once. */
export function verifyWith(verifier: SignatureVerifier): VerifySignature {
  return (signer, bytes, signature) => verifier.verify({ signer, bytes, signature });
}

/** Returns the state machines. Throws `INVALID_OPTIONS` for one that `defineStateMachine` did not create. */
export function stateMachines<Custom>({ options }: Assembly<Custom>): readonly AnyStateMachine[] {
  return options.coordination.machines.map(asStateMachine);
}

/** Declares the state machines that this validator can run. Each becomes active once all validators declare it. */
export async function declare(
  tools: CoordinationTools,
  machines: readonly AnyStateMachine[],
  signal?: AbortSignal,
): Promise<void> {
  if (machines.length === 0) return;
  try {
    await declareMachines(tools, machines, signal);
  } catch (error) {
    // These errors are expected: the mesh has stopped, or this node is no longer a validator.
    const expected = isQuorateError(error, 'STOPPED') || isQuorateError(error, 'NOT_PERMITTED');
    if (!expected) tools.onError(error, 'declaring state machines');
  }
}
