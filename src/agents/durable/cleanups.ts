/** The host's side of `onDelete`: the workflow of a kind's cleanups (`work/workflows/journal/cleanups.ts`). */

import * as v from 'valibot';
import { reportUnless } from '../../base/catching.ts';
import { withPatches } from '../../base/encoding/patch.ts';
import { QuorateError } from '../../base/errors.ts';
import type { OnDelete } from '../../base/forwarding.ts';
import type { Runtime } from '../../base/runtime/runtime.ts';
import type { Value } from '../../base/value.ts';
import type { Homes } from '../../work/homes/homes.ts';
import { entriesOf } from '../../work/workflows/handles/journal-pages.ts';
import type { HomeWorkflows } from '../../work/workflows/home-workflows.ts';
import { cleanupInput, stateNote } from '../../work/workflows/journal/cleanups.ts';
import { cleanupOf } from '../../work/workflows/journal/commands.ts';
import type { MeshFlow } from '../../work/workflows/mesh-flow.ts';
import type { Workflow } from '../../work/workflows/workflows.ts';
import type { KindConfig } from '../shared/kinds/kind-options.ts';
import { openState } from '../shared/states/stored-form.ts';

interface CleanupsParts extends Pick<Runtime, 'onError'> {
  readonly homes: Homes;
  readonly workflows: HomeWorkflows;
}

/** About ten minutes, in which a deploy can replace a host whose code is too old for the state. */
const readRetries = 15;

export class Cleanups {
  readonly #parts: CleanupsParts;
  readonly #byKind = new Map<string, Pick<Workflow<unknown, void>, 'dispose'>>();

  constructor(parts: CleanupsParts) {
    this.#parts = parts;
  }

  /** Serves the cleanups of a kind in the place of its former definition. Returns the function that ends that. */
  define(config: KindConfig): () => Promise<void> {
    const { name, onDelete, patches, chain } = config;
    const options = { replace: true, namedKeys: true, ...(patches && { patches }), ...(chain && { chain }) };
    const code = onDelete && ((flow: MeshFlow, input: unknown) => this.#run(config, onDelete, flow, input));
    // The marks of a client's code say how it is replayed.
    const workflow = code && this.#parts.workflows.define(cleanupOf(name), Object.assign(code, onDelete), options);
    const former = this.#byKind.get(name);
    if (workflow === undefined) this.#byKind.delete(name);
    else this.#byKind.set(name, workflow);
    former?.dispose().catch(reportUnless(this.#parts.onError, `replacing the kind '${name}'`, 'STOPPED'));
    return async () => {
      if (this.#byKind.get(name) === workflow) this.#byKind.delete(name);
      await workflow?.dispose();
    };
  }

  async #run(config: KindConfig, onDelete: OnDelete<MeshFlow>, flow: MeshFlow, input: unknown): Promise<void> {
    if (!v.is(cleanupInput, input))
      throw new QuorateError('NOT_PERMITTED', 'onDelete cannot continue as new. Move the loop into a child workflow.');
    const read = async ({ signal }: { readonly signal: AbortSignal }): Promise<Value> => {
      const stored = await this.#storedState(input.run, signal);
      openState(config, stored); // A state that this code cannot open fails the attempt, and not the run.
      return stored;
    };
    try {
      const stored = await flow.step('last state', read, { retries: readRetries });
      await onDelete(flow, input.agent, openState(config, stored).state as object);
    } catch (error) {
      // Nobody waits for the result, and an erasure deletes the failed run.
      this.#parts.onError(error, `onDelete in run '${flow.id}'`);
      throw error;
    }
  }

  async #storedState(id: string, signal: AbortSignal): Promise<Value> {
    const { client } = (await this.#parts.homes.find(id, { signal })).store;
    const messages = { NOT_FOUND: () => `The agent's last state was deleted with run '${id}'. Clean up by hand.` };
    const parts: Uint8Array[] = [];
    for await (const entry of entriesOf(client, { kind: 'journal.read', id, details: true }, messages, { signal })) {
      if (entry.kind === 'began' && entry.name === stateNote) parts.push(entry.value as Uint8Array);
      else if (entry.kind !== 'started') break;
    }
    const [base, ...patches] = parts;
    if (base === undefined) return undefined;
    const loaded = await Promise.all(patches.map((patch) => client.load(patch, { signal })));
    return withPatches(await client.loadValue<Value>(base, { signal }), loaded);
  }
}
