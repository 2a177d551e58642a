/** An operator follows each offer of a retry twice, and every customer pays once. */
import { expect, it, onTestFinished } from 'vitest';
import { serveControl } from '../../../src/admin.ts';
import { chooseNode } from '../../../src/control/shell/running-node.ts';
import { createMesh } from '../../../src/index.ts';
import { run } from '../../cli/ran.ts';
import { runtimeFolder } from '../../cli/runtime-folder.ts';
import { openShop } from '../../process/shop.ts';

const billed = ['billed-1', 'billed-2', 'billed-3'];
const waited = ['waited-1', 'waited-2'];

/** The provider is back. Its messages are owed, and the customers who saw the error have paid since. */
async function afterOutage(owed = billed) {
  const runtime = runtimeFolder('quorate-advice-');
  const mesh = await createMesh({ logLevel: 'silent' });
  const server = await serveControl(mesh);
  onTestFinished(async () => {
    await server.stop();
    await mesh.stop();
    runtime.remove();
  });
  const { provider, pay, bill } = openShop(mesh);
  provider.errorFor = () => 'HTTP 503';
  await bill(owed);
  await pay(waited);
  provider.errorFor = () => undefined;
  await pay(waited);
  async function charged(): Promise<string[]> {
    for await (const { id } of mesh.workflows.select('open=true')) await mesh.workflows.get(id).result();
    return provider.charged.toSorted();
  }
  return { mesh, charged };
}

/** Splits a command as a shell would. */
const follow = (command: string) =>
  run(...Array.from(command.matchAll(/'([^']*)'|\S+/g), ([word, inQuotes]) => inQuotes ?? word).slice(1));

/** Returns the command that the output has after `lead`. */
async function offered(command: string, lead: RegExp): Promise<string> {
  const { out } = await run(...command.split(' '));
  const [, found] = new RegExp(`${lead.source}(quorate workflows rerun .*)`).exec(out) ?? expect.unreachable(out);
  return `${found}`;
}

const offers = {
  top: () => offered('top', /Retry:\s+/),
  'top --json': async () => JSON.parse((await run('top', '--json')).out).failures.groups[0].acts[0].command,
  "the doctor's finding about work": () => findAdvice(/owed messages: (quorate [^"]*)/),
  "health's finding about messages": () => findAdvice(/would do: '(quorate [^']*)'/),
};

async function findAdvice(pattern: RegExp): Promise<string> {
  const adviceIn = async (): Promise<string | undefined> => pattern.exec((await run('doctor', '--json')).out)?.[1];
  await expect.poll(adviceIn, { timeout: 30_000 }).toBeDefined();
  return `${await adviceIn()}`;
}

it.each(Object.entries(offers))('the retry of %s covers what is owed, and nothing else', async (_, offer) => {
  const { charged } = await afterOutage();
  const command: string = await offer();
  const { out: plan } = await follow(command);
  expect(plan).toContain('3 to change');
  expect(plan).not.toContain('got the error');
  expect(await charged()).toEqual(waited);
  for (const _ of [1, 2]) await follow(command.replace(' --dry-run', ''));
  expect(await charged()).toEqual([...billed, ...waited]);
});

it('repeats the calls whose callers got the error only by name, and counts them in any dry run', async () => {
  const { charged } = await afterOutage();
  const { out } = await run('workflows', 'rerun', '--where', 'state=failed', '--dry-run', '--json');
  expect(JSON.parse(out).groups).toMatchObject([
    { count: 3, reason: '' },
    { count: 2, reason: expect.stringContaining('got the error') },
  ]);
  const repeat = await offered('top', /Repeat for callers who got the error:\s+/);
  expect((await follow(repeat)).out).toMatch(/2 .*got the error/);
  await follow(repeat.replace(' --dry-run', ''));
  expect(await charged()).toEqual([...waited, ...waited].sort());
});

it('offers no retry if nothing is owed', async () => {
  await afterOutage([]);
  expect((await run('top')).out).not.toMatch(/Retry|owed=true/);
  const { out } = await run('doctor');
  expect(out).toContain('got the error');
  expect(out).not.toContain('workflows rerun');
});

it("warns on a run's page if the run is not owed, and offers nothing once it has a rerun", async () => {
  const { mesh } = await afterOutage();
  using client = (await chooseNode(undefined, { mustBeNamed: false })).client;
  const actsOf = async (id: string) => Reflect.get(Object(await client.request('workflows timeline', { id })), 'acts');
  for await (const { id, owed } of mesh.workflows.select('state=failed')) {
    const [{ label, warning }] = await actsOf(id);
    expect([label, warning.includes('got the error')]).toEqual(['Run again', !owed]);
    await mesh.workflows.get(id).rerun();
    expect(await actsOf(id)).toEqual([]);
  }
  expect.assertions(11);
});
