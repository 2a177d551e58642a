/** `exclude` and `rotateNetworkKey`, on the validator where they are called. `gatekeeper/` is the part of every node. */
import * as v from 'valibot';
import type { Access } from '../../base/access/access-control.ts';
import { ignoring, reportUnless } from '../../base/catching.ts';
import { invalid } from '../../base/checks/arguments.ts';
import { decodeAnyForm, encodeValue } from '../../base/encoding/codec.ts';
import { isQuorateError, messageOf, QuorateError } from '../../base/errors.ts';
import { isNodeId, type NodeId } from '../../base/identity/node-id.ts';
import { type Clock, pause } from '../../base/runtime/clock.ts';
import { Deadline, firstOf, untilAborted } from '../../base/runtime/waiting.ts';
import { reach } from '../../p2p/channels/outbound-channel.ts';
import { connectTimeoutMs, type Network } from '../../p2p/network.ts';
import type { MeshMembership } from '../../protocols/membership/mesh-membership.ts';
import { isLive } from '../../protocols/sharing/live-node-feeds.ts';
import { isExpected } from '../../protocols/store/client/client.ts';
import { reportLostProcess } from '../../protocols/store/group/lost-nodes.ts';
import type { Validators } from '../../protocols/store/group/validators.ts';
import type { Store } from '../../protocols/store/store.ts';
import { excludePrefix, type Gatekeeper, type KeyRequest, keysProtocol } from '../gatekeeper/gatekeeper.ts';
import { isRetired, keySchema, motionsFor } from '../gatekeeper/keyring.ts';

export interface MemberParts {
  readonly gatekeeper: Gatekeeper;
  readonly network: Network;
  readonly membership: MeshMembership;
  readonly validators: Validators;
  readonly store: Store;
}

interface Parts extends MemberParts {
  readonly clock: Clock;
  readonly stopping: AbortSignal;
  readonly endTokens: (node: NodeId) => Promise<void>;
}

const stepMs = 15_000;

export class Members {
  readonly #parts: Parts;

  constructor(parts: Parts) {
    this.#parts = parts;
    // A removal is an invalid argument once that of another validator has taken effect.
    const report = reportUnless(parts.store.onError, 'completing an exclusion', isExpected, 'INVALID_ARGUMENT');
    parts.gatekeeper.onExcluded = (node) => void this.#complete(node).catch(report);
  }

  /** Every validator does this, since the last vote may arrive after all commands have returned. */
  async #complete(node: NodeId): Promise<void> {
    const { gatekeeper, network, validators, store, stopping, endTokens } = this.#parts;
    if (!gatekeeper.motions.isValidator(network.self)) return;
    reportLostProcess(store, node, Number.MAX_SAFE_INTEGER, stopping);
    // First, because its read also brings this node's list of validators up to date.
    // An absent ledger replica must not keep the node among the validators. `exclude` reports it.
    await endTokens(node).catch(ignoring((error) => isQuorateError(error, 'NO_QUORUM') && 'absent' in error.data));
    if ([network.self, node].every((id) => gatekeeper.motions.isValidator(id))) await validators.remove(node);
  }

  readonly exclude: Access['exclude'] = async (node) => {
    const { gatekeeper, network, validators, stopping, endTokens } = this.#parts;
    const { motions, excluded } = gatekeeper;
    if (!isNodeId(node) || node === network.self)
      throw invalid('Nobody was excluded', { node: 'must be the whole id of a node other than the one that votes' });
    this.#requireValidator();
    // In one go, because a validator that is only removed may be promoted again.
    if (motions.isValidator(node)) await validators.remove(node);
    motions.support(excludePrefix + node);
    await untilAborted(motions.carries(excludePrefix + node), stopping);
    if (!excluded.has(node)) return { state: 'voted' };
    await gatekeeper.save();
    await endTokens(node);
    return { state: 'decided' };
  };

  readonly rotateNetworkKey: Access['rotateNetworkKey'] = async (given) => {
    const { gatekeeper, membership, clock, stopping } = this.#parts;
    const { motions, keyring } = gatekeeper;
    const key = typeof given === 'string' ? given.toLowerCase() : undefined;
    const refuse = (why: string): QuorateError => invalid('The network key was not changed', { key: why });
    if (!v.is(keySchema, key)) throw refuse("must have 64 hex digits. Make one with 'quorate keygen --network'");
    if (keyring === undefined) throw refuse('can only replace one. To set the first key, restart all nodes with it');
    if (isRetired(keyring, key)) throw refuse('was in use before. Make a new one');
    this.#requireValidator();
    const asked = motionsFor(keyring, key);
    for (const motion of asked) motions.support(motion);
    const isBegun = keyring.accepted.at(-1) === key;
    if (!isBegun && !(await untilAborted(motions.carries(...asked), stopping)))
      return { state: 'voted', nodes: [], missed: [] };
    // Those who join from now on do not get the key: they may be the reason for the rotation.
    const nodes = membership.members().flatMap((member) => (isLive(member) ? [member.id] : []));
    this.#requireQuorum(nodes);
    for (const step of ['accept', 'check', 'use'] as const) await this.#onAll(nodes, { step, key, holders: [] });
    // Dials with the former key may be under way.
    await pause(clock, connectTimeoutMs, stopping);
    await this.#onAll(nodes, { step: 'retire', key, holders: nodes });
    const missed = membership.members().filter(({ id, state }) => state !== 'left' && !nodes.includes(id));
    return { state: 'decided', nodes, missed: missed.map(({ id }) => id) };
  };

  #names(nodes: readonly NodeId[]): string {
    return nodes.map((node) => this.#parts.membership.nameOf(node)).join(', ');
  }

  #requireValidator(): void {
    this.#parts.stopping.throwIfAborted();
    const { validators } = this.#parts.validators.list();
    if (validators.includes(this.#parts.network.self)) return;
    const text = `Only validators vote on who belongs to the mesh, and this node is not one. Run this on: ${this.#names(validators)}.`;
    throw new QuorateError('NOT_PERMITTED', text, { reason: 'no-validator' });
  }

  #requireQuorum(nodes: readonly NodeId[]): void {
    const { validators, quorum } = this.#parts.validators.list();
    const away = validators.filter((id) => !nodes.includes(id));
    if (validators.length - away.length >= quorum) return;
    const text = `The network key was not changed, because too many validators would miss it. Start: ${this.#names(away)}.`;
    throw new QuorateError('NO_QUORUM', text);
  }

  async #onAll(nodes: readonly NodeId[], request: KeyRequest): Promise<void> {
    const { gatekeeper, network, stopping } = this.#parts;
    const problems = await Promise.all(
      nodes.map((node) =>
        (node === network.self ? gatekeeper.take(request) : this.#ask(node, request)).catch(messageOf),
      ),
    );
    stopping.throwIfAborted();
    const failed = nodes.filter((_, at) => problems[at] !== undefined);
    if (failed.length === 0) return;
    const text = `The rotation has stopped at ${this.#names(failed)} (${problems.find(Boolean)}). The mesh works on, and the former key may still admit nodes. Repair, stop or exclude them, and rotate again. After an exclusion, use another key.`;
    throw new QuorateError('PEER_UNREACHABLE', text, { nodes: failed });
  }

  /** The connection is encrypted from end to end, so neither a relay nor a holder of the former key can read it. */
  async #ask(peer: NodeId, request: KeyRequest): Promise<void> {
    const { network, membership, clock, stopping } = this.#parts;
    using deadline = new Deadline(clock, stepMs, () => new Error('no answer'));
    const signal = firstOf(deadline.signal, stopping);
    const ensureConnected = (): Promise<void> => membership.ensureConnected(peer, signal);
    const channel = await reach({ peer, protocol: keysProtocol, network, ensureConnected }, signal);
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    channel.listen({
      onFrame(frame) {
        const decoded = decodeAnyForm(frame);
        const problem = decoded.ok && decoded.value;
        if (problem === null) resolve();
        else reject(new Error(typeof problem === 'string' ? problem.slice(0, 256) : 'malformed answer'));
      },
      onClose: (error) => reject(error ?? new Error('no answer')),
    });
    channel.send(encodeValue(request));
    await untilAborted(promise, signal).finally(() => void channel.close());
  }
}
