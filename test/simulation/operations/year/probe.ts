/**
 * The steady probe. Each of twelve users has an agent in the root, and a connection to one node. A quarter of the agents
 * are always in a model call. Users send queries at a fixed rate, whatever becomes of them, and the others also actions.
 *
 * The connection is a model of the client's. It ends with its node, or when that has been silent or without a quorum for
 * five seconds. Open requests then go through another node. Any error is a failure, as is a wait of over five seconds.
 */
import { defineAgent } from '../../../../src/index.ts';
import type { Deployment } from '../deployment.ts';
import { pick } from '../draws.ts';
import { current } from '../machine/running.ts';
import type { Program } from '../program.ts';
import type { Client, Workload } from '../workloads/workload.ts';
import { askOnce, isServing, type Operation } from './callers.ts';

const users = 12;
export const modelCallMs = 30_000;
const longestWaitMs = 5_000;
const silenceMs = 5_000;
const reconnectMs = 500;
const lookMs = 250;

const assistantWith = (options: object) =>
  defineAgent({
    name: 'assistant',
    eager: true,
    ...options,
    state: { notes: 0 },
    queries: { read: ({ state }) => state.notes },
    actions: {
      think: ({ flow }) => flow.step('model', () => current().sleep(modelCallMs)),
      note: ({ state }) => ++state.notes,
    },
  });

/** Earlier sources refuse the option, and are probed without it. */
function defineAssistant(): ReturnType<typeof assistantWith> {
  try {
    return assistantWith({ retryQueries: true });
  } catch (error) {
    if (!String(error).includes('retryQueries')) throw error;
    return assistantWith({});
  }
}

const assistant = defineAssistant();

interface Connection {
  readonly program: Program;
  readonly closed: Promise<void>;
}

class User {
  readonly #d: Deployment;
  readonly #goesOn: () => boolean;
  #connection: Promise<Connection>;

  constructor(d: Deployment, goesOn: () => boolean) {
    this.#d = d;
    this.#goesOn = goesOn;
    this.#connection = this.#connect();
  }

  /** Resolves with what went wrong. */
  async send(operation: Operation<unknown>, isWanted: () => boolean): Promise<string | undefined> {
    for (;;) {
      const { program, closed } = await this.#connection;
      if (!isWanted()) return 'no connection';
      const answer = askOnce(program, operation).then(
        () => ({ error: undefined }),
        async (error) =>
          program.signal.aborted || !program.process.isAlive ? closed : { error: `${program.name}: ${error}` },
      );
      const outcome = await Promise.race([answer, closed]);
      if (outcome !== undefined) return outcome.error;
    }
  }

  async #connect(): Promise<Connection> {
    const d = this.#d;
    for (;;) {
      await d.sleep(reconnectMs);
      const serving = d.hostsOf('').flatMap(({ programs }) => programs.filter(isServing));
      if (serving.length === 0) continue;
      const program = pick(d.world.rng, serving);
      return { program, closed: this.#untilClosed(program) };
    }
  }

  async #untilClosed({ process, signal, host, mesh }: Program): Promise<void> {
    const hasQuorum = (): boolean => {
      const { present, quorum } = mesh!.coordination.status();
      return present.length >= quorum;
    };
    const isReset = (): boolean => signal.aborted || (!process.isAlive && host.machine.isOn);
    for (let silentMs = 0; silentMs < silenceMs && !isReset() && this.#goesOn(); await this.#d.sleep(lookMs)) {
      silentMs = process.isAlive && !process.isPaused && hasQuorum() ? 0 : silentMs + lookMs;
    }
    this.#connection = this.#goesOn() ? this.#connect() : new Promise(() => undefined);
  }
}

export class Probe implements Workload {
  readonly hasLongCalls = true;
  readonly #d: Deployment;
  readonly #perSecond: number;
  #calls = 0;

  constructor(deployment: Deployment, perSecond: number) {
    this.#d = deployment;
    this.#perSecond = perSecond;
  }

  run({ mesh, name }: Client): void {
    if (this.#d.hostsOf('').some((host) => host.name === name)) mesh.agents.host(assistant);
  }

  /** Probes while `event` runs, and resolves with the failures. */
  async during(event: () => Promise<void>): Promise<string[]> {
    const d = this.#d;
    let isConnected = true;
    let isProbing = true;
    const all = Array.from({ length: users }, () => new User(d, () => isConnected));
    const isThinker = (index: number): boolean => index % 4 === 0;
    for (const [index, user] of all.entries()) if (isThinker(index)) void this.#think(user, index, () => isProbing);
    const outcomes: Promise<string | undefined>[] = [];
    const sendAll = async (): Promise<void> => {
      for (let sent = 0; isProbing; sent++) {
        const index = sent % users;
        outcomes.push(this.#request(all[index]!, index, !isThinker(index) && sent % 5 === 0));
        await d.sleep(1_000 / this.#perSecond);
      }
    };
    void sendAll();
    await d.sleep(modelCallMs / 2);
    await event();
    isProbing = false;
    const failures = (await Promise.all(outcomes)).flatMap((failure) => failure ?? []);
    isConnected = false;
    return failures;
  }

  async #think(user: User, index: number, goesOn: () => boolean): Promise<void> {
    await this.#d.sleep(this.#d.rng.below(modelCallMs / 2));
    while (goesOn()) {
      const options = { idempotencyKey: `call-${++this.#calls}`, timeoutMs: 10 * modelCallMs };
      const error = await user.send(
        (mesh) => mesh.agents.get(assistant, `u${index}`).think(undefined, options),
        goesOn,
      );
      if (error === undefined) this.#d.record.count('model calls');
      else await this.#d.sleep(1_000);
    }
  }

  async #request(user: User, index: number, isAction: boolean): Promise<string | undefined> {
    const { record } = this.#d;
    const idempotencyKey = `call-${++this.#calls}`;
    const deadline = record.now + longestWaitMs;
    const answer = user.send(
      (mesh) => {
        const agent = mesh.agents.get(assistant, `u${index}`);
        return isAction ? agent.note(undefined, { idempotencyKey }) : agent.read();
      },
      () => record.now < deadline,
    );
    const error = await Promise.race([answer, this.#d.sleep(longestWaitMs).then(() => 'no answer within 5 s')]);
    record.count('probes');
    if (error === undefined) return undefined;
    const failure = `${isAction ? 'an action' : 'a query'} of user ${index} fails: ${error}`;
    record.count('failed probes');
    record.detail(failure);
    return failure;
  }
}
