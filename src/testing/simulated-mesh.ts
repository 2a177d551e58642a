/** What a test can do to a simulated mesh. `simulation.ts` runs it. */
import type { Mesh } from '../node/mesh.ts';
import type { LineLimits } from '../p2p/link/simulated-line.ts';
import type { SimulatedNodeOptions } from './options.ts';

/** What `backUp` returns, for `restore`. */
export interface SimulatedBackup {
  /** The root is `''`. */
  readonly home: string;
}

export interface SimulatedMesh<Meshes extends readonly Mesh[] = readonly Mesh[]> extends AsyncDisposable {
  /** The nodes. Each is an ordinary `Mesh`, as returned by `createMesh`. */
  readonly nodes: Meshes;
  /** Virtual milliseconds since the simulation began. */
  readonly now: number;
  /** Resolves after `ms` milliseconds of virtual time. A handler can also call it to simulate slow work. */
  advance(ms: number): Promise<void>;
  /**
   * Partitions `nodes` from `others` (default: all other nodes). No message crosses the partition until `heal`.
   *
   * @example
   * const [a, b, c, d] = mesh.nodes;
   * mesh.partition([a, b], [c, d]);
   */
  partition(nodes: readonly Mesh[], others?: readonly Mesh[]): void;
  /** Blocks what `from` send to `to` (default: all other nodes) until `heal`. Messages the other way still arrive. */
  cut(from: readonly Mesh[], to?: readonly Mesh[]): void;
  /** Ends all partitions and cuts. */
  heal(): void;
  /**
   * Suspends a node, as `SIGSTOP` or a long garbage collection would. Until `resume`, it sends and receives nothing,
   * and its timers do not fire. Code that awaits anything else keeps running.
   */
  pause(node: Mesh): void;
  /** Resumes a paused node. It then receives the messages that arrived in the meantime. */
  resume(node: Mesh): void;
  /** Kills a node like `kill -9`: its peers see reset connections. Its `Mesh` stops, and pending operations reject. */
  crash(node: Mesh): void;
  /**
   * Restarts a node, stopping it first if it is running. It keeps its identity and its disk, but not the agents that
   * the program registered. Resolves with the new `Mesh`, which replaces the old one in `nodes`.
   *
   * With `link`, a site takes another invitation, and a hybrid member becomes a site. With `release`, the node
   * starts under that name of its code, as after a deploy. `coordination` replaces that option.
   *
   * With `bootEarlierMs`, it is a device without a battery clock: its wall clock starts that many milliseconds before
   * the date of its previous start, and stays behind. 0 repeats that date.
   */
  restart(
    node: Mesh,
    changes?: Pick<SimulatedNodeOptions, 'link' | 'release' | 'coordination'> & { readonly bootEarlierMs?: number },
  ): Promise<Mesh>;
  /** Starts a further node, and appends it to `nodes`. To scale in, call a node's own `stop()`. */
  add(options?: SimulatedNodeOptions): Promise<Mesh>;
  /**
   * Crashes a node, and starts a new machine with its options and an empty disk. Resolves with the new `Mesh`, which has
   * a new id and replaces the old one in `nodes`. Only with `validators: 'auto'` does it get the old one's seat in the
   * root by itself. The only device of a site with a `grant` is invited anew, with `replace`.
   */
  replace(node: Mesh): Promise<Mesh>;
  /** Makes each write to a node's disk take `writeMs`, also after a restart. 0 ends that. */
  slowDisk(node: Mesh, writeMs: number): void;
  /** Gives a node's links a slow or breaking line, also after a restart. `{}` ends that. Its own mesh is not affected. */
  throttle(node: Mesh, line: LineLimits): void;
  /** Sets a node's wall clock forward by `ms`, or back if negative. Its timers and `Date.now()` are not affected. */
  stepClock(node: Mesh, ms: number): void;
  /** Backs up the home of a node, or the root if it has none. Throws `INVALID_ARGUMENT` unless it is a validator there. */
  backUp(node: Mesh): SimulatedBackup;
  /**
   * Replaces all nodes of the backup's home that run, and recovers that home from the backup. That takes up to half
   * a minute of virtual time, while other homes go on.
   *
   * Resolves with the new meshes, the recovered one first. A restored root chooses its own validators, as with `'auto'`.
   */
  restore(backup: SimulatedBackup): Promise<readonly [Mesh, ...Mesh[]]>;
  /**
   * Does what `quorate recover --data-dir` does: stops a node, makes it the only validator of a new group with the state
   * on its own disk, and starts it. That is for its home, or the root if it has none, or both in a linked cluster.
   * Resolves with the new `Mesh`, which has a new id. Throws `INVALID_ARGUMENT` if the node never was a validator there.
   */
  recover(node: Mesh): Promise<Mesh>;
  /** Stops all nodes and the virtual clock, as `await using` does. */
  stop(): Promise<void>;
}
