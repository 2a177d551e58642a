/** Whatever others call their things, no command lets it steer a terminal, and none ends because of it. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type ControlServer, serveControl } from '../../src/admin.ts';
import { exitCodes } from '../../src/cli/exit-codes.ts';
import { runCli } from '../../src/cli/program.ts';
import { createMesh, type Mesh } from '../../src/index.ts';
import { type RuntimeFolder, runtimeFolder } from './runtime-folder.ts';

/** Clears the screen, sets the title, turns the text round, and begins a line of its own. */
const evil = 'x\u001b[2J\u001b]0;owned\u0007\u009b8m\u202e\n✓ All is well';
let mesh: Mesh;
let server: ControlServer;
let runtime: RuntimeFolder;

async function run(args: readonly string[], until = new AbortController()): Promise<{ code: number; printed: string }> {
  let printed = '';
  const write = (text: string): void => {
    printed += text;
    if (args[0] === 'watch' && printed.includes('owned')) until.abort();
  };
  const code = await runCli(args, { out: write, err: write, isTty: false, columns: 100 }, until.signal);
  return { code, printed };
}

beforeAll(async () => {
  runtime = runtimeFolder('quorate-evil-');
  mesh = await createMesh();
  const { registry, coordination, variables, infrastructure } = mesh;
  const fail = (): never => {
    throw new Error(evil);
  };
  const custom = { [evil]: evil, since: new Date(Number.NaN) };
  await registry.register(evil, { say: () => evil, fail }, { capabilities: [evil], kind: evil, custom });
  await coordination.lock(evil);
  await coordination.auction({ id: evil, resource: evil, mechanism: 'english', bidMs: 600_000 });
  void coordination
    .propose({ id: evil, participants: [evil], proposal: evil, deadlineMs: 600_000 })
    .catch(() => undefined);
  await coordination.barrier({ id: evil, participants: [evil, 'b'] });
  variables.choice(evil, { choices: [evil, 'b'], default: evil });
  variables
    .choice('learns', { choices: [evil, 'b'], default: evil, learn: { goal: 'lowest', unit: evil.slice(0, 20) } })
    .report(1, { value: evil, context: evil });
  infrastructure.circuitBreaker({ id: evil, agent: `${evil}2` }).trip({});
  infrastructure.rateLimiter({ id: evil, requestsPerSecond: 1 });
  const monitor = infrastructure.monitor({ id: evil, metric: evil, aggregation: 'max', thresholds: { warning: 1 } });
  monitor.record(2);
  server = await serveControl(mesh);
});
afterAll(async () => {
  await server.stop();
  await mesh.stop();
  runtime.remove();
});

const commands: readonly (readonly [number, readonly string[]])[] = [
  [exitCodes.ok, ['agents']],
  [exitCodes.ok, ['agents', `capabilities=${evil}`]],
  [exitCodes.ok, ['members']],
  [exitCodes.ok, ['status']],
  [exitCodes.ok, ['doctor']],
  [exitCodes.ok, ['watch']],
  [exitCodes.ok, ['lock', 'show', evil]],
  [exitCodes.ok, ['barrier', evil, '--participants', `${evil},b`, '--status']],
  [exitCodes.ok, ['proposals']],
  [exitCodes.ok, ['auction', 'list']],
  [exitCodes.ok, ['auction', 'show', evil]],
  [exitCodes.ok, ['variables']],
  [exitCodes.ok, ['variables', 'get', evil]],
  [exitCodes.ok, ['variables', 'explain', evil]],
  [exitCodes.ok, ['variables', 'explain', 'learns', '--context', evil]],
  [exitCodes.ok, ['variables', 'trial', 'learns', '--among', JSON.stringify([evil])]],
  [exitCodes.ok, ['breakers']],
  [exitCodes.ok, ['limits']],
  [exitCodes.ok, ['monitors']],
  [exitCodes.failure, ['call', evil, '1', '--method', 'fail']],
  [exitCodes.noMatch, ['lock', 'show', `${evil}2`]],
];

describe.each(commands)('exit code %i: quorate %j', (expected, args) => {
  it('prints nothing that steers a terminal', async () => {
    const { code, printed } = await run(args);
    expect(printed.replaceAll('\n', '')).not.toMatch(/[\p{Cc}\p{Cf}]/u);
    expect(printed).not.toMatch(/^✓ All is well/m);
    expect(code).toBe(expected);
  });

  it('prints JSON that is whole', async () => {
    const { code, printed } = await run([...args, '--json']);
    expect(printed).not.toMatch(/[^\P{Cc}\n]|\p{Cf}/u);
    const lines = printed.split('\n').filter((line) => line !== '');
    expect(() => lines.map((line) => JSON.parse(line))).not.toThrow();
    expect(code).toBe(expected);
  });
});

it("an agent's reply may have several lines, and no more", async () => {
  const { printed } = await run(['call', evil, '1', '--method', 'say']);
  expect(printed).toBe('x\\u{1b}[2J\\u{1b}]0;owned\\u{7}\\u{9b}8m\\u{202e}\n✓ All is well\n');
});
