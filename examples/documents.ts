// Counts the words in a folder of documents, on three processes that keep everything themselves. A workflow puts the
// documents into a queue, and collects the counts. One process is killed with `kill -9`, later all are, and the result
// is still right. Give it a folder of any size: node examples/documents.ts node_modules
import assert from 'node:assert/strict';
import { type ChildProcess, fork } from 'node:child_process';
import { hash } from 'node:crypto';
import { EventEmitter, once } from 'node:events';
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join, resolve } from 'node:path';
import { createMesh, type NodeId } from 'quorate';
import { ensureNodeKey } from 'quorate/admin';

const [folder = join(import.meta.dirname, '..', 'docs'), home = '', name = '', ...ids] = process.argv.slice(2);

async function documentsIn(root: string): Promise<string[]> {
  const all = await readdir(root, { recursive: true, withFileTypes: true });
  const texts = all.filter((file) => file.isFile() && /\.(md|txt|html|json|map|[cm]?[jt]s)$/.test(file.name));
  return texts.map((file) => resolve(file.parentPath, file.name)).sort();
}

function summarize(content: Uint8Array) {
  const words = new TextDecoder().decode(content).match(/\S+/g)?.length ?? 0;
  return { words, bytes: content.length, sha256: hash('sha256', content) };
}
type Summary = ReturnType<typeof summarize>;

if (process.send !== undefined) {
  process.once('disconnect', () => process.exit());
  const quiet = () => undefined; // The nodes would warn of each other's deaths.
  const mesh = await createMesh({
    mode: 'cluster',
    mesh: basename(home),
    dataDir: join(home, name),
    coordination: { validators: ids as NodeId[], timeoutMs: 60_000 },
    logger: { debug: quiet, info: quiet, warn: quiet, error: console.error },
  });
  const queue = mesh.coordination.tasks<Uint8Array, Summary>('documents');
  void queue.work(
    ({ key, input }) => {
      process.send?.({ counted: key });
      return summarize(input);
    },
    { concurrency: 16 },
  );

  const count = mesh.workflows.define('count', async (flow, root: string) => {
    const paths = await flow.step('list', () => documentsIn(root));
    const batches = Object.values(Object.groupBy(paths, (_, index) => Math.floor(index / 20))) as string[][];
    // A step that runs again adds no task twice, because the keys are the same.
    const countAll = async (batch: string[], signal: AbortSignal) => {
      const tasks = await Promise.all(batch.map(async (key) => ({ key, input: await readFile(key) })));
      const keys = await queue.add(tasks, { signal });
      return Promise.all(keys.map((key) => queue.result(key, { signal })));
    };
    const counts = await flow.map(batches, (batch, index) =>
      flow.step(`batch ${index}`, ({ signal }) => countAll(batch, signal), { retries: 5 }),
    );
    return counts.flat();
  });
  // Every process asks for the same run, also after a restart.
  const run = await count.start(folder, { id: 'count' });
  process.send({ result: await run.result() });
} else {
  const paths = await documentsIn(folder);
  const state = await mkdtemp(join(tmpdir(), 'documents-'));
  const names = ['a', 'b', 'c'];
  const validators = await Promise.all(names.map((one) => ensureNodeKey(join(state, one))));

  const news = new EventEmitter();
  const counted = new Set<string>();
  const start = (one: string) =>
    fork(import.meta.filename, [folder, state, one, ...validators])
      .on('message', (message: { counted?: string; result?: Summary[] }) => {
        if (message.counted === undefined) news.emit('result', message.result);
        else news.emit('progress', counted.add(message.counted));
      })
      .on('exit', (code) => assert.equal(code, null, `Process ${one} has failed.`));
  const kill = (some: ChildProcess[]) =>
    Promise.all(some.map((child) => child.kill('SIGKILL') && once(child, 'close')));
  const began = Date.now();
  const say = (text: string) => console.log(`${((Date.now() - began) / 1000).toFixed(1).padStart(6)} s  ${text}`);
  async function after(share: number, text: string): Promise<void> {
    while (counted.size < Math.floor(share * paths.length)) await once(news, 'progress');
    say(`${counted.size} of ${paths.length} documents are counted. ${text}`);
  }

  let processes = names.map(start);
  await after(1 / 3, 'One process is killed');
  await kill(processes.splice(0, 1));
  await after(2 / 3, 'The other two are killed, and all three start again');
  await kill(processes);
  processes = names.map(start);
  const [result] = (await once(news, 'result')) as [Summary[]];
  const sum = (field: 'words' | 'bytes') => result.reduce((total, one) => total + one[field], 0);
  const largest = result.reduce((most, { bytes }) => Math.max(most, bytes), 0);
  const inMB = (bytes: number) => `${(bytes / 1e6).toFixed(2)} MB`;
  say(`${sum('words')} words in ${inMB(sum('bytes'))}; the largest document has ${inMB(largest)}`);
  await kill(processes);
  await rm(state, { recursive: true });

  const expected: Summary[] = [];
  for (const path of paths) expected.push(summarize(await readFile(path)));
  assert.deepEqual(result, expected);
  console.log('A plain loop over the files gives the same counts and hashes.');
}
