// A lock with a fencing token protects a file. The first writer is paused for longer than its lease, as a garbage
// collector or a suspended laptop would pause it. A second writer takes over, and the file refuses the first writer's
// late write. This runs in one process. With `mode: 'cluster'` and validators, the same code runs in many.
import assert from 'node:assert/strict';
import { mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { createMesh, isQuorateError, TokenGuard } from 'quorate';

/** The protected resource. It stores the highest token in the file itself, so that the token survives a restart. */
class FencedFile {
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
  }

  async read(): Promise<{ token: number; lines: string[] }> {
    return JSON.parse(await readFile(this.#path, 'utf8'));
  }

  /** Appends a line. Throws `STALE_TOKEN` if a later lock holder has already written. */
  async append(line: string, token: number): Promise<void> {
    const { token: highest, lines } = await this.read();
    const guard = new TokenGuard(highest);
    guard.check(token);
    await this.#replace({ token: guard.highest, lines: [...lines, line] });
  }

  /** Replaces the token and the lines atomically. */
  async #replace(content: { token: number; lines: string[] }): Promise<void> {
    await writeFile(`${this.#path}.new`, JSON.stringify(content));
    await rename(`${this.#path}.new`, this.#path);
  }

  static async create(path: string): Promise<FencedFile> {
    const file = new FencedFile(path);
    await file.#replace({ token: 0, lines: [] });
    return file;
  }
}

const folder = await mkdtemp(join(tmpdir(), 'quorate-lock-file-'));
await using mesh = await createMesh();
const ledger = await FencedFile.create(join(folder, 'ledger.json'));
const leaseMs = 2_000;
const firstWrote = Promise.withResolvers<void>();
const secondWrote = Promise.withResolvers<void>();

async function firstWriter(): Promise<void> {
  const lock = await mesh.coordination.lock('ledger', { leaseMs });
  console.log(`first writer holds the lock with token ${lock.token}`);
  await ledger.append('opened by the first', lock.token);
  assert.equal(lock.held, true);
  firstWrote.resolve();
  await sleep(50); // Lets the second writer queue for the lock.

  // Blocks the whole process: no timer fires, and no renewal is sent.
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2 * leaseMs);

  // `held` is false at once, even though no timer has fired yet.
  assert.equal(lock.held, false);
  console.log('first writer was paused for twice its lease, and sees that it lost the lock');

  // A writer that checked `held` just before the pause would still write. The token stops that write.
  await secondWrote.promise;
  try {
    await ledger.append('written late by the first', lock.token);
    assert.fail('the late write went through');
  } catch (error) {
    if (!isQuorateError(error, 'STALE_TOKEN')) throw error;
    console.log(`its late write is refused: ${error.message}`);
  }
}

async function secondWriter(): Promise<void> {
  await firstWrote.promise;
  await using lock = await mesh.coordination.lock('ledger', { leaseMs });
  console.log(`second writer holds the lock with token ${lock.token}`);
  await ledger.append('continued by the second', lock.token);
  secondWrote.resolve();
}

try {
  await Promise.all([firstWriter(), secondWriter()]);
  const { lines } = await ledger.read();
  assert.deepEqual(lines, ['opened by the first', 'continued by the second']);
  console.log('the file has the two lines written under the lock, and not the late one');
} finally {
  await rm(folder, { recursive: true });
}
