/** The released examples race with their own child processes. These edits make them wait as today's examples do. */
import type { Edit } from './sources.ts';

export const racesOfAll: readonly Edit[] = [
  [
    'shared-rate-limit.ts',
    "  await once(process, 'disconnect');",
    "  process.send?.('done');\n  await once(process, 'disconnect');",
  ],
  ['shared-rate-limit.ts', '{ once }', '{ on, once }'],
  [
    'shared-rate-limit.ts',
    `for (const [at, child] of children.entries()) {
    child.on('message', (admitted) => void counts[at + 1]?.push(admitted as number));
    child.send(until);
  }`,
    `const reporting = children.map(async (child, at) => {
    child.send(until);
    for await (const [message] of on(child, 'message')) {
      if (message === 'done') return;
      counts[at + 1]?.push(message);
    }
  });`,
  ],
  ['shared-rate-limit.ts', 'await pause(100);', 'await Promise.all(reporting);'],
  ['shared-temperature.ts', '{ once }', '{ on, once }'],
  ['shared-temperature.ts', 'await once(process,', 'if (process.connected) await once(process,'],
  [
    'shared-temperature.ts',
    `for (;;) {
      const [{ variable, value }] = (await once(worker, 'message')) as [{ variable: string; value: number }];
      if (value === 0.25) return \`\${variable} is \${value}\`;
    }`,
    `for await (const [{ variable, value }] of on(worker, 'message', { close: ['disconnect'] })) {
      if (value === 0.25) return \`\${variable} is \${value}\`;
    }
    throw new Error('A worker has ended before it was notified.');`,
  ],
  [
    'shared-temperature.ts',
    'console.log(await mesh.call(',
    "for await (const { type } of mesh.registry.watch({ capabilities: 'llm' })) if (type === 'up') break;\n  console.log(await mesh.call(",
  ],
];

/** The first release lacks these examples. */
export const racesOfLater: readonly Edit[] = [
  [
    'worker-pool.ts',
    'await using mesh',
    'if (isWorker && !process.connected) over.abort(); // It did so while this file was loading.\nawait using mesh',
  ],
  ['coding-agents.ts', 'if (agent.connected)', 'if (!agent.killed)'],
  [
    'coding-agents.ts',
    "agent.exitCode ?? agent.signalCode ?? once(agent, 'exit')",
    "agent.signalCode ?? once(agent, 'close')",
  ],
];
