import { readFileSync } from 'node:fs';
import { join } from 'node:path';

/** The model reads about a hundred tokens a second on one core, so it gets only the first paragraphs. */
export const documents = ['ARCHITECTURE.md', 'docs/guide/workflows.md', 'docs/guide/streams.md'].map((path) =>
  readFileSync(join(import.meta.dirname, '../..', path), 'utf8')
    .slice(0, 800)
    .replace(/\s+\S*$/, ''),
);
