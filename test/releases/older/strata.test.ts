/** Release 0.4.0 knows no strata. Its tickets and sums open, and lose no rating. */
import { expect, it } from 'vitest';
import type { Mesh } from '../../../src/index.ts';
import { baseCodec } from '../../../src/protocols/variables/learning/sums/codec.ts';
import { readLabel } from '../../../src/protocols/variables/learning/sums/strata.ts';
import { baseKeyOf } from '../../../src/protocols/variables/learning/trial-log.ts';
import { sumsMap } from '../../../src/protocols/variables/learning/trial-logs.ts';
import { directory, node } from '../../mesh/mesh-nodes.ts';
import { totalOf } from '../../protocols/variables/learning/sums/world.ts';
import { released } from '../released-mesh.ts';

const coordination = { validators: ['self' as const] };
const modelOf = (mesh: Mesh) =>
  mesh.variables.choice('model', { choices: ['small', 'medium', 'large'], default: 'small', learn: true });
const expectTrials = (mesh: Mesh, count: number) =>
  expect.poll(() => modelOf(mesh).explain().learnt?.trials).toBe(count);

/** The second context just has room for a stratum, and the third has none. */
async function teach(issuer: Mesh, rater: Mesh, subject?: string): Promise<string[]> {
  const tickets: string[] = [];
  for (const context of ['fi', 'x'.repeat(121), 'x'.repeat(128)]) {
    const { id } = await modelOf(issuer).trial({ context, among: ['small', 'medium'], subject });
    expect(await modelOf(rater).rate(id, 1, { subject })).toEqual({ counted: true });
    tickets.push(id);
  }
  return tickets;
}

async function storedAt(mesh: Mesh) {
  const entry = await mesh.coordination.map(sumsMap).get(baseKeyOf('model'));
  const rows = baseCodec.decode(entry?.value)?.tally.rows ?? [];
  return { ...totalOf(rows), limited: totalOf(rows.filter(({ context }) => readLabel(context).among)).rated };
}

it('what 0.4.0 has stored opens with its receipts', async () => {
  const options = { dataDir: await directory(), coordination };
  const old = await released(options, 'da49738e');
  const tickets = [...(await teach(old, old, 'ada')), ...(await teach(old, old))];
  await expectTrials(old, 6);
  await old.stop();

  const upgraded = await node(options);
  await expectTrials(upgraded, 6);
  expect(modelOf(upgraded).explain().learnt?.contexts).toEqual(['fi', 'x'.repeat(121), 'x'.repeat(128)]);
  for (const id of tickets) await modelOf(upgraded).rate(id, 0);
  await expect.poll(() => storedAt(upgraded)).toMatchObject({ issued: 6, rated: 6, sum: 0, limited: 0 });
});
