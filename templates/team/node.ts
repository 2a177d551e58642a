// One process of the team. Run as many as you like: they share the agents. With files, it has them reviewed, and ends.
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { serveDashboard } from 'quorate/http';
import { joinMesh, shutdownSignal } from '../shared/mesh.ts';
import { chooseModel } from './model.ts';
import { hostTeam } from './team.ts';

const paths = process.argv.slice(2);
const documents = paths.map((path) => readFileSync(path, 'utf8'));

const mesh = await joinMesh();
console.log(`Dashboard: ${(await serveDashboard(mesh)).url}`);
const { review } = await hostTeam(mesh, chooseModel());

if (documents.length > 0) {
  const { reviews, skipped } = await (await review.start(documents)).result();
  for (const { index, author, temperature, summary, accepted, reason } of reviews) {
    console.log(`\n${paths[index]}\n  ${author} won the job, and wrote at temperature ${temperature.toFixed(2)}:`);
    console.log(`  ${summary}`);
    console.log(accepted === undefined ? `  ${reason}` : `  The summary is ${accepted ? 'accepted' : 'rejected'}.`);
  }
  for (const { index, reason } of skipped) console.log(`\n${paths[index]}\n  ${reason}`);
} else {
  const shutdown = shutdownSignal(mesh);
  console.log(`Process ${process.pid} hosts the team. Give it documents from another terminal in this folder:
  npm start -- README.md node_modules/quorate/docs/guide/concepts.md`);
  await once(shutdown, 'abort');
}
await mesh.stop();
