/**
 * `/quorate/checkup/1`: diagnostics that need a second node. A node asks a neighbour for its time, and whether the
 * neighbour can reach the node's ports. The result is used only for display.
 *
 * The neighbour probes only addresses that the asking node has announced, which any member may dial. So an attacker
 * gains nothing by asking.
 */
import * as v from 'valibot';
import { decodeAnyForm, encodeValue } from '../../base/encoding/codec.ts';
import { asError, isQuorateError, messageOf } from '../../base/errors.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { directOnes } from '../../base/identity/relayed-address.ts';
import type { Clock } from '../../base/runtime/clock.ts';
import { Deadline } from '../../base/runtime/waiting.ts';
import { Allowances } from '../../p2p/limits/allowance.ts';
import type { Channel, Network } from '../../p2p/network.ts';
import type { Checkup, Membership } from './membership.ts';

const checkupProtocol = '/quorate/checkup/1';
const maxFrameBytes = 4_096;
/** The sustained rate and burst size of requests from one node. */
const perSecond = 1;
const burst = 10;
/** Maximum number of addresses to probe. */
const maxAddresses = 4;
const maxProblem = 256;
const knockMs = 2_500;
const answerTimeoutMs = 5_000;
/** How many neighbours to ask. A single one may have a wrong clock or a bad network. */
const maxAsked = 3;

const timeShape = v.pipe(v.number(), v.safeInteger());
const portsShape = v.pipe(
  v.array(v.tuple([v.pipe(v.string(), v.maxLength(256)), v.nullable(v.pipe(v.string(), v.maxLength(maxProblem)))])),
  v.maxLength(maxAddresses),
);

export interface CheckupParts {
  readonly network: Network;
  readonly clock: Clock;
  readonly membership: Pick<Membership, 'get'>;
}

/** Serves the checkups of other nodes. Call it before the network starts. */
export function answerCheckups({ network, clock, membership }: CheckupParts): void {
  const allowances = new Allowances(clock, perSecond, burst);
  const answer = async (channel: Channel): Promise<void> => {
    channel.send(encodeValue(Math.floor(clock.wallNow())));
    const addresses = directOnes(membership.get(channel.peer)?.addresses ?? []).slice(0, maxAddresses);
    const checks = await Promise.all(addresses.map((address) => checkPort(network, address)));
    channel.send(encodeValue(checks.filter((check) => check !== undefined)));
    await channel.close();
  };
  network.handle(checkupProtocol, { maxFrameBytes, maxInboundPerPeer: 1 }, (channel) => {
    channel.listen({ onFrame: () => channel.abort(new Error('Nothing was asked.')), onClose: () => undefined });
    if (allowances.of(channel.peer).allows()) answer(channel).catch((error: unknown) => channel.abort(asError(error)));
    else channel.abort(new Error('Asked too often.'));
  });
}

type PortCheck = v.InferOutput<typeof portsShape>[number];

/**
 * Probes an address. Returns undefined if the result is meaningless: this node has the same address, or lacks its
 * transport.
 */
async function checkPort(network: Network, address: string): Promise<PortCheck | undefined> {
  try {
    await network.knock(address, knockMs);
    return [address, null];
  } catch (error) {
    if (isQuorateError(error) && (error.data['self'] === true || error.data['undialable'] === true)) return undefined;
    const why = isQuorateError(error) ? error.data['why'] : undefined;
    return [address, String(why ?? messageOf(error)).slice(0, maxProblem)];
  }
}

/** Asks a few neighbours for a checkup, and omits those that do not answer. Never rejects. */
export async function askForCheckups({
  network,
  clock,
}: Omit<CheckupParts, 'membership'>): Promise<readonly Checkup[]> {
  const answers = network
    .peers()
    .slice(0, maxAsked)
    .map((peer) => ask(network, clock, peer));
  const settled = await Promise.allSettled(answers);
  return settled.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
}

async function ask(network: Network, clock: Clock, peer: NodeId): Promise<Checkup> {
  using deadline = new Deadline(clock, answerTimeoutMs, () => new Error('No answer.'));
  const { signal } = deadline;
  const askedAt = clock.wallNow();
  const channel = await network.open(peer, checkupProtocol, { signal });
  const { promise, resolve, reject } = Promise.withResolvers<Checkup>();
  const abort = (): void => channel.abort(signal.reason);
  signal.addEventListener('abort', abort, { once: true });
  let clockAheadMs: number | undefined;
  channel.listen({
    onFrame(frame) {
      const decoded = decodeAnyForm(frame);
      const answer = decoded.ok && decoded.value;
      if (clockAheadMs === undefined && v.is(timeShape, answer)) {
        // Assume that the answer was written halfway through the round trip.
        clockAheadMs = Math.round(answer - (askedAt + clock.wallNow()) / 2);
        return;
      }
      if (clockAheadMs === undefined || !v.is(portsShape, answer)) {
        channel.abort(new Error('The answer to a checkup is malformed.'));
        return;
      }
      resolve({
        node: peer,
        clockAheadMs,
        addresses: answer.map(([address, problem]) => ({ address, problem: problem ?? undefined })),
      });
      void channel.close();
    },
    onClose: (error) => reject(error ?? new Error('It did not answer.')),
  });
  return promise.finally(() => signal.removeEventListener('abort', abort));
}
