import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { realClock } from '../../../../src/base/runtime/clock.ts';
import { PartialValue } from '../../../../src/features/links/chunks/partial-value.ts';
import { Shelf } from '../../../../src/features/links/chunks/shelf.ts';
import { partialsIn, partialsName } from '../../../../src/node/files/partials-file.ts';
import { hashOf } from '../../../../src/storage/chunk-store.ts';

it('a damaged file is replaced a minute later, and the new one outlasts a restart', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-partials-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  await writeFile(join(dir, partialsName), 'no database '.repeat(1_000));
  const warnings: string[] = [];
  let now = 0;
  const parts = {
    file: partialsIn(dir),
    clock: { ...realClock, now: () => now },
    logger: { warn: (text: string) => void warnings.push(text) },
  };
  const owner = { peer: 'bus', id: 'bus key' };
  const chunk = Buffer.from('half a film');
  const value = new PartialValue({ hash: 'film', bytes: 100_000 });
  value.append(hashOf(chunk), chunk, true);

  const shelf = new Shelf(parts);
  await shelf.save(() => [[owner, value]]);
  expect([shelf.holds(owner.id, value), warnings]).toEqual([false, [expect.stringContaining('damaged')]]);
  now = 60_000;
  await shelf.save(() => [[owner, value]]);
  await shelf.close();

  const next = new Shelf(parts);
  await next.open();
  expect([...next.fragmentsOf(owner.id, value.reference)]).toEqual([[hashOf(chunk), new Uint8Array(chunk), true]]);
  await next.close();
});
