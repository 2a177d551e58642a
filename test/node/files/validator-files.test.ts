/** Which log a validator goes on from, whatever has become of the marks beside it. */
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { openValidatorLog } from '../../../src/node/files/validator-files.ts';
import type { GroupDefinition } from '../../../src/protocols/store/group/definition.ts';

let dataDir: string;
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-validator-'));
});
afterEach(() => rm(dataDir, { recursive: true, force: true }));

const group = (n: number): GroupDefinition => ({ id: new Uint8Array(32).fill(n) }) as never;
const mark = (): string => join(dataDir, 'validator', 'started');

async function recordsFound(of: GroupDefinition): Promise<number> {
  const log = await openValidatorLog({ dataDir, durable: true }, of);
  const { length } = log.recovered;
  log.append({ kind: 'proposal', epoch: 0, seq: length + 1, view: 0, bytes: Uint8Array.of(1) });
  await log.close();
  return length;
}

describe('the log of a validator', () => {
  it('is found again whatever its mark says', async () => {
    expect(await recordsFound(group(1))).toBe(0);
    const kept = await recordsFound(group(1));
    expect(kept).toBeGreaterThan(0);
    const written = await readFile(mark(), 'utf8');
    for (const damaged of ['', `${written}\n`, `f${written.slice(1)}`, written.toUpperCase()]) {
      await writeFile(mark(), damaged);
      expect(await recordsFound(group(1))).toBeGreaterThan(0);
    }
  });

  it('of another group stays apart', async () => {
    await recordsFound(group(1));
    expect(await recordsFound(group(2))).toBe(0);
    expect(await recordsFound(group(2))).toBeGreaterThan(0);
    expect(await recordsFound(group(1))).toBeGreaterThan(0);
  });

  it('that is gone is not taken for a first start, damaged mark or not', async () => {
    await recordsFound(group(1));
    await rm(join(dataDir, 'validator', 'pbft.log'));
    await expect(recordsFound(group(1))).rejects.toMatchObject({ code: 'VALIDATOR_FAILED' });
    await writeFile(mark(), '');
    await expect(recordsFound(group(1))).rejects.toMatchObject({ code: 'VALIDATOR_FAILED' });
  });
});
