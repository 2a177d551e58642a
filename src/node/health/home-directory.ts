/** `mesh.homes`. It joins the root's list of homes with what their validators and hosts announce. */

import * as v from 'valibot';
import type { UnsetHomeOptions } from '../../agents/shared/homes/unset-options.ts';
import { parseOnce } from '../../agents/shared/hosts/entries.ts';
import type { KindHosts } from '../../agents/shared/hosts/kind-hosts.ts';
import { checkCall } from '../../base/checks/arguments.ts';
import { didYouMean } from '../../base/checks/known-names.ts';
import { QuorateError } from '../../base/errors.ts';
import { latest } from '../../base/forwarding.ts';
import type { NodeId } from '../../base/identity/node-id.ts';
import { type KnownLinks, plainNameOf } from '../../base/links/links.ts';
import type { Finding } from '../../base/reporting/finding.ts';
import { printable } from '../../base/reporting/printable.ts';
import { summaryOfUsage } from '../../base/reporting/storage-summary.ts';
import type { Value } from '../../base/value.ts';
import type { SharedEntries } from '../../protocols/sharing/shared-entries.ts';
import type { OrderingOptions } from '../../protocols/store/options.ts';
import type { OrderingStatus } from '../../protocols/store/status.ts';
import { orderingOptions } from '../../protocols/store/store.ts';
import type { Groups, Home, Homes, Seats } from '../../work/homes/homes.ts';
import { rootName } from '../../work/homes/names.ts';
import { ofAgreement } from './group.ts';
import { type HomeReport, readReport, reportKey } from './home-report.ts';
import { aimedAt, ofAbsence, ofForgotten, ofUnhosted } from './homes.ts';
import { ofMargin } from './margin.ts';
import type { HomeChannels, HomeGroup, HomeStatus, MeshHomes } from './mesh-homes.ts';

/** The hosts of each kind. */
type Hosts = ReadonlyMap<string, readonly NodeId[]>;

export interface HomeDirectoryParts {
  readonly homes: Homes;
  readonly groups: Pick<Groups, 'announced' | 'seatsOf' | 'isAlone'>;
  readonly links: Pick<KnownLinks, 'isUp'>;
  readonly entries: SharedEntries;
  readonly hosts: KindHosts;
  readonly isEdge: boolean;
  readonly channels: { of(home: Home): HomeChannels };
  /** What this node has found about the runs and alarms of its own home. Its report leaves out the reasons. */
  readonly work: () => readonly Finding[];
}

const ofArguments = v.object({
  id: v.string('must be the id of an agent'),
  settle: v.optional(v.boolean('must be true or false')),
  ...orderingOptions,
});

const nameArguments = v.object({ name: v.string('must be the name of a home'), ...orderingOptions });
const unsetArguments = v.object({
  kind: v.string('must be the name of a kind'),
  retire: v.optional(v.boolean('must be true or false')),
  ...orderingOptions,
});

const stateOf = ({ present, quorum }: Seats): HomeStatus['state'] =>
  present.length === 0 ? 'absent' : present.length < quorum ? 'noQuorum' : 'up';

const summaryOf = ({ storage, archive }: OrderingStatus): Pick<HomeStatus, 'storage' | 'archive'> => ({
  storage: storage && summaryOfUsage(storage),
  archive: archive?.location,
});

const kindsOf = (stored: readonly string[], hosts: Hosts = new Map()): HomeStatus['kinds'] =>
  [...new Set([...stored, ...hosts.keys()])].sort().map((kind) => ({ kind, hosts: hosts.get(kind) ?? [] }));

export class HomeDirectory implements MeshHomes {
  readonly #parts: HomeDirectoryParts;
  readonly #read: (value: Value) => HomeReport | undefined;

  constructor(parts: HomeDirectoryParts) {
    this.#parts = parts;
    this.#read = parseOnce(readReport, () => parts.entries.countMalformed());
  }

  list(): HomeStatus[] {
    const { root, own } = this.#parts.homes;
    const hosts = this.#hostsByHome();
    const status = root.coordination.status();
    const { validators, present, quorum } = status;
    const first: HomeStatus = {
      name: rootName,
      isOwn: own === undefined,
      isEdge: false,
      isClosed: this.#parts.homes.isClosed(rootName),
      state: stateOf(status),
      ...(root.link !== undefined && {
        isAcrossLink: true,
        state: this.#parts.links.isUp(root.link) ? 'up' : 'absent',
      }),
      validators,
      present,
      quorum,
      ...summaryOf(status),
      kinds: kindsOf([], hosts.get(rootName)),
      findings: [],
    };
    const others = [...this.#known()].sort(([a], [b]) => (a < b ? -1 : 1));
    return [first, ...others.map(([name, isEdge]) => this.#statusOf(name, isEdge, hosts.get(name)))];
  }

  at(name: string): HomeGroup {
    const home = this.#require(name);
    return {
      isLinked: this.#parts.homes.isLinked(name),
      get validators() {
        return home.coordination.validators;
      },
      get coordination() {
        return home.coordination;
      },
      channels: this.#parts.channels.of(home),
      storage: (options) => home.coordination.storage(options),
      [latest]: async (options) => (await home.coordination[latest]?.(options)) ?? [],
    };
  }

  async of(id: string, given?: Parameters<MeshHomes['of']>[1]): Promise<string> {
    checkCall('of', ofArguments, given, { id });
    const { settle, ...options } = given ?? {};
    await this.#parts.homes.whenRouted(options);
    return plainNameOf((await this.#parts.homes[settle ? 'settle' : 'find'](id, options)).name);
  }

  async close(name: string, options?: OrderingOptions): Promise<void> {
    checkCall('close', nameArguments, options, { name });
    await this.#parts.homes.setClosed(name, true, options);
  }

  async open(name: string, options?: OrderingOptions): Promise<void> {
    checkCall('open', nameArguments, options, { name });
    await this.#parts.homes.setClosed(name, false, options);
  }

  async forget(name: string, options?: OrderingOptions): Promise<void> {
    checkCall('forget', nameArguments, options, { name });
    await this.#parts.homes.forget(name, options);
  }

  async unset(kind: string, options?: UnsetHomeOptions): Promise<boolean> {
    checkCall('unset', unsetArguments, options, { kind });
    return this.#parts.homes.unset(kind, options);
  }

  #require(name: string): Home {
    const names = [...this.#known().keys()].sort();
    if (name === rootName || names.includes(name) || this.#parts.homes.isLinked(name))
      return this.#parts.homes.at(name);
    const text = `This node knows no home '${name}'${didYouMean(String(name), names)}. 'quorate homes' lists them.`;
    throw new QuorateError('NOT_FOUND', printable(text), { home: String(name) });
  }

  /** Returns the homes other than the root, each with whether it is known to be an edge site. */
  #known(): Map<string, boolean | undefined> {
    const { homes, groups, isEdge } = this.#parts;
    const known = new Map<string, boolean | undefined>(groups.announced().map((name) => [name, undefined]));
    for (const home of homes.listed()) known.set(home.name, home.isEdge);
    if (homes.own !== undefined) known.set(homes.own.name, isEdge);
    known.delete(rootName);
    return known;
  }

  #statusOf(name: string, isListedAsEdge: boolean | undefined, hosts: Hosts | undefined): HomeStatus {
    const { homes, entries, groups } = this.#parts;
    const own = homes.own?.name === name ? homes.own.coordination.status() : undefined;
    const seats = own ?? groups.seatsOf(name);
    const { validators, present, quorum } = seats;
    const said = entries.of(reportKey(name));
    const reports = validators.flatMap((node) => {
      const report = this.#read(said.get(node));
      return report === undefined ? [] : [{ node, ...report }];
    });
    const [report] = reports;
    // The validators of a region always report, and those of a site only once a kind has a home.
    const isEdge = own === undefined ? (report?.isEdge ?? isListedAsEdge ?? true) : this.#parts.isEdge;
    const state = stateOf(seats);
    const kinds = kindsOf(
      reports.flatMap((one) => one.kinds),
      hosts,
    );
    const nameOf = (node: string): string => entries.nameOf(node as NodeId);
    const lost = ofAgreement({ validators, present, quorum, pending: 0, waitingMs: 0 }, undefined, nameOf);
    const found = [
      ...(homes.isForgotten(name) ? [ofForgotten] : []),
      ...(lost === undefined ? [] : [lost]),
      ...ofMargin(seats, nameOf),
      ...(own === undefined ? [] : this.#parts.work()),
      ...reports.flatMap(({ node, findings }) =>
        findings.map((one) => ({ ...one, found: one.found.replace('validator here', `validator ${nameOf(node)}`) })),
      ),
      ...(this.#parts.hosts === undefined ? [] : ofUnhosted(kinds)),
    ];
    return {
      name,
      isOwn: own !== undefined,
      isEdge,
      isClosed: homes.isClosed(name),
      state,
      validators,
      present,
      quorum,
      storage: (own && summaryOf(own).storage) ?? report?.storage,
      archive: own?.archive?.location ?? report?.archive,
      kinds,
      findings: state === 'absent' ? [ofAbsence(name, isEdge)] : worstOfEach(found).map((one) => aimedAt(name, one)),
    };
  }

  #hostsByHome(): Map<string, Map<string, NodeId[]>> {
    const { hosts, homes, groups } = this.#parts;
    const byHome = new Map<string, Map<string, NodeId[]>>();
    const add = (home: string, kind: string, node: NodeId): void => {
      const kinds = byHome.getOrInsertComputed(home, () => new Map());
      kinds.getOrInsertComputed(kind, () => []).push(node);
    };
    for (const kind of hosts.kinds()) {
      const isInRoot = groups.isAlone || homes.schemeOf(kind) !== 'zone';
      for (const { node, servesHome } of hosts.of(kind)) {
        if (isInRoot) add(rootName, kind, node);
        if (servesHome) add(servesHome, kind, node);
      }
    }
    return byHome;
  }
}

/** Whether a finding makes a node unready depends on the node, so that is left out. */
function worstOfEach(findings: readonly Finding[]): Finding[] {
  const worstFirst = findings.toSorted((a, b) => Number(b.level === 'fail') - Number(a.level === 'fail'));
  return [...Map.groupBy(worstFirst, ({ check }) => check).values()].map(([worst]) => {
    const { unready: _, ...finding } = worst as Finding;
    return finding;
  });
}
