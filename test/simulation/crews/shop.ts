/** An office, and the devices of a shop. Each device is a site of one crew, and its till sends what a test tells it to. */
import { expect } from 'vitest';
import type { CrewGrant, Mesh } from '../../../src/index.ts';
import { type SimulatedNodeOptions, type SimulationOptions, simulateMesh } from '../../../src/testing.ts';
import { seam, until } from '../links/bare-link.ts';
import { agent, ledger, till } from '../links/mail.ts';

const methods = ['note', 'notes', 'who', 'make', 'nap'];
export const crewGrant: CrewGrant = { agents: [{ prefix: 'till/', methods, can: ['call', 'read'] }] };
export const grant = { agents: [{ prefix: 'ledger/', methods }] };

type Link = Exclude<SimulatedNodeOptions['link'], string | undefined>;

export const device = (zone: string, link: Link = {}): SimulatedNodeOptions => ({
  zone,
  link: { grant, crew: 'shop', neighbours: true, ...link },
});

export const notesOf = (mesh: Mesh, id: string): Promise<readonly unknown[]> => agent(mesh, id).notes();
export const siteOf = (mesh: Mesh): string => mesh.links.site as string;
/** Has the till of a device send a one-way message for each item. */
export const tell = (mesh: Mesh, to: string, ...items: unknown[]) =>
  agent(mesh, `till/${siteOf(mesh)}`).tell({ to, items });
export const reaches = (mesh: Mesh, other: string): boolean => seam(mesh).isUp(other);

/** The first node is the office. A name stands for a device with the usual options. */
export async function shop(
  given: readonly (string | SimulatedNodeOptions)[] = ['a', 'b'],
  options: Partial<SimulationOptions> = {},
) {
  const errors: string[] = [];
  const quiet = (): void => undefined;
  const logger = { debug: quiet, info: quiet, warn: quiet, error: (text: string) => void errors.push(text) };
  const all = [{ acceptLinks: true }, ...given.map((one) => (typeof one === 'string' ? device(one) : one))];
  const nodes = all.map((node) => ({ ...node, logger }));
  const sim = await simulateMesh({ validators: 1, crews: { shop: crewGrant }, ...options, nodes });
  const deploy = (mesh: Mesh): Mesh => {
    mesh.agents.host(mesh.links.site === undefined ? ledger : till);
    return mesh;
  };
  const [office, ...devices] = sim.nodes.map(deploy) as [Mesh, Mesh, Mesh, Mesh, Mesh, ...Mesh[]];
  await sim.advance(3_000);
  return {
    sim,
    office,
    devices,
    deploy,
    /** A test that expects an error takes it out. */
    errors,
    /** Lets only the nodes of each group reach each other. Any other node is alone. */
    split(...groups: (readonly Mesh[])[]) {
      sim.heal();
      const alone = sim.nodes.filter((node) => !groups.flat().includes(node));
      for (const group of [...groups, ...alone.map((node) => [node])]) sim.partition(group);
    },
    /** Waits until an agent has as many notes, and checks them. */
    async untilNoted(mesh: Mesh, id: string, notes: readonly unknown[]) {
      await until(sim, async () => (await notesOf(mesh, id)).length >= notes.length).catch(() => undefined);
      expect(await notesOf(mesh, id)).toEqual(notes);
    },
    async [Symbol.asyncDispose]() {
      await sim.stop();
      expect(errors).toEqual([]);
    },
  };
}
