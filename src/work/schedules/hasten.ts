/** Cuts short the pauses of calls that have failed, because the code that they call may have been fixed. */
import * as v from 'valibot';
import { pause } from '../../base/runtime/clock.ts';
import type { Tasks } from '../../protocols/coordination/primitives/tasks/tasks.ts';
import type { Store } from '../../protocols/store/store.ts';
import { accepted } from './commands.ts';

/** Tells whether a deploy may have changed the code of an agent. */
export type Deploy = (agent: string) => boolean;

/** After this many failures, a pause lasts half a minute or more. Shorter ones end soon enough. */
const slowFailures = 6;
/** The calls are released in portions, so that thousands of agents do not wake at once. */
const portion = 32;
const portionMs = 100;

const calledAgent = v.object({ agent: v.string() });

export async function hasten(
  { client, clock }: Store,
  { queue, tasks }: { readonly queue: string; readonly tasks: Pick<Tasks, 'list'> },
  deploy: Deploy,
  signal: AbortSignal,
): Promise<void> {
  const keys: string[] = [];
  const release = (): Promise<unknown> =>
    Promise.all(
      keys
        .splice(0)
        .map(async (key) => accepted(await client.repeat({ kind: 'tasks.hasten', queue, key }, { signal }))),
    );
  for await (const { key, failures, input } of tasks.list({ state: 'waiting', largeValues: false, signal })) {
    // A large input is left out, and its agent is then unknown.
    if (failures < slowFailures || (v.is(calledAgent, input) && !deploy(input.agent))) continue;
    if (keys.push(key) < portion) continue;
    await release();
    await pause(clock, portionMs, signal);
  }
  await release();
}
