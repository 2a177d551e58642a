// The three nodes are simulated. Python is real and reaches them on loopback, so the simulation runs in real time.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import { simulateMesh } from 'quorate/testing';
import { startPython } from './python.ts';

interface Notebook {
  add(text: string): Promise<string[]>;
}

test('another node finishes the call of one that crashes', async (t) => {
  const sim = await simulateMesh({ nodes: 3, realTime: true });
  t.after(() => sim.stop());
  const [first, second, third] = sim.nodes;

  // The first process gets a model that never answers, so the crash comes in the middle of the step.
  const silentModel = createServer().listen(0, '127.0.0.1').unref();
  await once(silentModel, 'listening');
  const MODEL_URL = `http://127.0.0.1:${(silentModel.address() as AddressInfo).port}`;
  const doomed = await startPython(first, { MODEL_URL, MODEL_KEY: '' });
  t.after(doomed.kill);

  const notebook = third.agents.get<Notebook>('notebook', 'ada');
  const reply = notebook.add('The ferry is late. There is fog.');
  await Promise.race([once(silentModel, 'request'), reply]);
  const successor = await startPython(second, { MODEL_URL: '', MODEL_KEY: '' });
  t.after(successor.kill);
  sim.crash(first);
  doomed.kill();

  assert.deepEqual(await reply, ['The ferry is late.']);
  assert.deepEqual(await notebook.add('It has left.'), ['The ferry is late.', 'It has left.']);
});
