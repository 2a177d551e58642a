/** This node as a client of a known group: commands, reads, events, certificates and validator health. */

import { sameBytes } from '../../../base/encoding/byte-fields.ts';
import { stopped } from '../../../base/errors.ts';
import type { NodeId } from '../../../base/identity/node-id.ts';
import { ClientDriver, type ClientRequestOptions } from '../../pbft/driver/client-driver.ts';
import { encodeMessage } from '../../pbft/encoding.ts';
import { type Group, weakQuorumOf } from '../../pbft/group.ts';
import { emptyStatus } from '../../pbft/messages.ts';
import { createReplica } from '../../pbft/state.ts';
import { catchUpFrom, latestOf } from '../../pbft/succession.ts';
import { type Certificate, encodeSuccession } from '../certificates/certificate.ts';
import { type CoordinationMachine, orderedRead } from '../machine/machine.ts';
import { History, type HistoryParts } from './anchors/history.ts';
import { Certifier } from './certifier.ts';
import type { GroupDefinition } from './definition.ts';
import { EventFeed } from './event-feed.ts';
import { type GroupFrame, proofsIn } from './frames.ts';
import type { Peeked } from './own-replica.ts';
import { Questions } from './questions.ts';
import type { GroupTools } from './traffic.ts';
import type { Progress } from './validators.ts';

export interface Health extends Progress {
  readonly epoch: number;
}

export interface GroupClientParts extends Pick<HistoryParts, 'needed' | 'onNeeded' | 'onLookedUp'> {
  readonly tools: GroupTools;
  readonly definition: GroupDefinition;
  readonly machine: CoordinationMachine;
  /** Runs a function after the current turn of the event loop. */
  readonly defer: ((run: () => void) => void) | undefined;
  readonly onGroup: (group: Group) => void;
}

export class GroupClient {
  readonly driver: ClientDriver;
  readonly events: EventFeed;
  readonly history: History;
  readonly #stopping = new AbortController();
  readonly #definition: GroupDefinition;
  readonly #tools: GroupTools;
  readonly #certifier: Certifier;
  readonly #health: Questions<Health>;
  readonly #peeks: Questions<Peeked>;

  constructor(parts: GroupClientParts) {
    const { tools, definition, defer } = parts;
    const { sign, clock, traffic } = tools;
    const self = tools.identity.id;
    const { name, founders, parameters } = definition;
    this.#definition = definition;
    this.#tools = tools;
    // This replica never runs. It only provides the context that all nodes derive from the founding state.
    const { context } = createReplica({ self, sign, name, founders, parameters, application: parts.machine });
    this.driver = new ClientDriver({
      ...tools,
      self,
      context,
      defer,
      group: founders,
      send: traffic.send.bind(traffic),
      onRefused: traffic.refuse,
      onGroup: (group) => {
        this.events.useGroup(group);
        parts.onGroup(group);
      },
    });
    this.events = new EventFeed(founders, clock, traffic.sendFrame, tools.onError);
    this.history = new History({ ...parts, founders, driver: this.driver, signal: this.#stopping.signal });
    this.#certifier = new Certifier(tools);
    this.#health = new Questions(clock);
    this.#peeks = new Questions(clock);
  }

  /** True while this client reads pages of proofs, and so knows that `driver.group` is out of date. */
  get isBehind(): boolean {
    return latestOf(this.driver.succession).epoch > this.driver.group.epoch;
  }

  /** Returns the proofs after an epoch as an encoded `catchUp`, if there are any and this client has them all. */
  catchUp(epoch: number): Uint8Array | undefined {
    const message = catchUpFrom(this.driver.succession, epoch);
    return message && encodeMessage(message);
  }

  /** Takes the proofs with which a peer has named the group. If they leave a gap, asks that peer for the others. */
  onSuccession(from: NodeId, catchUp: Uint8Array): void {
    const { epoch } = this.driver.group;
    const proofs = proofsIn(catchUp);
    if (proofs.length > 0 && proofs.every((proof) => proof.epoch < epoch)) return;
    if ((proofs[0]?.epoch ?? 0) <= epoch) this.driver.receive(from, catchUp);
    else if (!this.isBehind) this.#tools.traffic.send(from, encodeMessage(emptyStatus(epoch)));
  }

  /** Reads the state. With `mayOrder`, a query that finds no quorum is ordered. Without it, the answer may be stale. */
  query(query: Uint8Array, mayOrder: boolean, options: ClientRequestOptions): Promise<Uint8Array> {
    return this.driver.read(query, mayOrder ? orderedRead(query) : undefined, options);
  }

  /** Returns what f + 1 of these validators answer from a state of at least this revision, or undefined on timeout. */
  async peek(
    whom: readonly NodeId[],
    query: Uint8Array,
    revision: number,
    options: ClientRequestOptions,
  ): Promise<Peeked | undefined> {
    const { group } = this.driver;
    const ask = (id: number): void => {
      for (const validator of whom) this.#tools.traffic.sendFrame(validator, { type: 'peek', id, query, revision });
    };
    const agreed = (answers: ReadonlyMap<NodeId, Peeked>): Peeked | undefined => {
      const recent = [...answers.values()].filter((answer) => answer.revision >= revision);
      const isAgreed = ({ result }: Peeked): boolean =>
        recent.filter((other) => sameBytes(other.result, result)).length >= weakQuorumOf(group);
      // A malicious validator could name a revision that no other reaches, so the lowest counts.
      return recent.toSorted((one, other) => one.revision - other.revision).find(isAgreed);
    };
    // With all validators as the asked ones, too few answers do not end the wait, and so the caller does not spin.
    return (await this.#peeks.put(group.validators, ask, agreed, options)).result;
  }

  certify(query: Uint8Array, options: ClientRequestOptions): Promise<Certificate> {
    return this.#certifier.certify(this.#definition, this.driver, query, options);
  }

  /** Adds the succession, as far as the validators have it. */
  async complete(certificate: Certificate, options: ClientRequestOptions): Promise<Certificate> {
    const { group, epoch } = certificate;
    if (!sameBytes(group, this.#definition.id)) {
      const proofs = await this.history.formerProofs(group.toHex(), epoch, options);
      return { ...certificate, succession: encodeSuccession(proofs) };
    }
    // The certificate may be from a node that is ahead. Any read brings this one to the current epoch.
    if (epoch > this.driver.group.epoch) await this.driver.recordedProofs(0, 0, options);
    return { ...certificate, succession: encodeSuccession(await this.history.proofsUpTo(epoch, options)) };
  }

  async health(options: ClientRequestOptions): Promise<ReadonlyMap<NodeId, Health | undefined>> {
    const { group } = this.driver;
    const { answers } = await this.#health.put(
      group.validators,
      (id) => this.#tools.traffic.broadcastFrame(group, { type: 'health', id }),
      () => undefined,
      options,
    );
    return new Map(group.validators.map((id) => [id, answers.get(id)]));
  }

  /** Asks for the validators' health until `last` has answered. Returns the milliseconds that each took, quickest first. */
  async delaysUntil(last: NodeId, options: ClientRequestOptions): Promise<ReadonlyMap<NodeId, number>> {
    const { clock, traffic } = this.#tools;
    const { group } = this.driver;
    const began = clock.now();
    const delays = new Map<NodeId, number>();
    await this.#health.put(
      group.validators,
      (id) => traffic.broadcastFrame(group, { type: 'health', id }),
      (answers) => {
        for (const id of answers.keys()) if (!delays.has(id)) delays.set(id, clock.now() - began);
        return answers.get(last);
      },
      options,
    );
    return delays;
  }

  onFrame(from: NodeId, frame: GroupFrame): void {
    const { epoch } = this.driver.group;
    // The validators have changed. The answer to this status is the proof.
    if ('epoch' in frame && frame.epoch > epoch) this.#tools.traffic.send(from, encodeMessage(emptyStatus(epoch)));
    if (frame.type === 'certified') this.#certifier.onCertified(from, frame);
    else if (frame.type === 'peeked') this.#peeks.answer(from, frame.id, frame);
    else if (frame.type === 'healthy') {
      const { type: _, id, ...health } = frame;
      this.#health.answer(from, id, health);
    } else this.events.onFrame(from, frame);
  }

  stop(): void {
    this.#stopping.abort(stopped());
    this.driver.stop();
    this.events.stop();
  }
}
