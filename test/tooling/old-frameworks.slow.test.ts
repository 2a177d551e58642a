/** The built adapters say which versions they need, beside stand-ins for other versions of their frameworks. */
import { spawnSync } from 'node:child_process';
import { cpSync, globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { runInNewContext } from 'node:vm';
import { build } from 'esbuild';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { buildPackageIn } from '../../scripts/build.ts';
import { frameworks } from '../../src/integrations/frameworks/versions.ts';

const folder = mkdtempSync(join(tmpdir(), 'quorate-frameworks-'));
beforeAll(() => buildPackageIn(folder));
afterAll(() => rmSync(folder, { recursive: true }));

/** Returns the file of an adapter, in an application whose framework has only this code. */
function beside(name: string, adapter: string, version: string, code = ''): string {
  const home = mkdtempSync(join(folder, 'app-'));
  cpSync(join(folder, 'dist'), join(home, 'quorate/dist'), { recursive: true });
  const framework = join(home, 'node_modules', name);
  mkdirSync(framework, { recursive: true });
  const exports = { '.': './index.mjs', './*': './index.mjs' };
  writeFileSync(join(framework, 'package.json'), JSON.stringify({ version, exports }));
  writeFileSync(join(framework, 'index.mjs'), `export const version = '${version}'; ${code}`);
  return join(home, `quorate/dist/${adapter}.js`);
}
const run = (file: string) => spawnSync(process.execPath, [file], { encoding: 'utf8' });

test.each(Object.entries(frameworks))('a version of %s that lacks a name is refused', (name, needs) => {
  const { adapter, lowest, below } = needs;
  const { status, stderr } = run(beside(name, adapter, '0.1.0'));
  expect(stderr).toContain(
    `QuorateError: quorate/${adapter} needs ${name} >=${lowest} <${below}. The installed 0.1.0 lacks`,
  );
  expect(status).toBe(1);
});

test.each([
  ['7.10.0', /^$/],
  ['8.0.0', /^quorate\/ai-sdk needs ai >=7.1.1 <8.0.0. The installed 8.0.0 is not tested.*\n$/],
])('ai %s with all names runs, and gets one warning if it is untested', (version, warning) => {
  const file = beside('ai', 'ai-sdk', version, `export * from '${import.meta.resolve('ai')}';`);
  expect(run(file)).toMatchObject({ status: 0, stderr: expect.stringMatching(warning) });
});

test('the check survives bundling, and needs nothing of Node.js', async () => {
  const entryPoints = [beside('react', 'react', '17.0.2')];
  const { outputFiles } = await build({ entryPoints, bundle: true, write: false, logLevel: 'error' });
  const page = () => runInNewContext(outputFiles[0]?.text ?? '', { TextEncoder, TextDecoder, console: { warn() {} } });
  expect(page).toThrow('quorate/react needs react >=18.2.0 <20.0.0. The installed 17.0.2 lacks');
});

test('a bundle is not judged by the version that lies beside it', async () => {
  const outfile = join(beside('ai', 'ai-sdk', '6.0.0'), '../../../server.mjs');
  await build({
    entryPoints: [join(folder, 'dist/ai-sdk.js')],
    bundle: true,
    format: 'esm',
    external: ['node:*'],
    outfile,
  });
  expect(run(outfile)).toMatchObject({ status: 0, stderr: '' });
});

test('no import of a framework goes unchecked', () => {
  const byName = new RegExp(`\\} from "(${Object.keys(frameworks).join('|')})["/]`);
  const files = globSync(join(folder, 'dist/**/*.js'));
  expect(files).toContain(join(folder, 'dist/ai-sdk.js'));
  expect(files.filter((file) => byName.test(readFileSync(file, 'utf8')))).toEqual([]);
});
