import { fork } from 'node:child_process';
import * as fc from 'fast-check';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client.ts';
import { servedRoutes } from '../../src/integrations/http/routes.ts';
import { pollUntil } from '../mesh/poll.ts';
import { nextMessage } from '../next-message.ts';
import { execArgv } from '../programs.ts';
import { runs } from '../simulation/seeds.ts';
import { plain } from './served.ts';

const id = fc.noBias(fc.nat(300));
const value = fc.oneof(
  fc.jsonValue(),
  fc.dictionary(fc.constantFrom('$bytes', '$map', '$error', '$date', '__proto__'), fc.jsonValue(), { maxKeys: 1 }),
);
const granted: Record<string, string> = { agent: 'echo', map: 'm', name: 's', key: 'k' };
const request = fc.noBias(fc.constantFrom(...servedRoutes(false))).chain(([op, { input }]) => {
  const names = Object.keys(input);
  const fields = Object.fromEntries(names.map((name) => [name, name in granted ? fc.constant(granted[name]) : value]));
  const requiredKeys = names.filter((name) => input[name]?.isRequired);
  // Almost any random option is refused, so some requests have none, and get further.
  const least = Object.fromEntries(Object.entries(fields).filter(([name]) => requiredKeys.includes(name)));
  const args = fc.oneof(fc.record(fields, { requiredKeys }), fc.record(least));
  return fc
    .record({ id, args, key: fc.option(fc.string()) })
    .map((rest) => JSON.stringify({ type: 'request', ...rest, op }));
});
const odd = fc.oneof(
  fc.uint8Array(),
  fc.json(),
  fc
    .record({ type: fc.constantFrom('cancel', 'credit', 'renew', 'request'), id, token: value })
    .map((frame) => JSON.stringify(frame)),
  fc.tuple(request, fc.nat(120), fc.string()).map(([text, at, put]) => text.slice(0, at) + put + text.slice(at + 1)),
);
const bombs = ['{},', '[', '[],', '0,', '"é",', '{"$error":{"message":""}},', '9'].map((part) => [
  `{"type":"request","id":1,"op":"agents/call","args":{"agent":"echo","message":[${part.repeat(4e6 / part.length)}0]}}`,
]);

it('no frames end a gateway with a small heap, or disturb another client', async () => {
  const child = fork(new URL('gateway-process.ts', import.meta.url), {
    execArgv: [...execArgv, '--max-old-space-size=128'],
  });
  onTestFinished(() => void child.kill());
  const { url, token } = await nextMessage<{ url: string; token: string }>(child);
  using other = connect(url, { token });
  const rounds = await fc.sample(fc.tuple(fc.array(request, { minLength: 10 }), odd), { seed: 43, numRuns: runs(150) });
  const seen = new Set<unknown>();
  for (const sent of [...rounds.map((round) => round.flat()), ...bombs]) {
    const { ws, frames, ask } = await plain(url, token);
    for (const frame of sent) ws.send(frame);
    ask(1e9, 'map/get', { map: 'm', key: 'k' });
    await pollUntil(() => ws.readyState !== ws.OPEN || frames.some((frame) => frame.id === 1e9));
    for (const { type, error } of frames) seen.add(error?.code ?? type);
    ws.terminate();
    expect(await other.call('echo', 1)).toBe(1);
  }
  expect([...seen]).toEqual(expect.arrayContaining(['end', 'INVALID_ARGUMENT', 'NOT_PERMITTED', 'PAYLOAD_TOO_LARGE']));
  expect(seen).not.toContain('INTERNAL');
});
