/** `node office.ts [RELEASE]` is the office's process. It reads one story from each line of its input. */
import { existsSync, writeFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { createMesh } from 'quorate';
import { serveControl } from 'quorate/admin';
import { grant, hostDesk, sites } from './desk.ts';
import { defineStyle } from './writer.ts';

const release = Number(process.argv[2] ?? 1);
const acceptLinks = [process.env['OFFICE'] ?? '127.0.0.1:4710'];

await using mesh = await createMesh({ mode: 'cluster', mesh: 'newsroom', dataDir: 'office', acceptLinks });
const style = defineStyle(mesh);
await serveControl(mesh);
for (const site of sites) {
  if (existsSync(`${site}.link`)) continue;
  writeFileSync(`${site}.link`, await mesh.links.invite(site, { grant }), { mode: 0o600 });
}
console.log(`The office runs release ${release}.`);
hostDesk(mesh, release, console.log);

for await (const story of createInterface(process.stdin)) await mesh.workflows.start('headline', story);

console.log(`The style is now '${await style.get()}'.`);
for (const { value, trials, mean } of style.explain().learnt?.choices ?? []) {
  console.log(`  ${value}: ${trials} trials, mean ${mean?.toFixed(2) ?? 'unknown'}`);
}
