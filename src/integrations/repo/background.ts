/**
 * Manages the background process that all of a user's repositories share: a node that also serves coding agents. It
 * starts on demand, outlives the terminal, and stops when the last repository is removed.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, existsSync, mkdirSync, openSync, readdirSync, readFileSync, rmdirSync, rmSync } from 'node:fs';
import { Agent, get, type IncomingMessage } from 'node:http';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import * as v from 'valibot';
import { ignoring, warnUnless } from '../../base/catching.ts';
import { isQuorateError, QuorateError } from '../../base/errors.ts';
import { version } from '../../base/version.ts';
import { type ControlClient, connectControl } from '../../control/client.ts';
import { isAlive } from '../../control/shell/process-state.ts';
import { stateDirectory } from '../../storage/state-directory.ts';
import { repositoriesIn } from '../sessions/checkout.ts';
import { readOwn, replace } from './files.ts';
import { hookScripts } from './hook-script.ts';
import { type JoinSettings, joiningAfter, optionsOf } from './join-settings.ts';

const lookEveryMs = 50;
const answerTimeoutMs = 5_000;
/** How long the process may take to leave the mesh before it is killed. */
const endTimeoutMs = 15_000;
const mesh = 'default';
/** The name of the process's data directory. */
const nodeFolder = 'node';
const logName = 'log';
const hookName = 'hook';

/** The settings that coding agents need to reach the process. */
export interface Endpoint {
  readonly port: number;
  readonly secret: string;
  /** The script that hooks run. */
  readonly hook: string;
}

interface ProcessRecord {
  readonly port: number;
  readonly secret: string;
  readonly joining: JoinSettings;
  /** Whether the background process founded the mesh on this machine. */
  readonly hasFounded: boolean;
}

/** The running background process. */
interface Running {
  readonly pid: number;
  /** Absent if the control socket does not answer. The system may have deleted its directory, for example at logout. */
  readonly client?: ControlClient;
}

interface Started {
  readonly client: ControlClient;
  readonly endpoint: Endpoint;
  readonly joining: JoinSettings;
  readonly isNew: boolean;
}

export class Background {
  readonly folder: string;
  readonly #file: string;
  readonly #state: string;

  /** Throws `DATA_DIR_UNUSABLE` if the user has no state directory. */
  constructor(state = stateDirectory(undefined)) {
    if (state === undefined) {
      throw new QuorateError(
        'DATA_DIR_UNUSABLE',
        'QUORATE_STATE_DIR is empty, so no state can be stored for this repository. Unset it, or set it to a directory.',
      );
    }
    this.#state = state;
    this.folder = repositoriesIn(state);
    this.#file = join(this.folder, 'background.json');
  }

  /**
   * Starts the process unless it is running. Restarts it if `told` changes its join settings. If it cannot start with
   * the new settings, they are discarded and it restarts with the old ones. `interrupted` cancels the wait.
   */
  async start(interrupted: AbortSignal, told: JoinSettings = {}): Promise<Started> {
    const before = this.#kept();
    const old = before?.joining ?? {};
    const joining = joiningAfter(old, told);
    const running = await this.#running(before);
    const isAlike = isDeepStrictEqual(old, joining);
    if (before !== undefined && running?.client !== undefined) {
      const { client } = running;
      if (isAlike && client.greeting.version === version) {
        this.#keep(before); // The hook script may be out of date, or name a program that is gone.
        return { client, endpoint: this.#endpoint(before), joining, isNew: false };
      }
      client.close();
    }
    if (running !== undefined) await endProcess(running.pid);
    const port = await freePort(before?.port);
    // A program that has taken over the old port may have received the secret, so a new port gets a new secret.
    const secret = before?.port === port ? before.secret : randomBytes(24).toString('base64url');
    const hasFounded = before?.hasFounded ?? this.#mayFound();
    // Save before starting, so that the process can be found even if this one is killed.
    const kept: ProcessRecord = { port, secret, joining: old, hasFounded };
    this.#keep(kept);
    try {
      const client = await this.#launch(kept, joining, interrupted);
      if (before === undefined && hasFounded && isAlike && (await isLeftBehind(client))) {
        client.close();
        await endProcess(client.greeting.pid);
        this.#forgetMesh();
        return await this.start(interrupted);
      }
      if (!isAlike) this.#keep({ ...kept, joining });
      return { client, endpoint: this.#endpoint(kept), joining, isNew: true };
    } catch (error) {
      if (running !== undefined && !isAlike) await this.#goOn(kept);
      throw error;
    }
  }

  /**
   * Stops the process and deletes its files. If other nodes have used a mesh that was founded here, keeps the data
   * directory and returns its path.
   */
  async end(): Promise<string | undefined> {
    const kept = this.#kept();
    if (kept === undefined) return undefined;
    const running = await this.#running(kept);
    const members = (await running?.client?.request('members')) as readonly unknown[] | undefined;
    if (running !== undefined) await endProcess(running.pid);
    const founded = join(this.#state, mesh);
    const isElsewhere = kept.joining.bootstrap !== undefined;
    if (kept.hasFounded && (hasNodes(founded) || (!isElsewhere && (members?.length ?? 1) > 1))) {
      const others = readdirSync(this.folder).filter((name) => name !== nodeFolder);
      for (const name of others) rmSync(join(this.folder, name), { recursive: true });
      return join(this.folder, nodeFolder);
    }
    if (kept.hasFounded) this.#forgetMesh();
    rmSync(this.folder, { recursive: true, force: true });
    if (existsSync(this.#state) && readdirSync(this.#state).length === 0) rmdirSync(this.#state);
    return undefined;
  }

  /** Returns the settings that agents need, or undefined if the process was never started. */
  endpoint(): Endpoint | undefined {
    const kept = this.#kept();
    return kept && this.#endpoint(kept);
  }

  /** Reports whether the process answers at its port. Rejects with `CONTROL_UNAVAILABLE` if it hangs. */
  async answers(): Promise<boolean> {
    const kept = this.#kept();
    return kept !== undefined && (await nodeBehind(kept)) !== undefined;
  }

  /** Reports whether this machine's mesh does not exist yet, or is used only by the background process. */
  #mayFound(): boolean {
    const founded = join(this.#state, mesh);
    const seat = join(founded, 'seat');
    const isOurs = existsSync(seat) && readFileSync(seat, 'utf8') === join(this.folder, nodeFolder);
    return !existsSync(founded) || (isOurs && !hasNodes(founded));
  }

  #forgetMesh(): void {
    for (const folder of [join(this.#state, mesh), join(this.folder, nodeFolder)]) {
      rmSync(folder, { recursive: true, force: true });
    }
  }

  #endpoint({ port, secret }: ProcessRecord): Endpoint {
    return { port, secret, hook: join(this.folder, hookName) };
  }

  #kept(): ProcessRecord | undefined {
    return readOwn<ProcessRecord>(this.#file);
  }

  #keep(kept: ProcessRecord): void {
    mkdirSync(this.folder, { recursive: true, mode: 0o700 });
    replace(this.#file, JSON.stringify(kept), 0o600);
    const header = join(this.folder, 'header');
    replace(header, `Authorization: Bearer ${kept.secret}\n`, 0o600);
    const { hook, port } = this.#endpoint(kept);
    for (const [file, script] of hookScripts({ hook, port, header })) replace(file, script, 0o600);
  }

  async #running(kept: ProcessRecord | undefined): Promise<Running | undefined> {
    const found = kept && (await nodeBehind(kept));
    if (found === undefined) return undefined;
    const client = await connectControl(found.control).catch(ignoring('CONTROL_UNAVAILABLE'));
    return { pid: found.pid, ...(client && { client }) };
  }

  /** Starts the process and resolves once it answers. Terminates it if the wait fails. */
  async #launch(kept: ProcessRecord, joining: JoinSettings, interrupted: AbortSignal): Promise<ControlClient> {
    const child = this.#spawn(kept, joining);
    try {
      for (;;) {
        const { client } = (await this.#running(kept)) ?? {};
        if (client !== undefined) return client;
        if (child.exitCode !== null || child.signalCode !== null) throw this.#notStarted(joining);
        await pause(lookEveryMs);
        interrupted.throwIfAborted();
      }
    } catch (error) {
      if (child.pid !== undefined) await endProcess(child.pid);
      throw error;
    }
  }

  /** Restarts the process with its previous settings. If it does not start either, the caller's error suffices. */
  async #goOn(kept: ProcessRecord): Promise<void> {
    const client = await this.#launch(kept, kept.joining, new AbortController().signal).catch(
      warnUnless('restarting the previous process', isQuorateError),
    );
    client?.close();
  }

  #notStarted(joining: JoinSettings): QuorateError {
    const log = join(this.folder, logName);
    const why = readFileSync(log, 'utf8').trim() || `It could not even write the reason to ${log}. Is the disk full?`;
    const options = optionsOf(joining).join(' ');
    const undo =
      options &&
      ` It was started with ${options}, as configured. Pass other values, or remove all repositories to reset them.`;
    return new QuorateError('CONTROL_UNAVAILABLE', `The node in the background did not start: ${why}${undo}`);
  }

  /** Spawns the process in its own session, so that it outlives the terminal. */
  #spawn({ port, secret }: ProcessRecord, joining: JoinSettings): ChildProcess {
    const own = ['up', '--mesh', mesh, '--data-dir', join(this.folder, nodeFolder), '--mcp', String(port)];
    const log = openSync(join(this.folder, logName), 'w', 0o600);
    const program = [...process.execArgv, process.argv[1] as string];
    const child = spawn(process.execPath, [...program, ...own, ...optionsOf(joining)], {
      cwd: this.folder,
      // An archive in this shell's variables is that of the user's application.
      env: { ...process.env, QUORATE_MCP_SECRET: secret, QUORATE_ARCHIVE: '' },
      stdio: ['ignore', 'ignore', log],
      detached: true,
      windowsHide: true,
    });
    closeSync(log);
    child.unref();
    return child;
  }
}

const validators = v.object({
  self: v.string(),
  set: v.object({ validators: v.array(v.string()) }),
  health: v.array(v.object({ health: v.optional(v.unknown()) })),
});

/** Reports whether the mesh that was founded here now has only other validators, none of which is reachable. */
async function isLeftBehind(client: ControlClient): Promise<boolean> {
  // A new mesh has no validators yet.
  const answer = await client
    .request('validators list')
    .catch(ignoring('NO_VALIDATORS', 'CONTROL_UNAVAILABLE', 'STOPPED'));
  const found = v.safeParse(validators, answer);
  if (!found.success) return false;
  const { self, set, health } = found.output;
  return !set.validators.includes(self) && health.every((one) => one.health === undefined);
}

const about = v.object({ pid: v.number(), control: v.string() });

/**
 * Queries the port directly, bypassing any proxy. Returns undefined if nothing listens there, or another program does.
 * Rejects with `CONTROL_UNAVAILABLE` on timeout.
 */
async function nodeBehind({ port, secret }: ProcessRecord): Promise<v.InferOutput<typeof about> | undefined> {
  const headers = { authorization: `Bearer ${secret}` };
  const signal = AbortSignal.timeout(answerTimeoutMs);
  try {
    const asked = get({ host: '127.0.0.1', port, path: '/node', headers, signal, agent: new Agent() });
    const [response] = (await once(asked, 'response')) as [IncomingMessage];
    const found = v.safeParse(v.pipe(v.string(), v.parseJson(), about), await text(response));
    return found.success ? found.output : undefined;
  } catch (cause) {
    if (!signal.aborted) return undefined;
    const message = `The process in the background does not answer at port ${port}: it was stopped (SIGSTOP), or is busy. Resume it, or end it.`;
    throw new QuorateError('CONTROL_UNAVAILABLE', message, { port }, { cause });
  }
}

/** Reports whether other programs have run a node of the mesh on this machine. */
function hasNodes(founded: string): boolean {
  return existsSync(founded) && readdirSync(founded).some((name) => /^node-\d+$/.test(name));
}

/** Returns `wanted` if that port is free, and any free port otherwise. */
async function freePort(wanted = 0): Promise<number> {
  const server = createServer();
  const isFree = await new Promise<boolean>((resolve) => {
    server.once('error', () => resolve(false)).listen(wanted, '127.0.0.1', () => resolve(true));
  });
  if (!isFree) return freePort();
  const { port } = server.address() as AddressInfo;
  server.close();
  await once(server, 'close');
  return port;
}

async function endProcess(pid: number): Promise<void> {
  const since = performance.now();
  for (let isAsked = false; isAlive(pid); await pause(lookEveryMs)) {
    if (!isAsked) process.kill(pid, 'SIGTERM');
    isAsked = true;
    if (performance.now() - since > endTimeoutMs) process.kill(pid, 'SIGKILL');
  }
}
