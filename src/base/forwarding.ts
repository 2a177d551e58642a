/** What a mesh offers beyond its public API: to adapters, to its operations, and to the proxies of code in clients. */

import { agentInIds } from './access/owned-ids.ts';
import type { WatchCopies } from './copies.ts';
import type { LoadControl } from './load/load-control.ts';
import type { Clock } from './runtime/clock.ts';

/** Under this key, an adapter's definition has the code of the workflow `KIND.$background`, which its actions spawn. */
export const backgroundCode: unique symbol = Symbol.for('quorate.background');

const stopMark: unique symbol = Symbol.for('quorate.stop');

/** Marks a signal that only a person aborts. A cycle of waits does not count on that, so it is cut like any other. */
export const markStop = (signal: AbortSignal): AbortSignal => Object.assign(signal, { [stopMark]: true });
export const isMarkedStop = (signal: AbortSignal): boolean => stopMark in signal;

/**
 * Marks the code of a workflow as a proxy. Under the same key, each `Flow` has its `RunControl`, and `mesh.agents` has its
 * `HostForwarded`.
 */
export const forwarded: unique symbol = Symbol.for('quorate.forwarded');

/**
 * Hosts the argument of a `defineAgent` whose functions forward to serving clients. Returns the function that ends the
 * hosting.
 */
export type HostForwarded = (options: object, watchClients: WatchCopies) => () => Promise<void>;

export const hostForwardedOf = ({ agents }: { readonly agents: object }): HostForwarded =>
  Reflect.get(agents, forwarded);

/** A client sends its state whole. So the `local` of such a definition gets a function under this key that takes it. */
export const replaceState: unique symbol = Symbol('replaceState');

/**
 * Marks a streamed call that only watches work which was admitted before. With this key in its options, it passes no
 * limiter or breaker. With this key on its reply, it holds no slot of the agent, and does not keep that from stopping.
 */
export const passive: unique symbol = Symbol.for('quorate.passive');

/** With this key in its options, a call across a link reaches only the methods that its kind opens to clients. */
export const forClient: unique symbol = Symbol.for('quorate.forClient');

/** The options of a call that has come over a link have its `Dependent` under this key. */
export const sentBy: unique symbol = Symbol.for('quorate.sentBy');

/** The options of a call that keeps its order have its `Place` under this key. */
export const placed: unique symbol = Symbol('placed');

export interface RunControl {
  /** Aborts when this node stops executing the run, which is after its undos. */
  readonly over: { readonly aborted: boolean; listen(listener: () => void): void };
  /** The code is still at work: until this resolves it gets no outcome, and does not count as stalled. */
  waitFor(reaction: Promise<void>): void;
  /** Lets the running steps end, and gives the run back. */
  handOver(): Promise<void>;
  /** Gives the run back at once, and counts that as the loss of its process. */
  abandon(): Promise<void>;
  /** Makes a message stuck, because the code does not take its input. Returns false if the run is not a message. */
  refuseInput(why: string): boolean;
  /** Names the release of the client's code, which replaces that of the node. */
  setRelease(release: string): void;
  /** The first recorded call that the code has not made. Before it may be steps that had not been noted yet. */
  readonly nextRecorded: { readonly name: string; readonly isAfterGap: boolean } | undefined;
  /** Returns the recorded calls that the code has not made, up to the first one named `last`. They then count as made. */
  recall(last?: string): Promise<RecalledCall[]>;
  /** Has the step or wait that `call` begins continue a recalled call without an outcome, with its key and attempts. */
  inPlaceOf<T>(vacant: RecalledCall | undefined, call: () => T): T;
  /** Starts a child that the run does not wait for, unless it exists. It is no call of the run, so use it in a step. */
  spawn(workflow: string, input: unknown, id: string): Promise<void>;
  /** Otherwise the keys of steps go by position, as in the runs that 0.2.0 began. */
  readonly hasNamedKeys: boolean;
  readonly client: ClientControl;
}

/** Each `Flow` has its `Messaging` under this key. */
export const messaging: unique symbol = Symbol.for('quorate.messaging');

/** A message for an action of the agent `KIND/KEY`, not checked yet. */
export interface Addressed {
  readonly kind: string;
  readonly key: string;
  readonly method: string;
  readonly message: unknown;
  readonly options?: object | undefined;
  /** Why the schema in the sender's definition refuses the message, if it does. The promise never rejects. */
  readonly misfit?: Error | Promise<Error | undefined> | undefined;
  /** The sender's definition has `home: 'byKey'`. */
  readonly isByKey?: boolean;
  /** A few letters by which code that recalls its journal finds this message again. */
  readonly tag?: string | undefined;
  /** The call fails instead of creating a deleted agent again. */
  readonly unlessGone?: true;
  /** The caller acts on a failure too, so nobody may run the called action again. */
  readonly isFinal?: true;
}

/** Each `Flow` has its `Address` under this key. */
export const addressing: unique symbol = Symbol.for('quorate.addressing');

/** Checks a message as `flow.call` does, and does not send it. `of` is a definition, or the name of a kind. */
export type Address = (way: 'flow.call', of: unknown, key: unknown) => (method: string, message: unknown) => Addressed;

/** Returns the name of a message: its receiver, its action and its tag. */
export const nameOfMessage = ({ kind, key, method, tag }: Addressed): string =>
  `${agentInIds(`${kind}/${key}`)}.${method}${tag === undefined ? '' : ` (${tag})`}`;

/** Returns the label of a message in its sender's journal. */
export const labelOf = (way: 'flow.call' | 'flow.send', addressed: Addressed): string =>
  `${way === 'flow.call' ? 'call' : 'send'} ${nameOfMessage(addressed)}`;

/** The tag of the calls with which `flow.allocate` offers its lots. */
export const awardTag = 'lot';
/** The step in which `flow.allocate` plans. It has no effect. */
export const planStep = 'plan awards';
/** Its name if a bid has sizes. That keeps 0.4.0, which would ignore them, from continuing the run. */
export const sizedPlanStep = 'plan awards by size';

export const tagIn = (label = ''): string | undefined => /^(?:call|send) .+ \((.+)\)$/s.exec(label)?.[1];

/** Does what the function of this name does. It throws at once for a mistake, and only `send` returns no promise. */
export type Messaging = (way: 'flow.call' | 'flow.send' | 'send', addressed: Addressed) => Promise<unknown> | undefined;

/** Code in a client cannot ask the node in the middle of a turn. So it is told ahead what it needs to decide alone. */
export interface ClientControl {
  /** The patches that earlier owners have recorded. */
  readonly patches: readonly string[];
  /** How many more calls earlier code may have made. No other patch applies until this code has made as many. */
  readonly callsAhead: number;
  /** `flow.beganAt`, which is stored only if the client reports with `keepBeginning` that its code has read it. */
  readonly beganAt: number;
  keepBeginning(): void;
  takePatch(name: string, isRetired: boolean): void;
  /**
   * Stores marks with the step or child that `call` makes; with `isNoteDue`, before it begins. Returns undefined unless
   * the journal has that call.
   */
  marked(marks: string, isNoteDue: boolean, call: () => void): MarkedCall | undefined;
  /** Lets the client begin its next step without asking. Returns undefined if that step might have to wait. */
  permitEagerStep(): EagerPermit | undefined;
}

export interface MarkedCall {
  recorded(): Promise<string | undefined>;
  /** Makes the run stuck, because the recorded call has worked on another item. */
  refuse(): void;
}

/** It holds a slot, and the run is neither handed over nor undone, until it is used or released. */
export interface EagerPermit {
  readonly keys: KeyForecast;
  /** The step that `call` makes has begun already. */
  use(call: () => void): void;
  release(): void;
}

/** The key of the next step, or what makes it from a name: the counts that have changed since the last forecast. */
export type KeyForecast =
  | { readonly key: string }
  | { readonly prefix: string; readonly counts: readonly (readonly [name: string, count: number])[] };

export interface RecalledCall {
  readonly number: number;
  /** Undefined if the journal has only later calls. A step is not noted in its first second. */
  readonly name: string | undefined;
  /** The `input` option of a step. A rerun does not have it. */
  readonly input: unknown;
  readonly outcome: PromiseSettledResult<unknown> | undefined;
}

/** `mesh.agents` has its `Surroundings` under this key. An adapter's definition has no other way to its host's node. */
export const surroundings: unique symbol = Symbol.for('quorate.surroundings');

export interface Surroundings<Workflows, Streams> {
  readonly workflows: Workflows;
  readonly streams: Streams;
  readonly clock: Clock;
  readonly load?: Pick<LoadControl, 'retryAfterMs'> | undefined;
}

/** `mesh.agents` has its `DeployControl` under this key. */
export const deploys: unique symbol = Symbol.for('quorate.deploys');

export interface DeployControl {
  /** Resolves with the names of all homes. */
  homes(): Promise<readonly string[]>;
  /** Answers a query of a home's agreed state. Both are encoded. */
  query(query: Uint8Array, home: string): Promise<Uint8Array>;
  /** Loads the large value that an answer refers to. */
  load(stored: Uint8Array, home: string): Promise<Uint8Array>;
  /** Has the hosts replay the durable calls that wait while their agents sleep. */
  parkedCalls(signal: AbortSignal): Promise<ParkedCalls>;
  /**
   * Has a check also replay the code of serving clients, which were started for that check alone. `open` has them read
   * a stored state, and rejects if they cannot.
   */
  checkClients(open: OpenInClient): void;
}

export type OpenInClient = (kind: string, agent: string, state: unknown) => Promise<unknown>;

export interface ParkedCalls {
  readonly checked: number;
  /** False if there are more calls than the hosts had time for. */
  readonly isWhole: boolean;
  /** The hosts that have not answered, and whose code was therefore not tried. */
  readonly silent: readonly string[];
  /** For each call that no host's code can continue: why, and what to do. */
  readonly problems: readonly string[];
}

export const deploysOf = ({ agents }: { readonly agents: object }): DeployControl => Reflect.get(agents, deploys);

/** `mesh.variables` has its `DefineFor` under this key. */
export const forSubject: unique symbol = Symbol.for('quorate.forSubject');

/** Calls `define`. The stored definition is then an entry of the subject, and counts against its limits. */
export type DefineFor = <T>(subject: string | undefined, define: () => T) => T;

/** `mesh.coordination` lists its latest votes and auctions under this key. */
export const latest: unique symbol = Symbol.for('quorate.latest');

/** A handler throws it if its process is gone. The caller gets the error for a lost host. */
export class HostLost extends Error {
  override readonly name = 'HostLost';
  readonly mayHaveRun: boolean;

  constructor(mayHaveRun: boolean) {
    super('The client that served this has left.');
    this.mayHaveRun = mayHaveRun;
  }
}

/** The field in which a node wraps an older state whose `migrate` is the code of a client. */
export const unmigrated = 'quorate.unmigrated';
