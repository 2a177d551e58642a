/** What the command line says of a pause. */
import { expect, it, onTestFinished } from 'vitest';
import { serveControl } from '../../../src/admin.ts';
import { createMesh, defineAgent } from '../../../src/index.ts';
import { run } from '../../cli/ran.ts';
import { runtimeFolder } from '../../cli/runtime-folder.ts';
import { quiet } from '../../mesh/mesh-nodes.ts';

const quorate = (line: string) => run(...line.split(' ')).then(({ out, err }) => out + err);

it('shows who has paused a kind, and why', async () => {
  const runtime = runtimeFolder('quorate-paused-');
  onTestFinished(() => runtime.remove());
  await using mesh = await createMesh({ logger: quiet });
  await serveControl(mesh);
  const orders = mesh.agents.host(defineAgent({ name: 'order', actions: { place: () => 1 } }));
  expect(await quorate('agents paused')).toBe('Nothing is paused.\n');
  await mesh.agents.pause({ kind: 'order' }, { by: 'bo', reason: 'outage' });
  const { id } = await orders.get('a').place.start();
  for (const line of ['agents paused', 'inspect order/a', `workflows show ${id}`, 'doctor'])
    expect(await quorate(line)).toMatch(/bo\s+\(?outage/);
  expect(await quorate('doctor')).not.toContain('workflows resume');
  await mesh.agents.pause({ id: 'order/new' });
  for (const _ of ['kind', 'agent']) await quorate(`${/agents unpause [^']+/.exec(await quorate('doctor'))}`);
  expect(await quorate('agents paused')).toBe('Nothing is paused.\n');
});
