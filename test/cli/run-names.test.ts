/** The runs of votes and bids have hidden methods, and digests in their ids. People read neither. */
import { expect, it, onTestFinished } from 'vitest';
import { serveControl } from '../../src/admin.ts';
import { runIdOf } from '../../src/base/access/owned-ids.ts';
import { nameOfWorkflow, storedRunId, withReadableIds } from '../../src/base/reporting/run-names.ts';
import { createMesh, defineAgent } from '../../src/index.ts';
import { run } from './ran.ts';
import { runtimeFolder } from './runtime-folder.ts';

const key = 'a'.repeat(32);

it.each(['vote', 'bid'])('spells the id of a %s in a way that leads back to it, and to no action', (name) => {
  const hidden = runIdOf('judge/ada', `$${name}`, key);
  expect(withReadableIds(hidden)).toBe(`judge/ada/${name}:+${key}`);
  for (const id of [hidden, `${hidden}/1`, runIdOf('judge/ada', name, key), runIdOf('judge/ada', name, `+${key}`)])
    expect(storedRunId(withReadableIds(id))).toBe(id);
  expect(nameOfWorkflow(`$${name}.start`)).toBe(`${name}.start`);
  expect(nameOfWorkflow(`shop.$${name}s`)).toBe(`shop.$${name}s`);
});

it('names votes and bids in commands, logs, errors and delays, and keeps their ids in JSON', async () => {
  onTestFinished(runtimeFolder('quorate-names-').remove);
  const logged: string[] = [];
  const log = (message: string): void => void logged.push(message);
  await using mesh = await createMesh({ logger: { debug: log, info: log, warn: log, error: log } });
  await using _control = await serveControl(mesh);
  const fail = (): never => {
    throw new TypeError('no model');
  };
  mesh.workflows.define('think', (flow) => flow.sleep(600_000));
  mesh.agents.host(
    defineAgent({
      name: 'judge',
      state: {},
      bid: fail,
      vote: ({ flow, key }) => (key === 'ada' ? flow.step('ask', fail, { retries: 0 }) : flow.child<boolean>('think')),
      actions: {},
    }),
  );
  const review = mesh.workflows.define('review', async (flow) => {
    await flow.auction('job', { bidders: ['judge/ada'], resource: 1, mechanism: 'sealedBidFirstPrice', bidMs: 60_000 });
    await flow.propose('draft', { participants: ['judge/ada', 'judge/bo'], proposal: 1, rule: { quorum: 1 } });
  });
  await review.start();
  await expect.poll(() => mesh.workflows.list({ state: 'failed' })).toHaveLength(2);
  const delayOfBo = async () => (await mesh.workflows.list({ agent: 'judge/bo' }))[0]?.delay?.message;
  await expect.poll(delayOfBo).toContain("its child 'judge/bo/vote:+");

  const { out: table } = await run('workflows', 'list', '--workflow', 'judge.vote', '--state', 'failed');
  const [printedId = ''] = /judge\/ada\/vote:\S+/.exec(table) ?? [];
  const texts = [table, logged.join('\n'), await mesh.workflows.get<string>(printedId).result().catch(String)];
  const ofOneRun = ['show', 'result'].map((word) => ['workflows', word, printedId]);
  for (const command of [['workflows'], ['storage'], ['top'], ['doctor'], ['inspect', 'judge/ada'], ...ofOneRun]) {
    const { out, err } = await run(...command);
    texts.push(out + err);
  }
  for (const text of texts) {
    expect(text).toMatch(/judge(\.|\/ada\/)vote/);
    expect(text).not.toMatch(/\$(vote|bid)|\/~[\da-f]{32}/);
  }
  for (const command of ['workflows', 'top']) {
    const { out } = await run(command, '--json');
    expect(out).toContain(`"id":"${storedRunId(printedId)}","workflow":"judge.$vote"`);
  }
});
