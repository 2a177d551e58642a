/** The example imports the package, so it runs in a process of its own. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { execArgv } from '../../programs.ts';

const program = `
import { simulateMesh } from 'quorate/testing';
import { grant, hostDesk, sites } from './desk.ts';
import { standIn } from './model.ts';
import { defineStyle, hostWriter } from './writer.ts';

const sim = await simulateMesh({ seed: 1, nodes: [{}, ...sites.map((zone) => ({ zone, link: { grant } }))] });
let [office, north, south, west] = sim.nodes;
const lines = [];
let calls = 0;
let onCall = () => {};
async function model(prompt) {
  calls += 1;
  onCall();
  await sim.advance(2_000);
  return standIn(prompt);
}
function deploy(release) {
  hostDesk(office, release, (line) => lines.push(line));
  return defineStyle(office);
}
const start = () => office.workflows.start('headline', 'The harbour bridge reopens on Monday after long repairs.');

deploy(1);
for (const site of [north, south, west]) hostWriter(site, model);
await sim.advance(5_000);
await (await start()).result();

sim.partition([south]);
const writing = new Promise((resolve) => (onCall = resolve));
const { id } = await start();
await writing;
office = await sim.restart(office);
const style = deploy(2);
await office.workflows.get(id).result();

sim.heal();
await sim.advance(120_000);
for (let story = 0; story < 6; story++) await (await start()).result();
await sim.advance(120_000);
const styles = [await style.get(), await defineStyle(south).get()];
const trials = style.explain().learnt.choices.reduce((sum, choice) => sum + choice.trials, 0);
console.log(JSON.stringify({ lines, calls, trials, styles }));
await sim.stop();
`;

it('runs examples/newsroom through a cut link and a deploy, and learns the best prompt', async () => {
  const cwd = join(import.meta.dirname, '../../../examples/newsroom');
  const words = [...execArgv, '--input-type=module', '-e', program];
  const { stdout, stderr } = await promisify(execFile)(process.execPath, words, { cwd });
  const { lines, ...totals } = JSON.parse(stdout);

  expect(stderr).toBe('');
  expect(lines).toHaveLength(8);
  expect(lines[0]).toContain('(2 judges; writer/north, writer/south, writer/west)');
  expect(lines[1]).toContain('(3 judges; writer/north, writer/west)');
  expect(lines[2]).toContain('writer/south');
  expect(totals).toEqual({ calls: 32, trials: 32, styles: ['plain', 'plain'] });
});
