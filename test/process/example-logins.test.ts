/** The stand-in logins of the examples let anybody be anybody, so they refuse in production. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { execArgv } from '../programs.ts';

const pathOf = (file: string): string => join(import.meta.dirname, '../../examples', file);

vi.mock('next/headers', () => ({ cookies: async () => new Map([['user', { value: 'Ada' }]]) }));
afterEach(() => {
  vi.unstubAllEnvs();
  vi.resetModules();
});

async function editorsUser(name = 'Ada'): Promise<string> {
  const { tokenFor } = await import(pathOf('editor/login.ts'));
  const access = { grant: ({ subject }: { subject: string }) => subject };
  return tokenFor({ url: `/token?${new URLSearchParams({ name })}` }, access);
}
const chatsUser = async (): Promise<string> => (await import(pathOf('next-chat/lib/users.ts'))).currentUser();

it.each([editorsUser, chatsUser])('%o signs nobody in under production, except for a demo', async (user) => {
  vi.stubEnv('NODE_ENV', 'production');
  await expect(user()).rejects.toThrow('STAND_IN_LOGIN=true');
  vi.resetModules();
  vi.stubEnv('STAND_IN_LOGIN', 'true');
  expect(await user()).toBe('Ada');
});

it('a till does not start in production', () => {
  const env = { ...process.env, NODE_ENV: 'production' };
  const { status, stderr } = spawnSync(process.execPath, [...execArgv, pathOf('shops/till.ts')], { env });
  expect([status, `${stderr}`]).toEqual([1, expect.stringContaining('STAND_IN_LOGIN=true')]);
});

it.each([
  ['Anne-Marie O’Neill, Jr.', 'Anne-Marie O’Neill, Jr.'],
  ['अनिता', 'अनिता'],
  ['link:hub', 'link hub'],
  ['🥪'.repeat(50), '🥪'.repeat(40)],
  [' ', 'Guest'],
])('the editor takes the name %s', async (name, subject) => expect(await editorsUser(name)).toBe(subject));
