/**
 * `quorate demo FOLDER`: a mesh of real processes indexes a folder. Halfway through, one process is killed, and the
 * mesh restarts its agent in another process. The result must equal that of a single process.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { type Accusation, type ControlServer, serveControl } from '../../../admin.ts';
import { printable } from '../../../base/reporting/printable.ts';
import type { Terminal } from '../../../control/shell/terminal.ts';
import { paint, plural } from '../../../control/text.ts';
import { type Dashboard, serveDashboard } from '../../../http.ts';
import { createMesh, isQuorateError, type Logger, type Mesh } from '../../../index.ts';
import { exitCodes } from '../../exit-codes.ts';
import { type DemoProcess, DemoProcesses } from '../processes.ts';
import { prepareProgram, temporaryFolder } from '../program.ts';
import { type IndexerSettings, kind, library } from './contract.ts';
import { type Batch, type Corpus, cutIntoBatches, readCorpus } from './corpus.ts';
import { IndexJob, type SearchResult } from './job.ts';
import type { CheckedSearch, DemoSummary, KillSummary } from './summary.ts';
import { sameCounts, type TermCounts, topTerms, wordsOf } from './term-index.ts';
import { chooseSearches, SingleProcessIndex, sameRanking } from './verification.ts';
import { JobView, type WorkerLine } from './view.ts';

export interface DemoOptions {
  readonly folder: string;
  /** The number of indexer processes, not counting the coordinator. */
  readonly indexers: number;
  /** The minimum duration of a batch. */
  readonly paceMs: number;
  readonly kill: boolean;
  /** The time limit for the whole job. */
  readonly deadlineMs: number;
  /** Called after the result has been verified, before the mesh stops. */
  readonly beforeStop: (finished: FinishedDemo) => Promise<void>;
}

export interface FinishedDemo {
  readonly summary: DemoSummary;
  readonly mesh: Mesh;
  /** Searches the index that the agents hold. */
  search(text: string): Promise<SearchResult>;
}

const zones = ['east', 'west'];
const quietMs = 700;
const stopLimitMs = 20_000;

/** Runs the demo. Resolves when it has finished, even if the result is wrong. Rejects if the deadline passes. */
export async function runDemo(options: DemoOptions, terminal: Terminal, interrupted: AbortSignal): Promise<void> {
  const corpus = readCorpus(options.folder);
  const view = new JobView(terminal);
  const processes = new DemoProcesses();
  const late = (): Error => new Error(`The job did not end within ${options.deadlineMs / 1000} s (--deadline).`);
  const deadline = new AbortController();
  const timer = setTimeout(() => deadline.abort(late()), options.deadlineMs);
  const demo = new Demo(options, corpus, view, processes, AbortSignal.any([deadline.signal, interrupted]));
  try {
    const finished = await demo.run();
    clearTimeout(timer);
    await options.beforeStop(finished);
  } catch (error) {
    for (const complaint of processes.complaints) terminal.err(`${complaint}\n`);
    // An aborted wait throws a generic error, so throw the abort reason instead.
    throw deadline.signal.aborted ? deadline.signal.reason : error;
  } finally {
    clearTimeout(timer);
    view.endProgress();
    giveUpAfter(stopLimitMs, terminal);
    await processes.stop();
    await demo.stop();
  }
}

/** Exits the process if shutdown takes longer than `ms`. */
function giveUpAfter(ms: number, terminal: Terminal): void {
  const giveUp = (): never => {
    terminal.err(`The mesh did not stop within ${ms / 1000} s; its processes are killed.\n`);
    process.exit(exitCodes.failure);
  };
  setTimeout(giveUp, ms).unref();
}

class Demo {
  readonly #options: DemoOptions;
  readonly #corpus: Corpus;
  readonly #view: JobView;
  readonly #processes: DemoProcesses;
  readonly #signal: AbortSignal;
  readonly #started = performance.now();
  #mesh: Mesh | undefined;
  #control: ControlServer | undefined;
  #dashboard: Dashboard | undefined;
  #indexers: readonly DemoProcess[] = [];
  #killed: { readonly victim: DemoProcess; readonly agent: string; readonly at: number } | undefined;
  #noticedMs: number | undefined;
  #runsAgainMs: number | undefined;
  #accusations: readonly Accusation[] = [];
  #done = 0;
  #lostBatches: readonly Batch[] = [];

  constructor(options: DemoOptions, corpus: Corpus, view: JobView, processes: DemoProcesses, signal: AbortSignal) {
    this.#options = options;
    this.#corpus = corpus;
    this.#view = view;
    this.#processes = processes;
    this.#signal = signal;
  }

  async run(): Promise<FinishedDemo> {
    const { files, bytes } = this.#corpus;
    const batches = cutIntoBatches(this.#corpus, this.#options.indexers * 10);
    this.#view.event(`${plural(files.length, 'text file')}, ${size(bytes)}, in ${plural(batches.length, 'batch')}`);
    const agents = Array.from({ length: this.#options.indexers }, (_, i) => `indexer-${i + 1}`);
    const lines = agents.map(
      (agent): WorkerLine => ({ agent, pid: undefined, held: 0, doing: 'starts', state: 'works' }),
    );
    this.#view.beginProgress(lines, agents.length, 'processes have joined');
    const mesh = await this.#startMesh();
    const job = this.#prepareJob(mesh, batches);
    await mesh.registry.register(library, (batch: number) => job.textsOf(batch));
    await Promise.all([this.#startAgents(mesh, agents), this.#untilQuiet(mesh)]);
    this.#view.beginProgress(lines, batches.length);
    this.#view.event(`the work begins${this.#options.paceMs > 0 ? ', slowed down so that you can follow' : ''}`);
    const counts = await job.run();
    this.#view.endProgress();
    const summary = await this.#summarise(mesh, job, batches.length, counts);
    return { summary, mesh, search: (text) => job.search(wordsOf(text)) };
  }

  async stop(): Promise<void> {
    await this.#dashboard?.close();
    await this.#control?.stop();
    await this.#mesh?.stop();
  }

  async #startMesh(): Promise<Mesh> {
    const name = `demo-${process.pid}`;
    const mesh = await createMesh({
      mode: 'cluster',
      discover: false,
      archive: false,
      mesh: name,
      name: 'coordinator',
      zone: zones[0] as string,
      logger: this.#logger(),
    });
    this.#mesh = mesh;
    this.#control = await this.#serveControl(mesh);
    this.#dashboard = await serveDashboard(mesh);
    this.#view.event(`see it at ${paint.cyan(this.#dashboard.url)}`);
    const bootstrap = mesh.status().addresses.slice(0, 1);
    const { indexers, paceMs } = this.#options;
    this.#view.event(`${indexers} more processes start, and join this one`);
    let joined = 0;
    using folder = temporaryFolder();
    const program = await prepareProgram('indexer', folder.path);
    const start = async (i: number): Promise<DemoProcess> => {
      const zone = zones[i % zones.length] as string;
      const settings: IndexerSettings = { mesh: name, zone, name: `process-${i + 1}`, bootstrap, paceMs };
      const indexer = await this.#processes.start(program, settings, this.#signal);
      joined += 1;
      this.#view.progress(joined);
      return indexer;
    };
    this.#indexers = await Promise.all(Array.from({ length: indexers }, (_, i) => start(i)));
    this.#view.event(`all ${joined} have joined; the mesh starts ${joined} agents in them`);
    return mesh;
  }

  /** Starts the agents one at a time, so that each is placed in a process that has none yet. */
  async #startAgents(mesh: Mesh, agents: readonly string[]): Promise<void> {
    for (const id of agents) await mesh.agents.start(kind, { id, signal: this.#signal });
  }

  /** Serves the control socket if possible. The job does not need it, so a failure is only reported. */
  async #serveControl(mesh: Mesh): Promise<ControlServer | undefined> {
    try {
      return await serveControl(mesh);
    } catch (error) {
      if (!isQuorateError(error, 'CONTROL_UNAVAILABLE')) throw error;
      this.#view.event(paint.dim(error.message));
      return undefined;
    }
  }

  /**
   * Waits until membership has stopped changing. Nodes need up to half a second after the last join to decide which
   * nodes they monitor. A kill before then takes longer to detect.
   */
  async #untilQuiet(mesh: Mesh): Promise<void> {
    for (;;) {
      const changed = new AbortController();
      const off = mesh.on('member', () => changed.abort());
      try {
        await sleep(quietMs, undefined, { signal: AbortSignal.any([changed.signal, this.#signal]) });
        return;
      } catch (error) {
        if (this.#signal.aborted) throw error; // Otherwise a node has joined: wait again.
      } finally {
        off();
      }
    }
  }

  /** Returns a logger that buffers warnings, which would corrupt the display. They are printed if the demo fails. */
  #logger(): Logger {
    const silent = (): void => undefined;
    const keep = (message: string): void => void this.#processes.complaints.push(`coordinator: ${message}`);
    return { debug: silent, info: silent, warn: keep, error: keep };
  }

  #prepareJob(mesh: Mesh, batches: readonly Batch[]): IndexJob {
    const view = this.#view;
    const job = new IndexJob(mesh, batches, this.#signal, {
      onStarted: (agent, batch) => {
        const line = view.worker(agent);
        if (line !== undefined) line.doing = printable(batch.files[0]?.path ?? '');
        if (this.#done >= batches.length / 2) this.#kill(agent, job, batches);
      },
      onDone: (agent, _batch, done) => {
        const line = view.worker(agent);
        if (line !== undefined) line.held = job.load(agent).held;
        this.#done = done;
        view.progress(done);
        // With very few batches, all of them are assigned before the first one finishes.
        if (job.waiting === 0 && done >= batches.length / 2) this.#kill(agent, job, batches);
      },
      onDown: ({ id }) => {
        const line = view.worker(id);
        if (line !== undefined) line.state = 'gone';
      },
      onUp: ({ id, node, custom }) => {
        const line = view.worker(id);
        if (line !== undefined) Object.assign(line, { pid: custom?.['pid'], state: 'works', doing: '' });
        if (id !== this.#killed?.agent || node === this.#killed.victim.node) return;
        this.#runsAgainMs ??= Math.round(performance.now() - this.#killed.at);
        const beside = mesh.registry.query({ kind }).find((agent) => agent.node === node && agent.id !== id);
        const where = beside === undefined ? 'in another process' : `beside ${beside.id}`;
        const what = paint.green(paint.bold(`${id} runs again ${where}`));
        view.event(`${what}, with all that it had finished`);
      },
    });
    mesh.on('member', ({ member }) => {
      if (member.state !== 'unreachable' || member.id !== this.#killed?.victim.node) return;
      this.#noticedMs ??= performance.now() - this.#killed.at;
      view.event(`the others have noticed, ${Math.round(this.#noticedMs)} ms after the kill`);
      this.#accusations = mesh.membership.accusations(member.id);
    });
    return job;
  }

  /** Kills the process of `agent`, unless a process was already killed or the agent holds no finished batch yet. */
  #kill(agent: string, job: IndexJob, batches: readonly Batch[]): void {
    const host = this.#mesh?.registry.lookup(agent)?.node;
    const victim = this.#indexers.find(({ node }) => node === host);
    const { held } = job.load(agent);
    if (!this.#options.kill || this.#killed !== undefined || victim === undefined || held === 0) return;
    this.#lostBatches = batches.filter((batch) => job.holder(batch.id) === agent);
    victim.kill();
    this.#killed = { victim, agent, at: performance.now() };
    const line = this.#view.worker(agent);
    if (line !== undefined) line.state = 'killed';
    const what = paint.red(paint.bold(`the process of ${agent} is killed`));
    this.#view.event(`${what}; it had finished ${plural(held, 'batch')}`);
  }

  async #search(job: IndexJob, single: SingleProcessIndex): Promise<DemoSummary['searches']> {
    const lostPaths = new Set(this.#lostBatches.flatMap((batch) => batch.files.map(({ path }) => path)));
    const results: CheckedSearch[] = [];
    for (const { terms, wasLost } of chooseSearches(this.#corpus, single, lostPaths)) {
      const result = await job.search(terms);
      const verified = sameRanking(result.top, single.search(terms));
      results.push({ ...result, top: result.top.slice(0, 3), verified, wasLost });
    }
    return results;
  }

  #describeKill(mesh: Mesh): KillSummary | undefined {
    if (this.#killed === undefined) return undefined;
    const { victim, agent } = this.#killed;
    return {
      agent,
      node: victim.node,
      pid: victim.pid,
      noticedMs: Math.round(this.#noticedMs ?? Number.NaN),
      runsAgainMs: this.#runsAgainMs ?? Number.NaN,
      accusedBy: this.#accusations.map(({ accuser, evidence, detail }) => {
        return { agent: mesh.membership.nameOf(accuser), evidence, detail };
      }),
      lostBatches: this.#lostBatches.length,
    };
  }

  async #summarise(mesh: Mesh, job: IndexJob, batches: number, counts: TermCounts): Promise<DemoSummary> {
    const single = new SingleProcessIndex(this.#corpus);
    const searches = await this.#search(job, single);
    const kill = this.#describeKill(mesh);
    const countsVerified = sameCounts(counts, single.counts);
    const killDone = kill !== undefined || !this.#options.kill;
    return {
      ok: countsVerified && killDone && searches.every(({ verified }) => verified),
      folder: this.#corpus.folder,
      mesh: mesh.status().mesh,
      nodes: this.#indexers.length + 1,
      agents: this.#indexers.length,
      batches,
      files: counts.files,
      words: counts.words,
      distinctTerms: counts.terms.size,
      postings: counts.postings,
      topTerms: topTerms(counts, 10),
      calls: job.calls,
      reroutedCalls: job.rerouted,
      reindexedBatches: job.reindexed,
      kill,
      searches,
      countsVerified,
      wallMs: Math.round(performance.now() - this.#started),
    };
  }
}

function size(bytes: number): string {
  return bytes < 1_000_000 ? `${Math.round(bytes / 1000)} kB` : `${(bytes / 1_000_000).toFixed(1)} MB`;
}
