/** What the command line says of owed and delayed messages. */
import { expect, it, onTestFinished } from 'vitest';
import { serveControl } from '../../../src/admin.ts';
import { createMesh, defineAgent } from '../../../src/index.ts';
import { run } from '../../cli/ran.ts';
import { runtimeFolder } from '../../cli/runtime-folder.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';

const quorate = (line: string) => run(...line.split(' ')).then(({ out, err }) => out + err);

it('inspect, a ban, a cleanup, a rerun and a deletion each say what becomes of messages', async () => {
  const runtime = runtimeFolder('quorate-owed-');
  onTestFinished(() => runtime.remove());
  await using mesh = await createMesh({ logger: quiet });
  await serveControl(mesh);
  const card = defineAgent({
    name: 'card',
    retryMessages: { retries: 0 },
    actions: { charge: () => Promise.reject(new Error('503')) },
  });
  const order = defineAgent({
    name: 'order',
    actions: {
      place({ send }) {
        send(card, 'a').charge();
        send(card, 'a').charge(undefined, { delayMs: 86_400_000 });
      },
    },
  });
  mesh.agents.host(card);
  await mesh.agents.host(order).get('a').place(undefined, { subject: 'ada', idempotencyKey: 'first' });
  const owed = () => mesh.workflows.list({ owed: true });
  await expect.poll(owed).toHaveLength(1);
  expect(await quorate('inspect order/a')).toMatch(/DELAYED MESSAGE.*\ncharge +order\/a +card\/a/);

  const [, advised = ''] = /quorate (.*)/.exec(await quorate('access ban ada')) ?? [];
  await expect.poll(() => quorate(advised)).toMatch(/cancelled.* a rerun.*\n.*failed.* a rerun/);
  expect(await quorate('workflows delete --ended --keep-keys')).toMatch(
    /^0 runs deleted.*\nSpared.*\n {2}2 of card.charge: card/,
  );
  expect(await quorate('workflows delete --ended')).toMatch(
    /Freed the idempotency keys.*\n {2}1 of order.place: order\/a\/place:first/,
  );

  expect(await quorate('access unban adda')).toContain('was not banned');
  expect(await quorate('access unban ada')).toContain('The ban is lifted');
  await quorate(`workflows rerun ${(await owed())[0]?.id}`);
  expect(await quorate('workflows list --state cancelled')).toContain('run again as');
  expect(await quorate('agents delete card/a')).toContain('also deleted 2 messages that had not taken effect');
});
