/** The host's side of `onDelete`: the workflow of a kind's cleanups (`work/workflows/journal/cleanups.ts`). */

import * as v from 'valibot';
import { copies } from '../../base/copies.ts';
import { withPatches } from '../../base/encoding/patch.ts';
import { QuorateError } from '../../base/errors.ts';
import { forwarded } from '../../base/forwarding.ts';
import type { Runtime } from '../../base/runtime/runtime.ts';
import type { Value } from '../../base/value.ts';
import type { Homes } from '../../work/homes/homes.ts';
import { entriesOf } from '../../work/workflows/handles/journal-pages.ts';
import { cleanupInput, stateNote } from '../../work/workflows/journal/cleanups.ts';
import type { MeshFlow } from '../../work/workflows/mesh-flow.ts';
import type { Agents } from '../api/agents.ts';
import { openState } from '../shared/states/stored-form.ts';
import type { Definition, RunCode } from './definition/definition.ts';

export interface CleanupParts extends Pick<Runtime, 'onError'> {
  readonly homes: Homes;
  readonly agents: Agents;
}

/** About ten minutes, in which a deploy can replace a host whose code is too old for the state. */
const readRetries = 15;

export function cleanupCodeOf(parts: CleanupParts, definition: Definition): RunCode | undefined {
  const { onDelete, watchClients } = definition;
  if (onDelete === undefined) return undefined;
  const code: RunCode = (flow, input) => cleanUp(parts, definition, flow, input);
  // `workflows.define` knows the code of clients by these keys.
  return watchClients === undefined ? code : Object.assign(code, { [forwarded]: true, [copies]: watchClients });
}

async function cleanUp(parts: CleanupParts, definition: Definition, flow: MeshFlow, input: unknown): Promise<void> {
  const { name: kind, onDelete } = definition;
  if (!v.is(cleanupInput, input))
    throw new QuorateError('NOT_PERMITTED', 'onDelete cannot continue as new. Move the loop into a child workflow.');
  const read = async ({ signal }: { readonly signal: AbortSignal }): Promise<Value> => {
    const stored = await storedState(parts, input.run, signal);
    openState(definition, stored); // A state that this code cannot open fails the attempt, and not the run.
    return stored;
  };
  try {
    const stored = await flow.step('last state', read, { retries: readRetries });
    const { agent: id } = input;
    const { state } = openState(definition, stored);
    await onDelete?.({ id, kind, key: id.slice(kind.length + 1), state, flow, agents: parts.agents });
  } catch (error) {
    // Nobody waits for the result, and an erasure deletes the failed run.
    parts.onError(error, `onDelete in run '${flow.id}'`);
    throw error;
  }
}

async function storedState({ homes }: CleanupParts, id: string, signal: AbortSignal): Promise<Value> {
  const { client } = (await homes.find(id, { signal })).store;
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
