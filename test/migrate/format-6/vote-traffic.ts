/** Seeded commands for proposals and barriers. Most aim at what a machine holds, so that they get far into the rules. */
import { hash } from 'node:crypto';
import { decodeValue, encodePayload, encodeValue } from '../../../src/base/encoding/codec.ts';
import type { NodeId } from '../../../src/base/identity/node-id.ts';
import { type Rng, seededRng } from '../../../src/base/runtime/clock.ts';
import { arrivalBytes, tagOf } from '../../../src/protocols/coordination/primitives/barrier/commands.ts';
import type { VerifySignature } from '../../../src/protocols/coordination/primitives/barrier/reducer.ts';
import type { CommandContext } from '../../../src/protocols/pbft/application.ts';
import type { CoordinationMachine } from '../../../src/protocols/store/machine/machine.ts';
import { node } from '../../protocols/coordination/primitives/proposals/table.ts';

export interface Step {
  readonly command: object;
  readonly context: CommandContext;
  readonly queries: readonly object[];
}

/** Stands in for a signature, which would take most of the time. */
const sign = (by: NodeId, bytes: Uint8Array): Uint8Array =>
  new Uint8Array(hash('sha512', Buffer.concat([Buffer.from(by), bytes]), 'buffer'));
export const verify: VerifySignature = (by, bytes, signature) => Buffer.compare(sign(by, bytes), signature) === 0;

const nodes = [0, 1, 2, 3, 4].map(node);
const encoded = (request: object): Uint8Array => encodePayload(request, 65_536);

/** Returns all that others see of a step. The bytes are text, which compares faster and shows its words in a failure. */
export function outcomeOf(machine: CoordinationMachine, { command, context, queries }: Step): string[] {
  const answer = machine.apply(encoded(command), context);
  const events = machine.takeEvents().map((event) => encodeValue({ ...event }));
  const answers = queries.map(encoded).flatMap((query) => [machine.query(query), machine.settled(query) ?? []]);
  return [answer, ...events, ...answers].map((bytes) => Buffer.from(bytes).toString('latin1'));
}

/** Each step must be applied to `machine` before the next is taken. */
export function* traffic(seed: number, length: number, machine: CoordinationMachine): Generator<Step> {
  const random = new Choices(seededRng(seed));
  const sources = [new ProposalTraffic(random), new BarrierTraffic(random, machine)] as const;
  let time = 1_000_000;
  for (let seq = 1; seq <= length; seq++) {
    time += random.rarely(150) ? random.of(70_000, 600_000, 3_600_000) : random.of(0, 0, 0, 0, 1, 20, 100, 400);
    const { client, ...requests } = sources[random.of(0, 1, 1, 1)].next(time);
    yield { ...requests, context: { seq, time, client, validators: nodes.slice(0, random.rarely(20) ? 3 : 4) } };
  }
}

type Requests = Omit<Step, 'context'> & { readonly client: NodeId };

class Choices {
  readonly rng: Rng;

  constructor(rng: Rng) {
    this.rng = rng;
  }

  of<const All extends readonly unknown[]>(...all: All): All[number] {
    return all[this.rng.below(all.length)];
  }

  rarely(oneIn: number): boolean {
    return this.rng.below(oneIn) === 0;
  }

  some<T>(all: readonly T[]): T[] {
    return all.filter(() => this.rarely(2));
  }

  /** Usually the node on which the agent lives. */
  nodeOf(agent: string): NodeId {
    return this.rarely(6) ? this.of(...nodes) : (nodes[agent.charCodeAt(0) % nodes.length] as NodeId);
  }
}

const agents = ['a', 'b', 'c/d', 'é', 'e', 'f'];
const zones = ['east', 'west'];

class ProposalTraffic {
  readonly #random: Choices;
  #opened: object[] = [];
  #count = 0;

  constructor(random: Choices) {
    this.#random = random;
  }

  next(): Requests {
    const random = this.#random;
    const agent = random.of(...agents);
    const kind = random.rarely(9) ? 'open' : random.rarely(12) ? random.of('withdraw', 'reopen') : 'vote';
    const id = `p${kind === 'open' ? ++this.#count : this.#count - random.of(0, 0, 0, 0, 1, 1, 9)}`;
    const filter = random.of({}, { agent }, { node: random.nodeOf(agent) }, { agent, node: random.nodeOf(agent) });
    const queries = [
      { kind: random.of('proposals.get', 'proposals.decision'), id },
      { kind: 'proposals.list', ...filter, after: random.of(0, Math.max(0, this.#count - 2)) },
    ];
    const client = random.nodeOf(agent);
    if (kind === 'open') this.#opened = [this.#open(id), ...this.#opened.slice(0, 3)];
    if (kind === 'withdraw') return { client, queries, command: { kind: 'proposals.withdraw', id } };
    if (kind !== 'vote') return { client, queries, command: { kind: 'proposals.open', ...this.#opened[0], id } };
    const value = random.of('plan', 'other', 'other', 'third', 'x'.repeat(900), 'x'.repeat(9_000));
    const details = {
      ...(random.rarely(2) && { value: random.rarely(20) ? Uint8Array.of(0xff) : encodeValue(value) }),
      ...(random.rarely(3) && { reason: random.of('', 'why'.repeat(40)) }),
    };
    return { client, queries, command: { kind: 'proposals.vote', id, agent, accept: !random.rarely(4), ...details } };
  }

  #open(id: string): object {
    const random = this.#random;
    const participants = agents
      .filter(() => !random.rarely(5))
      .map((agent) => ({ agent, node: random.nodeOf(agent), zone: random.of(...zones), weight: random.of(1, 1, 3) }));
    return {
      id,
      participants: random.rarely(2) ? participants : participants.reverse(),
      proposal: encodeValue('plan'),
      rule: random.of('majority', 'majority', 'unanimous', { quorum: 2 }, { weighted: 4 }, { byzantine: 1 }),
      zones: random.some(zones),
      deadlineMs: random.of(1_000, 20_000, 700_000),
      ...(random.rarely(4) && { trace: `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01` }),
    };
  }
}

class BarrierTraffic {
  readonly #random: Choices;
  readonly #machine: CoordinationMachine;
  readonly #configs = new Map<string, object>();

  constructor(random: Choices, machine: CoordinationMachine) {
    this.#random = random;
    this.#machine = machine;
  }

  next(time: number): Requests {
    const random = this.#random;
    const id = random.rarely(15) ? `idle ${random.rng.below(30)}` : random.of('x', 'y', `z${Math.floor(time / 5_000)}`);
    const status = decodeValue(this.#machine.query(encoded({ kind: 'barrier.status', id })));
    const [found] = (status as unknown as { value: [{ epoch?: number; generation?: number }] }).value;
    const { epoch = 1, generation = 1 } = found;
    const back = random.rarely(8) ? random.of(-1, 1, 1, 2, 4, 5) : 0;
    const at = { id, epoch: random.rarely(50) ? epoch + 1 : epoch, generation: Math.max(1, generation - back) };
    const earlier = { ...at, generation: Math.max(1, generation - random.rng.below(6)) };
    const queries = [
      { kind: 'barrier.status', id },
      { kind: random.of('barrier.outcome', 'barrier.counted'), at: earlier },
    ];
    const as = random.of(...agents);
    const client = random.nodeOf(as);
    const isNew = found.epoch === undefined;
    if (isNew && !random.rarely(5)) this.#configs.set(id, this.#config());
    if (isNew || random.rarely(12)) return { client, queries, command: this.#open(id) };
    return { client, queries, command: this.#command(at, as, time) };
  }

  #config(): object {
    const random = this.#random;
    const list = { kind: 'list', agents: agents.filter(() => !random.rarely(4)).sort() };
    const perZone = { kind: 'zones', zones: zones.map((zone) => [zone, random.of(1, 2, 3)]) };
    return {
      who: random.of(list, list, perZone, { kind: 'count', count: random.of(2, 4, 5) }),
      strategy: 'flat',
      onLost: random.of('wait', 'break', 'proceed', 'proceed'),
      deadlineMs: random.of(null, 2_000, 6_000),
      minimum: random.of(1, 2, 3, 4),
      leaseMs: random.of(500, 1_000, 3_000, 10_000),
    };
  }

  #open(id: string): object {
    const random = this.#random;
    const terms = random.rarely(10) ? this.#config() : this.#configs.get(id);
    const homes = agents.toSorted().map((agent) => (random.rarely(2) ? '' : tagOf(random.nodeOf(agent))));
    return { kind: 'barrier.open', id, terms, nonce: new Uint8Array(16), ...(random.rarely(2) && { homes }) };
  }

  #command(at: Parameters<typeof arrivalBytes>[0]['at'], as: string, time: number): object {
    const random = this.#random;
    const zone = random.rarely(20) ? 'north' : random.of(...zones);
    const attempt = random.of(1, 2, 2, 2, 3);
    // The barrier has another nonce once a home has changed.
    const nonce = new Uint8Array(16);
    const known = random.rarely(2) && { nonce: random.rarely(4) ? nonce.with(0, 1) : nonce };
    const lost = random.rarely(2) ? random.some(agents) : [];
    const signed = (agent: string): object => {
      const by = random.nodeOf(agent);
      const statement = { as: agent, attempt, time: time - random.of(0, 0, 600) };
      const signer = random.rarely(6) ? random.of(...nodes) : by;
      return { node: by, ...statement, signature: sign(signer, arrivalBytes({ at, nonce, zone, ...statement })) };
    };
    const arrive = { kind: 'barrier.arrive', at, as, zone, attempt, ...known };
    const homes = random.some(agents).map((agent) => [agent, tagOf(random.of(node(0), node(0), node(1)))]);
    return random.of(
      ...Array(4).fill(arrive),
      { kind: 'barrier.relay', at, zone, arrivals: [as, random.of(...agents)].map(signed) },
      { kind: 'barrier.renew', at, as, attempt, lost, ...known },
      random.of({ kind: 'barrier.report', at, lost }, { kind: 'barrier.withdraw', at, as, attempt }),
      random.rarely(2) ? { kind: 'barrier.witness', at, time: time - random.of(0, 9_900), homes } : arrive,
    );
  }
}
