/**
 * A queueing model of one host, around the real `LoadControl` and `WaitingCalls`. Agents share one processor in turns,
 * and each stores and runs its calls in order. Every run checks the order, and that no refused call has run.
 */
import assert from 'node:assert/strict';
import type { QuorateError } from '../../../src/base/errors.ts';
import { LoadControl } from '../../../src/base/load/load-control.ts';
import { type Clock, seededRng, type Timer } from '../../../src/base/runtime/clock.ts';
import { Invocation, type InvocationHost, type TimedHeader } from '../../../src/protocols/messaging/invocation.ts';
import { type OpenCall, WaitingCalls } from '../../../src/protocols/messaging/waiting-calls.ts';

const stepMs = 50;

export interface Callers {
  /** How many calls they make in the step that begins at this time. */
  readonly calls: (now: number) => number;
  readonly agents: number;
  readonly timeoutMs?: number;
  /** The mean share of the processor that a call takes, where 1 is usual. */
  readonly cost?: number;
  /** How long the action waits without the processor. The calls behind it are stored meanwhile. */
  readonly actionMs?: number;
  /** How many further calls each caller makes, each after an answer. */
  readonly followUps?: number;
  /** For how long making a call blocks the event loop. */
  readonly blocksMs?: number;
}

export interface Tally {
  answered: number;
  refused: number;
  refusedLate: number;
  broken: number;
}

export const steady =
  (perSec: number, untilMs: number, fromMs = 0) =>
  (now: number): number =>
    now >= fromMs && now < untilMs ? (perSec * stepMs) / 1_000 : 0;

export const burst =
  (count: number, atMs = 0) =>
  (now: number): number =>
    now === atMs ? count : 0;

/** Keeps its timers by step, because a flood sets too many to sort. */
class StepClock implements Clock {
  time = 0;
  #step = 0;
  readonly #timers = new Map<number, Set<() => unknown>>();
  readonly now = (): number => this.time;
  readonly wallNow = this.now;

  after(delayMs: number, fire: () => unknown): Timer {
    const step = Math.max(this.#step + 1, Math.ceil((this.time + delayMs) / stepMs));
    const timers = this.#timers.getOrInsertComputed(step, () => new Set()).add(fire);
    return { cancel: () => void timers.delete(fire) };
  }

  advance(): void {
    const last = Math.floor(this.time / stepMs) + 1;
    this.time = last * stepMs;
    while (this.#step < last) for (const fire of this.#timers.get(++this.#step) ?? []) fire();
  }
}

class Call extends Invocation {
  override expectsReply = true;
  sendReply!: () => void;
  sendFailure!: (error: QuorateError) => void;
  open!: OpenCall;
  number = 0;
  isRefused = false;
  isStored = false;
}

interface Agent {
  readonly callers: Callers;
  readonly intake: Call[];
  lastStored: number;
  freeAt: number;
}

class Host {
  readonly clock = new StepClock();
  readonly rng;
  readonly load;
  open = 0;
  readonly #waiting;
  readonly #dispatcher = { clock: this.clock, queues: { watch: () => undefined } } as unknown as InvocationHost;
  readonly #agents = new Map<string, Agent>();
  /** The agents with calls to store, in the order of their turns. */
  readonly #ready = new Set<Agent>();
  #calls = 0;
  #budget = 0;

  constructor(seed: number) {
    this.rng = seededRng(seed);
    this.load = new LoadControl({ clock: this.clock, rng: this.rng, defer: (run) => void this.clock.after(0, run) });
    this.#waiting = new WaitingCalls(this.load, this.clock);
  }

  call(kind: number, callers: Callers, tally: Tally, followUps = callers.followUps ?? 0): void {
    const id = `${kind}/${this.rng.below(callers.agents)}`;
    const agent = this.#agents.getOrInsertComputed(id, () => ({ callers, intake: [], lastStored: 0, freeAt: 0 }));
    const beganAt = this.clock.time;
    const header = { method: 'add', beganAt } as TimedHeader;
    const call = new Call(this.#dispatcher, id, null, beganAt + (callers.timeoutMs ?? 60_000), header);
    call.number = ++this.#calls;
    call.sendReply = () => {
      this.open--;
      tally.answered++;
      if (followUps > 0) this.call(kind, callers, tally, followUps - 1);
    };
    call.sendFailure = ({ data }) => {
      this.open--;
      call.isRefused = data['reason'] === 'overloaded';
      if (!call.isRefused) return void tally.broken++;
      assert(!call.isStored, 'A stored call was refused.');
      assert(Number(data['retryAfterMs']) > 0, 'A refusal does not say when to retry.');
      tally[this.clock.time === beganAt ? 'refused' : 'refusedLate']++;
    };
    this.open++;
    const refusal = this.#waiting.admit(call, true, (open) => {
      call.open = open;
      call.phase = 'running';
      call.arm();
      if (agent.intake.push(call) === 1) this.#takeNext(agent);
    });
    if (refusal !== undefined) call.fail(refusal);
    this.clock.time += callers.blocksMs ?? 0;
  }

  work(perSec: number): void {
    this.#budget = Math.min(this.#budget, 0) + ((0.5 + this.rng.float()) * perSec * stepMs) / 1_000;
    for (const agent of this.#ready) {
      if (this.#budget <= 0) break;
      this.#ready.delete(agent);
      this.#run(agent, agent.intake.shift() as Call);
      this.#takeNext(agent);
    }
  }

  /** An agent's first call is on its way to the validators, so it cannot be refused while it waits for its turn. */
  #takeNext(agent: Agent): void {
    while (agent.intake[0]?.open.take() !== undefined) {
      const refused = agent.intake.shift() as Call;
      this.#waiting.onEnded(refused, refused.open);
    }
    if (agent.intake.length > 0) this.#ready.add(agent);
  }

  #run(agent: Agent, call: Call): void {
    assert(!call.isRefused, 'A refused call has run.');
    assert(call.number > agent.lastStored, 'A call was overtaken.');
    const { cost = 1, actionMs = 0 } = agent.callers;
    this.#budget -= cost * (0.5 + this.rng.float());
    agent.lastStored = call.number;
    agent.freeAt = Math.max(agent.freeAt, this.clock.time) + actionMs;
    call.isStored = true;
    call.open.onStored();
    // The host stops following a stored call when its caller gives up.
    this.clock.after(Math.min(agent.freeAt, call.deadlineAt) - this.clock.time, () => {
      this.#waiting.onEnded(call, call.open);
      call.reply(null);
    });
  }
}

/** Runs for at least three minutes, and until no call is open. `pace` gives the calls that the host serves in a second. */
export function simulate(seed: number, pace: (now: number) => number, ...all: Callers[]): Tally[] {
  const host = new Host(seed);
  const { clock, load, rng } = host;
  const tallies = all.map(() => ({ answered: 0, refused: 0, refusedLate: 0, broken: 0 }));
  for (; clock.time < 180_000 || host.open > 0 || load.admitted.waiting > 0; clock.advance()) {
    assert(clock.time < 600_000, 'A call has stayed open.');
    for (const [kind, callers] of all.entries()) {
      const count = Math.floor(callers.calls(clock.time) + rng.float());
      for (let n = 0; n < count; n++) host.call(kind, callers, tallies[kind] as Tally);
    }
    host.work(pace(clock.time));
  }
  assert.deepEqual([load.storing.waiting, load.unstored.waiting, load.overload], [0, 0, undefined]);
  return tallies;
}
