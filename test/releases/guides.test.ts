/** The programs in the guides of the last release run on today's package, checked by that release's own test. */
import { existsSync, globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll } from 'vitest';
import { lastRelease } from './releases.ts';
import { edit, root, sourcesOf } from './sources.ts';

const sources = sourcesOf(lastRelease);
afterAll(() => sources[Symbol.dispose]());

const fencesOf = (file: string): string | undefined =>
  existsSync(file)
    ? readFileSync(file, 'utf8')
        .match(/```\w+ \S[\s\S]*?```/g)
        ?.join()
    : undefined;

/** The pages whose programs and outputs are still today's. `test/docs/programs.test.ts` runs those. */
const covered = globSync('docs/{guide,operations}/*.md', { cwd: sources.folder }).filter(
  (page) => fencesOf(join(sources.folder, page)) === fencesOf(join(root, page)),
);

const suite = 'test/docs/programs.test.ts';
const changed = `filter(({ document }) => !${JSON.stringify(covered)}.includes(document))`;
edit(sources.folder, [suite, 'symlinkSync(root, ', `symlinkSync(${JSON.stringify(root)}, `]);
edit(sources.folder, [suite, 'const alone = whole', `const alone = whole.${changed}`]);
await import(pathToFileURL(join(sources.folder, suite)).href);
