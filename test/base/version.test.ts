import { readFileSync } from 'node:fs';
import { expect, it, vi } from 'vitest';
import manifest from '../../package.json' with { type: 'json' };
import { oldestNode, runtimeProblem } from '../../src/base/runtimes.ts';
import { formats, version } from '../../src/base/version.ts';
import { wireVersions } from '../../src/p2p/handshake/hello.ts';
import { newestFormat } from '../../src/protocols/store/machine/formats.ts';

it('the package says of itself what its manifest says', () => {
  expect(version).toBe(manifest.version);
});

it('the formats that it shows are those that it has', () => {
  expect(formats).toEqual({ wire: wireVersions.max, state: newestFormat });
});

it.each(['README.md', 'docs/guide/tutorial.md', 'llms.txt'])('%s names the required Node.js', (file) => {
  const text = readFileSync(new URL(`../../${file}`, import.meta.url), 'utf8');
  expect(text).toMatch(new RegExp(`Node(\\.js)? ${manifest.engines.node.replace('>=', '')} or newer`));
});

it('refuses a Node.js that is older than `engines` says, and no other', () => {
  expect(manifest.engines.node).toBe(`>=${oldestNode}`);
  const problemOn = (node: string): string | undefined => {
    using _ = vi.spyOn(process, 'versions', 'get').mockReturnValue({ ...process.versions, node });
    return runtimeProblem();
  };
  for (const node of [`${oldestNode}.0.0`, '100.0.0']) expect(problemOn(node)).toBeUndefined();
  for (const node of [`${oldestNode - 1}.99.0`, '9.0.0'])
    expect(problemOn(node)).toContain(`needs Node.js ${oldestNode} or newer, but ${process.execPath} is ${node}.`);
});
