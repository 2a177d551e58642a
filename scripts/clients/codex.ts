/** Drives Codex, and answers it in the format of the Responses API. */
import { randomUUID } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import type { Asked, Model, Turn } from './model.ts';
import { Program, Server } from './programs.ts';

const env = { MOCK_KEY: 'dummy' };

/** Writes the user's settings: the mock model, and the folders that the user trusts. */
export function configureCodex(model: Model, trusted: readonly string[]): void {
  const projects = trusted.map((folder) => `[projects.${JSON.stringify(folder)}]\ntrust_level = "trusted"\n`);
  const settings = `model_provider = "mock"
sandbox_mode = "workspace-write"
approval_policy = "never"
check_for_update_on_startup = false
[analytics]
enabled = false
[features]
plugins = false
[model_providers.mock]
name = "mock"
base_url = "${model.url}/v1"
env_key = "MOCK_KEY"
wire_api = "responses"
${projects.join('')}`;
  mkdirSync(join(homedir(), '.codex'), { recursive: true });
  writeFileSync(join(homedir(), '.codex/config.toml'), settings);
}

async function appServer(cwd: string): Promise<Server> {
  const server = new Server(cwd, ['codex', 'app-server'], env);
  await server.request('initialize', { clientInfo: { name: 'check', version: '1' } });
  return server;
}

interface Hooks {
  readonly hooks: readonly { readonly key: string; readonly currentHash: string }[];
  readonly warnings: readonly string[];
  readonly errors: readonly unknown[];
}

/** Trusts the hooks that Codex finds in a folder, as `/hooks` does. Resolves with its complaints about them. */
export async function trustHooks(cwd: string): Promise<readonly unknown[]> {
  const server = await appServer(cwd);
  const { data } = await server.request<{ data: [Hooks] }>('hooks/list', { cwds: [cwd] });
  const [{ hooks, warnings, errors }] = data;
  const value = Object.fromEntries(hooks.map(({ key, currentHash }) => [key, { trusted_hash: currentHash }]));
  await server.request('config/batchWrite', { edits: [{ keyPath: 'hooks.state', value, mergeStrategy: 'upsert' }] });
  await server.done();
  return [...warnings, ...errors];
}

const patchOf = (path: string, from: string, to: string): string =>
  `*** Begin Patch\n*** Update File: ${path}\n@@\n-${from}\n+${to}\n*** End Patch\n`;

interface Conversation {
  readonly model: Model;
  readonly program: Program;
  isMine(asked: Asked): boolean;
  /** Resolves once the client has ended the turn. */
  ended(): Promise<unknown>;
}

export class CodexTurn implements Turn {
  readonly #talk: Conversation;
  #asked: Asked;

  static async begin(talk: Conversation): Promise<CodexTurn> {
    return new CodexTurn(talk, await nextRequest(talk));
  }

  private constructor(talk: Conversation, asked: Asked) {
    this.#talk = talk;
    this.#asked = asked;
  }

  /** Current models call tools from a script. */
  edit(path: string, from: string, to: string): Promise<string> {
    return this.#script('apply_patch', patchOf(path, from, to));
  }

  /** Older models call `apply_patch` themselves. */
  editDirectly(path: string, from: string, to: string): Promise<string> {
    return this.#call({ type: 'custom_tool_call', name: 'apply_patch', input: patchOf(path, from, to) });
  }

  claim(path: string): Promise<string> {
    return this.#script('mcp__quorate__claim_files', { paths: [path], purpose: 'a check' });
  }

  /** Starts a subagent, and resolves with its turn. */
  async spawn(name: string): Promise<CodexTurn> {
    await this.#collaborate('spawn_agent', { task_name: name, message: 'Work.', fork_turns: 'none' });
    const isMine = (asked: Asked): boolean => isOfSubagent(asked) && asked.body.includes(`/root/${name}`);
    return CodexTurn.begin({ ...this.#talk, isMine, ended: async () => undefined });
  }

  interrupt(name: string): Promise<string> {
    return this.#collaborate('interrupt_agent', { target: name });
  }

  async end(): Promise<string> {
    this.#answer({ type: 'message', role: 'assistant', content: [{ type: 'output_text', text: 'Done.' }] });
    await this.#talk.ended();
    return this.#talk.program.output;
  }

  #collaborate(name: string, input: object): Promise<string> {
    return this.#call({ type: 'function_call', namespace: 'collaboration', name, arguments: JSON.stringify(input) });
  }

  #script(tool: string, input: unknown): Promise<string> {
    const script = `text(await tools.${tool}(${JSON.stringify(input)}));`;
    return this.#call({ type: 'custom_tool_call', name: 'exec', input: script });
  }

  async #call(item: object): Promise<string> {
    const id = `call_${randomUUID()}`;
    this.#answer({ ...item, call_id: id });
    this.#asked = await nextRequest(this.#talk);
    const { input } = JSON.parse(this.#asked.body) as { input: readonly { call_id?: string; output?: unknown }[] };
    return JSON.stringify(input.filter((one) => one.call_id === id).flatMap(({ output }) => output ?? []));
  }

  #answer(item: object): void {
    const response = { id: `resp_${randomUUID()}` };
    this.#asked.answer([
      { type: 'response.created', response },
      { type: 'response.output_item.done', item },
      { type: 'response.completed', response },
    ]);
  }
}

const isOfSubagent = ({ headers }: Asked): boolean => headers['x-openai-subagent'] !== undefined;

const nextRequest = ({ model, program, isMine }: Conversation): Promise<Asked> =>
  program.until('Codex to ask the model', () => model.take(isMine));

/** Returns a prompt, and a test for the requests of the turn that it begins. */
function newPrompt(): Pick<Conversation, 'isMine'> & { readonly text: string } {
  const text = `Do task ${randomUUID()}.`;
  return { text, isMine: (asked) => asked.body.includes(text) && !isOfSubagent(asked) };
}

/** Starts `codex exec`, which has one turn. */
export function codexExec(model: Model, cwd: string, ...options: readonly string[]): Promise<CodexTurn> {
  const { text, isMine } = newPrompt();
  const program = new Program(cwd, ['codex', 'exec', ...options, text], env).closeInput();
  return CodexTurn.begin({ model, program, isMine, ended: () => program.done() });
}

export interface CodexSession {
  turn(): Promise<CodexTurn>;
  /** Interrupts the turn, as the Escape key does. */
  interrupt(): Promise<void>;
  end(): Promise<void>;
}

/** Starts a session in the server that is behind Codex's interactive interfaces. That process outlives the session. */
export async function codexSession(model: Model, cwd: string): Promise<CodexSession> {
  const program = await appServer(cwd);
  const { thread } = await program.request<{ thread: { id: string } }>('thread/start', { cwd });
  const threadId = thread.id;
  const ended = (): Promise<void> => program.notified('turn/completed');
  let turnId: string | undefined;
  return {
    async turn() {
      const { text, isMine } = newPrompt();
      const input = [{ type: 'text', text }];
      turnId = (await program.request<{ turn: { id: string } }>('turn/start', { threadId, input })).turn.id;
      return CodexTurn.begin({ model, program, isMine, ended });
    },
    async interrupt() {
      await program.request('turn/interrupt', { threadId, turnId });
      await ended();
    },
    end: () => program.request('thread/archive', { threadId }),
  };
}
