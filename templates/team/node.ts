// One process of the team. Run as many as you like: they share the agents. With files, it has them reviewed, and ends.
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { serveDashboard } from 'quorate/http';
import { joinMesh, shutdownSignal } from '../shared/mesh.ts';
import { chooseModel } from './model.ts';
import { hostTeam } from './team.ts';

const files = process.argv.slice(2);
/** The team reads this much of a file. A proposal holds the text, and has at most 32 KiB. */
const maxCharacters = 4_000;

const mesh = await joinMesh();
const shutdown = once(shutdownSignal(mesh), 'abort');
console.log(`Dashboard: ${(await serveDashboard(mesh)).url}`);
const review = await hostTeam(mesh, chooseModel());

async function reviewFiles(): Promise<void> {
  for (const file of files) {
    const run = await review.start((await readFile(file, 'utf8')).slice(0, maxCharacters));
    const { author, price, temperature, summary, votes, accepted } = await run.result();
    console.log(`\n${file}\n  ${author} won the job for ${price}, and wrote at temperature ${temperature.toFixed(2)}:`);
    console.log(`  ${summary}`);
    for (const { agent, reason } of votes) console.log(`  ${agent}: ${reason}`);
    console.log(`  The summary is ${accepted ? 'accepted' : 'rejected'}.`);
  }
}

try {
  if (files.length > 0) await Promise.race([reviewFiles(), shutdown]);
  else {
    console.log(`Process ${process.pid} hosts the team. Give it documents from another terminal in this folder:
  npm start -- README.md node_modules/quorate/docs/guide/concepts.md`);
    await shutdown;
  }
} finally {
  await mesh.stop();
}
