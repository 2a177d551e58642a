/** How a dial finds the process that listens at a host, as TCP does. */
import { QuorateError } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { connectTimeoutMs } from '../network.ts';
import { refused, unanswered } from '../network-errors.ts';
import type { NodeEnvironment, SimulatedProcess } from './medium.ts';

/** The delay before TCP retransmits its first packet. */
const secondAttemptMs = 1_000;

/** Parses a simulated address, `/memory/<host>/p2p/<id>`. The id is optional. */
export function parseAddress(address: string): { host: string; id: NodeId | undefined } {
  const match = /^\/memory\/([^/]+)(?:\/p2p\/([^/]+))?$/.exec(address);
  if (match?.[1] === undefined) {
    throw new QuorateError('INVALID_ARGUMENT', `"${address}" is not an address of the simulated network.`, { address });
  }
  return { host: match[1], id: match[2] as NodeId | undefined };
}

export interface Reached<Node> {
  /** Runs at the node that listens. */
  found(target: Node): void;
  /** Runs at the dialler if nothing listens on the machine, or neither of two attempts got a response. */
  failed(error: QuorateError): void;
}

export function reach<Node extends { readonly process: SimulatedProcess }>(
  world: NodeEnvironment<Node>,
  from: Node,
  address: string,
  reached: Reached<Node>,
  attempt = 1,
): void {
  const { host } = parseAddress(address);
  const onSilence = (): void => reached.failed(unanswered(address, `no answer within ${connectTimeoutMs} ms`));
  const onRefusal = (): void => reached.failed(refused(address));
  const machine = world.machineAt(host);
  world.schedule(world.delay(from, machine ?? from), undefined, () => {
    if (machine === undefined || world.blocked(from, machine) || world.blocked(machine, from)) {
      const again = (): void => reach(world, from, address, reached, attempt + 1);
      if (attempt === 1) world.schedule(secondAttemptMs, from.process, again);
      else world.schedule(connectTimeoutMs - secondAttemptMs, from.process, onSilence);
      return;
    }
    const target = world.listenerAt(host);
    if (target === undefined) world.schedule(world.delay(from, machine), from.process, onRefusal);
    else world.runAt(target.process, () => reached.found(target));
  });
}
