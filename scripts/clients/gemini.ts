/** Drives Gemini CLI, and answers it in the format of `streamGenerateContent`. */
import { randomUUID } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import type { Asked, Model, Turn } from './model.ts';
import { Program, Server } from './programs.ts';

/** With a named model, the client does not first ask another model which one to use. */
const command = ['gemini', '--model', 'gemini-2.5-pro', '--approval-mode', 'yolo'] as const;
const envFor = ({ url }: Model): NodeJS.ProcessEnv => ({ GEMINI_API_KEY: 'dummy', GOOGLE_GEMINI_BASE_URL: url });

/** Writes the user's settings, and the folders that the user trusts. */
export function configureGemini(trusted: readonly string[]): void {
  const folder = join(homedir(), '.gemini');
  const settings = {
    general: { enableAutoUpdate: false, enableAutoUpdateNotification: false },
    privacy: { usageStatisticsEnabled: false },
    security: { auth: { selectedType: 'gemini-api-key' } },
  };
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, 'settings.json'), JSON.stringify(settings));
  const trust = Object.fromEntries(trusted.map((path) => [path, 'TRUST_FOLDER']));
  writeFileSync(join(folder, 'trustedFolders.json'), JSON.stringify(trust));
}

export interface GeminiTurn extends Turn {
  /** Makes the client write a whole file of one line. */
  write(path: string, line: string): Promise<string>;
}

async function begin(model: Model, program: Program, prompt: string, ended: Promise<unknown>): Promise<GeminiTurn> {
  const next = (): Promise<Asked> =>
    program.until('Gemini CLI to ask the model', () => model.take(({ body }) => body.includes(prompt)));
  let asked = await Promise.race([next(), ended.then(next)]);
  const answer = (part: object): void =>
    asked.answer([{ candidates: [{ content: { role: 'model', parts: [part] }, finishReason: 'STOP' }] }]);
  const call = async (name: string, args: object): Promise<string> => {
    answer({ functionCall: { name, args } });
    asked = await next();
    return JSON.stringify((JSON.parse(asked.body) as { contents: readonly unknown[] }).contents.at(-1));
  };
  return {
    edit: (path, from, to) =>
      call('replace', { file_path: path, instruction: 'Change it.', old_string: from, new_string: to }),
    write: (path, line) => call('write_file', { file_path: path, content: `${line}\n` }),
    claim: (path) => call('mcp_quorate_claim_files', { paths: [path], purpose: 'a check' }),
    async end() {
      answer({ text: 'Done.' });
      await ended;
      return program.output;
    },
  };
}

interface More {
  readonly options?: readonly string[];
  readonly env?: NodeJS.ProcessEnv;
}

/** Starts `gemini --prompt`, which has one turn. */
export function geminiPrompt(model: Model, cwd: string, { options = [], env }: More = {}): Promise<GeminiTurn> {
  const prompt = `Do task ${randomUUID()}.`;
  const program = new Program(cwd, [...command, ...options, '--prompt', prompt], { ...envFor(model), ...env });
  return begin(model, program, prompt, program.done());
}

/** Starts the interactive client, whose process outlives the turn. `script` gives it a terminal. */
export function geminiInTerminal(model: Model, cwd: string): Promise<GeminiTurn> {
  const prompt = `Do task ${randomUUID()}.`;
  const line = `stty cols 120 rows 40; exec ${command.join(' ')} --prompt-interactive '${prompt}'`;
  const program = new Program(cwd, ['script', '-qec', line, '/dev/null'], { ...envFor(model), TERM: 'xterm' });
  const shown = program.until('the answer', () => program.output.includes('Done.') || undefined);
  return begin(model, program, prompt, shown);
}

/** Starts a turn in the mode for editors, which speaks the Agent Client Protocol. */
export async function geminiInEditor(model: Model, cwd: string): Promise<GeminiTurn> {
  const text = `Do task ${randomUUID()}.`;
  const server = new Server(cwd, [...command, '--acp'], envFor(model));
  await server.request('initialize', { protocolVersion: 1, clientCapabilities: {} });
  const { sessionId } = await server.request<{ sessionId: string }>('session/new', { cwd, mcpServers: [] });
  return begin(model, server, text, server.request('session/prompt', { sessionId, prompt: [{ type: 'text', text }] }));
}
