/**
 * Links that flap under TCP, and how long agreement stands still afterwards. Unlike in simulation.ts, all options have
 * their defaults, since the length of timeouts is the subject. Each validator is also a client under steady load.
 */
import { type Rng, seededRng } from '../../../src/base/runtime/clock.ts';
import { createClient } from '../../../src/protocols/pbft/client-state.ts';
import { foundingGroup } from '../../../src/protocols/pbft/group.ts';
import { messageNumbers } from '../../../src/protocols/pbft/messages.ts';
import { createReplica, type ReplicaSetup, timeoutOf } from '../../../src/protocols/pbft/state.ts';
import { Checkers } from './checkers.ts';
import { describe } from './describe.ts';
import { Keys, nodeNumber } from './keys.ts';
import { Ledger } from './ledger.ts';
import { epochMs, SimulatedReplica } from './node.ts';
import { SimulatedClient } from './sim-client.ts';
import type { Stream } from './stream.ts';
import { calm, World } from './world.ts';

export interface FlapPlan {
  readonly seed: number;
  readonly n: number;
  readonly f: number;
  readonly maxDelay: number;
  /** The mean pause between two commands of a client. */
  readonly commandMs: number;
  /** A connection that is stuck for this long is reset. */
  readonly resetMs: number;
  /** Whether a replica is told that a peer is unreachable. It is not if the peer can still be reached indirectly. */
  readonly isReported: boolean;
  /** Each outage cuts the links between `side` and the others. */
  readonly outages: readonly { readonly side: readonly number[]; readonly at: number; readonly until: number }[];
  /** A validator that crashes for good, so that all the others are needed. */
  readonly loss: { readonly replica: number; readonly at: number } | undefined;
}

export interface FlapResult {
  /** From the end of the last outage until every connection delivers again. The protocol cannot shorten this. */
  readonly transportMs: number;
  /** From the end of the last outage until a command that was submitted after it is acknowledged. */
  readonly nextCommitMs: number;
  /** The longest time without an acknowledgement, while every connection delivers. */
  readonly stallMs: number;
  /** The longest timeout of a replica at the end. A primary that hangs next would be given that long. */
  readonly timeoutMs: number;
  readonly trace: readonly string[];
}

const pick = <T>(rng: Rng, items: readonly T[]): T => items[rng.below(items.length)] as T;

export function flapPlanFor(seed: number): FlapPlan {
  const rng = seededRng(seed * 2654435761);
  for (let skip = 0; skip < 4; skip++) rng.float();
  const n = pick(rng, [3, 4, 4, 4, 4, 4, 5]);
  const drawSide = (): number[] => {
    const all = Array.from({ length: n }, (_, index) => index);
    return Array.from({ length: rng.float() < 0.3 ? 1 : n >> 1 }).flatMap(() => all.splice(rng.below(all.length), 1));
  };
  const usualSide = drawSide();
  const steadiness = pick(rng, [0, 0.7, 1]);
  const lengths = pick(rng, [[2_000], [3_500], [2_000, 7_000], [1_000, 3_500, 7_000]]);
  const upMs = pick(rng, [300, 700, 1_500]);
  let next = 3_000;
  const outages = Array.from({ length: 4 + rng.below(11) }, () => {
    const at = next;
    const until = at + pick(rng, lengths) * (0.7 + 0.6 * rng.float());
    next = until + upMs * (0.7 + 0.6 * rng.float());
    return { side: rng.float() < steadiness ? usualSide : drawSide(), at, until };
  });
  return {
    seed,
    n,
    f: n === 3 ? 0 : 1,
    maxDelay: pick(rng, [3, 3, 40]),
    commandMs: pick(rng, [200, 500, 2_000]),
    resetMs: pick(rng, [3_000, 3_000, 6_000, 30_000]),
    isReported: rng.float() < 0.4,
    outages,
    loss: rng.float() < 0.4 ? { replica: rng.below(n), at: next * (0.6 + 0.3 * rng.float()) } : undefined,
  };
}

/** The run ends when agreement has worked for this long after the outages, or has not begun to within the limit. */
const watchMs = 3_000;
const limitMs = 200_000;

/** Throws a `Violation` if replicas disagree. */
export function runFlapping(plan: FlapPlan, tracing = false): FlapResult {
  const world = new World(plan.seed, { ...calm, maxDelay: plan.maxDelay });
  world.tracing = tracing;
  const healedAt = plan.outages.at(-1)?.until ?? 0;
  const acknowledged: number[] = [];
  let nextCommitMs = limitMs;
  const replicas = startNodes(plan, world, (submittedAt) => {
    acknowledged.push(world.now);
    if (submittedAt >= healedAt) nextCommitMs = Math.min(nextCommitMs, world.now - healedAt);
  });
  const streams = flap(plan, world, replicas);
  const { loss } = plan;
  if (loss !== undefined) world.at(loss.at, () => replicas[loss.replica]?.crash());
  const flowsSince = (): number => Math.max(healedAt, ...streams.map(({ resumedAt }) => resumedAt));
  world.run(healedAt + limitMs, () => {
    const isFlowing = world.now > healedAt && !streams.some(({ isStuck }) => isStuck);
    return isFlowing && (acknowledged.at(-1) ?? 0) > Math.max(flowsSince(), healedAt + nextCommitMs) + watchMs;
  });
  const times = [flowsSince(), ...acknowledged.filter((at) => at > flowsSince()), world.now];
  const stallMs = Math.max(...times.map((at, index) => at - (times[index - 1] ?? at)));
  const timeoutMs = Math.max(...replicas.map(({ state }) => (state === undefined ? 0 : timeoutOf(state))));
  return { transportMs: flowsSince() - healedAt, nextCommitMs, stallMs, timeoutMs, trace: world.trace };
}

function startNodes(plan: FlapPlan, world: World, onAcknowledged: (submittedAt: number) => void): SimulatedReplica[] {
  const keys = new Keys();
  const checkers = new Checkers();
  const ids = Array.from({ length: plan.n }, (_, index) => nodeNumber(index));
  const founders = foundingGroup(ids, plan.f);
  const replicas: SimulatedReplica[] = ids.map((self, index) => {
    const sign = keys.signer(self);
    const setup = (): ReplicaSetup => ({ self, sign, name: 'simulation', founders, application: new Ledger() });
    const replica: SimulatedReplica = new SimulatedReplica(self, {
      world,
      keys,
      setup,
      wallOffset: 0,
      rate: 1,
      maxSyncMs: 2,
      onVerdict: () => undefined,
      onSend: (message) => {
        checkers.sent(self, message);
        world.note(() => `r${index} sends ${describe(message)}`);
      },
      onEvent: (event) => {
        world.note(() => `r${index} ${describe(event)}`);
        checkers.event(event, self, new Set(), replica.state, keys.verify, epochMs + world.now);
      },
    });
    const state = createClient({
      self,
      sign,
      context: createReplica(setup()).context,
      group: founders,
      numbers: { incarnation: 1, stride: 1, firstRequest: 1, firstRead: 1 },
    });
    const submittedAt: number[] = [];
    const client = new SimulatedClient(world, keys, state, (id, { kind }) => {
      if (kind === 'result') onAcknowledged(submittedAt[id] as number);
    });
    const submit = (): void => {
      if (!replica.up) return;
      const id = submittedAt.push(world.now) - 1;
      client.feed({ type: 'submit', id, command: Buffer.from(`c${index}-${id}`) });
      world.after(plan.commandMs * (0.5 + world.rng.float()), submit);
    };
    world.attach(self, (from, bytes) => {
      if (bytes[0] !== messageNumbers.reply) replica.receive(from, bytes);
      else if (replica.up) client.receive(from, bytes);
      // The sender learns that its connection was refused.
      if (!replica.up && from !== self) world.after(world.delay(), () => replicas[ids.indexOf(from)]?.lose(self));
    });
    world.at(0, () => replica.start());
    world.at(10, submit);
    return replica;
  });
  return replicas;
}

/** Membership reports a peer as unreachable after this much silence. */
const accusationMs = 3_500;

/** Connects all replicas, and schedules the outages. */
function flap(plan: FlapPlan, world: World, replicas: readonly SimulatedReplica[]): Stream[] {
  return replicas.flatMap((from, one) =>
    replicas.map((to, other) => {
      const report = (): void => {
        if (plan.isReported) from.lose(to.id);
      };
      const stream = world.connect(from.id, to.id, plan.resetMs, report);
      for (const { side, at, until } of plan.outages) {
        if (side.includes(one) === side.includes(other)) continue;
        world.at(at, () => {
          stream.isDown = true;
        });
        world.at(at + accusationMs, () => {
          if (stream.isStuck && stream.resumedAt < at) report();
        });
        world.at(until, () => {
          stream.isDown = false;
        });
      }
      return stream;
    }),
  );
}
