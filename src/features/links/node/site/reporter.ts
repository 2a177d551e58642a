/** Tells the hub when the site's backlog, kinds, condition or neighbours have changed. An idle site sends nothing. */
import { isDeepStrictEqual } from 'node:util';
import * as v from 'valibot';
import { ignoring, reportUnless } from '../../../../base/catching.ts';
import { QuorateError } from '../../../../base/errors.ts';
import { messagesIn } from '../../../../base/links/crew-report.ts';
import { hubName } from '../../../../base/links/links.ts';
import { within } from '../../../../base/runtime/waiting.ts';
import { hasOneCopy } from '../../../../protocols/store/status.ts';
import { type Home, servedBy } from '../../../../work/homes/homes.ts';
import { backlogsByLink, carriedByLink } from '../../mail/backlogs.ts';
import type { LinkSession } from '../../session/session.ts';
import type { SiteCondition } from '../../wire/condition.ts';
import { type CrewState, isNotable, newsOf, type Standing } from '../../wire/crew-news.ts';
import { kind, maxKinds } from '../../wire/shapes.ts';
import { offerOf, operatesAll } from '../peer.ts';
import { diagnose, type Report, report } from '../requests.ts';
import type { SideParts } from '../side.ts';
import { Checkup } from './checkup.ts';
import { SteadyCondition } from './condition.ts';

const reportMs = 10_000;
const readMs = 3_000;

type Backlogs = ReadonlyMap<string, number>;

/** One connection to the hub. */
interface Line {
  readonly session: LinkSession;
  /** What the hub is sure to know of the crew. */
  toldOfCrew?: CrewState | undefined;
}

export class Reporter {
  readonly #parts: SideParts;
  readonly #via: () => string | undefined;
  readonly #checkup: Checkup;
  readonly #condition = new SteadyCondition();
  /** What the hub has been told on this connection. */
  #told: Report = { backlog: 0, kinds: [] };
  /** By peer, as last read. */
  #backlogs: Backlogs = new Map();
  /** The open connection, while this device has one. */
  #session: LinkSession | undefined;

  constructor(parts: SideParts, via: () => string | undefined) {
    this.#parts = parts;
    this.#via = via;
    this.#checkup = new Checkup(parts);
    parts.homes.own?.onRoleChange?.(() => this.#tellOfOneCopy());
    parts.links.serve(diagnose, async () => {
      if (this.#hasConsent) return this.#checkup.diagnose();
      const text =
        "This site's offer does not let the hub see its health. Add { prefix: '', can: ['operate'] } to its agents there.";
      throw new QuorateError('NOT_PERMITTED', text, { reason: 'not-granted' });
    });
  }

  async forHello(): Promise<Report> {
    this.#backlogs = await backlogsByLink(this.#parts.homes, this.#parts.links);
    this.#told = { backlog: this.#backlogs.get(hubName) ?? 0, kinds: this.#kinds() };
    return this.#told;
  }

  /** Resolves when the session has ended. */
  async reportOver(session: LinkSession): Promise<void> {
    const { homes, clock, onError } = this.#parts;
    this.#session = session;
    this.#tellOfOneCopy();
    const line: Line = { session };
    let due = Promise.withResolvers<void>();
    const unsubscribe = homes.onChange(() => due.resolve());
    void session.closed.then(() => due.resolve());
    while (session.isOpen) {
      due = Promise.withResolvers();
      await this.#report(line).catch(reportUnless(onError, 'reporting to the hub', QuorateError));
      await within(clock, reportMs, due.promise);
    }
    unsubscribe();
  }

  get #hasConsent(): boolean {
    const { options, homes } = this.#parts;
    return operatesAll(offerOf(options.link?.offer, homes));
  }

  get #hasOneCopy(): boolean {
    const { own } = this.#parts.homes;
    return this.#hasConsent && own !== undefined && hasOneCopy(own.coordination.status());
  }

  /** The last devices may be switched off within seconds, so this waits neither for a checkup nor for the next report. */
  #tellOfOneCopy(): void {
    const { backlog, kinds, hasOneCopy: isTold } = this.#told;
    if (this.#session?.isOpen !== true || isTold === true || !this.#hasOneCopy) return;
    this.#told = { ...this.#told, hasOneCopy: true };
    this.#session
      .ask(report.name, { backlog, kinds, hasOneCopy: true })
      .catch(reportUnless(this.#parts.onError, 'reporting to the hub', QuorateError));
  }

  async #report(line: Line): Promise<void> {
    const [backlogs, condition] = await Promise.all([this.#latestBacklogs(), this.#latestCondition()]);
    const backlog = backlogs.get(hubName) ?? 0;
    const { condition: toldCondition, ...told } = this.#told;
    const now = { backlog, kinds: this.#kinds(), ...(this.#hasOneCopy && { hasOneCopy: true }) };
    // Only a condition ends the hub's finding about the copies.
    const isNews = condition !== toldCondition || now.hasOneCopy !== told.hasOneCopy;
    const news = condition !== undefined && isNews ? { ...now, condition } : now;
    const ofCrew = this.#crewState(backlogs);
    const crew = ofCrew && newsOf(line.toldOfCrew, ofCrew);
    if (crew === undefined && isDeepStrictEqual(news, told)) return;
    // A request that fails may have arrived, so the next one then tells all.
    line.toldOfCrew = undefined;
    await line.session.ask(report.name, { ...news, ...(crew && { crew }) });
    line.toldOfCrew = ofCrew;
    this.#told = { ...now, condition };
  }

  #crewState(backlogs: Backlogs): CrewState | undefined {
    const { links } = this.#parts;
    if (links.crew === undefined || !this.#hasConsent) return undefined;
    const carried = carriedByLink(links);
    const peers = Array.from(links.names(), (peer): Standing => {
      const count = messagesIn(carried.get(peer));
      return peer === hubName ? [peer, false, 0, count] : [peer, links.isUp(peer), backlogs.get(peer) ?? 0, count];
    });
    const via = this.#via();
    return { crew: links.crew.name, ...(via !== undefined && { via }), peers: peers.filter(isNotable) };
  }

  async #latestBacklogs(): Promise<Backlogs> {
    const { homes, links, entries, channels } = this.#parts;
    const isValidator = ({ coordination }: Home): boolean => coordination.status().validators.includes(entries.self);
    // A validator knows without a query that nothing waits.
    const isIdle =
      servedBy(homes).every(isValidator) && channels().every(({ backlog, refused }) => backlog === 0 && !refused);
    if (isIdle && this.#backlogs.values().every((count) => count === 0)) return this.#backlogs;
    // A site that has lost its validators must still report that.
    const read = await backlogsByLink(homes, links, { timeoutMs: readMs }).catch(ignoring(QuorateError));
    this.#backlogs = read ?? this.#backlogs;
    return this.#backlogs;
  }

  async #latestCondition(): Promise<SiteCondition | undefined> {
    if (!this.#hasConsent) return undefined;
    const now = this.#parts.clock.now();
    if (now - this.#condition.observedAt >= reportMs / 2) this.#condition.observe(await this.#checkup.observe(), now);
    return this.#condition.current;
  }

  #kinds(): string[] {
    const { homes } = this.#parts;
    const hosted = [...homes.kinds()].filter((name) => homes.schemeOf(name) === 'zone' && v.is(kind, name));
    return hosted.sort().slice(0, maxKinds);
  }
}
