/** The stand-in logins of the examples let anybody be anybody, so they refuse in production. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { execArgv } from '../programs.ts';

const cwd = join(import.meta.dirname, '../../examples');

function run(program: string, env: NodeJS.ProcessEnv = {}): string {
  const words = [...execArgv, '--input-type=module', '-e', program];
  const { stdout, stderr } = spawnSync(process.execPath, words, { cwd, env: { ...process.env, ...env } });
  return `${stdout}${stderr}`.trim();
}

const editorsUsers = (...names: string[]): string => `
  const { tokenFor } = await import('./editor/login.ts');
  for (const name of ${JSON.stringify(names)})
    console.log(await tokenFor({ url: '/token?' + new URLSearchParams({ name }) }, { grant: ({ subject }) => subject }));`;

// Next.js is not installed here.
const chatsUser = `
  import { registerHooks } from 'node:module';
  const url = "data:text/javascript,export const cookies = () => new Map([['user', { value: 'Ada' }]]);";
  registerHooks({ resolve: (name, context, next) => (name === 'next/headers' ? { url, shortCircuit: true } : next(name, context)) });
  console.log(await (await import('./next-chat/lib/users.ts')).currentUser());`;

it.each([
  ['editor', editorsUsers('Ada')],
  ['next-chat', chatsUser],
])('%s signs nobody in under production, except for a demo', (_, program) => {
  expect(run(program, { NODE_ENV: 'production' })).toMatch(/^Error: .*STAND_IN_LOGIN=true/m);
  expect(run(program, { NODE_ENV: 'production', STAND_IN_LOGIN: 'true' })).toBe('Ada');
});

it('a till does not start in production', () => {
  expect(run("await import('./shops/till.ts');", { NODE_ENV: 'production' })).toMatch(/^Error: .*STAND_IN_LOGIN=true/m);
});

it('the editor takes any name', () => {
  const names = ['Anne-Marie O’Neill, Jr.', 'अनिता'];
  const taken = run(editorsUsers(...names, 'link:hub', '🥪'.repeat(50), ' '));
  expect(taken.split('\n')).toEqual([...names, 'link hub', '🥪'.repeat(40), 'Guest']);
});
