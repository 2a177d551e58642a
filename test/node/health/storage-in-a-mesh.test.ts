/** The quota of a group of validators, in virtual time. */
import { expect, it, vi } from 'vitest';
import { CommandClient } from '../../../src/protocols/store/client/client.ts';
import { simulateMesh } from '../../../src/testing.ts';
import { fill, quotaBytes } from './filling.ts';

it('a node that stores nothing is told of a full storage, and of its end, and asks nothing while all is idle', async () => {
  const node = { coordination: { quotaBytes } };
  await using mesh = await simulateMesh({ nodes: [node, node, node, node, node], seed: 1, validators: 3 });
  const [writer, , , , bystander] = mesh.nodes;
  expect(bystander.status().coordination.replica).toBeUndefined();
  const levels = () => mesh.nodes.map((node) => node.health().findings.map(({ check, level }) => `${check} ${level}`));
  const everywhere = (...found: string[]) => mesh.nodes.map(() => found);
  levels();
  await mesh.advance(5_000);
  expect(levels()).toEqual(everywhere());

  await fill(writer, 0.81);
  await mesh.advance(1_000);
  expect(levels()).toEqual(everywhere('storage warn'));
  await expect(fill(writer, 1)).rejects.toMatchObject({ code: 'LIMIT_EXCEEDED' });
  await mesh.advance(1_000);
  expect(levels()).toEqual(everywhere('storage fail'));
  expect(mesh.nodes.every((node) => node.health().ready)).toBe(true);

  await mesh.advance(30_000);
  using queries = vi.spyOn(CommandClient.prototype, 'query');
  await mesh.advance(120_000);
  expect(queries).not.toHaveBeenCalled();

  const pages = writer.coordination.map('pages');
  for await (const { key } of pages.entries()) await pages.delete(key);
  await mesh.advance(10_000);
  expect(levels()).toEqual(everywhere());
});
