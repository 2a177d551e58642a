/**
 * One session of a coding agent: its requests to the running node, and the claims and tasks that the node holds for it.
 * These are released when the connection closes.
 */
import { basename } from 'node:path';
import { ignorePromise } from '../../base/catching.ts';
import { overlap, parsePatterns } from '../../base/checks/path-patterns.ts';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import { untilAborted } from '../../base/runtime/waiting.ts';
import type { ControlClient } from '../../control/client.ts';
import { acquire } from '../../control/shell/acquire.ts';
import type { Task, Value } from '../../index.ts';
import type { Checkout } from './checkout.ts';
import { mainCheckout } from './git.ts';

type Input = Readonly<Record<string, Value>>;

/** The node allows 64 open requests per connection. Each held item needs one, and a second one while it is released. */
const maxHeld = 24;
/** Like `maxHeld`, but with room for the automatic claims on edited files. */
const maxHeldWithEdits = 28;
/** The timeout for requests that do not wait for other holders. Healthy validators reply much sooner. */
export const answerWithinMs = 4_000;

interface Granted {
  readonly name: string;
  readonly token: number;
}

/** A task as its worker gets it. */
export type TakenTask = Pick<Task<Value>, 'key' | 'token' | 'input' | 'group' | 'note' | 'failures'>;

export type TaskAction = 'progress' | 'finish' | 'fail' | 'giveBack' | 'askHuman';

/** A claim that the session holds. Its paths are claim names (see `Checkout.namesOf`). */
export interface HeldClaim {
  readonly paths: readonly string[];
  readonly purpose: string;
  readonly isHeld: boolean;
  release(): Promise<void>;
}

interface SessionOptions extends Pick<CodingSession, 'owner' | 'agent'> {
  readonly queue?: string | undefined;
  readonly hasGrant?: boolean;
}

export class CodingSession {
  /** Claims with the same owner never conflict. */
  readonly owner: string;
  /** The name that other agents see. */
  readonly agent: string;
  /** Whether a grant says which agents the session may use. */
  readonly hasGrant: boolean;
  /** The checkout that the session works in. Without one, its paths are used as claim names unchanged. */
  checkout: Checkout | undefined;
  #queue: string | undefined;
  readonly #connect: () => Promise<ControlClient>;
  #client: ControlClient | undefined;
  #connecting: Promise<ControlClient> | undefined;
  #held: HeldClaim[] = [];
  readonly #tasks = new Map<string, TakenTask>();
  /** Tasks that the session itself is ending. They must not be reported as lost. */
  readonly #ending = new Set<TakenTask>();
  /** The questions whose answers the session has not passed on yet. */
  readonly #questions = new WeakMap<TakenTask, { said: Value; over: AbortController; answer: Promise<Value> }>();
  #lost: string[] = [];
  #asking = 0;

  constructor({ owner, agent, queue, hasGrant = false }: SessionOptions, connect: () => Promise<ControlClient>) {
    this.hasGrant = hasGrant;
    this.owner = owner;
    this.agent = agent;
    this.#queue = queue;
    this.#connect = connect;
  }

  get isOpen(): boolean {
    return this.#client?.isOpen === true;
  }

  /** Whether a request to the node is in flight. */
  get isAsking(): boolean {
    return this.#asking > 0;
  }

  /** The number of claims and tasks that the session holds. */
  get load(): number {
    return this.#held.length + this.#tasks.size;
  }

  get paths(): readonly string[] {
    return this.#held.flatMap(({ paths }) => this.shown(paths));
  }

  /** The session's task queue. By default it is named after the repository's folder. */
  get queue(): string {
    this.#queue ??= this.checkout === undefined ? 'todo' : basename(mainCheckout(this.checkout.root));
    return this.#queue;
  }

  /** The tasks that the session is working on. */
  get tasks(): readonly TakenTask[] {
    return [...this.#tasks.values()];
  }

  /** Converts claim names to paths relative to the session's checkout. */
  shown(paths: readonly string[]): readonly string[] {
    return [...new Set(paths.map((path) => this.checkout?.pathOf(path) ?? path))];
  }

  /** The held claims, and the losses that have not been reported yet. Both use claim names. */
  get holdings(): { readonly claims: readonly HeldClaim[]; readonly lost: readonly string[] } {
    return { claims: this.#held, lost: this.#lost };
  }

  /** Records that claims or tasks were lost. Other agents may have changed them since. */
  lose(names: readonly string[]): void {
    this.#lost.push(...names);
  }

  /**
   * Returns the unreported lost paths and tasks, and marks them as reported. If `files` (claim names) is given, returns
   * only those that overlap it.
   */
  takeLost(files?: readonly string[]): readonly string[] {
    const wanted = files && (parsePatterns(files) ?? []);
    const isMeant = (name: string): boolean => wanted === undefined || overlap(parsePatterns([name]) ?? [], wanted);
    const told = this.#lost.filter(isMeant);
    this.#lost = this.#lost.filter((name) => !told.includes(name));
    return this.shown(told);
  }

  /** Runs an operation on the node, and reconnects first if needed. `signal` cancels the operation. */
  async ask(operation: string, input: Input = {}, signal?: AbortSignal): Promise<Value> {
    return this.#during(async () => (await this.#connected()).request(operation, input, signal));
  }

  /** Asks for a list, which is empty if the session's grant does not show it. */
  async list<Item>(operation: string, input: Input = {}, signal?: AbortSignal): Promise<readonly Item[]> {
    try {
      return (await this.ask(operation, input, signal)) as unknown as readonly Item[];
    } catch (error) {
      if (isQuorateError(error, 'NOT_PERMITTED') && error.data['reason'] === 'not-granted') return [];
      throw error;
    }
  }

  /**
   * Claims the paths until they are released or the session ends. Rejects with `TIMED_OUT` if another owner holds them.
   * `signal` cancels the wait.
   */
  async claim(paths: readonly string[], purpose: string, waitMs: number, signal: AbortSignal): Promise<void> {
    this.#checkRoom(maxHeld);
    await this.#during(() => this.#hold(this.#named(paths), purpose, waitMs, signal));
  }

  /** Claims the given claim names without waiting for other holders. */
  async holdNamed(names: readonly string[], purpose: string): Promise<HeldClaim> {
    this.#checkRoom(maxHeldWithEdits);
    return this.#during(() => this.#hold(names, purpose, 0));
  }

  /** Reports whether one of the session's claims covers the file, which is given as a claim name. */
  holds(file: string): boolean {
    const wanted = parsePatterns([file]) ?? [];
    // A name with a wildcard matches several files, and an overlapping claim may cover only some of them.
    const isOne = !/[*?]/.test(file);
    return this.#held.some(
      ({ paths }) => paths.includes(file) || (isOne && overlap(parsePatterns(paths) ?? [], wanted)),
    );
  }

  async #hold(paths: readonly string[], purpose: string, waitMs: number, signal?: AbortSignal): Promise<HeldClaim> {
    const client = await this.#connected();
    const fields = { paths, purpose, agent: this.agent, owner: this.owner };
    const wanted = { operation: 'claim', input: { ...fields, ...waitingFor(waitMs) } };
    const acquired = await acquire<Granted>(client, wanted, signal).catch((error: unknown) => {
      throw this.#told(error);
    });
    if (acquired === undefined) throw signal?.reason;
    const { over, answer } = acquired;
    const { name, token } = answer;
    const isKnown = (): boolean => this.#held.includes(held);
    const held: HeldClaim = {
      paths,
      purpose,
      get isHeld() {
        return isKnown();
      },
      release: async () => {
        if (this.#forget(held)) await client.request('lock release', { name, token });
      },
    };
    this.#held.push(held);
    void over.then(() => {
      if (this.#forget(held)) this.lose(paths);
    });
    return held;
  }

  /** Takes the next task from the session's queue. Returns undefined on timeout. `signal` cancels the wait. */
  take(waitMs: number, signal: AbortSignal): Promise<TakenTask | undefined> {
    return this.#during(async () => {
      this.#checkRoom(maxHeld);
      const input = { queue: this.queue, as: this.agent, ...waitingFor(waitMs) };
      const acquired = await acquire<TakenTask>(await this.#connected(), { operation: 'tasks take', input }, signal);
      if (acquired === undefined) {
        signal.throwIfAborted();
        return undefined;
      }
      const { answer: task, over } = acquired;
      this.#tasks.set(task.key, task);
      void over.then(() => {
        if (this.#tasks.get(task.key) !== task) return;
        this.#tasks.delete(task.key);
        if (!this.#ending.has(task)) this.lose([`task ${task.key}`]);
      });
      return task;
    });
  }

  /**
   * Updates a task that the session holds. For `askHuman`, resolves with the answer. Rejects with `NOT_FOUND` if the
   * session does not hold the task.
   */
  async update(key: string, action: TaskAction, said: Value, signal: AbortSignal): Promise<Value> {
    const task = this.#tasks.get(key);
    if (task === undefined) {
      const own =
        this.#tasks.size === 0 ? 'To get one, call take_task' : `Yours: ${[...this.#tasks.keys()].join(', ')}`;
      throw new QuorateError('NOT_FOUND', `Task '${key}' is not yours: leave it to others. ${own}.`, { key });
    }
    if (action === 'askHuman') return this.#askHuman(task, said, signal);
    const isLast = action !== 'progress';
    if (isLast) this.#ending.add(task);
    try {
      const answer = await this.ask('tasks update', { key, token: task.token, action, said }, signal);
      if (isLast) this.#tasks.delete(key);
      return answer;
    } finally {
      this.#ending.delete(task);
    }
  }

  /** The request outlasts `signal`. An answer that came just as the caller gave up would otherwise be lost. */
  async #askHuman(task: TakenTask, said: Value, signal: AbortSignal): Promise<Value> {
    let open = this.#questions.get(task);
    if (open === undefined || open.said !== said) {
      open?.over.abort();
      const [{ key, token }, over] = [task, new AbortController()];
      open = {
        said,
        over,
        answer: this.#connected().then((client) =>
          client.request('tasks update', { key, token, action: 'askHuman', said }, over.signal),
        ),
      };
      ignorePromise(open.answer);
      this.#questions.set(task, open);
    }
    try {
      const { answer } = open;
      return await this.#during(() => untilAborted(answer, signal));
    } finally {
      if (!signal.aborted && this.#questions.get(task) === open) this.#questions.delete(task);
    }
  }

  /** Releases the claims that include one of `paths`, or all claims if it is omitted. Returns the released paths. */
  async release(paths?: readonly string[]): Promise<readonly string[]> {
    const bare = (name: string): string => name.replace(/\/$/, '');
    const names = paths && new Set(this.#named(paths).map(bare));
    const meant = this.#held.filter((held) => names === undefined || held.paths.some((path) => names.has(bare(path))));
    await Promise.all(meant.map((held) => held.release()));
    return meant.flatMap((held) => this.shown(held.paths));
  }

  close(): void {
    this.#client?.close();
    // A connection that is still being opened would otherwise keep its claims forever. Its caller gets any error.
    ignorePromise(this.#connecting?.then((client) => client.close()));
  }

  async #during<T>(act: () => Promise<T>): Promise<T> {
    this.#asking += 1;
    return act().finally(() => {
      this.#asking -= 1;
    });
  }

  #named(paths: readonly string[]): readonly string[] {
    return [...new Set(paths.flatMap((path) => this.checkout?.namesOf(path) ?? path))];
  }

  /** Converts the claim names in a conflict error to paths relative to the session's checkout. */
  #told(error: unknown): unknown {
    if (!isQuorateError(error) || error.data['paths'] === undefined) return error;
    const paths = this.shown([error.data['paths']].flat().map(String));
    return new QuorateError(error.code, error.message, { ...error.data, paths }, { cause: error });
  }

  /** Throws if the session holds too many items. The node would otherwise close the connection. */
  #checkRoom(most: number): void {
    if (this.load < most) return;
    throw new QuorateError('LIMIT_EXCEEDED', `You hold ${this.load} claims and tasks: release what you are done with.`);
  }

  #forget(held: HeldClaim): boolean {
    const isKnown = this.#held.includes(held);
    this.#held = this.#held.filter((other) => other !== held);
    return isKnown;
  }

  async #connected(): Promise<ControlClient> {
    if (this.#client?.isOpen === true) return this.#client;
    this.#connecting ??= this.#connect().finally(() => {
      this.#connecting = undefined;
    });
    this.#client = await this.#connecting;
    return this.#client;
  }
}

const waitingFor = (waitMs: number): Input =>
  waitMs > 0 ? { timeoutMs: waitMs } : { wait: false, timeoutMs: answerWithinMs };
