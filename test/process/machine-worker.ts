/** A program with a state machine of its own: adds one, prints the sum, and runs until SIGTERM. */
import { createMesh } from 'quorate';
import { sum } from './sum-machine.ts';

const mesh = await createMesh({ mode: 'cluster', coordination: { machines: [sum] } });
process.on('SIGTERM', () => void mesh.stop());
console.log(JSON.stringify({ sum: await mesh.coordination.stateMachine(sum).submit(1, { timeoutMs: 60_000 }) }));
