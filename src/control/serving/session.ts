/** A serving session defines one client's manifests on this node, and removes them when the client drains or is lost. */

import { warnUnless } from '../../base/catching.ts';
import { copies, type WatchCopies } from '../../base/copies.ts';
import { QuorateError } from '../../base/errors.ts';
import { forwarded, HostLost } from '../../base/forwarding.ts';
import { fillNotesOf } from '../../base/reporting/fill-notes.ts';
import type { Value } from '../../base/value.ts';
import type { Mesh } from '../../node/mesh.ts';
import { defineAgent } from './agent-proxy.ts';
import { defineKind } from './kind-proxy.ts';
import { keyOfManifest, type Manifest } from './manifests.ts';
import { type Message, messageReader } from './messages.ts';
import { Pool, type Undefine, type Workers } from './pool.ts';
import { Resuming } from './resuming.ts';
import { forwardRun } from './run-proxy.ts';
import { ServedCounts } from './served-counts.ts';
import type { Flow } from './verb-calls.ts';
import type { Worker } from './worker.ts';

/** Manifests of a later stage tend to call those of an earlier one, so earlier stages start first and end last. */
const stages = [['agent'], ['kind'], ['workflow', 'queue']] as const;
const byNode = new WeakMap<
  Mesh['access'],
  { readonly pools: Map<string, Pool>; readonly resuming: Resuming; readonly counts: ServedCounts }
>();

function sharedOn(mesh: Mesh) {
  return byNode.getOrInsertComputed(mesh.access, () => ({
    pools: new Map<string, Pool>(),
    resuming: new Resuming(mesh),
    counts: new ServedCounts(fillNotesOf(mesh)),
  }));
}

function poolOf(mesh: Mesh, manifest: Manifest): Pool {
  const { pools, resuming } = sharedOn(mesh);
  const key = keyOfManifest(manifest);
  const defineHere = (latest: Manifest, workers: Workers): Undefine | Promise<Undefine> =>
    define(mesh, latest, workers);
  return pools.getOrInsertComputed(key, () => new Pool(defineHere, resuming, () => pools.delete(key)));
}

function define(mesh: Mesh, manifest: Manifest, workers: Workers): Undefine | Promise<Undefine> {
  if (manifest.type === 'agent') return defineAgent(mesh, manifest, workers);
  if (manifest.type === 'kind') return defineKind(mesh, manifest, workers);
  const { type: _, namedKeys: _named, name, ...options } = manifest as Manifest<'workflow'>;
  const code = (flow: Flow, input: unknown) =>
    forwardRun(flow, workers.pick(flow.id), { of: 'workflow', start: { name, input } });
  // A chosen concurrency may protect something, so it holds for all copies together.
  const watchCopies: WatchCopies = (listener) =>
    workers.watchCopies((count) => listener(options.concurrency === undefined ? count : 1));
  const marks = { [forwarded]: true, [copies]: watchCopies };
  const workflow = mesh.workflows.define(name, Object.assign(code, marks), options);
  // The name is free at once, so a successor need not wait for the running steps.
  return () => void workflow.dispose().catch(warnUnless(`ending the workflow '${name}'`, 'STOPPED'));
}

export class ServingSession {
  readonly worker: Worker;
  /** The error with which the node has ended the session, if any. */
  failure: unknown;
  readonly #mesh: Mesh;
  readonly #read: (messages: unknown) => Message[];
  readonly #resuming: Resuming;
  readonly #served: { readonly type: Manifest['type']; leave(): Promise<void> }[] = [];
  #draining: Promise<void> | undefined;
  #uncount: (() => void) | undefined;

  constructor(mesh: Mesh, worker: Worker) {
    this.#mesh = mesh;
    this.worker = worker;
    this.#read = messageReader(worker.declared);
    this.#resuming = sharedOn(mesh).resuming;
    // Work that only this node's stop cuts short is still wanted. The client keeps it for its next session.
    worker.beforeCancel = () => {
      if (mesh.status().state !== 'running') this.end(new QuorateError('STOPPED', 'The node stops. Offer again.'));
    };
  }

  async serve(manifests: readonly Manifest[]): Promise<void> {
    const { worker } = this;
    if (worker.client !== undefined && !worker.isLost)
      this.#uncount = sharedOn(this.#mesh).counts.admit(worker.client.subject, manifests);
    for (const { resumes = [], ...manifest } of stages
      .flat()
      .flatMap((type) => manifests.filter((one) => one.type === type))) {
      if (worker.isLost || this.#draining !== undefined) return;
      const left = new AbortController();
      this.#served.push({ type: manifest.type, leave: async () => left.abort() });
      this.#resuming.join(worker, manifest, resumes, left.signal);
      if (manifest.type === 'queue') this.#work(manifest);
      else {
        const pool = poolOf(this.#mesh, manifest);
        this.#served.push({ type: manifest.type, leave: () => pool.leave(worker) });
        await pool.join(worker, manifest);
      }
    }
    worker.send({ type: 'ready' });
  }

  /** Takes all of the messages, or none if one is not valid. */
  receive(messages: unknown): void {
    for (const message of this.#read(messages)) {
      if (message.type === 'drain') this.#draining ??= this.#drain();
      else this.worker.receive(message);
    }
  }

  end(failure?: unknown): void {
    this.failure ??= failure;
    this.worker.lose();
    this.#uncount?.();
    this.#uncount = undefined;
    for (const { leave } of this.#served.splice(0)) void leave();
  }

  async #drain(): Promise<void> {
    for (const types of stages.toReversed()) {
      await Promise.all(
        types.flatMap((type) => [
          ...this.#served.filter((one) => one.type === type).map(({ leave }) => leave()),
          this.worker.drain(type),
        ]),
      );
    }
    this.end();
  }

  #work({ type, name, ...options }: Manifest<'queue'>): void {
    const over = new AbortController();
    const queue = this.#mesh.coordination.tasks<Value, unknown>(name);
    const working = queue
      .work(
        async (task) => {
          const { key, input, note, token, group, failures } = task;
          // These tell a client that has kept a task whether this is the same, or a later one with its key.
          const keeper = this.#resuming.keeperOf({ type, name }, key);
          const identity = {
            serial: Reflect.get(task, 'number'),
            now: Date.now(),
            ...(keeper && { addedAt: (await queue.get(key))?.addedAt ?? 0 }),
          };
          const message = { type: 'task', name, key, input, note, token, group, attempt: failures + 1, ...identity };
          const services = {
            progress: (next: Value) => task.progress(next),
            askHuman: (text: string) => task.askHuman(text),
          };
          try {
            return await (keeper ?? this.worker).invoke(type, message, task.signal, { services });
          } catch (error) {
            if (!(error instanceof HostLost)) throw error;
            return task.giveBack(undefined, { lost: error.mayHaveRun });
          }
        },
        { ...options, signal: over.signal },
      )
      .catch((error: unknown) => this.end(error));
    const leave = (): Promise<void> => {
      over.abort();
      return working;
    };
    this.#served.push({ type, leave });
  }
}
