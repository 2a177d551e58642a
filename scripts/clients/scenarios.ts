/**
 * What must hold with the real clients. Each scenario is judged by the content of files, and by what the model is told.
 * The agent that holds a file is a real client too.
 */
import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { connectControl } from '../../src/control/client.ts';
import { controlDirectory, controlSockets } from '../../src/control/directory.ts';
import { isAlive } from '../../src/control/shell/process-state.ts';
import { codexExec, codexSession, configureCodex, trustHooks } from './codex.ts';
import { configureGemini, geminiInEditor, geminiInTerminal, geminiPrompt } from './gemini.ts';
import { type Model, startModel, type Turn } from './model.ts';
import { Program, until } from './programs.ts';

const [a, b] = ['src/a.txt', 'src/b.txt'];

const git = (cwd: string, ...words: readonly string[]): Promise<string> =>
  new Program(cwd, ['git', '-c', 'user.name=check', '-c', 'user.email=check@example.com', ...words]).done();
const quorate = (cwd: string, command: string): Program =>
  new Program(cwd, ['node', join(import.meta.dirname, '../../src/cli/main.ts'), command]);

/** A checkout whose files have one line each. */
class Files {
  readonly root: string;
  #edits = 0;

  constructor(folder: string) {
    this.root = resolve(folder);
  }

  line(path: string): string {
    return readFileSync(join(this.root, path), 'utf8').trim();
  }

  /** Does what a user does: runs `quorate repo`, and trusts the hooks in Codex. */
  async setUp(): Promise<void> {
    await quorate(this.root, 'repo').done();
    await trustHooks(this.root);
  }

  async edits(turn: Pick<Turn, 'edit'>, path: string, spelled = path): Promise<void> {
    const to = `edit ${++this.#edits}`;
    const told = await turn.edit(spelled, this.line(path), to);
    assert.equal(this.line(path), to, `${spelled} should have been edited. The model was told: ${told}`);
    assert.doesNotMatch(told, /Not edited/);
  }

  async isRefused(turn: Pick<Turn, 'edit'>, path: string, holder: string, spelled = path): Promise<void> {
    const before = this.line(path);
    const told = await turn.edit(spelled, before, 'overwritten');
    assert.equal(this.line(path), before, `${spelled} is held, but was edited. The model was told: ${told}`);
    assert.match(told, new RegExp(`Not edited: .*${holder}.*${path}`));
  }
}

/** Makes a repository. The user trusts it, and the folders that scenarios make later. */
async function repository(): Promise<{ model: Model; app: Files }> {
  const [model, app] = [await startModel(), new Files('app')];
  const trusted = ['app', 'linked', 'renamed'].map((folder) => resolve(folder));
  configureCodex(model, trusted);
  configureGemini(trusted);
  mkdirSync(join(app.root, 'src'), { recursive: true });
  for (const path of [a, b]) writeFileSync(join(app.root, path), 'one\n');
  await git(app.root, 'init', '--quiet');
  await git(app.root, 'add', '.');
  await git(app.root, 'commit', '--quiet', '--message', 'Begin');
  return { model, app };
}

async function protectedRepository(): ReturnType<typeof repository> {
  const made = await repository();
  await made.app.setUp();
  return made;
}

/** A Codex session edits `a` and stays in its turn. The other client is refused `a`, and edits `b`. */
async function keepsApart(model: Model, files: Files, start: typeof geminiPrompt | typeof codexExec): Promise<void> {
  await files.edits(await codexExec(model, files.root), a);
  const turn = await start(model, files.root);
  await files.isRefused(turn, a, 'codex');
  await files.edits(turn, b);
  await turn.end();
}

async function killBackground(): Promise<void> {
  const [socket] = controlSockets(controlDirectory());
  assert.ok(socket, 'The background process has no control socket.');
  const client = await connectControl(socket);
  const { pid } = client.greeting;
  client.close();
  process.kill(pid, 'SIGKILL');
  await until('the background process to end', () => (isAlive(pid) ? undefined : true));
}

async function warnsWhenDown(app: Files, turn: Turn): Promise<void> {
  await killBackground();
  await app.edits(turn, a);
  assert.match(await turn.end(), /quorate does not answer/);
}

export const scenarios: Readonly<Record<string, () => Promise<void>>> = {
  async 'codex: a held file is refused, and a free one is edited'() {
    const { model, app } = await protectedRepository();
    await keepsApart(model, app, codexExec);
    const older = await codexExec(model, app.root, '--model', 'gpt-5.5');
    const direct = { edit: older.editDirectly.bind(older) };
    await app.isRefused(direct, a, 'codex');
    await app.edits(direct, b);
  },

  async 'codex: it has no complaint about the hooks, and doctor sees whether it trusts them'() {
    const { app } = await repository();
    await quorate(app.root, 'repo').done();
    assert.match(await quorate(app.root, 'doctor').exited(), /trust the hooks/);
    assert.deepEqual(await trustHooks(app.root), []);
    assert.match(await quorate(app.root, 'doctor').done(), /✓.*Codex/);
  },

  async 'codex: a linked worktree is protected'() {
    const { model, app } = await repository();
    const linked = new Files('linked');
    await git(app.root, 'worktree', 'add', '--quiet', linked.root);
    await linked.setUp();
    assert.match(await quorate(linked.root, 'doctor').done(), /✓.*Codex/);
    await keepsApart(model, linked, codexExec);
    await app.edits(await codexExec(model, app.root), a);
  },

  async 'codex: a renamed repository is set up again'() {
    const { model, app } = await protectedRepository();
    const renamed = new Files('renamed');
    renameSync(app.root, renamed.root);
    await renamed.setUp();
    await keepsApart(model, renamed, codexExec);
  },

  async 'codex: claim_files works in codex exec'() {
    const { model, app } = await protectedRepository();
    const holder = await codexExec(model, app.root);
    assert.match(await holder.claim(a), /You hold src\/a.txt/);
    const other = await codexExec(model, app.root);
    await app.isRefused(other, a, 'codex');
    await app.edits(holder, a);
    await holder.end();
    await app.edits(other, a);
  },

  async 'codex: files are free when a turn ends or is interrupted'() {
    const { model, app } = await protectedRepository();
    const [session, other] = [await codexSession(model, app.root), await codexExec(model, app.root)];
    const turn = await session.turn();
    await app.edits(turn, a);
    await app.isRefused(other, a, 'codex');
    await turn.end();
    await app.edits(other, a);
    await app.edits(await session.turn(), b);
    await app.isRefused(other, b, 'codex');
    await session.interrupt();
    await app.edits(other, b);
  },

  async 'codex: files are free when a session ends and its process lives on'() {
    const { model, app } = await protectedRepository();
    const [session, other] = [await codexSession(model, app.root), await codexExec(model, app.root)];
    const turn = await session.turn();
    assert.match(await turn.claim(a), /You hold src\/a.txt/);
    await turn.end(); // A claim outlasts the turn, so only the end of the session can free the file.
    await app.isRefused(other, a, 'codex');
    await session.end();
    await app.edits(other, a);
  },

  async 'codex: the files of an interrupted subagent are free'() {
    const { model, app } = await protectedRepository();
    const parent = await codexExec(model, app.root);
    const [first, second] = [await parent.spawn('first'), await parent.spawn('second')];
    await app.edits(first, a);
    assert.match(await second.edit(a, app.line(a), 'overwritten'), /Not edited/);
    await parent.interrupt('first');
    await app.edits(second, a);
  },

  async 'codex: it warns when the background process is down'() {
    const { model, app } = await protectedRepository();
    await warnsWhenDown(app, await (await codexSession(model, app.root)).turn());
  },

  async 'gemini: a held file is refused, and a free one is edited'() {
    const { model, app } = await protectedRepository();
    await keepsApart(model, app, geminiPrompt);
  },

  async 'gemini: @src/a.txt and a.txt are names of src/a.txt'() {
    const { model, app } = await protectedRepository();
    const holder = await codexExec(model, app.root);
    await app.edits(holder, a);
    const turn = await geminiPrompt(model, app.root);
    const whole = { edit: (path: string, _from: string, to: string) => turn.write(path, to) };
    const ways = [
      [turn, `@${a}`],
      [whole, `@${a}`],
      [turn, 'a.txt'],
    ] as const;
    for (const [tool, spelled] of ways) await app.isRefused(tool, a, 'codex', spelled);
    await holder.end();
    for (const [tool, spelled] of ways) await app.edits(tool, a, spelled);
  },

  async 'gemini: claim_files works, and files are free when the session ends'() {
    const { model, app } = await protectedRepository();
    const [turn, other] = [await geminiPrompt(model, app.root), await codexExec(model, app.root)];
    assert.match(await turn.claim(a), /You hold src\/a.txt/);
    await app.isRefused(other, a, 'gemini');
    await app.edits(turn, a);
    await turn.end();
    await app.edits(other, a);
  },

  async 'gemini: files are free when a turn ends and its process lives on'() {
    const { model, app } = await protectedRepository();
    const [turn, other] = [await geminiInTerminal(model, app.root), await codexExec(model, app.root)];
    await app.edits(turn, a);
    await app.isRefused(other, a, 'gemini');
    await turn.end();
    // The terminal shows the answer before the hook has run.
    const deadline = performance.now() + 20_000;
    while (performance.now() < deadline && /Not edited/.test(await other.edit(a, app.line(a), 'free')));
    assert.equal(app.line(a), 'free');
  },

  async 'gemini: it warns when the background process is down'() {
    const { model, app } = await protectedRepository();
    await warnsWhenDown(app, await geminiPrompt(model, app.root));
  },

  // docs/guide/coding-agents.md names the following gaps. If a client closes one, the page must change.

  async 'gap: codex runs no hook that the user has not trusted'() {
    const { model, app } = await repository();
    await quorate(app.root, 'repo').done();
    const vouched = '--dangerously-bypass-hook-trust';
    await app.edits(await codexExec(model, app.root, vouched), a);
    await app.isRefused(await codexExec(model, app.root, vouched), a, 'codex');
    await app.edits(await codexExec(model, app.root), a);
  },

  async 'gap: gemini --skip-trust runs no hooks in an untrusted folder'() {
    const { model, app } = await protectedRepository();
    configureGemini([]);
    await app.edits(await codexExec(model, app.root), a);
    await app.edits(await geminiPrompt(model, app.root, { options: ['--skip-trust'] }), a);
    const env = { GEMINI_CLI_TRUST_WORKSPACE: 'true' };
    await app.isRefused(await geminiPrompt(model, app.root, { env }), a, 'codex');
  },

  async 'gap: gemini --acp runs no hook before an edit'() {
    const { model, app } = await protectedRepository();
    await app.edits(await codexExec(model, app.root), a);
    await app.isRefused(await codexExec(model, app.root), a, 'codex');
    await app.edits(await geminiInEditor(model, app.root), a);
  },
};
