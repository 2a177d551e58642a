/**
 * Polls the mesh for the overview. All watchers share one poller, which runs only while there is a watcher. Local state
 * is read every second. The validators are queried again two seconds after each reply.
 */

import { whenSettled } from '../../base/catching.ts';
import { messageOf } from '../../base/errors.ts';
import { surveyOf } from '../../base/reporting/activity.ts';
import { type Finding, warn } from '../../base/reporting/finding.ts';
import { delay, realClock } from '../../base/runtime/clock.ts';
import { endsNormally } from '../../base/runtime/closable.ts';
import { Condition } from '../../base/runtime/condition.ts';
import type { Mesh } from '../../node/mesh.ts';
import { diagnose } from '../diagnosis/diagnosis.ts';
import type { Facts } from '../facts.ts';
import { toJson } from '../json.ts';
import { Absence } from './absence.ts';
import { nothingHeld, readAgreement, readHeld } from './agreed-state.ts';
import { ApplicationReader } from './application.ts';
import type { Application } from './application-rows.ts';
import { CallLog } from './call-log.ts';
import { type Census, CensusTaker } from './census.ts';
import { concernOf, concernsOf, workAbsent, workUnread, worstFirst } from './concerns.ts';
import { crewsIn } from './crews.ts';
import { noDecisions, readDecisions } from './decisions.ts';
import { notableLinksFirst, rowOfLink } from './fleet.ts';
import {
  agentsOf,
  breakersOf,
  callsOf,
  channelsOf,
  homesOf,
  limitsOf,
  membersOf,
  monitorsOf,
  nodeOf,
  storageOf,
  VariableReader,
} from './local-state.ts';
import type { Concern, Hold, Overview, Part } from './overview.ts';

const lookMs = 1_000;
const askMs = 2_000;
/** With more homes than this, the pause grows, so that watching costs the node no more. */
const homesPerAsk = 10;
const linksPerAsk = 500;
const diagnoseMs = 5_000;
/** The time used for concerns is rounded down to a multiple of this, so that they change rarely. */
const stepMs = 10_000;

type Changes = Partial<Overview>;

const pollers = new WeakMap<Mesh, OverviewPoller>();

/** Yields all parts of the overview, and then the parts that change, until `signal` aborts. */
export async function* watchOverview(mesh: Mesh, facts: Facts, signal: AbortSignal): AsyncGenerator<Changes, void> {
  const poller = pollers.get(mesh) ?? new OverviewPoller(mesh, facts);
  pollers.set(mesh, poller);
  yield* poller.watch(signal);
}

class OverviewPoller {
  readonly #mesh: Mesh;
  readonly #facts: Facts;
  readonly #watchers = new Set<(part: Part) => void>();
  /** The latest value of each part, with its JSON text for detecting changes. */
  readonly #parts = new Map<Part, { readonly value: unknown; readonly text: string }>();
  /** The findings of the latest diagnosis, and of the one before it. */
  #found: readonly (readonly Finding[])[] = [];
  /** What the other nodes have found about the application. */
  #foundElsewhere: readonly Finding[] = [];
  #held = nothingHeld;
  /** Undefined until the first attempt to read it has ended. */
  #application: Partial<Application> | undefined;
  /** Undefined until the first attempt to take it has ended. */
  #counted: { readonly census?: Census | undefined } | undefined;
  /** Why the latest read of the work failed. */
  #unread: string | undefined;
  /** The polls that failed the last time, by what they read. */
  readonly #failures = new Map<string, Concern>();
  #concerns: readonly Concern[] = [];
  #seen = new Map<string, number>();
  #agentsChanged = true;
  #looking: AbortController | undefined;
  #first: Promise<unknown> | undefined;

  constructor(mesh: Mesh, facts: Facts) {
    this.#mesh = mesh;
    this.#facts = facts;
  }

  async *watch(signal: AbortSignal): AsyncGenerator<Changes, void> {
    const changed = new Set<Part>();
    const news = new Condition();
    const onChange = (part: Part): void => {
      changed.add(part);
      news.notify();
    };
    signal.addEventListener('abort', news.notify, { once: true });
    this.#watchers.add(onChange);
    this.#start();
    try {
      await this.#first;
      for (const part of this.#parts.keys()) changed.add(part);
      while (!signal.aborted) {
        if (changed.size > 0) {
          const parts = [...changed].map((part) => [part, this.#parts.get(part)?.value]);
          changed.clear();
          yield Object.fromEntries(parts) as Changes;
          continue;
        }
        await news.wait();
      }
    } finally {
      signal.removeEventListener('abort', news.notify);
      this.#watchers.delete(onChange);
      if (this.#watchers.size === 0) this.#stop();
    }
  }

  #start(): void {
    if (this.#looking !== undefined) return;
    const looking = new AbortController();
    this.#looking = looking;
    const { signal } = looking;
    const repeat = async (what: string, poll: () => unknown, ms: () => number): Promise<void> => {
      while (!signal.aborted) {
        await this.#reporting(what, poll, signal);
        await delay(realClock, ms(), signal);
      }
    };
    const variables = new VariableReader();
    const calls = new CallLog(Date.now());
    const offCalls = this.#mesh.infrastructure.onCall((call) => calls.add(call, Date.now()));
    const end = (): void => {
      offCalls();
      variables[Symbol.dispose]();
    };
    signal.addEventListener('abort', end, { once: true });
    this.#agentsChanged = true;
    void this.#reporting('the agents', () => this.#followAgents(signal), signal);
    const look = (): void => this.#look(variables, calls);
    look();
    const pauseMs = (): number => askMs * Math.max(1, (this.#value('homes')?.length ?? 0) / homesPerAsk);
    const asking = this.#ask(signal);
    this.#first = asking;
    const linksPauseMs = (): number => askMs * Math.max(1, (this.#value('links')?.length ?? 0) / linksPerAsk);
    void repeat('the links', () => this.#readLinks(signal), linksPauseMs);
    void repeat('this node', look, () => lookMs);
    const application = new ApplicationReader(this.#mesh);
    const taker = new CensusTaker(this.#mesh);
    void whenSettled(asking).then(() => {
      void repeat('the agreed state', () => this.#ask(signal), pauseMs);
      void repeat('the application', () => this.#readApplication(application, signal), pauseMs);
      void repeat('the open runs', () => this.#takeCensus(taker, signal), pauseMs);
    });
    void repeat(
      'the diagnosis',
      () => this.#diagnose(signal),
      () => diagnoseMs,
    );
  }

  #stop(): void {
    this.#looking?.abort();
    this.#looking = undefined;
    this.#first = undefined;
    // The next watcher must not see stale findings.
    this.#found = [];
    this.#foundElsewhere = [];
    this.#application = undefined;
    this.#counted = undefined;
    this.#failures.clear();
  }

  /** Runs a poll. A failure does not end the polling, but is a concern until that poll succeeds: its parts are stale. */
  async #reporting(what: string, poll: () => unknown, signal: AbortSignal): Promise<void> {
    try {
      await poll();
      this.#failures.delete(what);
    } catch (error) {
      // If the mesh has stopped, watchers find out when their connection closes.
      if (endsNormally(error, signal)) return;
      const problem = `${what} cannot be read, so the overview is out of date: ${messageOf(error)}`;
      this.#failures.set(what, concernOf(warn('overview', problem, "If this persists, check the node's log.")));
      this.#showConcerns();
    }
  }

  #showConcerns(): void {
    this.#set('concerns', worstFirst([...this.#failures.values(), ...this.#concerns]));
  }

  #look(variables: VariableReader, calls: CallLog): void {
    const status = this.#mesh.status();
    this.#set('node', nodeOf(status));
    this.#set('members', membersOf(this.#mesh, this.#value('members') ?? [], this.#value('agreement')));
    this.#set('homes', homesOf(this.#mesh));
    this.#set('channels', channelsOf(this.#mesh));
    // Agent records are slow to read in large meshes and rarely change, so they are read only after a change.
    if (this.#agentsChanged) this.#set('agents', agentsOf(this.#mesh));
    this.#agentsChanged = this.#mesh.agents.list().some(({ state }) => state !== 'running' && state !== 'ended');
    this.#set('calls', callsOf(status, calls));
    this.#set('storage', storageOf(status));
    this.#set('variables', variables.read(this.#mesh));
    this.#set('breakers', breakersOf(status));
    this.#set('limits', limitsOf(status));
    this.#set('monitors', monitorsOf(status));
    this.#set('events', this.#facts.events.latest);
    this.#judge();
  }

  async #ask(signal: AbortSignal): Promise<void> {
    const absence = new Absence(this.#mesh);
    const [agreement, held, decisions] = await Promise.all([
      readAgreement(this.#mesh, signal),
      readHeld(this.#mesh, signal, absence).catch((error: unknown) => messageOf(error)),
      readDecisions(this.#mesh, signal, absence).catch((error: unknown) => messageOf(error)),
    ]);
    if (signal.aborted) return;
    const problem = [held, decisions].find((read) => typeof read === 'string');
    this.#unread = problem;
    this.#set('absent', absence.names);
    if (typeof held !== 'string') this.#held = { ...held, holds: this.#dated(held.holds) };
    this.#set('agreement', { ...agreement, problem: agreement.problem ?? problem });
    this.#set('queues', this.#held.queues);
    this.#set('runs', this.#held.runs);
    this.#set('rounds', this.#held.rounds);
    this.#set('schedules', this.#held.schedules);
    this.#set('decisions', typeof decisions === 'string' ? (this.#value('decisions') ?? noDecisions) : decisions);
    this.#set('kinds', this.#held.kinds);
    this.#set('holds', [...this.#held.holds]);
    this.#judge();
  }

  async #readApplication(reader: ApplicationReader, signal: AbortSignal): Promise<void> {
    try {
      // If the validators have just failed to answer, a concern says so. The plots do not need them.
      const application = await (this.#unread === undefined
        ? reader.read(this.#held, signal)
        : reader.readActivity(signal));
      if (signal.aborted) return;
      this.#application = { ...this.#application, ...application };
      for (const [part, value] of Object.entries(application)) this.#set(part as Part, value);
      this.#judge();
    } finally {
      if (!signal.aborted) this.#application ??= {};
    }
  }

  async #takeCensus(taker: CensusTaker, signal: AbortSignal): Promise<void> {
    try {
      if (this.#unread !== undefined) return;
      const census = await taker.read(this.#held.runs, this.#application?.operations ?? [], signal);
      if (signal.aborted) return;
      this.#counted = { census };
      this.#judge();
    } finally {
      if (!signal.aborted) this.#counted ??= {};
    }
  }

  async #readLinks(signal: AbortSignal): Promise<void> {
    const links = await this.#mesh.links.list({ signal });
    this.#set('links', notableLinksFirst(links.map(rowOfLink)));
    if (this.#mesh.links.site === undefined) this.#set('crews', crewsIn(links));
  }

  /** Adds to each hold the time when it was first seen. The validators do not record when it began. */
  #dated(holds: readonly Hold[]): Hold[] {
    const seen = new Map<string, number>();
    const dated = holds.map((hold) => {
      const key = JSON.stringify([hold.sort, hold.name, hold.run ?? hold.node, hold.isHeld]);
      const since = hold.since ?? this.#seen.get(key) ?? Date.now();
      seen.set(key, since);
      return { ...hold, since };
    });
    this.#seen = seen;
    return dated;
  }

  async #diagnose(signal: AbortSignal): Promise<void> {
    const diagnosing = diagnose(this.#mesh, this.#facts, signal).catch((error: unknown) => [
      warn('doctor', `the health checks could not run: ${messageOf(error)}`, "If this persists, check the node's log."),
    ]);
    const [findings, { nodes }] = await Promise.all([diagnosing, surveyOf(this.#mesh).findings(signal)]);
    if (signal.aborted) return;
    this.#foundElsewhere = nodes
      .flatMap((node) => node.findings)
      .filter(({ about, check }) => about !== undefined || check === 'halted');
    const latest = findings.filter(({ level }) => level !== 'ok');
    // The first diagnosis is compared with itself, except for the event loop: starting to poll delays it briefly.
    this.#found = [latest, this.#found[0] ?? latest.filter(({ check }) => check !== 'event loop')];
    this.#judge();
  }

  #judge(): void {
    const [members, agents] = [this.#value('members') ?? [], this.#value('agents') ?? []];
    // A hybrid node can decide without the mesh's validators, and the diagnosis reports what has to wait.
    const isHybrid = this.#value('node')?.mode === 'hybrid';
    const agreement = (isHybrid ? undefined : this.#value('agreement')) ?? { validators: [], quorum: 0 };
    const now = Math.floor(Date.now() / stepMs) * stepMs;
    const { findings } = this.#mesh.health();
    const [latest = [], before = []] = this.#found;
    // Report only findings seen twice in a row, to hide transient ones.
    const seenTwice = latest.filter(({ check }) => before.some((one) => one.check === check));
    // The `agreement` part has newer information about the validators than the diagnosis.
    const known = [...findings.map(({ check }) => check), ...(agreement.validators.length > 0 ? ['agreement'] : [])];
    const others = seenTwice.filter(({ check }) => !known.includes(check));
    const parts = { members, agents, agreement, ...this.#held, ...this.#application, ...this.#counted };
    const concerns = concernsOf([...findings, ...others, ...this.#foundElsewhere], parts, now);
    // Other concerns usually say why the work cannot be read. Without any, it must not seem that all is well.
    const unread = this.#unread === undefined ? workAbsent(this.#value('absent') ?? []) : [workUnread(this.#unread)];
    this.#concerns = concerns.length > 0 ? concerns : concernsOf(unread, parts, now);
    this.#showConcerns();
    this.#set('isLooking', this.#found.length === 0 || this.#application === undefined || this.#counted === undefined);
  }

  #value<P extends Part>(part: P): Overview[P] | undefined {
    return this.#parts.get(part)?.value as Overview[P] | undefined;
  }

  #set<P extends Part>(part: P, value: Overview[P]): void {
    const text = toJson(value);
    if (this.#parts.get(part)?.text === text) return;
    this.#parts.set(part, { value, text });
    for (const watcher of this.#watchers) watcher(part);
  }

  async #followAgents(signal: AbortSignal): Promise<void> {
    for await (const _ of this.#mesh.registry.watch(undefined, { signal })) this.#agentsChanged = true;
  }
}
