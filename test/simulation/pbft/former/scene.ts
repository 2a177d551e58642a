/**
 * A group changes its validators more often than a page has proofs, while all that it has removed attack it. Newcomers
 * start at an anchor. One early validator is off until the last change brings it back.
 *
 * Nothing can protect a node from the latest validators that it knows. So a node is attacked with the keys of all
 * earlier epochs, and during a walk also with those of the epoch that it passes. Checked, besides agreement:
 * - Nobody believes a forgery: not as a change, as a state to fetch, or as a recorded proof.
 * - No proof is lost, and once they are recorded, a replica holds only one.
 * - Stale and withheld pages only delay.
 */
import type { NodeId, SignatureClaim } from '../../../../src/base/identity/node-id.ts';
import type { ClientInput } from '../../../../src/protocols/pbft/client-contract.ts';
import { drawNumbers } from '../../../../src/protocols/pbft/client-numbers.ts';
import { createClient } from '../../../../src/protocols/pbft/client-state.ts';
import type { ReplicaEvent } from '../../../../src/protocols/pbft/effects.ts';
import { encodeMessage } from '../../../../src/protocols/pbft/encoding.ts';
import { foundingGroup, type Group, maxFaulty } from '../../../../src/protocols/pbft/group.ts';
import { type CatchUp, type CheckpointProof, emptyStatus } from '../../../../src/protocols/pbft/messages.ts';
import { encodeProofs, nextOffer, proofsAfter } from '../../../../src/protocols/pbft/proof-records.ts';
import { createReplica, type ReplicaSetup, type ReplicaState } from '../../../../src/protocols/pbft/state.ts';
import {
  fromEpoch,
  groupAt,
  latestOf,
  proofAt,
  proofsPerPage,
  type Succession,
} from '../../../../src/protocols/pbft/succession.ts';
import { checkProof, type ValidationContext } from '../../../../src/protocols/pbft/validate.ts';
import { Checkers, Violation } from '../checkers.ts';
import { Keys, nodeNumber } from '../keys.ts';
import { epochMs, SimulatedReplica } from '../node.ts';
import { SimulatedClient } from '../sim-client.ts';
import { calm, World } from '../world.ts';
import { accomplice, Forger, pageOf, requireGenuine } from './forgery.ts';
import { RecordingLedger } from './recording-ledger.ts';

const changes = proofsPerPage + 8;
const patienceMs = 120_000;

interface Host {
  readonly id: NodeId;
  readonly replica: SimulatedReplica;
  readonly client: SimulatedClient;
  /** The replica must be safe from the validators of all epochs before this one. */
  safeFrom: number;
}

export class FormerValidators {
  readonly world: World;
  /** The attacks and rare paths of this run. */
  readonly seen = new Set<string>();
  readonly counts = { executed: 0, views: 0 };
  readonly #keys = new Keys();
  readonly #checkers = new Checkers();
  readonly #truth: { readonly base: Group; readonly proofs: CheckpointProof[] };
  readonly #context: ValidationContext;
  readonly #forger: Forger;
  readonly #outsider: SimulatedClient;
  /** The epoch in which the group begins to record proofs. */
  readonly #upgradesIn: number;
  readonly #running = new Set<Host>();
  /** The purposes of the calls that are in flight, by their ids. */
  readonly #calls = new Map<number, string>();
  #next: readonly NodeId[] = [];
  #hosts = 0;
  #nextId = 1;

  constructor(seed: number) {
    const n = [1, 4, 3][seed % 3] as number;
    this.world = new World(seed, { ...calm, loss: seed % 4 === 0 ? 0.03 : 0, duplication: 0.02 });
    this.#upgradesIn = seed % 2 === 0 ? 0 : 18;
    const founders = Array.from({ length: n }, (_, index) => nodeNumber(index));
    this.#truth = { base: foundingGroup(founders, maxFaulty(n)), proofs: [] };
    this.#context = createReplica(this.#setup(accomplice)).context;
    this.#forger = new Forger(this.#keys, this.#context.groupId, this.#truth);
    this.#outsider = this.#client(accomplice, this.#context.succession);
    this.world.attach(accomplice, (from, bytes) => this.#outsider.receive(from, bytes));
  }

  /** Throws a `Violation`, or the error of a broken invariant. */
  run(): void {
    const { rng } = this.world;
    for (const _ of this.#group.validators) this.#addHost();
    let sleeper: Host | undefined;
    while (this.#group.epoch < changes) {
      const { epoch, validators } = this.#group;
      if (epoch === this.#upgradesIn) this.#upgrade();
      if (epoch === 2) sleeper = this.#validators.find(({ id }) => id === validators[0]);
      const kept = rng.float() < 0.4 ? [] : validators.slice(1);
      this.#change([...kept, ...validators.slice(kept.length).map(() => this.#addHost())]);
    }
    this.#bringBack(sleeper as Host);
    this.#until('the proofs are recorded', ({ replicated }) => replicated.membership.recorded === this.#group.epoch);
    for (const { replica } of this.#validators) this.#checkRecords(replica.state as ReplicaState);
  }

  get #group(): Group {
    return latestOf(this.#truth);
  }

  get #validators(): Host[] {
    return [...this.#running].filter(({ id }) => this.#group.validators.includes(id));
  }

  readonly #verify = ({ signer, bytes, signature }: SignatureClaim): boolean =>
    this.#keys.verify(signer, bytes, signature);

  #setup(self: NodeId): ReplicaSetup {
    return {
      self,
      sign: this.#keys.signer(self),
      name: 'former',
      founders: this.#truth.base,
      application: new RecordingLedger(undefined, 1),
      parameters: { checkpointInterval: 4, window: 8, maxSessions: 16 },
      options: { requestTimeoutMs: 250, maxTimeoutMs: 2_000, statusIntervalMs: 40, idleStatusMs: 200 },
    };
  }

  #client(self: NodeId, succession: Succession): SimulatedClient {
    const state = createClient({
      self,
      sign: this.#keys.signer(self),
      context: { ...this.#context, succession },
      group: latestOf(succession),
      numbers: drawNumbers(epochMs, this.world.rng),
      options: { retryMs: 50, deadlineMs: 1_000 },
    });
    return new SimulatedClient(this.world, this.#keys, state, (id, { kind }) => {
      if (kind === 'early') this.seen.add('early vote');
      if (kind !== 'voted') this.#calls.delete(id);
    });
  }

  #addHost(): NodeId {
    const { world } = this;
    const { epoch } = this.#group;
    const id = nodeNumber(this.#hosts++);
    const trusted = fromEpoch(this.#truth, Math.max(0, epoch - 1));
    const replica = new SimulatedReplica(id, {
      world,
      keys: this.#keys,
      setup: () => ({ ...this.#setup(id), trusted }),
      wallOffset: 0,
      rate: 1,
      maxSyncMs: 2,
      onEvent: (event) => this.#onEvent(host, event),
      onSend: (message) => {
        this.#checkers.sent(id, message);
        if (message.type === 'status' && message.epoch < trusted.base.epoch - 1) this.seen.add('anchor given up');
      },
      onVerdict: (verdict, from) => {
        if (from !== accomplice && verdict.startsWith('bad-'))
          throw new Violation(`justice: ${verdict} of an honest node`);
      },
    });
    // Until the proofs are recorded, a new replica must read them all, from the founders on.
    const host: Host = {
      id,
      replica,
      client: this.#client(id, trusted),
      safeFrom: epoch > this.#upgradesIn ? epoch : 0,
    };
    world.attach(id, (from, bytes) => {
      if (!this.#running.has(host)) return;
      host.client.receive(from, bytes);
      replica.receive(from, bytes);
      this.#ambush(host);
      this.#check(host);
    });
    this.#running.add(host);
    replica.start();
    return id;
  }

  #onEvent(host: Host, event: ReplicaEvent): void {
    const state = host.replica.state as ReplicaState;
    // Evidence rightly names the former validators.
    if (event.kind !== 'evidence')
      this.#checkers.event(event, host.id, new Set(), state, this.#keys.verify, epochMs + this.world.now);
    if (event.kind === 'executed') this.counts.executed = Math.max(this.counts.executed, event.seq);
    if (event.kind === 'view' && event.active) this.counts.views++;
    if (event.kind !== 'epoch') return;
    const { epoch } = event.group;
    host.safeFrom = Math.max(host.safeFrom, epoch);
    if (epoch > this.#group.epoch) this.#truth.proofs.push(proofAt(state.succession, epoch) as CheckpointProof);
  }

  // The honest side.

  #upgrade(): void {
    const [{ client }] = this.#validators as [Host];
    client.feed({ type: 'submit', id: this.#nextId++, command: Buffer.from('upgrade'), timeoutMs: patienceMs });
    this.#until('the upgrade', ({ replicated }) => replicated.application.proofs !== undefined);
  }

  #change(next: readonly NodeId[]): void {
    const { world } = this;
    const { epoch } = this.#group;
    const victim = [...this.#running][world.rng.below(5 * this.#running.size)];
    world.after(world.rng.below(200), () => {
      victim?.replica.crash();
      world.after(30, () => victim && this.#running.has(victim) && victim.replica.start());
    });
    this.#next = next;
    // The scene learns of an epoch from its event, which waits for the disk. A replica has it earlier.
    this.#until(`change ${epoch + 1}`, ({ group }) => group.epoch > epoch && this.#group.epoch > epoch);
    for (const host of this.#running) {
      if (next.includes(host.id)) continue;
      host.replica.crash();
      this.#running.delete(host);
    }
  }

  #bringBack(sleeper: Host): void {
    const { id, replica, client } = sleeper;
    this.#running.add(sleeper);
    replica.start();
    if (this.#upgradesIn > 0) {
      const { epoch } = client.state.group;
      this.#send('withheld page', id, pageOf(this.#truth.proofs.slice(epoch, epoch + proofsPerPage)));
      this.world.run(this.world.now + 5, () => false);
    }
    this.#change([...this.#group.validators.slice(1), id]);
    this.#until('the return of the client', () => client.state.group.epoch === this.#group.epoch);
  }

  #until(what: string, holds: (validator: ReplicaState) => boolean): void {
    const { world } = this;
    const end = world.now + patienceMs;
    while (!this.#validators.every(({ replica: { state } }) => state !== undefined && holds(state))) {
      if (world.now > end) throw new Violation(`liveness: still waiting for ${what}`);
      for (const host of this.#running) this.#attack(host);
      for (const host of this.#validators) this.#serve(host);
      world.after(25, () => undefined);
      world.run(world.now + 25, () => false);
    }
  }

  /** Does what the drivers of a validator do: it announces its epoch, votes, and offers proofs. */
  #serve({ id, replica: { state }, client }: Host): void {
    const { epoch, validators, f } = this.#group;
    if (state?.group.epoch !== epoch) return;
    for (const other of [this.#outsider, ...[...this.#running].map((host) => host.client)])
      if (other.state.group.epoch < epoch) this.world.send(id, other.id, encodeMessage(emptyStatus(epoch)));
    if (this.#next.some((one) => !validators.includes(one)))
      this.#call(client, `vote ${epoch}`, { type: 'reconfigure', id: 0, validators: this.#next, f });
    const offer = nextOffer(state, this.#verify);
    if (offer === undefined) return;
    const { recorded, offers } = state.replicated.membership;
    const lie = encodeProofs([
      this.#forger.owns(recorded) ? this.#forger.anchor(recorded) : this.#forger.spoiled(recorded),
    ]);
    this.#call(this.#outsider, 'offer', { type: 'submit', id: 0, command: lie });
    if (offers.some(({ bytes }) => Buffer.compare(bytes, lie) === 0)) this.seen.add('false offer');
    // The newest validator is in league with the former ones.
    const isLiar = f > 0 && id === validators.at(-1) && offers.length === 0;
    if (isLiar || this.world.rng.float() < 0.3)
      this.#call(client, 'offer', { type: 'submit', id: 0, command: isLiar ? lie : offer });
  }

  /** Makes a call, unless the client has one in flight for that purpose. */
  #call(client: SimulatedClient, purpose: string, input: Extract<ClientInput, { id: number }>): void {
    const key = `${purpose} ${client.id}`;
    if (this.#calls.values().some((one) => one === key)) return;
    this.#calls.set(this.#nextId, key);
    client.feed({ ...input, id: this.#nextId++ });
  }

  // The former validators.

  #send(attack: string, to: NodeId, message: CatchUp): void {
    this.seen.add(attack);
    this.world.send(accomplice, to, encodeMessage(message));
  }

  #attack({ id, client, safeFrom }: Host): void {
    const { rng } = this.world;
    const forger = this.#forger;
    const known = Math.min(safeFrom, client.state.group.epoch);
    const epoch = known - 1 - (rng.float() < 0.6 ? 0 : rng.below(known + 1));
    if (!forger.owns(epoch)) return;
    const kind = rng.below(10);
    if (kind === 0) this.#send('fork', id, pageOf(forger.fork(epoch, this.#group.epoch + 2)));
    if (kind === 1) this.#send('detour', id, pageOf(forger.detour(epoch, known)));
    if (kind === 2) this.#send('forged anchor', id, pageOf([forger.anchor(epoch, 1_000 * rng.below(2))]));
    if (kind === 3) this.#send('afterlife', id, { type: 'catchUp', epochs: [], checkpoint: forger.afterlife(epoch) });
    if (kind === 4) this.#send('stale page', id, pageOf(this.#truth.proofs.slice(0, epoch + 1).slice(-proofsPerPage)));
  }

  /** The validators at the end of an honest page answer before the next page comes. */
  #ambush({ client, replica }: Host): void {
    for (const walker of [client, replica]) {
      if (walker.state?.walk === undefined || walker.state.walk.guide === accomplice) continue;
      const { epoch } = latestOf(walker.state.context.succession);
      if (!this.#forger.owns(epoch)) continue;
      this.seen.add(walker === client ? 'ambush of a client' : 'ambush of a replica');
      walker.receive(accomplice, encodeMessage(pageOf(this.#forger.fork(epoch, epoch + 1))));
    }
  }

  // The checks.

  #check({ client, replica: { state } }: Host): void {
    requireGenuine('a client', client.state.context.succession.proofs);
    if (state === undefined) return;
    requireGenuine('a replica', [...state.context.succession.proofs, state.transfer?.proof, state.stable.proof]);
    const { base, proofs } = state.succession;
    if (base.epoch > state.stable.snapshot.recorded)
      throw new Violation(`records: the proof of epoch ${base.epoch} is lost`);
    if (state.group.epoch > this.#upgradesIn && proofs.length > 1)
      throw new Violation(`bounds: a replica holds ${proofs.length} proofs`);
  }

  #checkRecords(state: ReplicaState): void {
    const proofs = proofsAfter(state, 0, Infinity);
    requireGenuine('the agreed state', proofs);
    for (const [epoch, proof] of proofs.entries()) {
      const claims: SignatureClaim[] = [];
      const verdict = checkProof(this.#context, groupAt(this.#truth, epoch), proof, claims);
      if (verdict !== undefined || !claims.every(this.#verify))
        throw new Violation(`records: proof ${epoch + 1} is invalid`);
    }
  }
}
