/** A node with a started SDK of OpenTelemetry, as an application has it. Tells its parent of each span, and does what the test of traces asks for. */
import { context, trace } from '@opentelemetry/api';
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
import { type ReadableSpan, SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace';
import { createMesh } from 'quorate';

export interface SpanSaid {
  readonly process: string;
  readonly name: string;
  readonly trace: string;
  readonly id: string;
  readonly parent: string | undefined;
  readonly error: unknown;
}

const [name = '', mesh = '', ...bootstrap] = process.argv.slice(2);

const say = (span: ReadableSpan): void => {
  const { traceId, spanId } = span.spanContext();
  const parent = span.parentSpanContext?.spanId;
  const error = span.attributes['error.type'];
  process.send?.({ process: name, name: span.name, trace: traceId, id: spanId, parent, error } satisfies SpanSaid);
};
const exporter = {
  export(spans: ReadableSpan[], done: (result: { readonly code: 0 }) => void) {
    for (const span of spans) say(span);
    done({ code: 0 });
  },
  shutdown: async () => undefined,
};
context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }));

const coordination = bootstrap.length === 0 ? ({ validators: ['self'], durable: false } as const) : {};
const node = await createMesh({ mode: 'cluster', mesh, name, discover: false, bootstrap, coordination });
process.once('disconnect', () => process.exit());

const ask = (agent: string) => node.call(agent, 'work', { method: 'do' });
const agent = (id: string, work: () => unknown) => node.registry.register(id, { do: work }, { kind: id });
if (name === 'a') {
  process.once('message', async () => {
    for (const kind of ['middle', 'last']) for await (const _found of node.registry.watch({ kind })) break;
    await node.coordination.tasks('jobs').add({ input: 1 });
    const outcome = await trace.getTracer('test').startActiveSpan('all', async (span) => {
      await ask('middle');
      await node.coordination.propose({ participants: ['middle', 'last'], proposal: 1, rule: 'unanimous' });
      const jobs = node.coordination.tasks('jobs');
      await jobs.result(await jobs.add({ input: 2 }));
      await (await node.workflows.start('release')).result();
      await node.call('last', 'work', { method: 'fail' }).catch(() => undefined);
      span.end();
      return 'done';
    });
    process.send?.(outcome);
  });
} else if (name === 'b') {
  await agent('middle', () => ask('last'));
  node.coordination.voter('middle', async () => (await ask('last')) === 1);
  node.workflows.define('release', async (flow) => flow.step('build', () => ask('last')));
} else {
  const fail = (): never => {
    throw new TypeError('broken');
  };
  await node.registry.register('last', { do: () => 1, fail }, { kind: 'last' });
  node.coordination.voter('last', () => true);
  void node.coordination.tasks('jobs').work(() => ask('last'));
}
process.send?.(node.status().addresses);
