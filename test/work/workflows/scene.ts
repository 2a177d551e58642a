/** Processes that define the same workflows, and that a test can kill. */

import { createJournal } from '../../../src/features/journal.ts';
import type { Flow } from '../../../src/work/workflows/calls.ts';
import { MeshWorkflows } from '../../../src/work/workflows/mesh-workflows.ts';
import type { WorkflowOptions, WorkflowRun } from '../../../src/work/workflows/workflows.ts';
import { SharedOrder, settle } from '../../protocols/store/local-store.ts';
import { outcomeOf, until } from './waiting.ts';

export type Code = (flow: Flow, input: never) => unknown;

/** A process that hangs keeps its runs until its lease ends. */
type Death = 'exit' | 'hang';

export class Scene {
  readonly shared = new SharedOrder([createJournal()]);
  readonly client = new MeshWorkflows(this.shared.node());
  readonly warnings: unknown[] = [];
  isAlive = false;
  #kill = (_how: Death): void => undefined;

  /** Starts a process, after killing the last one. With `keysByPosition`, it offers its workflows as earlier releases did. */
  async deploy(
    codes: Record<string, Code>,
    { keysByPosition, ...options }: WorkflowOptions & { keysByPosition?: boolean } = {},
  ): Promise<void> {
    this.kill();
    const store = this.shared.node();
    const submit = store.client.submit.bind(store.client);
    if (keysByPosition)
      store.client.submit = (command, within) =>
        submit(command.kind === 'journal.attend' ? { ...command, namedKeys: [] } : command, within);
    const { clock } = store;
    const never = () => new Promise<never>(() => undefined);
    let isDead = false;
    const workflows = new MeshWorkflows({
      ...store,
      clock: Object.assign(Object.create(null), {
        now: () => clock.now(),
        wallNow: () => clock.wallNow(),
        after: (ms: number, fire: () => void) => clock.after(ms, () => isDead || fire()),
      }),
      onError: (error) => void this.warnings.push(error),
    });
    this.#kill = (how) => {
      isDead = true;
      Object.assign(store.ordering, { submit: never, query: never });
      if (how === 'hang') return;
      // A new session makes the validators count the runs of the last one as lost.
      const other = this.shared.node({ id: store.self } as never).client;
      void other.submit({ kind: 'journal.attend', session: [store.epoch + 1, 0], leaseMs: 100, serves: [] });
    };
    this.isAlive = true;
    for (const [name, code] of Object.entries(codes)) workflows.define(name, code, options);
    await settle();
  }

  kill(how: Death = 'exit'): void {
    if (this.isAlive) this.#kill(how);
    this.isAlive = false;
  }

  /** Kills the process from inside its code. */
  crash(how?: Death): Promise<never> {
    this.kill(how);
    return new Promise(() => undefined);
  }

  until(isSo: () => boolean): Promise<void> {
    return until(this.shared, isSo);
  }

  async pass(ms: number): Promise<void> {
    await this.shared.clock.advance(ms);
    this.shared.tick();
    await settle();
  }

  resultOf(run: WorkflowRun<unknown>): Promise<unknown> {
    return outcomeOf(this.shared, run.result());
  }
}
