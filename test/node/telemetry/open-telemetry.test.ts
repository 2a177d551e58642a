/** A mesh with the real SDK in this process; `test/process/traces.test.ts` has several processes. */
import { context, trace } from '@opentelemetry/api';
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks';
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from '@opentelemetry/sdk-trace';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { type CallContext, createMesh, defineAgent, type MeshOptions, type TraceContext } from '../../../src/index.ts';

const exporter = new InMemorySpanExporter();
beforeEach(() => {
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
  trace.setGlobalTracerProvider(new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }));
});
afterEach(() => {
  trace.disable();
  context.disable();
  exporter.reset();
  delete process.env['OTEL_SEMCONV_STABILITY_OPT_IN'];
});

/** A mesh whose agent answers with the trace that it sees. */
async function meshWithAgent(options?: MeshOptions) {
  const mesh = await createMesh(options);
  const handler = {
    look: (_: unknown, { trace: seen }: CallContext) => seen,
    async *count() {
      yield 1;
      yield 2;
    },
  };
  await mesh.registry.register('ada', handler, { kind: 'clerk' });
  return mesh;
}
const look = (mesh: Awaited<ReturnType<typeof meshWithAgent>>, given?: TraceContext) =>
  mesh.call<TraceContext | undefined>('ada', 1, { method: 'look', trace: given });
const spans = () =>
  exporter.getFinishedSpans().map((span) => ({ span, ids: span.spanContext(), parent: span.parentSpanContext }));

const id = 'a'.repeat(32);

it('goes on with the trace that a caller names, and hands its state on', async () => {
  await using mesh = await meshWithAgent();
  const seen = await look(mesh, { traceparent: `00-${id}-${'b'.repeat(16)}-01`, tracestate: 'x=1' });
  const [server, client] = spans();
  expect(client?.parent).toMatchObject({ traceId: id, spanId: 'b'.repeat(16) });
  expect(server?.parent?.spanId).toBe(client?.ids.spanId);
  expect(seen).toEqual({ traceparent: `00-${id}-${server?.ids.spanId}-01`, tracestate: 'x=1' });
});

it.each([
  ['nonsense', ''],
  ['no id', `00-${'0'.repeat(32)}-${'b'.repeat(16)}-01`],
  ['a version that there cannot be', `ff-${id}-${'b'.repeat(16)}-01`],
  ['a text that is too long', `00-${id}-${'b'.repeat(16)}-01${'x'.repeat(400)}`],
])('begins a trace of its own for %s', async (_, traceparent) => {
  await using mesh = await meshWithAgent();
  const seen = await look(mesh, { traceparent, tracestate: ',=;\n'.repeat(100) });
  expect(seen?.traceparent).toMatch(/^00-[\da-f]{32}-[\da-f]{16}-01$/);
  expect(seen?.traceparent).not.toContain(id);
});

it('has the run of a message below its sender, and sends no span again in a replay', async () => {
  const quiet = () => {};
  await using mesh = await createMesh({ logger: { debug: quiet, info: quiet, warn: quiet, error: quiet } });
  const ledger = defineAgent({ name: 'ledger', actions: { count: () => Promise.reject(new RangeError('Closed.')) } });
  const writer = defineAgent({
    name: 'writer',
    actions: {
      async write({ flow, send }) {
        await flow.step('think', () => 1);
        send(ledger, 'all').count();
      },
    },
  });
  mesh.agents.host(ledger);
  mesh.agents.host(writer);
  let executions = 0;
  const job = mesh.workflows.define('job', async (flow) => {
    await flow.call(writer, 'ada').write();
    await flow.step('file', () => 1);
    if (++executions === 1) await flow.replay();
  });
  await (await job.start(undefined)).result();
  const named = (name: string) => spans().filter(({ span }) => span.name === name);
  await expect.poll(() => named('ledger/count')[0]?.span.attributes['error.type']).toBe('RangeError');
  const parentOf = (name: string) =>
    spans().find(({ ids }) => ids.spanId === named(name)[0]?.parent?.spanId)?.span.name;
  const chain = ['ledger/count', 'send ledger/count', 'writer/write', 'call writer/write'];
  expect(chain.map(parentOf)).toEqual([...chain.slice(1), `${parentOf('job file')}`]);
  expect([parentOf('writer.write think'), named('call writer/write').length]).toEqual(['writer/write', 1]);
});

it('has a span for a stream, from its opening to its end', async () => {
  await using mesh = await meshWithAgent();
  for await (const _ of mesh.stream('ada', 1, { method: 'count' })) expect(spans()).toHaveLength(0);
  expect(spans().map(({ span }) => [span.name, span.kind])).toContainEqual(['clerk/count', 2]);
});

it('names agents as tools for language models do, where that is wished', async () => {
  process.env['OTEL_SEMCONV_STABILITY_OPT_IN'] = 'http,gen_ai_latest_experimental';
  await using mesh = await meshWithAgent();
  await look(mesh);
  const attributes = {
    'gen_ai.operation.name': 'invoke_agent',
    'gen_ai.agent.id': 'ada',
    'gen_ai.agent.name': 'clerk',
  };
  expect(spans()[0]?.span).toMatchObject({ name: 'invoke_agent clerk', attributes });
});

it('tells nothing with `telemetry: false`, and hands on what the caller says', async () => {
  await using mesh = await meshWithAgent({ telemetry: false });
  const given = { traceparent: `00-${id}-${'b'.repeat(16)}-01` };
  expect(await look(mesh, given)).toEqual(given);
  expect(spans()).toEqual([]);
});
