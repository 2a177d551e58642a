/** An office that hosts no agents of homes, and the homes 'east' and 'west'. */
import { expect } from 'vitest';
import type { AgentDefinition, Mesh } from '../../../src/index.ts';
import { simulateMesh } from '../../../src/testing.ts';

export const rules = ['byKey', 'spread'] as const;
export type Rule = (typeof rules)[number];

/** `before` gets the office while no node has heard of the kind. */
export async function twoHomes<Api, View>(
  rule: Rule,
  definition: AgentDefinition<Api, View>,
  { before, replay = false }: { readonly before?: (office: Mesh) => void; readonly replay?: boolean } = {},
) {
  const logged: string[] = [];
  const quiet = () => {};
  const logger = { debug: quiet, info: quiet, warn: quiet, error: (text: string) => void logged.push(text) };
  const inHome = (name: string) =>
    rule === 'byKey' ? ({ logger, mode: 'hybrid', zone: name } as const) : { logger, home: name };
  const sim = await simulateMesh({ nodes: [{ logger }, inHome('east'), inHome('west')], validators: 1, replay });
  const [office, east, west] = sim.nodes;
  before?.(office);
  await sim.advance(1_000);
  const hosted = [east, west].map((host) => host.agents.host(definition));
  await sim.advance(10_000);
  let tried = 0;
  return {
    ...{ sim, office, east, west, hosted },
    /** Resolves with a first segment of keys that live in this home. A spread one is pinned by a stream. */
    async unitIn(home: string): Promise<string> {
      while (rule === 'spread') {
        const unit = `u${tried++}`;
        const stream = office.streams.get(`${definition.name}/${unit}/pin`);
        await stream.append(1);
        await stream.delete();
        if ((await office.homes.of(stream.name)) === home) return unit;
      }
      return home;
    },
    async cutOff(node: Mesh): Promise<void> {
      sim.partition([node]);
      await sim.advance(40_000);
    },
    async [Symbol.asyncDispose]() {
      await sim.stop();
      expect(logged).toEqual([]);
    },
  };
}
