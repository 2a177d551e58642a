/** The entry point for pages. Most pages join a mesh, so it preloads that code before the first `createMesh`. */
import { whenSettled } from '../base/catching.ts';

void whenSettled(import('./node/neighbours/on-machine.ts')); // `createMesh` reports a failure.

export * from '../index.ts';
