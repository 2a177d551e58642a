/** The chat of `quorate init` is replaced under load. Each container has an empty disk, and reaches only the S3 server. */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { type AddressInfo, connect as dial } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { UIMessage } from 'ai';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client.ts';
import { Transport } from '../../src/react/transport.ts';
import { story } from '../../templates/chat/scripted-model.ts';
import { cli } from '../programs.ts';
import { lacksSeaweed, startSeaweed } from '../storage/objects/seaweed.ts';
import { relay } from './container-links.ts';

const replacements = process.env['QUORATE_ALL_SEEDS'] ? 20 : 2;
const alone = ['-n', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh'];
const lacksNamespaces = spawnSync('unshare', [...alone, 'true']).status !== 0;
const textOf = ({ parts }: UIMessage) => parts.flatMap((part) => (part.type === 'text' ? part.text : [])).join('');

async function platform() {
  const home = mkdtempSync(join(tmpdir(), 'quorate-replaced-'));
  onTestFinished(() => rmSync(home, { recursive: true, maxRetries: 5 }));
  const cwd = join(home, 'chat');
  symlinkSync(join(import.meta.dirname, '../../node_modules'), join(home, 'node_modules'));
  mkdirSync(join(cwd, 'node_modules/quorate'), { recursive: true });
  execFileSync(process.execPath, [cli, 'init', '.'], { cwd });
  execFileSync('tar', ['-xzf', 'vendor/quorate.tgz', '-C', 'node_modules/quorate', '--strip-components=1'], { cwd });
  const seaweed = await startSeaweed();
  onTestFinished(() => seaweed.stop());
  let target = '';
  const store = relay(() => dial(Number(new URL(seaweed.endpoint).port), '127.0.0.1')).listen(join(home, 'store'));
  const balancer = relay(() => dial(target)).listen(0, '127.0.0.1');
  await once(balancer, 'listening');
  for (const server of [store, balancer]) onTestFinished(() => void server.close());

  /** Resolves when the balancer has switched to the new container, with a function that sends it SIGTERM. */
  async function deploy() {
    const own = mkdtempSync(join(home, 'c-'));
    const env = {
      ...seaweed.env,
      AWS_ENDPOINT_URL: seaweed.endpoint,
      PATH: process.env['PATH'],
      PORT: '3000',
      TAKE_OVER: 'true',
      QUORATE_ARCHIVE: `${seaweed.url}/chat`,
      QUORATE_STATE_DIR: join(own, 'state'),
      QUORATE_RUNTIME_DIR: join(own, 'run'),
      STORE_SOCKET: join(home, 'store'),
      PAGE_SOCKET: join(own, 'page'),
    };
    const command = [process.execPath, '--import', join(import.meta.dirname, 'container-links.ts'), 'server.ts'];
    const child = spawn('unshare', [...alone, ...command], { cwd, env });
    const closed = once(child, 'close');
    onTestFinished(async () => void (child.kill('SIGKILL') && (await closed)));
    let out = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (out += text));
    await expect.poll(() => out.includes('Open http') || child.exitCode !== null).toBe(true);
    expect(child.exitCode, out).toBeNull();
    target = env.PAGE_SOCKET;
    return async (): Promise<number> => {
      const began = performance.now();
      expect(child.kill('SIGTERM'), out).toBe(true);
      expect((await closed)[0], out).toBe(0);
      return performance.now() - began;
    };
  }
  return { deploy, url: `http://127.0.0.1:${(balancer.address() as AddressInfo).port}` };
}

/** Chats as the page does. A question is confirmed when it is accepted. */
async function user(url: string, name: string, until: AbortSignal) {
  const client = await connect(url, { token: await (await fetch(`${url}/token?user=${name}`)).text() });
  onTestFinished(() => client.close());
  const transport = new Transport(() => client, `chat/${name}/1`);
  const [confirmed, heardAt] = [[] as string[], [] as number[]];
  async function chat(): Promise<void> {
    while (!until.aborted) {
      const text = `Story ${confirmed.length} for ${name}`;
      const messages: UIMessage[] = [{ id: `q${confirmed.length}`, role: 'user', parts: [{ type: 'text', text }] }];
      const request = { chatId: name, messages, messageId: undefined, abortSignal: undefined };
      const answer = await transport.sendMessages({ ...request, trigger: 'submit-message' });
      confirmed.push(text);
      for await (const _ of answer) heardAt.push(performance.now());
    }
  }
  return {
    confirmed,
    heardAt,
    done: chat(),
    history: async () => (await transport.messages({ last: 1_000 })).map(textOf),
  };
}

it.skipIf(lacksSeaweed || lacksNamespaces)(
  'every confirmed turn outlives its container',
  { timeout: 1_200_000 },
  async () => {
    const { deploy, url } = await platform();
    let terminate = await deploy();
    const ending = new AbortController();
    const users = await Promise.all([...'abcdefgh'].map((name) => user(url, name, ending.signal)));
    const done = Promise.all(users.map((one) => one.done));
    const stops: number[] = [];
    for (let round = 0; round < replacements; round++) {
      const before = users.map(({ confirmed }) => confirmed.length);
      await Promise.race([
        done,
        expect.poll(() => users.every(({ confirmed }, n) => confirmed.length > before[n]!)).toBe(true),
      ]);
      // Some platforms stop the old container first, and some when the new one is ready.
      const next = round % 2 === 0 ? await deploy() : undefined;
      stops.push(await terminate());
      terminate = next ?? (await deploy());
    }
    ending.abort();
    await done;
    for (const { confirmed, history } of users)
      await expect.poll(history).toEqual(confirmed.flatMap((text) => [text, story]));
    const waits = users.flatMap(({ heardAt }) => heardAt.slice(1).map((time, n) => time - heardAt[n]!));
    const turns = users.flatMap(({ confirmed }) => confirmed).length;
    console.log({
      replacements,
      turns,
      longestWaitMs: Math.round(Math.max(...waits)),
      longestStopMs: Math.round(Math.max(...stops)),
    });
  },
);
