/** Tells the hub when the site's backlog or kinds have changed. An idle site sends nothing. */
import { isDeepStrictEqual } from 'node:util';
import * as v from 'valibot';
import { reportUnless } from '../../../../base/catching.ts';
import { QuorateError } from '../../../../base/errors.ts';
import { hubName } from '../../../../base/links/links.ts';
import { within } from '../../../../base/runtime/waiting.ts';
import type { OrderingOptions } from '../../../../protocols/store/options.ts';
import { type Home, servedBy } from '../../../../work/homes/homes.ts';
import { backlogsByLink } from '../../mail/backlogs.ts';
import type { LinkSession } from '../../session/session.ts';
import { kind, maxKinds } from '../../wire/shapes.ts';
import { type Report, report } from '../requests.ts';
import type { SideParts } from '../side.ts';

const reportMs = 10_000;

export class Reporter {
  readonly #parts: SideParts;
  #told: Report | undefined;

  constructor(parts: SideParts) {
    this.#parts = parts;
  }

  async backlog(options?: OrderingOptions): Promise<number> {
    const { homes, links } = this.#parts;
    return (await backlogsByLink(homes, links, options)).get(hubName) ?? 0;
  }

  async forHello(): Promise<Report> {
    this.#told = { backlog: await this.backlog(), kinds: this.#kinds() };
    return this.#told;
  }

  /** Resolves when the session has ended. */
  async reportOver(session: LinkSession): Promise<void> {
    const { homes, clock, onError } = this.#parts;
    let due = Promise.withResolvers<void>();
    const unsubscribe = homes.onChange(() => due.resolve());
    void session.closed.then(() => due.resolve());
    while (session.isOpen) {
      due = Promise.withResolvers();
      await this.#report(session).catch(reportUnless(onError, 'reporting to the hub', QuorateError));
      await within(clock, reportMs, due.promise);
    }
    unsubscribe();
  }

  async #report(session: LinkSession): Promise<void> {
    const { homes, entries, channels } = this.#parts;
    const isValidator = ({ coordination }: Home): boolean => coordination.status().validators.includes(entries.self);
    // A validator knows without a query that nothing waits.
    const isIdle =
      servedBy(homes).every(isValidator) && channels().every(({ backlog, refused }) => backlog === 0 && !refused);
    const now = { backlog: isIdle && this.#told?.backlog === 0 ? 0 : await this.backlog(), kinds: this.#kinds() };
    if (isDeepStrictEqual(now, this.#told)) return;
    await session.ask(report.name, now);
    this.#told = now;
  }

  #kinds(): string[] {
    const { homes } = this.#parts;
    const hosted = [...homes.kinds()].filter((name) => homes.schemeOf(name) === 'zone' && v.is(kind, name));
    return hosted.sort().slice(0, maxKinds);
  }
}
