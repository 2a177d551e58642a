// One temperature for a fleet. Every agent with the capability "llm" is notified of each change, wherever it runs,
// including agents that register later.
import { fork } from 'node:child_process';
import { on, once } from 'node:events';
import { createMesh, type VariableNotice } from 'quorate';

const bootstrap = process.argv.slice(2);
await using mesh = await createMesh({ mode: 'cluster', bootstrap });

// Define the variable the same way on every node that uses it. Reading `value` is as cheap as reading a field.
const temperature = mesh.variables.float('temperature', {
  min: 0,
  max: 2,
  step: 0.05,
  default: 0.7,
  affects: { capabilities: 'llm' },
  resolve: 'median',
});

if (bootstrap.length > 0) {
  const llm = {
    complete: (prompt: string) => `${prompt} … (at ${temperature.value})`,
    variableChanged: ({ variable, value }: VariableNotice<number>) => void process.send?.({ variable, value }),
  };
  await mesh.registry.register(`llm-${process.pid}`, llm, { capabilities: ['llm'] });
  if (process.connected) await once(process, 'disconnect');
} else {
  const workers = [1, 2, 3].map(() => fork(import.meta.filename, [...mesh.status().addresses]));
  const notices = workers.map(async (worker) => {
    for await (const [{ variable, value }] of on(worker, 'message', { close: ['disconnect'] })) {
      if (value === 0.25) return `${variable} is ${value}`;
    }
    throw new Error('A worker has ended before it was notified.');
  });
  await temperature.set(0.25);
  console.log(`here at once: ${temperature.value}`);
  for (const notice of await Promise.all(notices)) console.log(`an agent was notified: ${notice}`);
  for await (const { type } of mesh.registry.watch({ capabilities: 'llm' })) if (type === 'up') break;
  console.log(await mesh.call({ capabilities: 'llm' }, 'Once upon a time', { method: 'complete' }));
  console.log(temperature.explain().summary);
  for (const worker of workers) worker.disconnect();
  await Promise.all(workers.map((worker) => once(worker, 'exit')));
}
