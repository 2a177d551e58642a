/** LangGraph's own tests of a checkpointer. */
import { deltaChannelHistoryTests, validate } from '@langchain/langgraph-checkpoint-validation';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { createMesh } from '../../../src/index.ts';
import { MeshSaver } from '../../../src/langgraph.ts';

// The suite expects them as globals.
const globals = { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it };
for (const [name, value] of Object.entries(globals)) vi.stubGlobal(name, value);
const mesh = await createMesh({ mode: 'local' });
afterAll(async () => {
  await mesh.stop();
  vi.unstubAllGlobals();
});

let count = 0;
const initializer = {
  checkpointerName: 'MeshSaver',
  createCheckpointer: () => new MeshSaver(mesh, { name: `checkpoints ${count++}` }),
};
validate(initializer);
deltaChannelHistoryTests(initializer);
