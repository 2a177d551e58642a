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
  expect(await quorate('agents paused')).toMatch(/^No kind or agent is paused.\n--all adds/);
  await mesh.agents.pause({ kind: 'order' }, { by: 'bo', reason: 'outage' });
  const { id } = await orders.get('a').place.start();
  for (const line of ['agents paused', 'inspect order/a', `workflows show ${id}`, 'doctor'])
    expect(await quorate(line)).toMatch(/bo\s+\(?outage/);
  expect(await quorate('doctor')).not.toContain('workflows resume');
  await mesh.agents.pause({ id: 'order/new' });
  for (const _ of ['kind', 'agent']) await quorate(`${/agents unpause [^']+/.exec(await quorate('doctor'))}`);
  expect(await quorate('agents paused --all')).toBe('Nothing is paused.\n');
});

it('pauses a workflow or a queue, and shows who has done so, and why', async () => {
  const runtime = runtimeFolder('quorate-paused-');
  onTestFinished(() => runtime.remove());
  await using mesh = await createMesh({ logger: quiet });
  await serveControl(mesh);
  const ship = mesh.workflows.define('ship', (flow) => flow.step('send', () => 'sent'));
  const why = '--operator bo --reason outage';

  // Without --whole, the line changes only the runs that there are.
  await quorate(`workflows pause --where workflow=ship ${why}`);
  await quorate('workflows pause --whole --where workflow=ship --dry-run');
  expect(await (await ship.start()).result()).toBe('sent');
  expect(await quorate('workflows pause --whole --where workflow=shp')).toContain("Did you mean 'ship'");
  expect(await quorate('workflows pause --whole --where workflow=ship state=running')).toContain('only the term');
  expect(await quorate('workflows pause --whole --where workflow=quorate.bulk')).toContain('belongs to the library');
  expect(await quorate('workflows pause --whole some-run')).toContain('--whole needs --where');

  expect(await quorate(`workflows pause --whole --where workflow=ship ${why}`)).toContain('with its future runs');
  const run = await ship.start();
  for (const line of ['agents paused --all', `workflows show ${run.id}`, 'doctor', 'log'])
    expect(await quorate(line)).toMatch(/bo\b.*outage/);
  expect(await quorate('agents paused --json')).toBe('');
  expect(await quorate('workflows resume --where workflow=ship')).toContain('its workflow is paused; add --whole');
  await quorate(`${/workflows resume [^']+/.exec(await quorate('doctor'))}`);
  expect(await run.result()).toBe('sent');

  await quorate(`tasks pause mail ${why}`);
  expect(await quorate('agents paused --all')).toMatch(/queue mail .* bo +outage/);
  await expect.poll(() => quorate('doctor')).toMatch(/queue 'mail' was paused .* ago by bo \(outage\)/);
  await quorate(`${/tasks resume [^']+/.exec(await quorate('doctor'))}`);
  expect(await quorate('agents paused --all')).toBe('Nothing is paused.\n');
  const logged = await Array.fromAsync(mesh.operationsLog.list({ target: 'mail' }), ({ verb }) => verb);
  expect(logged).toEqual(['tasks resume', 'tasks pause']);
});
