import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createMesh } from '../../../src/index.ts';
import { MeshSaver } from '../../../src/langgraph.ts';
import { size } from '../../simulation/seeds.ts';
import { chat, contents, keysIn, on, say, storedBytes, text, watched } from './graphs.ts';

const turns = size(240, 1000);

it(`keeps a thread of ${turns} turns on disk in bytes that grow with its length`, { timeout: 1_200_000 }, async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorate-langgraph-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }));
  await using mesh = await createMesh({
    mode: 'cluster',
    discover: false,
    dataDir,
    coordination: { validators: ['self'] },
  });
  const graph = chat().compile({ checkpointer: new MeshSaver(mesh) });
  const used = [await storedBytes(mesh)];
  for (let turn = 1; turn <= turns; turn++) {
    await graph.invoke(say(text(turn)), on('t'));
    if (turn % (turns / 4) === 0) used.push(await storedBytes(mesh));
  }
  const [start = 0, first = 0, , third = 0, last = 0] = used;
  expect(last - third).toBeLessThan(1.2 * (first - start));
  // No row is ever replaced, so this is also what was sent. Whole lists would take many times as much.
  expect(last - start).toBeLessThan(turns * 10_000);

  let reads = 0;
  const counting = watched(mesh, (method) => {
    if (method !== 'entry') reads++;
  });
  const cold = chat().compile({ checkpointer: new MeshSaver(counting) });
  const expected = Array.from({ length: turns }, (_, at) => [text(at + 1), text(text(at + 1))]).flat();
  expect(contents((await cold.getState(on('t'))).values)).toEqual(expected);
  expect(reads).toBeLessThan(12);

  await new MeshSaver(mesh).deleteThread('t');
  expect(await keysIn(mesh)).toEqual([]);
});
