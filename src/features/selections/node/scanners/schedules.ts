/** Implements `schedules.select`. In each home, it reads the schedules, then the alarms, and then the delayed messages. */

import * as v from 'valibot';
import { takeFirst } from '../../../../base/collections/take-first.ts';
import { type Condition, valuesOf, type Where } from '../../../../base/selection/conditions.ts';
import { fieldTest } from '../../../../base/selection/criteria.ts';
import { ofSchedules } from '../../../../base/selection/vocabularies.ts';
import { whole } from '../../../../protocols/store/declare.ts';
import { parseReply, unwrap } from '../../../../protocols/store/store.ts';
import type { Home } from '../../../../work/homes/homes.ts';
import { kindAbove } from '../../../../work/host-lists.ts';
import { alarmsOf, alarmsUnder, isAlarm } from '../../../../work/schedules/alarm-names.ts';
import { MeshSchedules } from '../../../../work/schedules/mesh-schedules.ts';
import type { ScheduleStatus } from '../../../../work/schedules/schedules.ts';
import { delayedPage } from '../../../messages/channels/commands.ts';
import type { SelectedSchedule } from '../../api/schedules.ts';
import type { ScanOptions, Selection } from '../../api/selection.ts';
import { type Reading, type Row, type Shelf, selectWork, type WorkParts } from './work.ts';

export const selectSchedules = (parts: WorkParts, where: Where): Selection<SelectedSchedule> =>
  selectWork(parts, where, ofSchedules, (conditions) => new ScheduleShelf(parts, conditions));

const types = ['schedule', 'alarm', 'message'] as const;

/** The last name that was read of a type. For messages, that of their agent, with the number of the last one. */
const places = v.strictTuple([v.picklist(types), v.string(), whole()]);
type Place = v.InferOutput<typeof places>;
type Rows = Row<SelectedSchedule, Place>[];

/** As many as one answer of the validators has. */
const perRead = 100;
/** No agent has a longer id. */
const maxPrefix = 256;

class ScheduleShelf implements Shelf<SelectedSchedule, Place> {
  readonly places = places;
  readonly valueFields = ['input'];
  readonly #parts: WorkParts;
  readonly #types: readonly Place[0][];
  readonly #agent: string | undefined;
  /** How the ids of all selected agents begin. */
  readonly #agents: string;

  constructor(parts: WorkParts, conditions: readonly Condition[]) {
    const only = (field: string): string | undefined => {
      const [value, other] = valuesOf(conditions, field) ?? [];
      const isName = typeof value === 'string' && value.length < maxPrefix && value.isWellFormed();
      return isName && other === undefined ? value : undefined;
    };
    const allows = (type: string): boolean =>
      conditions.every(([[field], value, op]) => field !== 'type' || fieldTest(op, value)(type));
    this.#parts = parts;
    // A site offers its agents, and a schedule belongs to none.
    this.#types = types.filter((type) => allows(type) && !(type === 'schedule' && parts.scope));
    this.#agent = only('agent');
    this.#agents = this.#agent ?? (only('kind') === undefined ? '' : `${only('kind')}/`);
  }

  async first(home: Home, wait: ScanOptions): Promise<Place> {
    unwrap(await home.store.client.query({ kind: 'storage.ready' }, wait));
    return [this.#types[0] ?? 'schedule', '', 0];
  }

  async read(home: Home, place: Place, reading: Reading): ReturnType<Shelf<SelectedSchedule, Place>['read']> {
    const [type] = place;
    if (!this.#types.includes(type)) return { rows: [], next: undefined };
    const [rows, rest] = await (type === 'message'
      ? this.#messages(home, place, reading)
      : this.#schedules(home, place, reading));
    const following = this.#types[this.#types.indexOf(type) + 1];
    const next = rest ?? (following && ([following, '', 0] satisfies Place));
    return { rows, next: next && { rest: next } };
  }

  async #schedules(home: Home, [type, after]: Place, { wait }: Reading): Promise<[Rows, Place | undefined]> {
    const schedules = new MeshSchedules(home.store);
    const ofAlarms = this.#agent === undefined ? alarmsUnder(this.#agents) : alarmsOf(this.#agent);
    const range = { prefix: type === 'alarm' ? ofAlarms : '', after: after || undefined };
    const found = await takeFirst(schedules.list({ ...range, ...wait }), perRead);
    const rows = found
      .filter(({ definition }) => this.#parts.scope?.hasAgent(definition.agent ?? '') !== false)
      .map((status): Rows[number] => ({
        rest: [type, status.name, 0],
        id: status.name,
        item: () => itemOf(home, status),
        async values() {
          const details = await schedules.get(status.name, wait);
          return details && { input: details.input };
        },
      }));
    const last = found[perRead - 1];
    return [rows, last && [type, last.name, 0]];
  }

  async #messages(home: Home, [, name, last]: Place, { needed, wait }: Reading): Promise<[Rows, Place | undefined]> {
    const { client } = home.store;
    const { scope, homes } = this.#parts;
    const range = { prefix: this.#agents, after: name === '' ? undefined : [name, last] };
    const query = { kind: 'channels.scanDelayed', ...range, inputs: needed.has('input') };
    const { messages, next } = parseReply(delayedPage, unwrap(await client.query(query, wait)));
    const isOffered = ({ agent, sender, run }: (typeof messages)[number]): boolean =>
      scope === undefined ||
      ((sender === undefined ? scope.hasRun(run) : scope.hasAgent(sender)) &&
        (scope.hasAgent(agent) || homes.linkOf(agent) !== undefined));
    const rows = messages
      .filter(isOffered)
      .map(({ parcel, id, agent, action, sender, run, input, delay: [changedAt, nextAt] }): Rows[number] => ({
        rest: ['message', agent, parcel],
        id,
        item: () => ({
          id,
          type: 'message',
          state: 'active',
          ...{ agent, kind: kindAbove(agent), action, from: sender ?? run },
          ...{ delayMs: nextAt - changedAt, nextAt, changedAt, home: home.name, parcel },
        }),
        async values() {
          const isShown = input !== undefined && ((await scope?.showsValues(run)) ?? true);
          return { input: isShown ? await client.loadValue(input, wait) : undefined };
        },
      }));
    return [rows, next && ['message', ...next]];
  }
}

function itemOf({ name: home }: Home, status: ScheduleStatus): SelectedSchedule {
  const { name: id, state, definition, changedAt, next } = status;
  const { agent, method: action, workflow, queue, cron, everyMs, at } = definition;
  return {
    id,
    type: isAlarm(id) ? 'alarm' : 'schedule',
    name: isAlarm(id) ? id.slice(id.indexOf('#') + 1) : id,
    state,
    agent,
    kind: (agent && kindAbove(agent)) || undefined,
    action,
    workflow,
    queue,
    cron,
    everyMs,
    delayMs: at === undefined ? undefined : Number(at) - changedAt,
    nextAt: next[0],
    changedAt,
    home,
  };
}
