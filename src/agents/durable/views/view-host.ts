/**
 * Makes the published view of an agent from its stored state. No view is stored, so none outlives its agent or the code
 * that made it, and no agent has to wake.
 */
import * as v from 'valibot';
import { ignoring } from '../../../base/catching.ts';
import { encodeLarge } from '../../../base/encoding/codec.ts';
import { kindOfId } from '../../../base/value.ts';
import type { CallContext } from '../../../protocols/messaging/messaging.ts';
import type { LocalRegistry } from '../../../protocols/registry/local-registry.ts';
import { isExpected, isReleased } from '../../../protocols/store/store.ts';
import type { AgentRecords } from '../../shared/states/agent-records.ts';
import { isNewerState, openState } from '../../shared/states/stored-form.ts';
import type { SleepingKind } from '../sleep/host.ts';

export const viewsId = 'quorate\tviews';

const viewRequest = v.object({ id: v.string(), known: v.optional(v.string()) });
/** The answer has no view if the watcher knows its version, and is undefined if the host cannot tell now. */
export const viewAnswer = v.optional(v.object({ version: v.string(), view: v.optional(v.instance(Uint8Array)) }));

interface Parts {
  readonly registry: Pick<LocalRegistry, 'serve'>;
  readonly records: Pick<AgentRecords, 'peek'>;
}

export function serveViews({ registry, records }: Parts, kinds: ReadonlyMap<string, SleepingKind>): void {
  const answer = async (request: unknown, signal: AbortSignal) => {
    const { id, known } = v.parse(viewRequest, request);
    const { config, facts } = kinds.get(kindOfId(id)) ?? {};
    if (config?.publish === undefined) return undefined;
    const stored = await records.peek(id, config.name, { merge: config.merge, signal });
    const version = `${facts?.publishes} ${stored.version}`;
    if (version === known) return { version };
    const { state } = openState(config, await stored.load());
    return { version, view: encodeLarge(`The view of agent '${id}'`, config.publish(state)) };
  };
  registry.serve(viewsId, (request: unknown, { signal }: CallContext) =>
    answer(request, signal).catch(
      ignoring(isExpected, isReleased, isNewerState, 'TIMED_OUT', 'STOPPED', () => signal.aborted),
    ),
  );
}
