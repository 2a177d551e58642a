/** Runs one scenario, in the namespaces and the folder that `check-clients.ts` has made for it. */
import { networkInterfaces } from 'node:os';
import { messageOf } from '../../src/base/errors.ts';
import { scenarios } from './scenarios.ts';

const scenario = scenarios[process.argv[2] ?? ''];
const isIsolated = process.ppid === 1 && Object.keys(networkInterfaces()).join() === 'lo';
try {
  if (!isIsolated || scenario === undefined) throw new Error('Start this with: npm run check:clients');
  await scenario();
  process.exit(0); // The kernel ends all other processes of the namespace.
} catch (error) {
  console.error(messageOf(error));
  process.exit(1);
}
