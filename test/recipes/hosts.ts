/** Runs the programs of examples/recipes on a simulated mesh. */
import { registerHooks } from 'node:module';
import { onTestFinished, vi } from 'vitest';
import type { AgentDefinition } from '../../src/index.ts';
import { simulateMesh } from '../../src/testing.ts';
import { quiet } from '../mesh/mesh-nodes.ts';

/** A recipe imports the package by its name, which would otherwise lead to the build. */
export function fromSources<Recipe>(load: () => Promise<Recipe>): Promise<Recipe> {
  const hooks = registerHooks({
    resolve: (name, context, next) => next(name, { conditions: [...context.conditions, 'quorate-source'] }),
  });
  return load().finally(() => hooks.deregister());
}

/** Has `answer` serve every `fetch`, so that time can stay virtual. Call it before `hosting`, so that it ends later. */
export function serveFetch(answer: (request: Request) => Promise<Response>): void {
  vi.stubGlobal('fetch', (url: string | URL, init?: RequestInit) => answer(new Request(url, init)));
  onTestFinished(() => void vi.unstubAllGlobals());
}

/** The node `mesh` only calls. `loseHost` kills the one that hosts, and a third takes its place. */
export async function hosting(definitions: readonly AgentDefinition[], { replay = true } = {}) {
  const node = { logger: quiet };
  const sim = await simulateMesh({ nodes: [node, node, node], replay });
  onTestFinished(() => sim.stop());
  const [mesh, host, spare] = sim.nodes;
  for (const definition of definitions) host.agents.host(definition);
  function loseHost(): void {
    sim.crash(host);
    for (const definition of definitions) spare.agents.host(definition);
  }
  return { sim, mesh, host, loseHost };
}
