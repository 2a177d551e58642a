// A release workflow that waits for an approval and survives `kill -9`. Its process is killed during the wait, and
// another process continues after the last finished step.
import assert from 'node:assert/strict';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { createMesh } from 'quorate';

await using mesh = await createMesh({ mode: 'cluster', mesh: 'example-release' });

if (process.send !== undefined) {
  mesh.workflows.define('release', async (flow, tag: string) => {
    const built = await flow.step('build', () => ({ image: `app:${tag}`, pid: process.pid }), { retries: 3 });
    const { by } = await flow.approve('publish', built);
    // If this step runs twice, it gets the same key, so the receiver can ignore the duplicate.
    return flow.step('publish', ({ key }) => ({ ...built, by, key, publishedIn: process.pid }), {
      undo: () => console.log(`${tag} is withdrawn`),
    });
  });
  if (process.connected) await once(process, 'disconnect');
} else {
  const workers = [1, 2].map(() => fork(import.meta.filename));
  const run = await mesh.workflows.start<{ pid: number; by: string; publishedIn: number }>('release', 'v2.0.0');
  for await (const { waitsFor } of run.watch()) {
    const [asked] = waitsFor;
    if (asked === undefined) continue;
    const { image, pid } = asked.question as { image: string; pid: number };
    console.log(`Process ${pid} has built ${image} and waits for a person. It is killed now`);
    workers.find((worker) => worker.pid === pid)?.kill('SIGKILL');
    break;
  }
  // Or in a terminal: quorate workflows approve <id> publish --by ada
  await run.approve('publish', { approved: true, by: 'ada' });
  const { pid, by, publishedIn } = await run.result();
  console.log(`${by} has approved, and process ${publishedIn} has published it`);
  assert.notEqual(pid, publishedIn);
  for (const { at, what, name } of await run.history()) {
    console.log(`  ${new Date(at).toISOString().slice(11, 23)} ${what} ${name ?? ''}`);
  }
  for (const worker of workers) if (worker.connected) worker.disconnect();
}
