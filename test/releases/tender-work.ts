/** As a program, this holds two allocations with another release. In one a bid fails, and in the other an award. */
import { pathToFileURL } from 'node:url';
import type * as Quorate from '../../src/index.ts';

export const secret = 'our floor price';

function fail(): never {
  throw new Error(secret);
}

if (import.meta.main) {
  const [entry = '', dataDir = ''] = process.argv.slice(2);
  const quorate: typeof Quorate = await import(pathToFileURL(entry).href);
  const mesh = await quorate.createMesh({ mode: 'cluster', dataDir, coordination: { validators: ['self'] } });
  const answers = { bid: fail, award: () => ({ price: 1 }) };
  mesh.agents.host(quorate.defineAgent({ name: 'carrier', answers, actions: { award: fail } }));
  const tender = mesh.workflows.define('tender', async (flow, name: string) => {
    const { round } = await flow.allocate(name, { bidders: ['carrier/acme'], lots: ['north'], goal: 'lowestCost' });
    return round.id;
  });
  const rounds = [];
  for (const name of Object.keys(answers)) {
    const id = await (await tender.start(name)).result();
    rounds.push({ id, file: await mesh.rounds.export(id) });
  }
  console.log(JSON.stringify({ rounds, meshId: mesh.status().meshId }));
  await mesh.stop();
}
