/** What the members of crews have told this node. It stays in memory, so no flapping neighbour costs a command. */
import { type Finding, warn } from '../../../../base/reporting/finding.ts';
import type { Clock } from '../../../../base/runtime/clock.ts';
import { type CrewNews, type Heard, withNews } from '../../wire/crew-news.ts';
import type { Hello } from '../requests.ts';
import type { Directory } from './directory.ts';
import { few } from './troubles.ts';

export class CrewReports {
  readonly #directory: Directory;
  readonly #clock: Clock;
  readonly #heard = new Map<string, Heard & { readonly connection: string }>();
  /** The keys of the linked clusters that have connected here. Only their hello tells them from other sites. */
  readonly #clusters = new Map<string, string>();
  /** The members of crews that cannot take part. */
  readonly #unfit = new Set<string>();

  constructor(directory: Directory, clock: Clock) {
    this.#directory = directory;
    this.#clock = clock;
  }

  /** Call it when a site has been admitted. */
  onHello({ name, key, roster }: Hello): void {
    if (roster === undefined) this.#clusters.set(name, key);
    else this.#clusters.delete(name);
    this.review(name);
  }

  add(site: string, connection: string, news: CrewNews): void {
    const state = withNews(this.#heard.get(site)?.state, news);
    this.#heard.set(site, { site, connection, at: this.#clock.wallNow(), state });
  }

  all(): Heard[] {
    return Array.from(this.#heard.values(), ({ site, at, state }) => ({ site, at, state }));
  }

  /** Call it when the row of a site has changed. The report of a site that is off stays until it connects again. */
  review(site: string): void {
    const { device, crew, isBanned } = this.#directory.sites.get(site) ?? {};
    const connection = device?.holder?.connection;
    const isSuperseded = connection !== undefined && connection !== this.#heard.get(site)?.connection;
    if (device === undefined || isSuperseded) this.#heard.delete(site);
    if (device?.key !== this.#clusters.get(site)) this.#clusters.delete(site);
    if (this.#clusters.has(site) && crew !== undefined && !isBanned) this.#unfit.add(site);
    else this.#unfit.delete(site);
  }

  findings(): Finding[] {
    const { sites } = this.#directory;
    const unfit = [...this.#unfit].sort();
    const [first] = unfit;
    if (first === undefined) return [];
    const found = `sites cannot work with their crews: ${few(unfit.map((site) => `${site} is a linked cluster`))}`;
    const advice = `Messages for them wait. A member needs mode: 'hybrid'. Change that, or take it out: quorate crews remove ${sites.get(first)?.crew} ${first}`;
    return [warn('crews', found, advice)];
  }
}
