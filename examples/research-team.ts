// A research team reads the Markdown files in a folder: `node research-team.ts FOLDER 'a question'`. Each reader takes
// some of the files and finds sentences by keyword. You could replace that search with an LLM and keep the rest.
import { glob, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type AgentContext, type Candidate, createMesh, judged, majority } from 'quorate';

const [folder = '.', question = 'What happens to a lock when its holder dies?'] = process.argv.slice(2);
const readers = 5;

interface Found {
  readonly sentence: string;
  readonly file: string;
  readonly score: number;
}

const wordsOf = (text: string): string[] => text.toLowerCase().match(/[a-z]{3,}/g) ?? [];

class Reader {
  readonly #texts = new Map<string, string>();

  /** Reads every fifth file, beginning at index `first`. */
  async read(first: number): Promise<this> {
    const files = await Array.fromAsync(glob('**/*.md', { cwd: folder, exclude: ['**/node_modules/**'] }));
    for (const [index, file] of files.sort().entries()) {
      if (index % readers === first) this.#texts.set(file, await readFile(join(folder, file), 'utf8'));
    }
    return this;
  }

  count(): number {
    return wordsOf([...this.#texts.values()].join(' ')).length;
  }

  /** Returns the sentence that shares the most words with the question and has few other words. */
  ask(asked: string): Found {
    const wanted = new Set(wordsOf(asked));
    let best: Found = { sentence: '', file: '', score: 0 };
    for (const [file, text] of this.#texts) {
      for (const sentence of text.split(/(?<=[.!?])\s+|\n/)) {
        const words = new Set(wordsOf(sentence));
        const score = wanted.intersection(words).size ** 2 / (words.size + wanted.size);
        if (score > best.score) best = { sentence, file, score };
      }
    }
    return best;
  }

  /** Returns the topic that this reader's files mention most often. */
  prefer(topics: readonly string[]): string | undefined {
    const words = wordsOf([...this.#texts.values()].join(' '));
    const mentions = (topic: string): number => words.filter((word) => word === topic).length;
    return topics.toSorted((a, b) => mentions(b) - mentions(a))[0];
  }
}

await using mesh = await createMesh();
mesh.agents.define('reader', ({ input = 0 }: AgentContext<never, number>) => new Reader().read(input));
for (let part = 0; part < readers; part++) await mesh.agents.start('reader', { input: part });
const everyone = { kind: 'reader' };

let words = 0;
for await (const answer of mesh.callAll<number>(everyone, null, { method: 'count' }))
  if (answer.ok) words += answer.value;
console.log(`${readers} readers have read ${words} words`);

const best = (found: readonly Candidate<Found>[]) => found.toSorted((a, b) => b.value.score - a.value.score)[0]?.agent;
await using team = await mesh.agents.team<Found>('research', {
  roles: { reader: { find: everyone, count: readers } },
  answer: (answers) => judged(answers, best),
});
const { value, agents } = await team.ask(question);
console.log(`${question}\n  ${value.sentence}\n  (${value.file}, found by ${agents})`);

const vote = await majority(mesh.callAll<string>(everyone, ['lock', 'vote'], { method: 'prefer' }));
console.log(`Locks or votes? Most readers have found more about a ${vote.value}.`);
