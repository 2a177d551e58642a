// One process of the team. Run as many as you like: they share the agents. With files, it has them reviewed, and ends.
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { serveDashboard } from 'quorate/http';
import { joinMesh, shutdownSignal } from '../shared/mesh.ts';
import { chooseModel } from './model.ts';
import { hostTeam } from './team.ts';

// The team reads the beginning of each file. A proposal holds that text, and has at most 32 KiB.
const files = process.argv.slice(2).map((path) => ({ path, text: readFileSync(path, 'utf8').slice(0, 4_000) }));

const mesh = await joinMesh();
console.log(`Dashboard: ${(await serveDashboard(mesh)).url}`);
const review = await hostTeam(mesh, chooseModel());

for (const { path, text } of files) {
  const { author, price, temperature, summary, votes, accepted } = await (await review.start(text)).result();
  console.log(`\n${path}\n  ${author} won the job for ${price}, and wrote at temperature ${temperature.toFixed(2)}:`);
  console.log(`  ${summary}`);
  for (const { agent, reason } of votes) console.log(`  ${agent}: ${reason}`);
  console.log(`  The summary is ${accepted ? 'accepted' : 'rejected'}.`);
}

if (files.length === 0) {
  const shutdown = shutdownSignal(mesh);
  console.log(`Process ${process.pid} hosts the team. Give it documents from another terminal in this folder:
  npm start -- README.md node_modules/quorate/docs/guide/concepts.md`);
  await once(shutdown, 'abort');
}
await mesh.stop();
