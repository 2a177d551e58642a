/** An agent, a stream and a run, as the state of a component. */
import { useEffect, useMemo, useState } from 'react';
import type { AnyApi } from '../agents/api/starting.ts';
import { QuorateError } from '../base/errors.ts';
import type { Value } from '../base/value.ts';
import type { Client, ClientAgent, ClientRun, Published } from '../client/client.ts';
import type { WorkflowStatus, WorkflowWait } from '../work/workflows/workflows.ts';
import { useOpen } from './provider.ts';
import { recovering } from './retrying.ts';

type Source<View> = (client: Client, name: string, signal: AbortSignal, hasFailed: boolean) => AsyncIterable<View>;

/** Returns the latest view of `name`, and never one of an earlier name or client. `source` must not change. */
function useLatest<View>(source: Source<View>, name: string | undefined): [View | undefined, QuorateError | undefined] {
  const open = useOpen();
  const owner = useMemo(() => ({ open, name }), [open, name]);
  const [seen, setSeen] = useState<{ owner: object; view: View | undefined; error: unknown }>();
  useEffect(() => {
    const { open, name } = owner;
    if (name === undefined) return undefined;
    const left = new AbortController();
    let client: Client | undefined;
    let view: View | undefined;
    let failure: unknown;
    const show = (error?: unknown): void => {
      failure = error;
      // With `keepTrying`, a loop waits through a refusal without failing.
      const refusal = client?.phase === 'refused' ? client.error : undefined;
      if (!left.signal.aborted) setSeen({ owner, view, error: error ?? refusal });
    };
    const follow = async (): Promise<void> => {
      client = open();
      const read = async (): Promise<void> => {
        for await (view of source(open(), name, left.signal, failure !== undefined)) show();
      };
      await recovering(client, left.signal, read, show).finally(client.onStatus(() => show(failure)));
    };
    follow().catch(show);
    return () => left.abort();
  }, [owner, source]);
  return seen?.owner === owner ? [seen.view, seen.error as QuorateError | undefined] : [undefined, undefined];
}

export interface AgentView<Of = AnyApi> {
  /** What the kind publishes. Undefined until that has arrived. */
  readonly state: Published<Of> | undefined;
  /** The agent's methods, as in `call.pay(5)`. It changes only with the agent or the client. */
  readonly call: ClientAgent<Of>;
  /** Why `state` is not being updated. A call rejects with its own error. */
  readonly error: QuorateError | undefined;
}

const states: Source<unknown> = (client, id, signal) => client.agents.watch(id, { signal });

/**
 * Follows what an agent publishes. `Of` is the type of its definition.
 *
 * @example
 * const { state, call } = useAgent<typeof account>('account', 'ada');
 */
export function useAgent<Of = AnyApi>(kind: string, key: string): AgentView<Of> {
  const open = useOpen();
  const [state, error] = useLatest(states, `${kind}/${key}`);
  const call = useMemo(() => methodsOf(() => open().agents.get(kind, key)), [open, kind, key]);
  return { state, call, error } as AgentView<Of>;
}

/** A render may name a method, as in `onSave={call.save}`. Only calling it needs the client. */
function methodsOf(agent: () => object): object {
  return new Proxy<Record<string, unknown>>(
    {},
    {
      get(known, name) {
        if (typeof name !== 'string' || name === 'then' || name === 'toJSON') return undefined;
        const form =
          (suffix?: string) =>
          (...given: unknown[]): unknown => {
            const method = Reflect.get(agent(), name);
            return (suffix === undefined ? method : method[suffix])(...given);
          };
        known[name] ??= Object.assign(form(), { stream: form('stream'), start: form('start'), attach: form('attach') });
        return known[name];
      },
    },
  );
}

export interface StreamView<T = unknown> {
  /** The values so far. They begin again when the writer does. */
  readonly items: readonly T[];
  /** `interrupted`: the writer is gone, and another may take over. A topic stays `open`. */
  readonly status: 'open' | 'interrupted' | 'ended';
  readonly error: QuorateError | undefined;
}

/** `values` only grows, so that it is copied for each render and not for each item. */
async function* entries(client: Client, name: string, signal: AbortSignal, hasFailed: boolean) {
  let values: unknown[] = [];
  const view = (status: StreamView['status']) => ({ values, length: values.length, status });
  const stream = client.streams.get(name);
  // An empty stream has no entry that would clear the error.
  if (hasFailed && (await stream.info({ signal }))?.lastOffset === undefined) yield view('open');
  for await (const { type, value } of stream.read({ signal })) {
    if (type === 'restart') values = [];
    if (type === 'item') values.push(value);
    yield view(type === 'interrupted' ? type : 'open');
  }
  // Closing the client also ends the loop.
  if (client.status !== 'closed') yield view('ended');
}

/** Reads a durable stream from its start, and follows it. Without a name it reads nothing. */
export function useStream<T = unknown>(name: string | undefined): StreamView<T> {
  const [view, error] = useLatest(entries, name);
  const items = useMemo(() => (view?.values.slice(0, view.length) ?? []) as T[], [view]);
  return { items, status: view?.status ?? 'open', error };
}

export interface RunView<Result = Value> extends Pick<ClientRun, 'approve' | 'signal' | 'cancel'> {
  readonly status: WorkflowStatus | undefined;
  /** The questions that wait for `approve`. Answering needs the verb `approve` in the grant. */
  readonly approvals: readonly WorkflowWait[];
  /** It is there as soon as `status.state` is `done`. */
  readonly result: Result | undefined;
  /** Why the run has failed, or cannot be read. */
  readonly error: QuorateError | undefined;
}

async function* statuses(client: Client, id: string, signal: AbortSignal) {
  const run = client.workflows.get<unknown>(id);
  for await (const status of run.watch({ signal })) {
    yield { status, result: status.state === 'done' ? await run.result({ signal }) : undefined };
    // Throws the cause.
    if (status.state === 'failed' || status.state === 'cancelled') await run.result({ signal });
  }
}

/** Follows the run of a workflow or of a durable call. Without an id it follows nothing. */
export function useRun<Result = Value>(id: string | undefined): RunView<Result> {
  const open = useOpen();
  const [view, error] = useLatest(statuses, id);
  const approvals = useMemo(() => view?.status.waitsFor.filter(({ kind }) => kind === 'approval') ?? [], [view]);
  const acts = useMemo((): Pick<ClientRun, 'approve' | 'signal' | 'cancel'> => {
    function run(): ClientRun {
      if (id === undefined) throw new QuorateError('INVALID_ARGUMENT', 'useRun has no id yet. Start the run first.');
      return open().workflows.get(id);
    }
    return {
      approve: async (...given) => run().approve(...given),
      signal: async (...given) => run().signal(...given),
      cancel: async (...given) => run().cancel(...given),
    };
  }, [open, id]);
  return { status: view?.status, result: view?.result as Result | undefined, approvals, error, ...acts };
}
