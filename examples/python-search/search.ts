// An agent that searches Quorate's manual by meaning. The agents of embed.py make the vectors.
import { readdir, readFile } from 'node:fs/promises';
import { createMesh } from 'quorate';

interface Page {
  sections(markdown: string): { heading: string; vector: number[] }[];
}

await using mesh = await createMesh({ mode: 'cluster' });

console.log('Waiting for embed.py…');
for await (const _ of mesh.registry.watch({ capabilities: 'embed' })) break;

const docs = new URL('../../docs/', import.meta.url);
const files = (await readdir(docs, { recursive: true })).filter((name) => /^(guide|operations).*\.md$/.test(name));
const index: { title: string; vector: number[] }[] = [];
for (const file of files) {
  const sections = await mesh.agents.get<Page>('page', file).sections(await readFile(new URL(file, docs), 'utf8'));
  index.push(...sections.map(({ heading, vector }) => ({ title: `${file}: ${heading}`, vector })));
}
console.log(`${index.length} sections of ${files.length} pages are embedded.`);

await mesh.registry.register('search', async (question: string) => {
  const asked = await mesh.call<number[]>({ capabilities: 'embed' }, question);
  return index
    .map(({ title, vector }) => ({ title, score: vector.reduce((sum, x, at) => sum + x * (asked[at] ?? 0), 0) }))
    .sort((a, b) => b.score - a.score)
    .slice(0, 3);
});

for (const question of process.argv.slice(2)) {
  console.log(`\n${question}`);
  const found = await mesh.call<{ title: string; score: number }[]>('search', question);
  for (const { title, score } of found) console.log(`  ${score.toFixed(2)}  ${title}`);
}
